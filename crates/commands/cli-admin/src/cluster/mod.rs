//! `conclave cluster`: status, membership and quotas.

pub mod args;
mod certificates;
pub(crate) mod client_ca;
mod client_ca_rotation;
mod config;
mod health;
mod join_tokens;
mod node_ref;
pub(crate) mod recover;
mod restart_check;
pub(crate) mod resume;
mod server_ca;
mod set_voters;
mod unfence;
mod upgrade;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::Context;
use cli::commands::{block_on, connect};
use cli::connection::Connection;
use cli::operator_dir::OperatorDir;
use cli::output::format::format_timestamp;
use cli::output::progress::report_progress;
use cli::output::{Output, Table, warn};
use cli::prompt;
use cli::tls_failure::TlsFailure;
use client::{BackupHealth, Client, ClusterHealth, NodeCheckpoint, NodeDigest, NodeFacts, NodeStatus, Quota, Role};
use serde_json::{Value, json};
use types::format::{counted, size};
use types::{NodeId, Reason, Timestamp};

use self::args::ClusterCommand;
use crate::{operator, seal};

/// How long to wait for a new node's client port, since the node may still be starting.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(3);
/// Interval between probes of a new node.
const PROBE_INTERVAL: Duration = Duration::from_millis(200);
const CONFLICT_NOTICE: &str =
    "another copy of this cluster is running after a restore or recovery; see `conclave cluster health`";
const SINGLE_NODE_WARNING: &str =
    "This leaves a single node: if it is lost, all data is lost. Add more with `conclave cluster join-token create`.";

pub fn run(command: ClusterCommand, output: Output) -> anyhow::Result<()> {
    block_on(Box::pin(async move {
        match command {
            ClusterCommand::Health { production, connection } => {
                health::run(&connection, production, output).await?;
                join_tokens::refresh_env(&connect(&connection)?, &connection, output).await;
                Ok(())
            }
            ClusterCommand::Status { connection } => {
                let client = connect(&connection)?;
                status(&client, output).await?;
                join_tokens::refresh_env(&client, &connection, output).await;
                Ok(())
            }
            ClusterCommand::Snapshot { connection } => snapshot(&connect(&connection)?, output).await,
            ClusterCommand::Digest { connection } => digest(&connect(&connection)?, output).await,
            ClusterCommand::JoinToken(command) => join_tokens::run(command, output).await,
            ClusterCommand::ReplaceNode { node, token } => join_tokens::replace(&node, token, output).await,
            ClusterCommand::SetVoters(args) => set_voters::run(&args, output).await,
            ClusterCommand::AddNode { id, peer_addr, client_addr, yes, connection } => {
                check_client_address(id, &client_addr, yes, &connection).await?;
                let client = connect(&connection)?;
                let added = client.add_node(id, &peer_addr, &client_addr).await;
                let voters = diagnose_failure(added, &client).await?;
                config::warn_about_problems(&client).await;
                output.print(&json!({ "voters": voters }), |out| writeln!(out, "voters: {voters:?}"))
            }
            ClusterCommand::RemoveNode { node, yes, connection } => {
                let client = connect(&connection)?;
                let id = node.resolve(&client).await?;
                let was_member = confirm_removal(id, yes, &client).await?;
                // Ask first, because the only endpoint may be the node that is removed.
                let same_cluster = check_operator_dir(&client, &connection).await;
                let voters = diagnose_failure(remove_node(id, &client, output).await, &client).await?;
                cli::commands::login::members::refresh(&client, &connection).await;
                let env = remove_from_env_file(id, &connection, same_cluster)?;
                output.print(&json!({ "voters": voters, "was_member": was_member }), |out| {
                    if was_member == Some(false) {
                        writeln!(out, "node {id} was not a member; its ID can no longer be used")?;
                    }
                    writeln!(out, "voters: {voters:?}")?;
                    if let Some(env) = env {
                        writeln!(out, "{} now lists the remaining nodes", env.display())?;
                    }
                    if voters.len() == 1 { writeln!(out, "{SINGLE_NODE_WARNING}") } else { Ok(()) }
                })
            }
            ClusterCommand::TransferLeader { node, connection } => {
                let client = connect(&connection)?;
                let id = match node {
                    Some(node) => Some(node.resolve(&client).await?),
                    None => None,
                };
                let leader = diagnose_failure(client.transfer_leader(id).await, &client).await?;
                output.print(&json!({ "leader": leader }), |out| writeln!(out, "leader: {leader}"))
            }
            ClusterCommand::Recover(args) => Box::pin(recover::run(*args, output)).await,
            ClusterCommand::Unfence { config } => unfence::run(&config, output),
            ClusterCommand::Resume { yes, connection } => resume::run(yes, &connection, output).await,
            ClusterCommand::Upgrade(command) => upgrade::run(command, output).await,
            ClusterCommand::Certificates { connection } => certificates::show(&connect(&connection)?, output).await,
            ClusterCommand::Authority(command) => certificates::authority(command, output).await,
            ClusterCommand::ClientCa(command) => client_ca::run(command, output).await,
            ClusterCommand::Config(command) => config::run(command, output).await,
            ClusterCommand::RepairTime { connection } => repair_time(&connect(&connection)?, output).await,
            ClusterCommand::Quotas { connection } => quotas(&connect(&connection)?, output).await,
            ClusterCommand::SetQuota { name, value, connection } => {
                let quota = connect(&connection)?.set_quota(&name, value).await?;
                output.print(&quota_json(&quota), |out| writeln!(out, "{}: {}", quota.name, quota.value))
            }
        }
    }))
}

