//! The epoch check: a node that has been out of contact looks for a later cluster epoch before it votes or follows.
//!
//! The cluster may have been restored or recovered while this node was stopped, suspended or partitioned. If a majority
//! of such nodes came back together, they would elect a leader and acknowledge writes that are lost as soon as the nodes
//! are [fenced](crate::protocol::restore::fencing). A node therefore accepts Raft messages only while it holds a lease.
//! Contact between a leader and a follower extends the lease. Without a lease, the next Raft message triggers a survey
//! of every member's address, and waits for the result:
//!
//! * If no node of a later epoch responds, the lease is renewed. An unreachable address is no objection.
//! * If a node proves that it belongs to a later epoch, this node is evicted.
//! * If the claim is unproven, or this node has applied commands since that epoch began, this node *waits*: it rejects
//!   requests and Raft messages for as long as the other node responds, but keeps its data usable. A resumed recovery
//!   evicts it nevertheless.
//!
//! A [suspension](crate::base::eligibility::uptime) voids the lease, and a clock step looks the same. A node that was in
//! contact until then ignores an epoch that it has already been running beside, unless that epoch has been resumed.
//! Otherwise a clock step would hand production over to a forgotten copy.
//!
//! # Correctness
//! Every quorum of two or more voters includes a node that receives the candidate's or the leader's message, so only
//! receivers need to check. The survey that grants a lease starts after such a message has arrived, so it cannot predate
//! the end of a partition. A sole voter receives no messages and checks once at startup. A follower that confirms its
//! leader for a read receives no message either, so it offers its vote only while it holds a lease.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use net::tls::PeerDialer;
use openraft::async_runtime::watch::WatchReceiver;
use state::{INDEXES_PER_EPOCH, State};
use storage::Barrier;
use tasks::Ticker;
use tokio::time::Instant;
use tonic::Status;
use types::{NodeId, Timestamp};

use crate::base::clock::Clock;
use crate::base::data_dir::tombstone::NextEpoch;
use crate::base::eligibility::conflict::{Conflict, Evidence};
use crate::base::eligibility::epoch_lease::EpochLease;
use crate::base::eligibility::eviction::{EvictionReason, EvictionState};
use crate::base::raft::activity::{Activity, wrote_after};
use crate::base::raft::state_machine::Publisher;
use crate::base::raft::view::RaftView;
use crate::protocol::handles::Handles;
use crate::protocol::survey::{Finding, Surveyor};

/// Interval between surveys by a node that has no lease and receives no Raft messages.
const SURVEY_INTERVAL: Duration = Duration::from_secs(5);
/// Interval between checks of the lease. They also bound how much uptime before a suspension goes unrecorded.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// One survey of the members' addresses. It does not keep the replica alive.
struct Round {
    eviction: Arc<EvictionState>,
    lease: Arc<EpochLease>,
    activity: Arc<Activity>,
    surveyor: Surveyor,
    addresses: Vec<(NodeId, String)>,
    /// The time of the last command that this node has applied.
    applied_at: Timestamp,
    now: Timestamp,
    was_in_contact: bool,
}

impl Round {
    /// Returns `true` if no later epoch was found.
    async fn run(&self) -> bool {
        let mut surveys = FuturesUnordered::new();
        let mut found = None;
        for (id, address) in &self.addresses {
            surveys.push(self.ask(*id, address));
        }
        while let Some((address, finding)) = surveys.next().await {
            let Finding::LaterEpoch { epoch, is_proven, is_resumed, is_recovered } = finding else { continue };
            if !is_resumed && self.has_run_beside(epoch) {
                continue;
            }
            if wrote_after(self.applied_at, epoch.at, self.now) {
                self.activity.record_outlived(epoch);
            }
            if is_proven && (is_resumed && is_recovered || !self.activity.has_outlived(epoch, self.now)) {
                self.eviction.evict(EvictionReason::Superseded(epoch));
                return false;
            }
            found = Some(Conflict { address: address.to_owned(), other_serves: is_proven, must_wait: true });
        }
        let is_current = found.is_none();
        self.lease.conflicts.record(Evidence::Survey, found);
        is_current
    }

    /// Returns whether this node has been in contact all along, and either was running when `epoch` began or has
    /// prevailed against it since.
    fn has_run_beside(&self, epoch: NextEpoch) -> bool {
        let was_running = self.lease.uptime.periods().iter().any(|period| period.contains(epoch.at));
        // A concurrent survey may have made this node wait since this one began.
        let serves_in_conflict = self.lease.conflicts.current().is_some_and(|conflict| !conflict.must_wait);
        let has_prevailed = serves_in_conflict && self.activity.has_outlived(epoch, self.now);
        self.was_in_contact && (was_running || has_prevailed)
    }

    async fn ask<'a>(&self, id: NodeId, address: &'a str) -> (&'a str, Finding) {
        (address, self.surveyor.ask(id, address, false).await)
    }
}

