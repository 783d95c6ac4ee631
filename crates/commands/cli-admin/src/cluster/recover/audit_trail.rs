//! Records a recovery in the survivor's audit trail, together with the records that the lost nodes took with them.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use audit::{GapCause, Kind, MissingRange, NodeTrail, Record, Trail, Value};
use key_service::Barrier;
use server::{StoppedNode, anchors};
use state::{LastRestore, State};
use types::NodeId;

const ACTION: &str = audit::SystemEvent::RecoverCluster.action();
/// How many of the newest records are searched for the record of an interrupted run.
const SEARCHED_RECORDS: u64 = 100;

/// Durably appends the records for the epoch in `state`, unless an interrupted run already has.
pub(super) async fn record(
    node: &StoppedNode,
    barrier: Arc<Barrier>,
    state: &State,
    members: &[u64],
    revoked_credentials: Option<usize>,
) -> anyhow::Result<()> {
    let restore = state.last_restore().context("the node has not been recovered")?;
    let trail = node.open_trail(barrier).await?;
    if is_recorded(&trail, restore)? {
        return Ok(());
    }
    let record = |action: &str, details| Record {
        region: node.region(),
        account: state.cluster().map(|cluster| cluster.account),
        details,
        ..Record::new(restore.at, Kind::Service, action.to_owned())
    };
    let gap =
        record("conclave:AuditGap", vec![("reason".to_owned(), Value::Text(GapCause::Recovery.name().to_owned()))]);
    let mut records = MissingRange::records(&missing(&trail, state, members, restore), &gap);
    let tenants = state.accounts_after(None).filter(|account| state.is_open(account.id));
    records.extend(tenants.map(|account| Record { account: Some(account.id), ..gap.clone() }));
    records.push(record(ACTION, details(restore, revoked_credentials)));
    for record in records {
        trail.add(record).durable().await.context("cannot write to the audit trail")?;
    }
    Ok(())
}

fn epoch_field(restore: &LastRestore) -> (String, Value) {
    ("epoch".to_owned(), Value::Integer(restore.epoch.cast_signed()))
}

fn details(restore: &LastRestore, revoked_credentials: Option<usize>) -> Vec<(String, Value)> {
    let former = restore.former.iter().map(|member| Value::Integer(member.node.0.cast_signed()));
    let mut details = vec![
        epoch_field(restore),
        ("lastLogIndex".to_owned(), Value::Integer(restore.parent_index.cast_signed())),
        ("formerNodes".to_owned(), Value::List(former.collect())),
    ];
    let revoked = revoked_credentials.map(|count| Value::Integer((count as u64).cast_signed()));
    details.extend(revoked.map(|count| ("revokedCredentials".to_owned(), count)));
    details
}

fn is_recorded(trail: &NodeTrail, restore: &LastRestore) -> anyhow::Result<bool> {
    let after = trail.head().map_or(0, |head| head.sequence.saturating_sub(SEARCHED_RECORDS));
    let epoch = epoch_field(restore);
    let mut is_found = false;
    let searched = trail.each_after(trail.node(), after, &mut |found| {
        is_found = found.record.action == ACTION && found.record.details.contains(&epoch);
        !is_found
    });
    searched.context("cannot read the audit trail")?;
    Ok(is_found)
}

/// Returns the end of every former member's chain, because records that were neither copied nor anchored leave no trace.
/// Adds those of earlier members that this node had not finished copying.
fn missing(trail: &NodeTrail, state: &State, members: &[u64], restore: &LastRestore) -> Vec<MissingRange> {
    let copied = trail.last_sequences();
    let last = |node| copied.get(&node).copied().unwrap_or(0);
    let mut nodes: BTreeSet<_> = members.iter().copied().map(NodeId).collect();
    let retention = Duration::from_hours(24 * trail.covered_days());
    let recent = anchors(state).into_iter().filter(|anchor| restore.at.since(anchor.time) < retention);
    nodes.extend(recent.filter(|anchor| anchor.head.sequence > last(anchor.node)).map(|anchor| anchor.node));
    nodes.remove(&trail.node());
    nodes.into_iter().map(|node| MissingRange { node, first: last(node) + 1, last: None }).collect()
}
