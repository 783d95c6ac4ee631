//! Turns a planned fault into signals, link changes, machine faults and admin calls.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use rustix::process::Signal;

use super::LEADER_TIMEOUT;
use super::plan::{Fault, LEADER, Rank, must_serve};
use crate::cluster::{LocalCluster, Node};
use crate::links::Change;
use crate::machine::{DiskCalls, DiskFault};

/// What a node logs when it has received a snapshot.
const SNAPSHOT_RECEIVED: &str = "snapshot received";
/// How many checkpoints are taken while a node is down. A leader postpones a purge while it is trying to replicate the
/// affected entries, even to a dead node, so one is not enough.
const CHECKPOINTS: usize = 3;
/// The time before each checkpoint, in which clients write the entries that the node misses.
const CHECKPOINT_INTERVAL: Duration = Duration::from_millis(300);
/// How long a restarted node may take to catch up.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(20);
/// How long to wait for a checkpoint on a full disk, which the node may keep retrying.
const FULL_CHECKPOINT_TIMEOUT: Duration = Duration::from_secs(2);
/// The clock error beyond which a node may consider its peers' certificates invalid.
const CERTIFICATE_MARGIN: Duration = Duration::from_hours(24);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The nodes of a cluster, indexed by rank.
#[derive(Debug)]
pub(super) struct Roles {
    nodes: Vec<Node>,
    voters: usize,
    /// The IDs that replacements would get.
    successors: Vec<u64>,
}

impl Roles {
    pub(super) fn new(cluster: &LocalCluster, leader: Node) -> Self {
        let mut nodes = cluster.nodes();
        let voters = cluster.voters();
        nodes.sort_by_key(|node| (*node != leader, !voters.contains(&node.id), node.slot));
        Self { successors: nodes.iter().map(|node| cluster.successor(*node).id).collect(), nodes, voters: voters.len() }
    }

    /// Returns the nodes that must serve while all of `faults` are in place.
    pub(super) fn must_serve(&self, faults: &[&Fault]) -> Vec<Node> {
        self.select(&must_serve(faults, self.voters, self.nodes.len() - self.voters))
    }

    /// Returns the node IDs in ascending order.
    pub(super) fn ids(&self, ranks: &[Rank]) -> Vec<u64> {
        let mut ids: Vec<u64> = ranks.iter().map(|rank| self.nodes[*rank].id).collect();
        ids.sort_unstable();
        ids
    }

    pub(super) fn describe(&self, fault: &Fault) -> String {
        let detail = match fault {
            Fault::Delay(node, delay) => format!("{} by {} ms", self.list(&[*node]), delay.as_millis()),
            Fault::Disk(node, DiskFault::Full, _) => self.list(&[*node]),
            Fault::Disk(node, fault, calls) => format!("{}: {}", self.list(&[*node]), fault.describe(*calls)),
            Fault::DiskSlowAll { delay, successor } => {
                let election = match successor {
                    Some(to) => self.describe(&Fault::Transfer { to: *to }),
                    None => self.describe(&Fault::Kill(vec![LEADER])),
                };
                format!("by {} ms, and {election}", delay.as_millis())
            }
            Fault::CorruptWithLag { node, lagging, .. } => {
                format!("{}, ahead of {}", self.list(&[*node]), self.list(lagging))
            }
            Fault::Clock { node, seconds } => format!("{} by {seconds:+} s", self.list(&[*node])),
            Fault::Kill(_)
            | Fault::KillAll(_)
            | Fault::Power { .. }
            | Fault::PowerAll { .. }
            | Fault::Suspend(_)
            | Fault::Corrupt { .. }
            | Fault::Stop(_)
            | Fault::Pause(_)
            | Fault::Snapshot(_) => self.list(&fault.targets()),
            Fault::Partition { minority: left, majority: right } | Fault::SiteCut { voters: left, standbys: right } => {
                format!("{} | {}", self.list(left), self.list(right))
            }
            Fault::Switch { to, interruption: None } => format!("to {}", self.list(to)),
            Fault::Switch { to, interruption: Some((delay, fault)) } => {
                format!("to {}, and after {} ms {}", self.list(to), delay.as_millis(), self.describe(fault))
            }
            Fault::OneWay { from, to } => format!("block from {} to {}", self.list(from), self.list(to)),
            Fault::Bridge { left, bridge, right } => {
                format!("{} | {} via {}", self.list(left), self.list(right), self.list(&[*bridge]))
            }
            Fault::Transfer { to } => format!("from {} to {}", self.list(&[LEADER]), self.list(&[*to])),
            Fault::Replace(node) => format!("{} with {}", self.list(&[*node]), self.successors[*node]),
        };
        format!("{} {detail}", fault.kind())
    }

