//! The end of a run: a restore or a recovery, deliberate or mistaken, after which both histories meet.

use std::time::Duration;

use state::{Command, Lineage, RestoreParams, Resume};
use tokio::time::{Instant, sleep};
use types::{NodeId, Timestamp};

use super::operator::FAILOVER;
use super::scenario::{ATTEMPT_TIMEOUT, Nodes, Simulation, pause};
use crate::Replica;
use crate::tests::clock::{now, skip};
use crate::tests::harness::{SIMULATED_NODES, until};
use crate::tests::network::Link;
use crate::tests::restore::prior_membership;

/// Long enough for two rounds of notifications.
const CONTACT: Duration = Duration::from_secs(16);

impl Simulation {
    /// Recovers the cluster on one node while the others are stopped, suspended or unreachable. When they return
    /// together, they must not serve, because their writes would be lost.
    pub(super) async fn recover_and_let_old_nodes_return(&mut self) {
        // Leases are longer, and a lost quorum is noticed later, while Raft's clock runs slower.
        self.wait_for_normal_pace().await;
        let survivor = self.any_voter();
        let check_durability = self.workload.durability_check();
        self.wait_until_one_serves(&Nodes::from([survivor])).await;
        self.cluster.network.change(|_, _| true, |link| link.is_cut = true);
        let old = &self.voters - &Nodes::from([survivor]);
        // The old nodes must not notice how long a suspension lasts, so it takes almost no virtual time.
        let is_suspended = fastrand::bool();
        if is_suspended {
            tracing::info!("suspending the old nodes");
            for id in old.iter() {
                self.cluster.host(*id).pause();
            }
            skip(Duration::from_secs(fastrand::choice([5, 3_600]).unwrap()));
        } else {
            until("the quorum is lost", || self.voters.iter().all(|id| !self.cluster.node(*id).has_quorum())).await;
            old.iter().filter(|_| fastrand::bool()).for_each(|id| self.cluster.crash(*id));
        }
        // An operator's clock may be behind, which makes the old nodes look newer.
        let at = if fastrand::u8(..4) == 0 { Timestamp::from_millis(1) } else { now() };
        self.start_epoch(survivor, survivor, at).await;
        if !is_suspended {
            sleep(FAILOVER).await;
            pause().await;
        }

        self.cluster.network.change(|_, _| true, |link| *link = Link::default());
        for id in &old {
            self.boot(*id).await;
            self.cluster.host(*id).resume();
        }
        let end = Instant::now() + 2 * FAILOVER;
        for id in old.iter().cycle().take_while(|_| Instant::now() < end) {
            assert!(!self.reads(*id).await, "epoch check: node {id} serves the previous epoch");
            sleep(Duration::from_millis(50)).await;
        }
        self.wait_until_one_serves(&Nodes::from([survivor])).await;
        check_durability(&self.cluster.node(survivor).local_state().state);
        if fastrand::bool() {
            self.cluster.crash(survivor);
            for id in &old {
                tracing::info!(id, "undoing the fence");
                self.cluster.crash(*id);
                crate::unfence(&self.cluster.memory[id].dir).unwrap();
                self.boot(*id).await;
            }
            self.check_on_each(&old, check_durability).await;
        }
    }

    /// Recovers a partitioned node, or restores on a spare machine, while the cluster goes on. When the two meet, both
    /// must report it and exactly one must serve. Stopping either must leave the other serving all of its writes.
    /// A resumed recovery fences the old nodes instead.
    pub(super) async fn fork_beside_live_cluster(&mut self) {
        let source = self.any_voter();
        let copy = if self.voters.len() >= 3 && fastrand::bool() { source } else { self.last_id + 1 };
        if copy > SIMULATED_NODES {
            return;
        }
        let old = &self.voters - &Nodes::from([copy]);
        let is_resumed = fastrand::bool();
        self.cluster.network.change(|_, _| true, |link| *link = Link::default());
        self.cluster.isolate(copy, true);
        self.start_epoch(source, copy, now()).await;
        sleep(FAILOVER).await;
        if is_resumed {
            self.resume(copy).await;
        }
        if fastrand::bool() {
            self.power_cycle(&old).await;
        }
        self.check_on_each(&old, |_| ()).await;

        tracing::info!(is_resumed, "the histories meet");
        self.cluster.isolate(copy, false);
        if is_resumed && copy == source {
            let is_fenced = |id: &u64| self.cluster.node(*id).eviction_reason().is_some();
            until("a resumed recovery has fenced the old nodes", || old.iter().all(is_fenced)).await;
            return self.wait_until_one_serves(&Nodes::from([copy])).await;
        }
        if fastrand::bool() {
            self.power_cycle(&old).await;
        }
        sleep(CONTACT).await;
        let copy_serves = self.reads(copy).await;
        // A node that restarts finds a recovered member by itself, before it has a quorum with which to prevail.
        assert!(copy_serves == is_resumed || copy_serves && copy == source, "histories: the wrong side serves");
        assert!(self.cluster.node(copy).history_conflict().is_some(), "histories: the copy reports nothing");
        let mut old_serves = false;
        for id in &old {
            let node = self.cluster.node(*id);
            assert!(node.eviction_reason().is_none(), "histories: node {id} was fenced despite its newer data");
            assert!(node.history_conflict().is_some(), "histories: node {id} reports nothing");
            old_serves |= self.reads(*id).await;
        }
        assert!(old_serves != copy_serves, "histories: both sides serve, or neither");

        if fastrand::bool() {
            self.cluster.crash(copy);
            self.check_on_each(&old, self.workload.durability_check()).await;
        } else {
            for id in old.iter() {
                self.cluster.crash(*id);
            }
            self.wait_until_one_serves(&Nodes::from([copy])).await;
        }
    }