/// Adds a diagnosis to the error from a failed membership change.
///
/// The client only knows the result of its last attempt, which went to an arbitrary node, so this function asks the
/// cluster whether it has a quorum.
async fn diagnose_failure<T>(response: Result<T, client::Error>, client: &Client) -> anyhow::Result<T> {
    let error = match response {
        Ok(response) => return Ok(response),
        Err(error) => error,
    };
    if error.is_outcome_unknown() {
        let error = anyhow::Error::from(error);
        anyhow::bail!("{error:#}. Check the result with `conclave cluster status`");
    }
    if matches!(error, client::Error::Unavailable(_))
        && let Ok(cluster) = client.cluster_health().await
        && let Some(reason) = explain_outage(&cluster)
    {
        anyhow::bail!("{reason}. Nothing was changed");
    }
    Err(error.into())
}

/// Removes a node, and reports the progress while its audit records are copied. Each attempt waits for a few seconds.
async fn remove_node(id: u64, client: &Client, output: Output) -> Result<Vec<u64>, client::Error> {
    loop {
        let result = client.remove_node(id).await;
        match &result {
            Err(error @ client::Error::Refused(refusal)) if error.reason() == Some(Reason::AuditCopyPending) => {
                report_progress(output, &refusal.message);
            }
            _ => return result,
        }
    }
}

/// A history conflict looks like a lost quorum, but another recovery would make it worse.
fn explain_outage(cluster: &ClusterHealth) -> Option<String> {
    let reason = no_quorum(&voters_of(cluster), &cluster.without_quorum)?;
    Some(if cluster.history_conflict { format!("the cluster has no quorum: {CONFLICT_NOTICE}") } else { reason })
}

fn voters_of(cluster: &ClusterHealth) -> Vec<NodeStatus> {
    cluster.status.nodes.iter().filter(|node| cluster.voters.contains(&node.id)).cloned().collect()
}

/// Explains why the cluster has no quorum, or returns `None` if it has one.
fn no_quorum(voters: &[NodeStatus], without_quorum: &[u64]) -> Option<String> {
    let away = voters.iter().filter_map(|NodeStatus { id, address, facts }| match facts {
        None => Some(format!("node {id} at {address} is unreachable")),
        Some(facts) => facts.sealed.then(|| format!("node {id} is sealed")),
    });
    let away: Vec<String> = away.collect();
    if 2 * (voters.len() - away.len()) <= voters.len() {
        let away = away.join(", ");
        return Some(format!(
            "the cluster has no quorum: {away}. Start or unseal enough nodes to form a majority; if they are \
             permanently lost, see `conclave cluster recover --help`"
        ));
    }
    voters.iter().any(|node| without_quorum.contains(&node.id)).then(|| {
        "the cluster has no quorum: no leader has a majority. An election takes a few seconds; if this persists, \
         check the network between the nodes"
            .to_owned()
    })
}

