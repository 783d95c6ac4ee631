//! A run with two sites: standbys join, the voters switch sites under faults, and a standby takes over.

use std::path::Path;
use std::time::Duration;

use state::JoinStage;
use tokio::time::{Instant, sleep, timeout};
use types::NodeId;

use super::scenario::{Nodes, RECOVERY_TIMEOUT, Simulation, await_moment, pause};
use super::workload::Workload;
use crate::Replica;
use crate::tests::harness::until;
use crate::tests::join::{self, token_commands};

const SWITCHES: u8 = 2;
/// A switch of three voters passes through this many memberships, including the joint ones.
const STEPS: u8 = 6;
const STEP_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) async fn run(dir: &Path) {
    let (voters, standbys) = fastrand::choice([(3, 3), (3, 3), (3, 3), (3, 2), (3, 1), (1, 3), (1, 1)]).unwrap();
    let mut simulation = Simulation::start(dir, voters, Workload::light).await;
    simulation.invariants.restrict_voters(&simulation.voters);
    simulation.join_standbys(standbys).await;
    for _ in 0..SWITCHES {
        match fastrand::u8(..4) {
            0 => simulation.lose_standby_site().await,
            1 => simulation.refill_standby().await,
            _ => {}
        }
        simulation.switch_sites().await;
    }
    simulation.check_data(&simulation.machines).await;
    simulation.take_over_on_standby().await;
}

impl Simulation {
    pub(super) fn standbys(&self) -> Nodes {
        &self.machines - &self.voters
    }

    pub(super) fn crosses_sites(&self, from: u64, to: u64) -> bool {
        self.voters.contains(&from) != self.voters.contains(&to)
    }

    async fn join_standbys(&mut self, count: u64) {
        for _ in 0..count {
            self.last_id += 1;
            self.machines.insert(self.last_id);
            self.boot(self.last_id).await;
            for command in token_commands(self.last_id, None, true) {
                self.call(1, async move |node| join::run(&node, command).await).await;
            }
        }
        if fastrand::u8(..4) == 0 {
            sleep(Duration::from_millis(fastrand::u64(..800))).await;
            self.crash_leader();
        }
        self.settle().await;
        let has_joined = |id: &u64| {
            let published = self.cluster.node(*id).local_state();
            published.state.join(NodeId(*id)).is_some_and(|join| join.stage == JoinStage::Joined)
        };
        until("progress: the standbys have joined", || self.standbys().iter().all(has_joined)).await;
    }

    async fn lose_standby_site(&mut self) {
        self.cut_sites();
        if self.voters.len() >= 3 && fastrand::bool() {
            self.crash_leader();
        }
        self.check_availability().await;
        self.settle().await;
    }

    async fn refill_standby(&mut self) {
        let id = fastrand::choice(self.standbys()).unwrap();
        self.wait_until_one_serves(&Nodes::from([id])).await;
        tracing::info!(fault = %"LostLog", node = id, "inject");
        self.crash_with_damaged_log(id);
        self.impaired = Some(id);
        self.settle().await;
    }

    /// Interrupts a switch at a random step, and then either finishes it or goes back.
    async fn switch_sites(&mut self) {
        let delay_ms = fastrand::choice([0, 0, 20, 200]).unwrap();
        let step = fastrand::u8(..=STEPS);
        let standbys = self.standbys();
        tracing::info!(to = ?standbys, delay_ms, step, "switching sites");
        self.cluster.network.change(|from, to| self.crosses_sites(from, to), |link| link.delay_ms = delay_ms);
        self.invariants.restrict_voters(&self.machines);
        let via = self.any_machine();
        let request = self.cluster.host(via).spawn(set_voters(self.cluster.node(via), standbys.clone()));
        for _ in 0..step {
            let before = self.leader_voter_sets();
            let has_moved = || request.is_finished() || self.leader_voter_sets() != before;
            let _stuck = timeout(STEP_TIMEOUT, async { while !await_moment(has_moved).await {} }).await;
        }
        sleep(Duration::from_millis(fastrand::u64(..4))).await;
        match fastrand::u8(..5) {
            0 => request.abort(),
            1 | 2 => self.crash_leader(),
            _ => self.cut_sites(),
        }
        pause().await;
        // A request on a crashed host never returns.
        if fastrand::bool() || !self.cluster.is_running(via) {
            request.abort();
        }

        self.heal(&self.machines.clone()).await;
        let _interrupted = request.await;
        self.wait_until_one_serves(&self.machines).await;
        until("progress: no joint membership remains", || self.leader_voter_sets().len() == 1).await;
        if fastrand::u8(..4) > 0 {
            self.voters = standbys;
        }
        let deadline = Instant::now() + RECOVERY_TIMEOUT;
        while !self.call(self.any_machine(), |node| set_voters(node, self.voters.clone())).await {
            assert!(Instant::now() < deadline, "progress: the switch cannot be completed");
            sleep(Duration::from_millis(500)).await;
        }
        self.settle().await;
        self.invariants.restrict_voters(&self.voters);
    }

    fn leader_voter_sets(&self) -> Vec<Nodes> {
        let Some(leader) = self.leader() else { return Vec::new() };
        let sets = self.cluster.node(leader).inner.handles.view.voter_sets();
        sets.iter().map(|set| set.iter().map(|id| id.0).collect()).collect()
    }

    fn any_machine(&self) -> u64 {
        *fastrand::choice(&self.machines).unwrap()
    }

    fn cut_sites(&self) {
        tracing::info!(fault = %"SiteCut", "inject");
        self.disconnect(|from, to| self.crosses_sites(from, to));
    }

    fn crash_leader(&mut self) {
        let Some(leader) = self.leader() else { return };
        tracing::info!(fault = %"Crash", node = leader, "inject");
        self.cluster.crash(leader);
    }
}

/// Returns whether the change is complete.
async fn set_voters(node: Replica, voters: Nodes) -> bool {
    let target = voters.into_iter().map(NodeId).collect();
    let result = node.set_voters(&target).await;
    tracing::info!(?target, ?result, "set voters");
    result.is_ok()
}