/// Surveys the members' addresses while this node has no lease, so that a node that comes back alone also finds out.
/// Runs until the replica is dropped.
pub(crate) async fn run(mut ticker: Ticker<EpochCheck>) {
    let mut due = Instant::now() + SURVEY_INTERVAL;
    while let Some(epoch_check) = ticker.tick(CHECK_INTERVAL).await.filter(|check| !check.eviction.is_superseded()) {
        let round = (!epoch_check.lease.has_lease() && Instant::now() >= due).then(|| epoch_check.epoch_round());
        drop(epoch_check);
        if let Some(round) = round {
            round.run().await;
            due = Instant::now() + SURVEY_INTERVAL;
        }
    }
}

/// Grants the lease, or evicts this node through `eviction`. If the node's certificate has expired, a survey uses
/// `barrier` to issue a temporary one.
pub(crate) struct EpochCheck {
    id: NodeId,
    view: RaftView,
    publisher: Publisher,
    dialer: PeerDialer,
    dial: BTreeMap<NodeId, String>,
    eviction: Arc<EvictionState>,
    lease: Arc<EpochLease>,
    barrier: Arc<Barrier>,
    clock: Arc<dyn Clock>,
}

impl EpochCheck {
    pub(crate) fn new(handles: &Handles) -> Arc<Self> {
        Arc::new(Self {
            id: handles.id,
            view: handles.view.clone(),
            publisher: handles.publisher.clone(),
            dialer: handles.dialer.clone(),
            dial: handles.dial.clone(),
            eviction: handles.eviction.clone(),
            lease: handles.lease.clone(),
            barrier: handles.barrier.clone(),
            clock: handles.clock.clone(),
        })
    }

    pub(crate) fn has_lease(&self) -> bool {
        self.lease.has_lease()
    }

    /// Returns whether this node must refuse requests because another history of the cluster is running.
    pub(crate) fn must_wait(&self) -> bool {
        self.lease.conflicts.must_wait()
    }

    /// Returns how long this node has been running without a suspension.
    pub(crate) fn time_awake(&self) -> Duration {
        self.lease.uptime.current().length()
    }

    pub(super) fn surveyor(&self, state: &State) -> Surveyor {
        Surveyor::new(self.barrier.clone(), self.dialer.clone(), state)
    }

    pub(super) fn dial_address<'a>(&'a self, node: NodeId, advertised: &'a str) -> &'a str {
        self.dial.get(&node).map_or(advertised, String::as_str)
    }

    /// Waits until this node has a lease.
    ///
    /// # Errors
    /// Fails if a later epoch exists.
    pub(crate) async fn ensure_epoch_is_current(&self) -> Result<(), Status> {
        let check = &self.lease;
        if check.has_lease() {
            return Ok(());
        }
        // The survey runs in its own task, because it can outlast the request that triggered it.
        if let Ok(surveying) = check.surveying.clone().try_lock_owned() {
            let wakeups = check.uptime.wakeups();
            let round = self.epoch_round();
            tasks::spawn(async move {
                if round.run().await {
                    round.lease.renew(wakeups);
                }
                drop(surveying);
            });
        }
        drop(check.surveying.lock().await);
        if check.has_lease() {
            Ok(())
        } else {
            Err(Status::unavailable("this node has found another history of the cluster"))
        }
    }

    /// Surveys the learners if this node is the only voter. The cluster may have been recovered on one of them.
    pub(crate) async fn check_epoch_if_sole_voter(&self) {
        if self.view.voters().into_iter().eq([self.id]) {
            self.epoch_round().run().await;
        }
    }

    /// Surveys the members if a suspension or a clock step has just voided the lease.
    pub(crate) async fn check_epoch_after_wakeup(&self) {
        if self.lease.was_in_contact() && !self.lease.has_lease() {
            self.epoch_round().run().await;
        }
    }

    fn epoch_round(&self) -> Round {
        let published = self.publisher.current();
        let eviction = self.eviction.clone();
        let lease = self.lease.clone();
        let members = self.view.members();
        // Read after the members, so that the index is at least as new as they are.
        let index = self.view.server.borrow_watched().membership_config.log_id().as_ref().map_or(0, |id| id.index);
        let can_compare = !awaits_first_snapshot(&published.state, index);
        let others = members.into_iter().filter(|(id, _)| can_compare && *id != self.id);
        let addresses = others.map(|(id, member)| (id, self.dial_address(id, &member.peer_address).to_owned()));
        let addresses = addresses.collect();
        let surveyor = self.surveyor(&published.state);
        let activity = self.publisher.activity.clone();
        Round {
            eviction,
            lease,
            activity,
            surveyor,
            addresses,
            applied_at: published.state.time(),
            now: self.clock.latest(),
            was_in_contact: self.lease.was_in_contact(),
        }
    }
}

/// Returns whether this node is joining a restored or recovered cluster and is still installing its first snapshot.
///
/// Raft reports the snapshot's membership before the state is published. Until then the node does not know its epoch,
/// and would mistake its own cluster for a later one.
fn awaits_first_snapshot(state: &State, membership_index: u64) -> bool {
    state.cluster().is_none() && membership_index >= INDEXES_PER_EPOCH
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_node_that_joins_a_later_epoch_skips_the_survey() {
        assert!(awaits_first_snapshot(&State::default(), INDEXES_PER_EPOCH));
        assert!(!awaits_first_snapshot(&State::default(), 7), "an old node may not have applied its log yet");
    }
}