/// Checks that the node responds at the client address that the cluster and `operator unseal` will use.
///
/// An address that is unreachable from here may still work for clients, so that case asks for confirmation.
///
/// # Errors
/// Fails if a different node or service responds.
async fn check_client_address(id: u64, address: &str, yes: bool, connection: &Connection) -> anyhow::Result<()> {
    let deadline = Instant::now() + STARTUP_TIMEOUT;
    let is_foreign = |reason: &str| TlsFailure::from_description(reason) == Some(TlsFailure::UnknownServerIssuer);
    let mut response = seal::node_at(address, connection).await?;
    while response.as_ref().is_err_and(|reason| !is_foreign(reason)) && Instant::now() < deadline {
        tokio::time::sleep(PROBE_INTERVAL).await;
        response = seal::node_at(address, connection).await?;
    }
    match response {
        Ok(Some(other)) if other != id => {
            anyhow::bail!("--client-addr {address} belongs to node {other}, not node {id}. Nothing was changed")
        }
        Ok(_) => Ok(()),
        Err(reason) if is_foreign(&reason) => anyhow::bail!(
            "--client-addr {address} does not present a server certificate from this cluster: is it the peer port? \
             Nothing was changed"
        ),
        Err(_) if yes => Ok(()),
        Err(reason) => prompt::confirm(
            &format!("Node {id} is unreachable from here at --client-addr {address}, which clients will use: {reason}"),
            "add",
        ),
    }
}

/// Asks unless `yes` is set, and returns whether the node is a member.
///
/// Returns `None` if membership is unknown: the caller may be allowed to remove nodes but not to read the cluster
/// status.
async fn confirm_removal(id: u64, yes: bool, client: &Client) -> anyhow::Result<Option<bool>> {
    let nodes = client.cluster_status().await.ok().map(|status| status.nodes);
    if !yes {
        prompt::confirm(&removal_prompt(id, nodes.as_deref()), "remove")?;
    }
    Ok(nodes.map(|nodes| nodes.iter().any(|node| node.id == id)))
}

fn removal_prompt(id: u64, members: Option<&[NodeStatus]>) -> String {
    let mut lines = vec![format!("This removes node {id} permanently. Its ID can never be used again.")];
    let Some(members) = members else { return lines.concat() };
    let Some(node) = members.iter().find(|node| node.id == id) else {
        return format!(
            "Node {id} is not a member. If you remove it anyway, its ID can never be used again and any certificate \
             issued for it will be rejected."
        );
    };
    if node.facts.as_ref().is_none_or(|facts| facts.sealed) {
        lines.push(
            "It is not serving, so removing it leaves a gap in the audit trail. Keep its disk: joining that machine \
             again closes the gap."
                .to_owned(),
        );
    }
    if members.len() == 2 {
        lines.push(SINGLE_NODE_WARNING.to_owned());
    }
    lines.join("\n")
}

/// Removes a node from the operator's `env` file, if one exists next to the CA file. Returns the path of the `env`
/// file.
fn remove_from_env_file(
    id: u64,
    connection: &Connection,
    same_cluster: anyhow::Result<()>,
) -> anyhow::Result<Option<PathBuf>> {
    let Some(ca) = connection.ca.as_deref() else { return Ok(None) };
    // A drill uses the operator directory of the production cluster, which must keep its nodes.
    if let Err(error) = same_cluster {
        warn(&format!("node {id} stays in the operator directory: {error:#}"));
        return Ok(None);
    }
    operator::mark_node_removed(ca, NodeId(id)).with_context(|| {
        format!("node {id} was removed, but the operator directory still lists it. Fix that, and run the command again")
    })
}