    /// Recovers and resumes on a standby while the voters are cut off but running. After one contact, they must
    /// acknowledge nothing, even if they are cut off again or restart. Undoing the fence must bring back all their writes.
    pub(super) async fn take_over_on_standby(&mut self) {
        let old = self.voters.clone();
        let survivor = fastrand::choice(self.standbys()).unwrap();
        let check_replicated = self.workload.durability_check();
        self.wait_until_one_serves(&Nodes::from([survivor])).await;
        self.set_sites_cut(true);
        self.wait_until_one_serves(&old).await;
        assert!(!self.reads(survivor).await, "standbys: node {survivor} serves while it is cut off");
        self.start_epoch(survivor, survivor, now()).await;
        until("progress: the survivor has caught up", || self.cluster.node(survivor).has_caught_up()).await;
        self.resume(survivor).await;
        check_replicated(&self.cluster.node(survivor).local_state().state);
        if fastrand::u8(..4) == 0 {
            self.power_cycle(&old).await;
        }
        self.wait_until_one_serves(&old).await;

        self.set_sites_cut(false);
        let is_fenced = |id: &u64| self.cluster.node(*id).inner.handles.boots.tombstone.borrow().is_some();
        until("a resumed recovery has fenced the old voters", || old.iter().all(is_fenced)).await;
        assert!(self.reads(survivor).await, "histories: the recovered node does not serve");
        self.set_sites_cut(true);
        self.standbys().into_iter().for_each(|id| self.cluster.crash(id));
        if fastrand::u8(..4) == 0 {
            // A node that merely waits would serve again by then.
            sleep(CONTACT + FAILOVER).await;
        }
        for id in &old {
            let workload = self.workload.clone();
            let write = async move |node: Replica| workload.create_secret(&node, Duration::from_millis(200)).await;
            assert!(!self.call(*id, write).await && !self.reads(*id).await, "histories: fenced node {id} serves");
        }
        for id in old.iter() {
            self.cluster.crash(*id);
        }
        for id in &old {
            assert!(self.cluster.try_start(*id).await.is_err(), "histories: fenced node {id} starts");
            tracing::info!(id, "undoing the fence");
            crate::unfence(&self.cluster.memory[id].dir).unwrap();
            self.boot(*id).await;
        }
        self.check_data(&old).await;
    }

    fn set_sites_cut(&self, is_cut: bool) {
        self.cluster.network.change(|from, to| self.crosses_sites(from, to), |link| link.is_cut = is_cut);
    }

    async fn resume(&self, id: u64) {
        let resume =
            async |node: Replica| node.propose_as_system(Command::Resume(Resume { epoch: 2 }), ATTEMPT_TIMEOUT).await;
        self.call(id, resume).await.unwrap().outcome.unwrap();
    }

    /// Starts a new epoch on the machine `first`, from the state of the node `source`.
    async fn start_epoch(&mut self, source: u64, first: u64, at: Timestamp) {
        tracing::info!(source, first, "starting a new epoch");
        let node = self.cluster.node(source);
        let published = node.local_state();
        let prior = prior_membership(&node);
        let mut former = prior.former();
        former.retain(|member| member.node != NodeId(first));
        if first != source && fastrand::bool() {
            // The other members joined after the backup.
            former.truncate(1);
        }
        let params = RestoreParams {
            lineage: Lineage([1; 16]),
            at,
            from_index: published.applied_index,
            last_epoch: published.state.epoch(),
            last_index: published.applied_index,
            level: published.state.level(),
            former,
            keyring: None,
        };
        if first == source {
            self.cluster.crash(first);
        }
        let start = if first == source { state::State::start_recovered_epoch } else { state::State::start_epoch };
        let state = start(published.state.clone(), params).unwrap();
        let stores = self.cluster.memory[&first].recovered(first, &state, &prior);
        self.cluster.memory.insert(first, stores);
        self.cluster.start_node(first).await;
    }

    /// Crashes the nodes together, and starts them one by one.
    async fn power_cycle(&mut self, nodes: &Nodes) {
        for id in nodes.iter() {
            self.cluster.crash(*id);
        }
        for id in nodes {
            self.boot(*id).await;
            pause().await;
        }
    }

    async fn check_on_each(&self, nodes: &Nodes, check: impl Fn(&state::State)) {
        for id in nodes {
            self.wait_until_one_serves(&Nodes::from([*id])).await;
            check(&self.cluster.node(*id).local_state().state);
        }
    }

    async fn reads(&self, id: u64) -> bool {
        let read = async |node: Replica| node.read_barrier(Instant::now() + Duration::from_millis(200)).await;
        self.call(id, read).await.is_ok()
    }
}
