//! Keeps an operator directory in step with nodes that join with a token.
//!
//! The directory records their IDs, so that `issue-node` does not reuse them, and their addresses, so that `env` lists
//! every member.

use std::collections::BTreeMap;

use cli::operator_dir::OperatorDir;
use client::join_tokens::{JoinTokenStatus, ListJoinTokensResponse};
use files::Access;
use types::NodeId;

use super::issue_node::{IssuedNodeRecord, issued_addresses, issued_records};
use super::{bracketed, env};

/// The statuses of a token whose node may still become a member.
const PENDING: [&str; 4] = ["unused", "starting", "catching-up", "promoting"];

pub(crate) fn highest_issued_id(operator: &OperatorDir) -> anyhow::Result<Option<u64>> {
    Ok(issued_records(operator)?.into_keys().max())
}

/// Returns whether the directory was created by `conclave init` or has been used with join tokens.
pub(crate) fn tracks_members(operator: &OperatorDir) -> bool {
    issued_records(operator).is_ok_and(|records| records.values().any(|record| record.tracked))
}

/// Makes the record of an issued node follow the membership.
pub(crate) fn track(operator: &OperatorDir, id: NodeId) -> anyhow::Result<()> {
    let record = issued_records(operator)?.remove(&id.0);
    record.map_or(Ok(()), |record| write_record(operator, id.0, &IssuedNodeRecord { tracked: true, ..record }))
}

/// Returns whether the directory lists nodes that are neither members of `cluster` nor about to join it.
pub(crate) fn would_remove_nodes(operator: &OperatorDir, cluster: &ListJoinTokensResponse) -> bool {
    // `sync_members` reports an unreadable directory.
    let Ok(known) = issued_records(operator) else { return false };
    let updated = updated_records(&known, cluster);
    known.iter().any(|(id, record)| !record.removed && updated.get(id).is_some_and(|new| new.removed))
}

/// Records the cluster's members and pending joins. Returns whether the endpoints in `env` have changed.
pub(crate) fn sync_members(operator: &OperatorDir, cluster: &ListJoinTokensResponse) -> anyhow::Result<bool> {
    // Drills and clones accept the same credentials.
    if cluster.drill || operator.read_cluster()?.0.cluster_id != cluster.cluster_id {
        return Ok(false);
    }
    let before = issued_addresses(operator)?;
    let known = issued_records(operator)?;
    files::private_dir(&operator.issued())?;
    for (id, record) in updated_records(&known, cluster) {
        if known.get(&id) != Some(&record) {
            write_record(operator, id, &record)?;
        }
    }
    // An earlier release did not write this file. The directory may be read-only.
    let _optional = operator.write_ca();
    let has_changed = operator.env().exists() && (issued_addresses(operator)? != before || env::is_outdated(operator));
    if has_changed {
        env::update_endpoints(operator)?;
    }
    Ok(has_changed)
}

pub(super) fn write_record(operator: &OperatorDir, id: u64, record: &IssuedNodeRecord) -> anyhow::Result<()> {
    files::replace(&operator.issued().join(id.to_string()), Access::Public, &serde_json::to_vec(record)?)
}

fn updated_records(
    known: &BTreeMap<u64, IssuedNodeRecord>,
    cluster: &ListJoinTokensResponse,
) -> BTreeMap<u64, IssuedNodeRecord> {
    let mut records = known.clone();
    for record in records.values_mut() {
        record.removed |= record.tracked;
    }
    let pending = cluster.tokens.iter().filter(|token| PENDING.contains(&token.status.as_str()));
    let pending = pending.filter_map(|token| Some((token.id, expected_address(token, cluster)?, token.hosts.clone())));
    let members = cluster.members.iter().map(|member| {
        let host = member.client_address.rsplit_once(':').map(|(host, _)| host.trim_matches(['[', ']']).to_owned());
        (member.id, member.client_address.clone(), Vec::from_iter(host))
    });
    for (id, address, hosts) in pending.chain(members) {
        let at = jiff::Timestamp::now().to_string();
        let advertised = hosts.first().cloned();
        let new = IssuedNodeRecord { hosts, at, client_address: None, removed: false, tracked: true };
        let record = records.entry(id).or_insert(new);
        if record.tracked {
            // Certificates that are reissued for a node that has moved need its new host.
            if let Some(host) = advertised.filter(|host| !record.hosts.contains(host)) {
                record.hosts.insert(0, host);
            }
            record.client_address = Some(address);
        }
        record.tracked = true;
        record.removed = false;
    }
    records
}

/// Returns the addresses that `env` lists for nodes that have yet to join.
pub(crate) fn pending_addresses(cluster: &ListJoinTokensResponse) -> Vec<String> {
    let pending = cluster.tokens.iter().filter(|token| PENDING.contains(&token.status.as_str()));
    pending.filter_map(|token| expected_address(token, cluster)).collect()
}

/// Returns a joining node's client address. Until the token is redeemed, assumes the port of an existing member, so that
/// `env` lists the node even if no later command updates it.
fn expected_address(token: &JoinTokenStatus, cluster: &ListJoinTokensResponse) -> Option<String> {
    token.client_address.clone().or_else(|| {
        let (_, port) = cluster.members.first()?.client_address.rsplit_once(':')?;
        Some(format!("{}:{port}", bracketed(token.hosts.first()?)))
    })
}