/// Fails if the connection uses the operator directory of a cluster other than the one that responds.
async fn check_operator_dir(client: &Client, connection: &Connection) -> anyhow::Result<()> {
    let Some(directory) = OperatorDir::containing(connection.ca.as_deref()) else { return Ok(()) };
    directory.ensure_same_cluster(client).await
}

/// Prints the status of every member.
///
/// # Errors
/// Fails if no node has a quorum.
async fn status(client: &Client, output: Output) -> anyhow::Result<()> {
    let cluster = client.cluster_health().await?;
    let quorum_failure = explain_outage(&cluster);
    let ClusterHealth { status, without_quorum, held, drill, history_conflict, backups, voters, standbys, .. } =
        cluster;
    let node = |node: &NodeStatus| {
        let mut json = status_json(node);
        let has_quorum = node.facts.as_ref().filter(|facts| !facts.sealed).map(|_| !without_quorum.contains(&node.id));
        json["quorum"] = has_quorum.into();
        json["voter"] = voters.contains(&node.id).into();
        json["standby"] = standbys.contains_key(&node.id).into();
        json["lag_seconds"] = standbys.get(&node.id).copied().flatten().map(|lag| lag.as_secs()).into();
        json
    };
    let nodes: Vec<Value> = status.nodes.iter().map(node).collect();
    let backups_value = backups.as_ref().map(backups_json);
    let serving = status.nodes.iter().filter(|node| node.facts.as_ref().is_some_and(|facts| !facts.sealed));
    let available = serving.clone().filter(|node| voters.contains(&node.id)).count();
    // Rely on each node's own quorum report instead of counting nodes: a busy node may miss one status request.
    let has_quorum = serving.clone().any(|node| !without_quorum.contains(&node.id));
    let json = json!({
        "cluster_id": status.cluster_id,
        "nodes": nodes,
        "quorum": has_quorum,
        "held": held,
        "drill": drill,
        "backups": backups_value,
    });
    output.print(&json, |out| {
        status_table(&status.nodes, &standbys).write(out)?;
        for (id, lag) in &standbys {
            match lag {
                Some(lag) => writeln!(out, "standby {id} is {} behind", counted(lag.as_secs(), "second"))?,
                None => writeln!(out, "standby {id} has an unknown lag")?,
            }
        }
        for id in &without_quorum {
            writeln!(
                out,
                "node {id} has no quorum: it cannot find a leader with a majority and is not serving requests"
            )?;
        }
        if !serving.clone().any(|node| node.facts.as_ref().is_some_and(|facts| facts.role == Role::Leader)) {
            writeln!(out, "no reachable node is the leader: run `conclave cluster health` to find out why")?;
        }
        if has_quorum && 2 * available <= voters.len() {
            writeln!(
                out,
                "warning: only {available} of {} voters are available, which may not be a quorum",
                voters.len()
            )?;
        }
        if history_conflict && has_quorum {
            writeln!(out, "warning: {CONFLICT_NOTICE}")?;
        }
        if held {
            writeln!(out, "background work is paused after a restore or recovery: run `conclave cluster resume`")?;
        }
        if drill {
            return writeln!(out, "{}", resume::DRILL_NOTICE);
        }
        backups.map_or(Ok(()), |backups| writeln!(out, "{}", backups_line(&backups)))
    })?;
    if has_quorum && serving.count() == status.nodes.len() {
        config::warn_about_problems(client).await;
    }
    match quorum_failure {
        Some(why) if !has_quorum => anyhow::bail!(why),
        _ => Ok(()),
    }
}

fn backups_json(backups: &BackupHealth) -> Value {
    let BackupHealth { last, failure, overdue, .. } = backups;
    let (at, bytes) = last.map(|(at, bytes)| (format_timestamp(Timestamp::from_millis(at)), bytes)).unzip();
    json!({ "last": at, "bytes": bytes, "failure": failure, "overdue": overdue })
}

fn backups_line(backups: &BackupHealth) -> String {
    let last = match backups.last {
        Some((at, bytes)) => format!("last at {}, {}", format_timestamp(Timestamp::from_millis(at)), size(bytes)),
        None => "none yet".to_owned(),
    };
    let failure = backups.failure.iter().map(|failure| format!("; {failure}")).collect::<String>();
    let advice =
        if backups.overdue { ". Two scheduled backups were missed: see `conclave backup schedule show`" } else { "" };
    format!("backups: {last}{failure}{advice}")
}