    fn list(&self, ranks: &[Rank]) -> String {
        let name = |id: u64| if id == self.nodes[LEADER].id { format!("{id} (leader)") } else { id.to_string() };
        self.ids(ranks).into_iter().map(name).collect::<Vec<_>>().join(", ")
    }

    fn select(&self, ranks: &[Rank]) -> Vec<Node> {
        ranks.iter().map(|rank| self.nodes[*rank]).collect()
    }

    fn slots(&self, ranks: &[Rank]) -> Vec<u64> {
        ranks.iter().map(|rank| self.nodes[*rank].slot).collect()
    }
}

/// Injects a fault, and returns any details that the plan does not determine. Even after an error, the cluster needs to
/// be healed.
pub(super) async fn inject(cluster: &LocalCluster, fault: &Fault, roles: &Roles) -> Result<Option<String>> {
    let change = |change: Change| anyhow::Ok(cluster.links().apply(&change)?);
    let injected = match fault {
        Fault::Kill(nodes) | Fault::KillAll(nodes) => cluster.terminate(&roles.select(nodes), Signal::KILL).await,
        Fault::Stop(node) => cluster.terminate(&[roles.nodes[*node]], Signal::TERM).await,
        Fault::Pause(node) => cluster.pause(roles.nodes[*node]).await,
        Fault::Suspend(nodes) => cluster.suspend(&roles.select(nodes)).await,
        Fault::Partition { minority: left, majority: right }
        | Fault::Bridge { left, right, .. }
        | Fault::SiteCut { voters: left, standbys: right } => {
            change(Change::Partition(vec![roles.slots(left), roles.slots(right)]))
        }
        Fault::OneWay { from, to } => change(Change::Cut { from: roles.slots(from), to: roles.slots(to) }),
        Fault::Delay(node, delay) => change(Change::DelayNode(roles.nodes[*node].slot, *delay)),
        Fault::Transfer { to } => cluster.transfer_leadership(roles.nodes[LEADER], roles.nodes[*to]).await,
        Fault::Snapshot(node) => force_snapshot(cluster, roles.nodes[*node]).await,
        Fault::Replace(node) => cluster.replace(roles.nodes[*node]).await,
        Fault::Switch { to, interruption } => {
            // A lagging standby would delay the switch beyond its interruption.
            cluster.settle(CATCH_UP_TIMEOUT).await?;
            let switch = cluster.switch_to(roles.select(to));
            let Some((delay, fault)) = interruption else { return switch.await.map(|()| None) };
            return interrupt(switch, *delay, Box::pin(inject(cluster, fault, roles))).await;
        }
        Fault::Disk(node, fault, calls) => break_disk(cluster, roles.nodes[*node], *fault, *calls).await,
        Fault::DiskSlowAll { delay, successor } => {
            let successor = successor.map(|rank| roles.nodes[rank]);
            return elect_on_slow_disks(cluster, *delay, roles.nodes[LEADER], successor).await;
        }
        Fault::CorruptWithLag { node, lagging, seed } => {
            return cluster.corrupt_with_lag(roles.nodes[*node], &roles.select(lagging), *seed).await.map(Some);
        }
        Fault::Clock { node, seconds } => step_clock(cluster, roles.nodes[*node], *seconds).await,
        Fault::Corrupt { node, seed } => return cluster.corrupt(roles.nodes[*node], *seed).await.map(Some),
        Fault::Power { nodes, seed } | Fault::PowerAll { nodes, seed } => {
            let kind = cluster.cut_power(&roles.select(nodes), *seed).await?;
            return Ok(kind.map(|kind| format!("during a sync of {kind}")));
        }
    };
    injected.map(|()| None)
}

