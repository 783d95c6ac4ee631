//! What an operator does during a run: membership changes, and restoring a machine's disk.

use std::time::Duration;

use tokio::time::{Instant, sleep};
use types::NodeId;

use super::scenario::{ATTEMPT_TIMEOUT, Nodes, RECOVERY_TIMEOUT, Simulation, await_moment};
use crate::tests::harness::{SIMULATED_NODES, member, until};
use crate::tests::join::token_commands;
use crate::{EvictionReason, Replica};

const MAX_VOTERS: usize = 5;
/// Long enough for an election and a few writes.
pub(super) const FAILOVER: Duration = Duration::from_secs(4);

#[derive(Clone, Copy, Debug)]
pub(super) enum Change {
    Add(u64),
    Remove(u64),
    /// A node joins with a token, and the leader completes the change.
    Join {
        new: u64,
        replaces: Option<u64>,
    },
}

impl Change {
    /// Requests the change, and returns whether it is complete.
    async fn request(self, node: Replica) -> bool {
        let result = match self {
            Self::Add(id) => node.add_node(NodeId(id), member(id)).await,
            Self::Remove(id) => node.remove_node(NodeId(id)).await,
            Self::Join { new, replaces } => {
                let stage = node.local_state().state.join(NodeId(new)).map(|join| join.stage);
                if stage.is_none_or(|stage| !stage.is_in_progress() && stage != state::JoinStage::Joined) {
                    for command in token_commands(new, replaces, false) {
                        drop(node.propose_as_system(command, ATTEMPT_TIMEOUT).await);
                    }
                }
                return stage == Some(state::JoinStage::Joined);
            }
        };
        tracing::info!(change = ?self, ?result);
        result.is_ok()
    }

    fn apply_to(self, voters: &Nodes) -> Nodes {
        let (added, removed) = match self {
            Self::Add(id) => (Some(id), None),
            Self::Remove(id) => (None, Some(id)),
            Self::Join { new, replaces } => (Some(new), replaces),
        };
        voters.iter().copied().chain(added).filter(|id| Some(*id) != removed).collect()
    }
}

impl Simulation {
    /// Requests a membership change, which runs while the next faults are injected.
    pub(super) async fn start_change(&mut self) {
        if self.change.is_some() || self.impaired.is_some() {
            self.settle().await;
        }
        let old = self.any_voter();
        let new = self.last_id + 1;
        let has_id = new <= SIMULATED_NODES;
        let may_grow = self.voters.len() < MAX_VOTERS;
        let change = match fastrand::u8(..4) {
            0 if has_id && may_grow => Change::Add(new),
            1 if has_id && may_grow => Change::Join { new, replaces: None },
            2 if has_id => Change::Join { new, replaces: Some(old) },
            _ if self.voters.len() > 1 => Change::Remove(old),
            _ => return,
        };
        tracing::info!(?change, "request");
        if !matches!(change, Change::Remove(_)) {
            self.last_id = new;
            self.machines.insert(new);
            self.boot(new).await;
        }
        self.change = Some(change);
        if let Some(id) = Some(self.any_voter()).filter(|id| self.cluster.is_running(*id)) {
            self.cluster.host(id).spawn(change.request(self.cluster.node(id)));
        }
        let Some(leader) = self.leader().filter(|_| fastrand::bool()) else { return };
        let voter_sets = || self.cluster.node(leader).inner.handles.view.voter_sets();
        let before = voter_sets();
        if await_moment(|| voter_sets() != before).await {
            sleep(Duration::from_millis(fastrand::u64(..4))).await;
            tracing::info!(leader, "crashing the leader during the change");
            self.cluster.crash(leader);
        }
    }

    /// Heals everything, and repeats the last membership change until it reports success. That report must be true.
    pub(super) async fn settle(&mut self) {
        self.heal(&self.machines.clone()).await;
        if let Some(change) = self.change.take() {
            let next = change.apply_to(&self.voters);
            let deadline = Instant::now() + RECOVERY_TIMEOUT;
            while !self.call(*fastrand::choice(&(&self.voters | &next)).unwrap(), |node| change.request(node)).await {
                assert!(Instant::now() < deadline, "progress: {change:?} cannot be completed");
                tracing::info!("repeating an interrupted membership change");
                sleep(Duration::from_millis(500)).await;
            }
            self.voters = next;
        }
        for id in &self.voters {
            self.wait_until_one_serves(&Nodes::from([*id])).await;
        }
        if let Some(id) = self.impaired.take() {
            until("progress: the node is refilled", || !self.cluster.node(id).is_refilling()).await;
        }
        let expected = [self.voters.iter().copied().map(NodeId).collect()];
        let has_voters = |id: &u64| self.cluster.node(*id).inner.handles.view.voter_sets() == expected;
        until("progress: the membership is as requested", || self.voters.iter().all(has_voters)).await;
    }

    /// Rolls a follower's disk back, at the worst time: it has acknowledged writes that a bare majority holds, and it
    /// comes back when it can reach only the nodes that lack them.
    pub(super) async fn restore_stale_directory(&mut self) {
        self.settle().await;
        let Some(leader) = self.leader().filter(|_| self.voters.len() >= 3) else { return };
        let mut others: Vec<_> = self.voters.iter().copied().filter(|id| *id != leader).collect();
        fastrand::shuffle(&mut others);
        let stale = others[0];
        let behind = &others[1..=(self.voters.len() - 1) / 2];
        tracing::info!(stale, ?behind, "copying the data directory");
        let copy = self.cluster.memory[&stale].copy();
        // A copy is recognized once the cluster has registered a later boot.
        self.cluster.crash(stale);
        self.boot(stale).await;
        let boot = self.cluster.node(stale).inner.handles.boots.own_last();
        let knows = |id: &u64| {
            self.cluster
                .node(*id)
                .local_state()
                .state
                .node_boot(NodeId(stale))
                .is_some_and(|known| known.boot.counter >= boot.counter)
        };
        until("progress: the boot is registered", || self.voters.iter().all(knows)).await;

        for id in behind.iter() {
            self.cluster.isolate(*id, true);
        }
        self.wait_until_one_serves(&Nodes::from([stale])).await;
        self.cluster.crash(stale);
        self.cluster.memory.insert(stale, copy);
        self.reunite_with(stale, behind).await;

        self.heal(&self.machines.clone()).await;
        let is_evicted = || self.cluster.node(stale).eviction_reason() == Some(EvictionReason::OlderCopy);
        until("rollback detection: the stale copy is evicted", is_evicted).await;
        self.cluster.crash(stale);
        self.machines.remove(&stale);
        self.voters.remove(&stale);
        self.change = Some(Change::Remove(stale));
    }

    pub(super) fn any_voter(&self) -> u64 {
        *fastrand::choice(&self.voters).unwrap()
    }
}