fn status_json(node: &NodeStatus) -> Value {
    let facts = node.facts.as_ref();
    json!({
        "id": node.id,
        "role": facts.map(|f| role(f.role)),
        "term": facts.map(|f| f.term),
        "last_log": facts.map(|f| f.last_log),
        "applied": facts.map(|f| f.applied),
        "committed": facts.map(|f| f.committed),
        "checkpoint": facts.map(|f| f.checkpoint),
        "leader": facts.and_then(|f| f.leader),
        "sealed": facts.map(|f| f.sealed),
        "version": facts.map(|f| f.version.as_str()),
        "address": node.address,
        "reachable": facts.is_some(),
    })
}

fn status_table(nodes: &[NodeStatus], standbys: &BTreeMap<u64, Option<Duration>>) -> Table {
    let row = |NodeStatus { id, address, facts }: &NodeStatus| {
        let serving = facts.as_ref().filter(|facts| !facts.sealed);
        let number = |of: fn(&NodeFacts) -> u64| serving.map_or_else(|| "-".to_owned(), |facts| of(facts).to_string());
        let role = match facts {
            None => "no reply",
            Some(facts) if facts.sealed => "sealed",
            Some(_) if standbys.contains_key(id) => "standby",
            Some(facts) => role(facts.role),
        };
        let version = facts.as_ref().map_or("-", |facts| &facts.version);
        let term = number(|it| it.term);
        let applied = number(|it| it.applied);
        let last_log = number(|it| it.last_log);
        [id.to_string(), role.to_owned(), term, applied, last_log, version.to_owned(), address.clone()]
    };
    Table::new(["ID", "ROLE", "TERM", "APPLIED", "LAST LOG", "VERSION", "ADDRESS"]).with(nodes.iter().map(row))
}

const fn role(role: Role) -> &'static str {
    match role {
        Role::Leader => "leader",
        Role::Follower => "follower",
        Role::Candidate => "candidate",
        Role::Learner => "learner",
        Role::Unspecified => "unknown",
    }
}

async fn snapshot(client: &Client, output: Output) -> anyhow::Result<()> {
    let nodes = client.cluster_checkpoint().await?;
    let json: Vec<Value> = nodes
        .iter()
        .map(|NodeCheckpoint { id, result }| {
            json!({ "id": id, "checkpoint": result.as_ref().ok(), "error": result.as_ref().err() })
        })
        .collect();
    output.print(&json!({ "nodes": json }), |out| {
        nodes.iter().try_for_each(|NodeCheckpoint { id, result }| match result {
            Ok(index) => writeln!(out, "node {id}: checkpoint at {index}"),
            Err(error) => writeln!(out, "node {id}: {error}"),
        })
    })?;
    let failed = nodes.iter().filter(|node| node.result.is_err()).count();
    anyhow::ensure!(failed == 0, "{failed} of the nodes did not confirm a checkpoint: see `conclave cluster health`");
    Ok(())
}

async fn digest(client: &Client, output: Output) -> anyhow::Result<()> {
    let nodes = client.cluster_digest().await?;
    let json: Vec<Value> = nodes
        .iter()
        .map(|NodeDigest { id, result }| match result {
            Ok((applied, digest)) => json!({ "id": id, "applied": applied, "digest": hex::encode(digest) }),
            Err(error) => json!({ "id": id, "applied": null, "digest": null, "error": error }),
        })
        .collect();
    output.print(&json!({ "nodes": json }), |out| {
        nodes.iter().try_for_each(|NodeDigest { id, result }| match result {
            Ok((applied, digest)) => writeln!(out, "node {id}: {} at {applied}", hex::encode(digest)),
            Err(error) => writeln!(out, "node {id}: {error}"),
        })
    })
}

