//! The course of one run: start a cluster, inject rounds of faults, and check the guarantees.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::OwnedMutexGuard;
use tokio::time::{Instant, sleep, timeout};
use types::limits::REQUEST_DEADLINE;

use super::disk_monitor::DiskMonitor;
use super::faults::Fault;
use super::invariants::Invariants;
use super::operator::Change;
use super::workload::{REGISTERS, Workload};
use crate::tests::harness::{Cluster, soon};
use crate::{Replica, Retention, Role, Tuning};

/// How long a cluster may take to recover. After a slow network, Raft's clock can run 16 times slower.
pub(super) const RECOVERY_TIMEOUT: Duration = Duration::from_secs(90);
pub(super) const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(2);

pub(super) type Nodes = BTreeSet<u64>;

pub(super) struct Simulation {
    pub(super) cluster: Cluster,
    pub(super) workload: Workload,
    pub(super) invariants: Invariants,
    /// The voters, not counting `change`.
    pub(super) voters: Nodes,
    /// Every node that should be running. Removed nodes keep running too.
    pub(super) machines: Nodes,
    pub(super) last_id: u64,
    /// The membership change that was requested last, until it is known to be complete.
    pub(super) change: Option<Change>,
    pub(super) hung_disks: BTreeMap<u64, OwnedMutexGuard<()>>,
    pub(super) paused: Nodes,
    /// The node that may be refilling or short of memory. Only one is at a time, and not during a membership change.
    pub(super) impaired: Option<u64>,
    pub(super) retained_entries: u64,
}

pub(super) async fn run(dir: &Path) {
    let size = fastrand::choice([1, 2, 3, 3, 3, 3, 3, 4, 5, 5]).unwrap();
    let mut simulation = Simulation::start(dir, size, Workload::random).await;
    for _ in 0..simulation.workload.choose_rounds() {
        simulation.run_round().await;
    }
    simulation.settle().await;
    simulation.check_data(&simulation.voters).await;
    if simulation.voters.len() >= 3 && fastrand::bool() {
        simulation.recover_and_let_old_nodes_return().await;
    } else {
        // Until a clock jump has settled, the old nodes' writes seem to predate the new epoch.
        simulation.check_time().await;
        simulation.fork_beside_live_cluster().await;
    }
}

impl Simulation {
    pub(super) async fn start(dir: &Path, size: u64, workload: fn() -> Workload) -> Self {
        let (retained_entries, age) = fastrand::choice([(0, 1), (0, 3_600), (5, 3), (1_000, 3_600)]).unwrap();
        tracing::info!(size, kept_entries = retained_entries, checkpoint_seconds = age, "cluster");
        let retention = Retention { retained_entries, age: Some(Duration::from_secs(age)), ..Retention::default() };
        let cluster = Box::pin(Cluster::start_in_memory(dir, size, Tuning { retention, ..Tuning::default() })).await;
        for register in REGISTERS {
            cluster.write(1, register).await;
        }
        let simulation = Self {
            cluster,
            workload: workload(),
            invariants: Invariants::default(),
            voters: (1..=size).collect(),
            machines: (1..=size).collect(),
            last_id: size,
            change: None,
            hung_disks: BTreeMap::new(),
            paused: Nodes::new(),
            impaired: None,
            retained_entries,
        };
        (1..=size).for_each(|id| simulation.observe(id));
        simulation
    }

    /// Starts a node and its clients, unless it is running.
    pub(super) async fn boot(&mut self, id: u64) {
        if !self.cluster.is_running(id) {
            self.cluster.start_node(id).await;
            self.observe(id);
        }
    }

    fn observe(&self, id: u64) {
        let host = self.cluster.host(id);
        let replica = self.cluster.node(id);
        replica.register_trail(Arc::new(DiskMonitor(self.cluster.disks[&id].clone())));
        host.spawn(self.invariants.clone().watch(replica.clone()));
        for _ in 0..self.workload.clients_per_node {
            host.spawn(self.workload.clone().run_client(replica.clone()));
        }
    }

    /// Returns the running node that leads in the highest term.
    pub(super) fn leader(&self) -> Option<u64> {
        let leaders = self.cluster.all().into_iter().filter(|node| node.status().role == Role::Leader);
        leaders.max_by_key(|node| node.status().term).map(|node| node.id().0)
    }