/// Injects `fault` after `delay`, or when `switch` is complete. Healing completes an unfinished switch.
async fn interrupt(
    switch: impl Future<Output = Result<()>>,
    delay: Duration,
    fault: impl Future<Output = Result<Option<String>>>,
) -> Result<Option<String>> {
    // The request stays in flight until the fault is in place.
    let mut switch = Box::pin(switch);
    let completed = tokio::time::timeout(delay, &mut switch).await.ok().transpose()?;
    fault.await?;
    Ok(completed.map(|()| "the switch completed first".to_owned()))
}

async fn break_disk(cluster: &LocalCluster, node: Node, fault: DiskFault, calls: DiskCalls) -> Result<()> {
    let inject = || {
        if matches!(fault, DiskFault::Error | DiskFault::Full) {
            cluster.tolerate_exit(node)?;
        }
        cluster.machine(node).set_disk_fault_on(calls, fault)
    };
    match fault {
        DiskFault::Slow(_) | DiskFault::Hang => cluster.diagnose(node, fault.name(), &["disk"], inject).await,
        // A node that cannot write its log exits.
        DiskFault::Error => cluster.diagnose(node, fault.name(), &["disk", "node-down", "audit-trail"], inject).await,
        // The logs are preallocated, so only a checkpoint needs space soon. The health check sees the real free space.
        DiskFault::Full => {
            inject()?;
            let _out_of_space = tokio::time::timeout(FULL_CHECKPOINT_TIMEOUT, cluster.checkpoint(node)).await;
            Ok(())
        }
    }
}

/// Slows down every disk, and transfers leadership to `successor` or else kills the leader. An undisturbed leader would
/// hide that none can be elected.
async fn elect_on_slow_disks(
    cluster: &LocalCluster,
    delay: Duration,
    leader: Node,
    successor: Option<Node>,
) -> Result<Option<String>> {
    cluster.nodes().into_iter().try_for_each(|node| cluster.machine(node).set_disk_fault(DiskFault::Slow(delay)))?;
    let details = match successor {
        Some(successor) => match cluster.transfer_leadership(leader, successor).await {
            Ok(()) => return Ok(None),
            Err(error) => Some(format!("killed {} after the transfer failed ({error:#})", leader.id)),
        },
        None => None,
    };
    cluster.terminate(&[leader], Signal::KILL).await?;
    Ok(details)
}

async fn step_clock(cluster: &LocalCluster, node: Node, seconds: i64) -> Result<()> {
    // A node that rejects its peers' certificates cannot tell them its time.
    let may_be_unreachable = seconds.unsigned_abs() > CERTIFICATE_MARGIN.as_secs();
    let checks: &[&str] = if may_be_unreachable { &["clock", "node-down", "network"] } else { &["clock"] };
    cluster.diagnose(node, "clock", checks, || cluster.machine(node).set_clock_offset(seconds)).await
}

/// Kills a node, makes the others purge the entries that it misses, and restarts it.
async fn force_snapshot(cluster: &LocalCluster, node: Node) -> Result<()> {
    cluster.terminate(&[node], Signal::KILL).await?;
    let before = cluster.count_in_log(node.id, SNAPSHOT_RECEIVED)?;
    let leader = cluster.wait_for_leader(LEADER_TIMEOUT).await?;
    for _ in 0..CHECKPOINTS {
        tokio::time::sleep(CHECKPOINT_INTERVAL).await;
        cluster.checkpoint(leader).await?;
    }
    cluster.heal().await?;
    wait_for_catch_up(cluster, node, leader).await?;
    let received = cluster.count_in_log(node.id, SNAPSHOT_RECEIVED)? > before;
    ensure!(received, "node {} missed too few writes and caught up from the log", node.id);
    Ok(())
}

/// Waits until `node` has applied the entries in the checkpoint of `leader`.
async fn wait_for_catch_up(cluster: &LocalCluster, node: Node, leader: Node) -> Result<()> {
    let began = Instant::now();
    loop {
        let members = cluster.status(leader.slot).await.unwrap_or_default();
        let facts = |id: u64| members.iter().find(|member| member.id == id)?.facts.as_ref();
        if facts(node.id).zip(facts(leader.id)).is_some_and(|(node, leader)| node.applied >= leader.checkpoint) {
            return Ok(());
        }
        ensure!(
            began.elapsed() < CATCH_UP_TIMEOUT,
            "node {} did not catch up within {CATCH_UP_TIMEOUT:?}: see its log",
            node.id
        );
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
