//! `conclave cluster upgrade check`: decides whether restarting one node at a time keeps the quorum.

use std::time::{Duration, Instant};

use anyhow::{bail, ensure};
use clap::Args;
use cli::commands::connect;
use cli::connection::Connection;
use cli::error::Incomplete;
use cli::output::Output;
use cli::tls_failure::TlsFailure;
use client::{Client, NodeStatus, Why};
use serde_json::json;

use super::voters_of;

/// How long the voters have to apply the entries that were committed when the check began.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

#[derive(Debug, Args)]
pub struct RestartCheckArgs {
    /// Comma-separated hosts that will run a node afterward. Fails if a voter is on any other host.
    #[arg(long, value_name = "HOSTS", value_delimiter = ',')]
    hosts: Vec<String>,
    /// Check only --hosts, as before a rollback. Accepts unhealthy voters, and exits 6 if no node responds.
    #[arg(long, requires = "hosts")]
    hosts_only: bool,
    /// Succeed if no node responds, because a rollback may be the only way to start them again.
    #[arg(long, requires = "hosts_only")]
    if_serving: bool,
    /// Succeed if the CA file does not exist, as before a deployment's first installation.
    #[arg(long)]
    if_installed: bool,
    #[command(flatten)]
    connection: Connection,
}

pub(super) async fn run(args: &RestartCheckArgs, output: Output) -> anyhow::Result<()> {
    if args.if_installed
        && let Some(ca) = &args.connection.ca
        && !ca.try_exists()?
    {
        return output.print(&json!({ "voters": [] }), |out| writeln!(out, "no cluster has been installed yet"));
    }
    let client = connect(&args.connection)?;
    if args.hosts_only {
        return run_hosts_only(&client, args, output).await;
    }
    let mut cluster = client.cluster_health().await?;
    let committed = cluster.status.nodes.iter().filter_map(|node| Some(node.facts.as_ref()?.committed)).max();
    let is_behind = |node: &&NodeStatus| node.facts.as_ref().map(|facts| facts.applied) < committed;
    let deadline = Instant::now() + CATCH_UP_TIMEOUT;
    loop {
        let voters = voters_of(&cluster);
        check_voters(&voters, &cluster.without_quorum, &args.hosts)?;
        let Some(node) = voters.iter().find(is_behind) else { break };
        ensure!(Instant::now() < deadline, unavailable(node, "is behind the leader"));
        tokio::time::sleep(POLL_INTERVAL).await;
        cluster = client.cluster_health().await?;
    }
    let ids = cluster.voters;
    output.print(&json!({ "voters": ids }), |out| writeln!(out, "all voters are serving: {ids:?}"))
}

async fn run_hosts_only(client: &Client, args: &RestartCheckArgs, output: Output) -> anyhow::Result<()> {
    let voters = match client.cluster_health().await {
        Ok(cluster) => voters_of(&cluster),
        Err(error) if is_outage(&error) => {
            ensure!(args.if_serving, Incomplete(format!("the voters' hosts were not checked: {error}")));
            return output.print(&json!({ "voters": [] }), |out| writeln!(out, "no node is serving"));
        }
        Err(error) => return Err(error.into()),
    };
    check_hosts(&voters, &args.hosts)?;
    let ids: Vec<u64> = voters.iter().map(|node| node.id).collect();
    output.print(&json!({ "voters": ids }), |out| writeln!(out, "all voters keep their hosts: {ids:?}"))
}

/// A rejected credential or certificate is no outage, because the nodes may be serving other clients.
fn is_outage(error: &client::Error) -> bool {
    let (client::Error::Unavailable(attempt) | client::Error::DeadlineExceeded(attempt)) = error else { return false };
    match &attempt.why {
        Why::Connection(description) => TlsFailure::from_description(description).is_none(),
        Why::Answer(_) | Why::NoAnswer => !attempt.rejects_credential(),
        _ => false,
    }
}

fn check_hosts(voters: &[NodeStatus], hosts: &[String]) -> anyhow::Result<()> {
    for NodeStatus { id, address, .. } in voters {
        let host = address.rsplit_once(':').map_or("", |(host, _)| host.trim_matches(['[', ']']));
        ensure!(
            hosts.is_empty() || hosts.iter().any(|kept| kept.eq_ignore_ascii_case(host)),
            "node {id} at {address} would stop, but still counts toward the quorum. To shrink the cluster, first run \
             `conclave cluster remove-node {id}`"
        );
    }
    Ok(())
}

fn check_voters(voters: &[NodeStatus], without_quorum: &[u64], hosts: &[String]) -> anyhow::Result<()> {
    check_hosts(voters, hosts)?;
    for node @ NodeStatus { id, facts, .. } in voters {
        let Some(facts) = facts else { bail!(unavailable(node, "is unreachable")) };
        ensure!(!facts.sealed, unavailable(node, "is sealed"));
        ensure!(!without_quorum.contains(id), unavailable(node, "has no quorum"));
    }
    // A single node cannot avoid an outage.
    ensure!(voters.len() != 2, "restarting one of two voters would lose the quorum. Add a third node first");
    Ok(())
}

fn unavailable(NodeStatus { id, address, .. }: &NodeStatus, problem: &str) -> String {
    format!(
        "node {id} at {address} {problem}, so restarting another could lose the quorum. See `conclave cluster health`"
    )
}

#[cfg(test)]
mod tests {
    use client::{NodeFacts, Role};

    use super::*;

    fn node(id: u64, role: Role, sealed: bool) -> NodeStatus {
        let version = String::new();
        let facts = NodeFacts {
            role,
            term: 1,
            last_log: 9,
            committed: 9,
            applied: 9,
            checkpoint: 0,
            leader: Some(1),
            sealed,
            version,
        };
        NodeStatus { id, address: format!("[fd00::{id}]:7401"), facts: Some(facts) }
    }

    #[test]
    fn tls_failure_is_not_an_outage() {
        let failed = |text: &str| {
            let why = Why::Connection(text.to_owned());
            client::Error::Unavailable(client::AttemptError { endpoint: String::new(), why })
        };
        assert!(is_outage(&failed("connection refused")));
        assert!(!is_outage(&failed("invalid peer certificate: UnknownIssuer")));
    }

    #[test]
    fn every_voter_must_serve_and_remain() {
        let hosts = [1, 2, 3].map(|id| format!("fd00::{id}"));
        let voter = |id| node(id, Role::Follower, false);
        check_voters(&[voter(1)], &[], &hosts).unwrap();
        check_voters(&[voter(1), voter(2), voter(3)], &[4], &hosts).unwrap();
        assert!(
            check_voters(&[voter(1), voter(2)], &[], &hosts).unwrap_err().to_string().contains("one of two voters")
        );
        for (third, without_quorum, expected) in [
            (NodeStatus { facts: None, ..voter(3) }, None, "is unreachable"),
            (node(3, Role::Unspecified, true), None, "is sealed"),
            (voter(3), Some(3), "has no quorum"),
            (voter(4), None, "remove-node 4"),
        ] {
            let error = check_voters(&[voter(1), voter(2), third], without_quorum.as_slice(), &hosts).unwrap_err();
            assert!(error.to_string().contains(expected), "{error}");
        }
    }
}