    /// Runs a call on a node that is neither stopped nor paused.
    pub(super) async fn call<F>(&self, id: u64, call: impl FnOnce(Replica) -> F) -> F::Output
    where
        F: Future<Output: Send> + Send + 'static,
    {
        self.cluster.host(id).spawn(call(self.cluster.node(id))).await.unwrap()
    }

    async fn run_round(&mut self) {
        // A few kinds of faults at a time reach deeper than all of them together.
        let mut faults = Fault::ALL.to_vec();
        fastrand::shuffle(&mut faults);
        faults.truncate(fastrand::usize(2..=7));
        self.inject_some(&faults, fastrand::u8(4..=10)).await;
        if self.change.is_some() {
            // A majority is well defined only once the membership is.
            self.settle().await;
            faults.retain(|fault| !fault.changes_membership());
            self.inject_some(&faults, 2).await;
        }
        self.check_progress_of_majority().await;
    }

    async fn inject_some(&mut self, faults: &[Fault], count: u8) {
        for fault in (0..count).filter_map(|_| fastrand::choice(faults)) {
            let healed = self.machines.iter().copied().filter(|_| fastrand::u8(..3) > 0).collect();
            if fastrand::bool() {
                self.heal(&healed).await;
                pause().await;
            }
            Box::pin(self.inject(*fault)).await;
            // The next fault must also be able to strike before the cluster has recovered.
            if fastrand::bool() { self.check_availability().await } else { pause().await }
        }
    }

    /// Heals a bare majority. The other nodes keep their faults.
    async fn check_progress_of_majority(&mut self) {
        let voters = self.voters.iter().copied().filter(|id| self.impaired != Some(*id));
        let majority = fastrand::choose_multiple(voters, self.voters.len() / 2 + 1);
        let majority = majority.into_iter().collect();
        self.heal(&majority).await;
        self.wait_until_one_serves(&majority).await;
    }

    pub(super) async fn wait_until_one_serves(&self, nodes: &Nodes) {
        self.require_service("progress", nodes).await;
    }

    pub(super) async fn require_service(&self, guarantee: &str, nodes: &Nodes) {
        let deadline = Instant::now() + RECOVERY_TIMEOUT;
        for id in nodes.iter().cycle() {
            let workload = self.workload.clone();
            let serves = async move |node: Replica| {
                node.read_barrier(Instant::now() + ATTEMPT_TIMEOUT).await.is_ok()
                    && workload.create_secret(&node, REQUEST_DEADLINE).await
            };
            if self.call(*id, serves).await {
                return;
            }
            assert!(Instant::now() < deadline, "{guarantee}: none of the healthy nodes {nodes:?} serves requests");
            sleep(Duration::from_millis(100)).await;
        }
    }

    pub(super) async fn check_data(&self, nodes: &Nodes) {
        self.workload.check_linearizability();
        let check_durability = self.workload.durability_check();
        let deadline = soon();
        for id in nodes {
            self.wait_until_one_serves(&Nodes::from([*id])).await;
            check_durability(&self.cluster.node(*id).local_state().state);
        }
        loop {
            let states: Vec<_> = nodes.iter().map(|id| self.cluster.node(*id).local_state()).collect();
            if states.iter().all(|state| state.applied_index == states[0].applied_index) {
                let digests: BTreeSet<_> = states.iter().map(|published| storage::digest(&published.state)).collect();
                assert!(digests.len() == 1, "digest: the states differ at index {}", states[0].applied_index);
                return tracing::info!(index = states[0].applied_index, digest = ?digests.first(), "converged");
            }
            assert!(Instant::now() < deadline, "progress: the nodes do not converge");
            sleep(Duration::from_millis(1)).await;
        }
    }
}

/// Waits for anything from one message to a few elections.
pub(super) async fn pause() {
    let longest_ms = fastrand::choice([10, 50, 500, 2_000, 3_000, 6_000]).unwrap();
    sleep(Duration::from_millis(fastrand::u64(1..longest_ms))).await;
}

/// Waits briefly for a moment at which a fault would hurt, and returns whether it came.
pub(super) async fn await_moment(has_come: impl Fn() -> bool) -> bool {
    let poll = async {
        while !has_come() {
            sleep(Duration::from_millis(1)).await;
        }
    };
    timeout(Duration::from_secs(1), poll).await.is_ok()
}