async fn repair_time(client: &Client, output: Output) -> anyhow::Result<()> {
    let seconds = client.repair_time().await?.as_secs();
    output.print(&json!({ "moved_back_seconds": seconds }), |out| match seconds {
        0 => writeln!(out, "The cluster's time is not in the future. Nothing was changed."),
        _ => writeln!(out, "Moved the cluster's time back by {seconds} seconds."),
    })
}

async fn quotas(client: &Client, output: Output) -> anyhow::Result<()> {
    let quotas = client.quotas_with_usage().await?;
    let with_usage = |(quota, used): &(Quota, Option<u64>)| {
        let mut json = quota_json(quota);
        json["used"] = json!(used);
        json
    };
    let json: Vec<Value> = quotas.iter().map(with_usage).collect();
    let row = |(Quota { name, description, value, default, lowest, highest }, used): &(Quota, Option<u64>)| {
        let used = used.map_or_else(|| "-".to_owned(), |used| used.to_string());
        let [value, default, lowest, highest] = [value, default, lowest, highest].map(ToString::to_string);
        [name.clone(), value, used, default, lowest, highest, description.clone()]
    };
    let table = Table::new(["NAME", "VALUE", "USED", "DEFAULT", "LOWEST", "HIGHEST", "DESCRIPTION"]);
    output.print(&json!({ "quotas": json }), |out| table.with(quotas.iter().map(row)).write(out))
}

fn quota_json(quota: &Quota) -> Value {
    let Quota { name, description, value, default, lowest, highest } = quota;
    json!({
        "name": name,
        "description": description,
        "value": value,
        "default": default,
        "lowest": lowest,
        "highest": highest,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn removal_prompt_names_each_risk() {
        let node = |id, facts| NodeStatus { id, address: String::new(), facts };
        let nodes = [node(1, Some(facts(false))), node(2, None), node(3, Some(facts(false)))];
        assert!(removal_prompt(8, Some(&nodes)).contains("is not a member"));
        assert!(removal_prompt(2, Some(&nodes)).contains("gap in the audit trail"));
        assert!(removal_prompt(1, Some(&nodes[..2])).contains("leaves a single node"));
        assert_eq!(removal_prompt(1, Some(&nodes)), removal_prompt(1, None));
    }

    fn facts(sealed: bool) -> NodeFacts {
        NodeFacts {
            role: Role::Unspecified,
            term: 0,
            last_log: 0,
            committed: 0,
            applied: 0,
            checkpoint: 0,
            leader: None,
            sealed,
            version: "0.1.0".to_owned(),
        }
    }

    #[test]
    fn no_quorum_error_names_unavailable_nodes() {
        let node = |id, facts| NodeStatus { id, address: format!("n{id}:7401"), facts };
        let open = |id| node(id, Some(facts(false)));
        let reason = no_quorum(&[open(1), node(2, None), node(3, Some(facts(true)))], &[1]).unwrap();
        assert!(reason.contains("node 2 at n2:7401 is unreachable, node 3 is sealed"), "{reason}");
        assert!(no_quorum(&[open(1), open(2), node(3, None)], &[1, 2]).unwrap().contains("no leader"));
        assert_eq!(no_quorum(&[open(1), open(2), node(3, None)], &[]), None);
        assert_eq!(no_quorum(&[open(1)], &[4]), None, "node 4 is a standby");
    }

    #[test]
    fn status_columns_fit_their_values() {
        let node = |id, facts| NodeStatus { id, address: "n:7401".to_owned(), facts };
        let recovered = NodeFacts { applied: 1 << 40, last_log: 1 << 40, ..facts(false) };
        let mut out = Vec::new();
        status_table(&[node(1, Some(recovered)), node(2, None), node(3, Some(facts(true)))], &BTreeMap::new())
            .write(&mut out)
            .unwrap();
        let lines: Vec<&str> = str::from_utf8(&out).unwrap().lines().collect();
        assert!(lines[1..].iter().all(|line| line.find("n:7401") == lines[0].find("ADDRESS")), "{lines:#?}");
        assert_eq!(lines[3].split_whitespace().collect::<Vec<_>>(), ["3", "sealed", "-", "-", "-", "0.1.0", "n:7401"]);
    }
}
