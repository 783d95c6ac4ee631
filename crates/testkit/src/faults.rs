//! Seeded fault injection: plans a sequence of faults, then injects and heals each one.
//!
//! A [`Plan`] refers to nodes by role (leader or follower), because the identity of the leader at the time of a fault
//! depends on timing, not on the seed.

use std::fmt;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use fastrand::Rng;
use proto::cluster::v1::TransferLeaderRequest;
use rustix::process::Signal;

use crate::cluster::Cluster;
use crate::links::Links;
use crate::process::{is_alive, signal};
use crate::wait::{WAIT_TIMEOUT, until};

/// Range of fault durations, from shorter than one election to as long as several.
const DURATION_MS: std::ops::Range<u64> = 200..1_500;
/// One fault in N overlaps with a second fault.
const OVERLAP_ONE_IN: u8 = 4;
/// Timeout for a leadership transfer. The transfer need not succeed, because the attempt itself is the injected fault.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(2);

/// Identifies a node by its role at the time of the fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeRole {
    Leader,
    /// The follower with the lower ID.
    Follower,
    /// The follower with the higher ID.
    OtherFollower,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// SIGKILL.
    Kill(NodeRole),
    /// SIGKILL to all nodes at once.
    KillAll,
    /// SIGTERM. A leader transfers leadership before it exits.
    Stop(NodeRole),
    /// SIGSTOP.
    Pause(NodeRole),
    /// Blocks messages from the first node to the second.
    OneWay(NodeRole, NodeRole),
    /// Blocks all messages from the node.
    Mute(NodeRole),
    /// Blocks all messages to the node.
    Deaf(NodeRole),
    /// Partitions the node from all others.
    Isolate(NodeRole),
    /// Asks the leader to transfer leadership.
    Transfer,
}

/// A fault and its duration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PlannedFault {
    pub fault: Fault,
    /// A second fault that starts halfway through the first.
    pub joined_by: Option<Fault>,
    /// Time until all faults are healed.
    pub lasts: Duration,
}

/// The faults of a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Plan(pub Vec<PlannedFault>);

impl Plan {
    /// Returns whether the plan includes network faults.
    pub fn needs_links(&self) -> bool {
        let is_of_links =
            |fault| matches!(fault, Fault::OneWay(..) | Fault::Mute(_) | Fault::Deaf(_) | Fault::Isolate(_));
        self.0.iter().any(|planned| is_of_links(planned.fault))
    }

    /// Generates at least `count` faults, including one of every kind.
    pub fn generate(random: &mut Rng, count: usize) -> Self {
        let mut faults = vec![
            Fault::Kill(NodeRole::Leader),
            Fault::Kill(follower(random)),
            Fault::KillAll,
            Fault::Stop(NodeRole::Leader),
            Fault::Pause(NodeRole::Leader),
            one_way(random),
            Fault::Isolate(NodeRole::Leader),
            Fault::Transfer,
        ];
        while faults.len() < count {
            faults.push(any(random));
        }
        random.shuffle(&mut faults);
        let planned = faults.into_iter().map(|fault| {
            let joins = random.u8(..OVERLAP_ONE_IN) == 0;
            let second = if random.bool() { Fault::Kill(follower(random)) } else { Fault::Pause(follower(random)) };
            PlannedFault { fault, joined_by: joins.then_some(second), lasts: random_duration(random) }
        });
        Self(planned.collect())
    }

    /// Generates `count` non-overlapping faults of one kind, for debugging. Fails if `kind` is unknown.
    pub fn only(random: &mut Rng, count: usize, kind: &str) -> Result<Self> {
        let mut one = || {
            let part = if random.bool() { NodeRole::Leader } else { follower(random) };
            let fault = match kind {
                "kill" => Fault::Kill(part),
                "kill-all" => Fault::KillAll,
                "stop" => Fault::Stop(part),
                "pause" => Fault::Pause(part),
                "one-way" => one_way(random),
                "isolate" => Fault::Isolate(part),
                "transfer" => Fault::Transfer,
                _ => bail!("unknown fault {kind:?}"),
            };
            Ok(PlannedFault { fault, joined_by: None, lasts: random_duration(random) })
        };
        Ok(Self((0..count).map(|_| one()).collect::<Result<_>>()?))
    }
}

fn random_duration(random: &mut Rng) -> Duration {
    Duration::from_millis(random.u64(DURATION_MS))
}

fn follower(random: &mut Rng) -> NodeRole {
    if random.bool() { NodeRole::Follower } else { NodeRole::OtherFollower }
}

fn one_way(random: &mut Rng) -> Fault {
    let other = follower(random);
    match random.u8(..4) {
        0 => Fault::OneWay(NodeRole::Leader, other),
        1 => Fault::OneWay(other, NodeRole::Leader),
        2 => Fault::Mute(NodeRole::Leader),
        _ => Fault::Deaf(NodeRole::Leader),
    }
}

fn any(random: &mut Rng) -> Fault {
    let part = if random.bool() { NodeRole::Leader } else { follower(random) };
    match random.u8(..7) {
        0 => Fault::Kill(part),
        1 => Fault::KillAll,
        2 => Fault::Stop(part),
        3 => Fault::Pause(part),
        4 => Fault::Isolate(part),
        5 => Fault::Transfer,
        _ => one_way(random),
    }
}

