//! The faults that a run can inject, and their repair.

use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver;
use tasks::simulation::Host;
use tokio::time::sleep;
use types::NodeId;

use super::operator::FAILOVER;
use super::scenario::{Nodes, Simulation, await_moment};
use crate::tests::clock;
use crate::tests::network::Link;

#[derive(Clone, Copy, Debug)]
pub(super) enum Fault {
    Crash,
    CrashAll,
    Pause,
    /// All machines sleep without their monotonic clocks advancing, and wake one by one.
    Suspend,
    Isolate,
    Partition,
    /// Connections can be opened in one direction only.
    OneWay,
    Delay,
    BrokenConnections,
    SlowDisk,
    SlowDisks,
    HungDisk,
    /// A node loses the end of its log, and must be refilled.
    LostLog,
    LittleMemory,
    ClockStep,
    Checkpoint,
    Transfer,
    Membership,
    StaleDataDirectory,
}

impl Fault {
    pub(super) const ALL: [Self; 19] = [
        Self::Crash,
        Self::CrashAll,
        Self::Pause,
        Self::Suspend,
        Self::Isolate,
        Self::Partition,
        Self::OneWay,
        Self::Delay,
        Self::BrokenConnections,
        Self::SlowDisk,
        Self::SlowDisks,
        Self::HungDisk,
        Self::LostLog,
        Self::LittleMemory,
        Self::ClockStep,
        Self::Checkpoint,
        Self::Transfer,
        Self::Membership,
        Self::StaleDataDirectory,
    ];

    pub(super) const fn changes_membership(self) -> bool {
        matches!(self, Self::Membership | Self::StaleDataDirectory)
    }
}

impl Simulation {
    pub(super) async fn inject(&mut self, fault: Fault) {
        let running: Vec<u64> = self.cluster.all().iter().map(|node| node.id().0).collect();
        let Some(id) = self.leader().filter(|_| fastrand::bool()).or(fastrand::choice(&running).copied()) else {
            return self.heal(&self.machines.clone()).await;
        };
        if fastrand::bool() {
            // Strike during a write, or just after it.
            await_moment(|| self.cluster.is_syncing(id)).await;
            sleep(Duration::from_millis(fastrand::choice([0, 0, 2, 4]).unwrap())).await;
        }
        tracing::info!(?fault, node = id, "inject");
        let host = self.cluster.host(id);
        let replica = self.cluster.node(id);
        let touches = |from, to| from == id || to == id;
        match fault {
            Fault::Crash => self.cluster.crash(id),
            Fault::CrashAll => running.into_iter().for_each(|id| self.cluster.crash(id)),
            Fault::Pause => {
                host.pause();
                self.paused.insert(id);
            }
            Fault::Suspend => self.suspend(&running).await,
            Fault::Isolate => self.disconnect(touches),
            Fault::Partition => {
                // Nodes on side 2 reach both other sides.
                let sides: Vec<_> = (0..=self.last_id).map(|_| fastrand::choice([0, 0, 1, 1, 2]).unwrap()).collect();
                let side = |id| sides.get(usize::try_from(id).unwrap()).unwrap_or(&2);
                tracing::info!(sides = ?&sides[1..]);
                self.disconnect(|from, to| side(from) + side(to) == 1);
            }
            Fault::OneWay => {
                let is_inbound = fastrand::bool();
                tracing::info!(is_inbound);
                self.disconnect(|from, to| id == if is_inbound { to } else { from });
            }
            Fault::Delay => {
                let delay_ms = fastrand::choice([10, 60, 200, 600]).unwrap();
                tracing::info!(delay_ms);
                self.cluster.network.change(touches, |link| link.delay_ms = delay_ms);
            }
            Fault::BrokenConnections => {
                self.cluster.isolate(id, true);
                sleep(Duration::from_millis(2)).await;
                self.cluster.isolate(id, false);
            }
            Fault::SlowDisk => self.cluster.disks[&id].slow_down(fastrand::choice([30, 300, 1_500]).unwrap()),
            Fault::SlowDisks => {
                let slowest_ms = fastrand::choice([100, 600, 2_000]).unwrap();
                tracing::info!(slowest_ms);
                self.machines.iter().for_each(|id| self.cluster.disks[id].slow_down(slowest_ms));
            }
            Fault::LostLog => self.lose_log().await,
            Fault::LittleMemory => self.shrink_memory().await,
            Fault::HungDisk if self.hung_disks.contains_key(&id) => {}
            Fault::HungDisk => drop(self.hung_disks.insert(id, self.cluster.hold_disk(id).await)),
            Fault::ClockStep => {
                let ahead_ms = fastrand::choice([-86_400_000, -600_000, 3_000, 600_000, 400 * 86_400_000]).unwrap();
                let nodes = if fastrand::bool() { running } else { vec![id] };
                tracing::info!(ahead_ms, ?nodes);
                for id in nodes.iter() {
                    self.cluster.clocks[id].set_ahead_ms(ahead_ms);
                }
            }
            Fault::Checkpoint => drop(host.spawn(async move { drop(replica.checkpoint().await) })),
            Fault::Transfer => {
                let to = fastrand::choice(running).filter(|_| fastrand::bool()).map(NodeId);
                host.spawn(async move { drop(replica.transfer_leader(to).await) });
            }
            Fault::Membership => self.start_change().await,
            Fault::StaleDataDirectory => self.restore_stale_directory().await,
        }
    }