/// Injects one planned fault into a healthy cluster, then heals it and waits for a leader. Network faults require
/// `links`.
///
/// # Errors
/// Fails if a node cannot be killed or restarted, or if no leader is elected afterwards.
pub async fn inject(cluster: &Cluster, links: Option<&Links>, planned: &PlannedFault) -> Result<()> {
    let leader = cluster.leader(None).await?;
    let followers: Vec<u64> = cluster.ids()?.into_iter().filter(|id| *id != leader).collect();
    let node_of = |part: NodeRole| match part {
        NodeRole::Leader => Ok(leader),
        NodeRole::Follower => followers.first().copied().context("there is no follower"),
        NodeRole::OtherFollower => followers.last().copied().context("there is no follower"),
    };
    let half = planned.lasts / 2;
    start_fault(cluster, links, planned.fault, node_of).await?;
    tokio::time::sleep(half).await;
    if let Some(second) = planned.joined_by {
        start_fault(cluster, links, second, node_of).await?;
    }
    tokio::time::sleep(half).await;
    heal(cluster, links)?;
    cluster.leader(None).await?;
    Ok(())
}

async fn start_fault(
    cluster: &Cluster,
    links: Option<&Links>,
    fault: Fault,
    node_of: impl Fn(NodeRole) -> Result<u64>,
) -> Result<()> {
    let links = || links.context("this fault requires network proxies");
    let others = |node: u64| anyhow::Ok(cluster.ids()?.into_iter().filter(move |id| *id != node));
    match fault {
        Fault::Kill(part) => {
            let node = node_of(part)?;
            tokio::task::block_in_place(|| cluster.kill_9(&[node]))?;
        }
        Fault::KillAll => tokio::task::block_in_place(|| cluster.kill_9(&cluster.ids()?))?,
        Fault::Stop(part) => {
            let node = cluster.node(node_of(part)?)?;
            signal(node.pid, Signal::TERM);
            let ended = || Ok((!is_alive(node.pid)).then_some(()));
            tokio::task::block_in_place(|| until("a node to exit after SIGTERM", WAIT_TIMEOUT, ended))?;
        }
        Fault::Pause(part) => {
            let node = cluster.node(node_of(part)?)?;
            // The node may have been killed already.
            if is_alive(node.pid) {
                cluster.pause(node.id)?;
            }
        }
        Fault::OneWay(from, to) => links()?.cut(node_of(from)?, node_of(to)?),
        Fault::Mute(part) => {
            let (node, links) = (node_of(part)?, links()?);
            others(node)?.for_each(|to| links.cut(node, to));
        }
        Fault::Deaf(part) => {
            let (node, links) = (node_of(part)?, links()?);
            others(node)?.for_each(|from| links.cut(from, node));
        }
        Fault::Isolate(part) => links()?.isolate(node_of(part)?),
        Fault::Transfer => {
            let mut admin = cluster.admin(node_of(NodeRole::Leader)?)?;
            let told = admin.transfer_leader(TransferLeaderRequest { id: None });
            let _whatever = tokio::time::timeout(TRANSFER_TIMEOUT, told).await;
        }
    }
    Ok(())
}

/// Heals all faults: restores the links, resumes paused nodes and restarts dead ones.
fn heal(cluster: &Cluster, links: Option<&Links>) -> Result<()> {
    if let Some(links) = links {
        links.heal_all();
    }
    let (alive, dead): (Vec<_>, Vec<_>) = cluster.nodes()?.into_iter().partition(|node| is_alive(node.pid));
    for node in alive {
        cluster.resume(node.id)?;
    }
    let dead: Vec<u64> = dead.iter().map(|node| node.id).collect();
    tokio::task::block_in_place(|| cluster.restart_all(&dead))
}

impl fmt::Display for PlannedFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", self.fault)?;
        if let Some(second) = self.joined_by {
            write!(f, " + {second:?}")?;
        }
        write!(f, " ({} ms)", self.lasts.as_millis())
    }
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (position, planned) in self.0.iter().enumerate() {
            write!(f, "{}{planned}", if position == 0 { "" } else { ", " })?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plans_are_deterministic_and_cover_all_kinds() {
        let draw = |seed| Plan::generate(&mut Rng::with_seed(seed), 9);
        assert_eq!(draw(1), draw(1));
        assert_ne!(draw(1), draw(2));
        for seed in 0..100 {
            let Plan(faults) = draw(seed);
            assert_eq!(faults.len(), 9);
            let has = |is: fn(&Fault) -> bool| faults.iter().any(|planned| is(&planned.fault));
            assert!(has(|fault| matches!(fault, Fault::Kill(_))) && has(|fault| *fault == Fault::KillAll));
            assert!(has(|fault| matches!(fault, Fault::Pause(_))) && has(|fault| matches!(fault, Fault::Isolate(_))));
            assert!(has(|fault| matches!(fault, Fault::OneWay(..) | Fault::Mute(_) | Fault::Deaf(_))));
            assert!(has(|fault| *fault == Fault::Transfer) && has(|fault| matches!(fault, Fault::Stop(_))));
        }
    }
}