    async fn suspend(&self, running: &[u64]) {
        let hosts: Vec<_> =
            running.iter().filter(|id| !self.paused.contains(id)).map(|id| self.cluster.host(*id)).collect();
        hosts.iter().for_each(Host::pause);
        clock::skip(Duration::from_secs(fastrand::choice([10, 4 * 3_600, 3 * 86_400]).unwrap()));
        for host in hosts {
            sleep(Duration::from_millis(fastrand::choice([0, 20, 700]).unwrap())).await;
            host.resume();
        }
    }

    /// Returns a voter whose impairment the cluster can tolerate.
    async fn choose_impaired(&mut self) -> Option<u64> {
        if self.change.is_some() || self.impaired.is_some() {
            self.settle().await;
        }
        let id = self.any_voter();
        self.impaired = (self.voters.len() >= 3 && self.cluster.is_running(id)).then_some(id);
        self.impaired
    }

    async fn shrink_memory(&mut self) {
        let Some(id) = self.choose_impaired().await else { return };
        self.cluster.limit_memory(id, Some(1_000));
        // Nodes read their limits every five seconds.
        sleep(Duration::from_secs(6)).await;
    }

    /// Damages a node's log. Sometimes it holds writes that only a bare majority has, and returns to the nodes that
    /// lack them.
    async fn lose_log(&mut self) {
        // Only a settled cluster is sure to have recorded its membership on every node.
        self.settle().await;
        let Some(id) = self.choose_impaired().await else { return };
        let followers = self.voters.iter().copied().filter(|other| *other != id && Some(*other) != self.leader());
        let behind = fastrand::choose_multiple(followers, fastrand::usize(..=(self.voters.len() - 1) / 2));
        tracing::info!(node = id, ?behind, "damaging the log");
        for id in behind.iter() {
            self.cluster.isolate(*id, true);
        }
        self.wait_until_one_serves(&Nodes::from([id])).await;
        self.crash_with_damaged_log(id);
        if !behind.is_empty() {
            self.reunite_with(id, &behind).await;
        }
        self.boot(id).await;
    }

    pub(super) fn crash_with_damaged_log(&mut self, id: u64) {
        let membership = self.cluster.node(id).inner.handles.view.server.borrow_watched().membership_config.clone();
        self.cluster.crash(id);
        let damaged = self.cluster.memory[&id].damaged(id, membership.membership().clone());
        self.cluster.memory.insert(id, damaged);
    }

    /// Starts a node where it can reach only `others`, and gives them time to elect a leader.
    pub(super) async fn reunite_with(&mut self, id: u64, others: &[u64]) {
        let side: Nodes = others.iter().copied().chain([id]).collect();
        self.cluster.network.change(|from, to| side.contains(&from) != side.contains(&to), |link| link.is_cut = true);
        self.heal(&side).await;
        sleep(FAILOVER).await;
    }

    /// Makes the selected links refuse connections, or drop packets in one or both directions.
    pub(super) fn disconnect(&self, selects: impl Fn(u64, u64) -> bool) {
        let modes = [(true, false, false), (false, true, true), (false, true, false), (false, false, true)];
        let (is_cut, holds_requests, holds_responses) = fastrand::choice(modes).unwrap();
        tracing::info!(is_cut, holds_requests, holds_responses);
        self.cluster.network.change(selects, |link| *link = Link { is_cut, holds_requests, holds_responses, ..*link });
    }

    /// Repairs `nodes` and the links between them.
    pub(super) async fn heal(&mut self, nodes: &Nodes) {
        tracing::info!(?nodes, "heal");
        let is_between = |from, to| nodes.contains(&from) && nodes.contains(&to);
        self.cluster.network.change(is_between, |link| *link = Link::default());
        for id in nodes {
            self.hung_disks.remove(id);
            self.cluster.disks[id].slow_down(0);
            self.cluster.clocks[id].set_ahead_ms(0);
            self.boot(*id).await;
            self.cluster.host(*id).resume();
            self.paused.remove(id);
            self.cluster.limit_memory(*id, None);
        }
    }
}
