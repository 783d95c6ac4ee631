//! Fencing of nodes from the epochs before a restore or a recovery.
//!
//! A restored or recovered cluster has the same ID and keys as the previous epoch. Nodes from that epoch can come back
//! at any time and elect their own leader, and clients would then write to both clusters. Every peer request therefore
//! carries the sender's lineage, and for the lifetime of the cluster each node keeps notifying the former members that
//! their epoch is over. A notified node writes a tombstone and exits. Returning nodes could elect a
//! leader before the next notification, so they also [check for a later epoch](crate::protocol::epoch_check)
//! themselves.
//!
//! # Two live histories
//! The original cluster may only have been unreachable. A resumed recovery fences its nodes regardless, because a node
//! that merely waits serves again when the link drops. In every other case, a node whose history has
//! [outlived](crate::base::raft::activity) the start of the later epoch is not fenced. Both sides report a [`Conflict`]
//! instead, and one of them waits:
//!
//! * If an operator has resumed a restore, and so declared it to be production, the earlier epoch waits.
//! * If only the later epoch has been changed by clients, the earlier one waits unless it has been running all along.
//! * Otherwise the later epoch waits while the earlier one serves, so a forgotten copy does not stop production.
//!
//! A drill neither sends nor obeys notifications.
//!
//! # Limitations
//! A majority of former nodes that cannot reach the new epoch, and is not reached by it, serves its own clients.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use openraft::async_runtime::watch::WatchReceiver;
use proto::raft::v1 as pb;
use state::{Effect, Lineage};
use tasks::Ticker;
use tokio::time::Instant;
use tonic::Status;
use tonic::metadata::MetadataMap;
use types::{NodeId, Timestamp};

use crate::base::clock::Clock;
use crate::base::data_dir::tombstone::NextEpoch;
use crate::base::eligibility::conflict::{Conflict, Evidence};
use crate::base::eligibility::epoch_lease::EpochLease;
use crate::base::eligibility::eviction::{EvictionReason, EvictionState};
use crate::base::eligibility::uptime::Period;
use crate::base::raft::state_machine::Publisher;
use crate::base::raft::view::RaftView;
use crate::base::raft::wire;
use crate::base::transport::calls::PeerCalls;
use crate::base::transport::client::{LINEAGE_METADATA, PeerClient};
use crate::base::transport::status::STATUS_TIMEOUT;
use crate::protocol::epoch_check::EpochCheck;
use crate::protocol::handles::Handles;
use crate::protocol::read::Reads;
use crate::protocol::restore::first_node::MAX_FORMER_MEMBERS;
use crate::protocol::status::Reporter;

/// Interval between rounds of notifications.
const NOTIFY_INTERVAL: Duration = Duration::from_secs(5);
const CATCH_UP_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Notifies former members that they have been superseded, until the replica is dropped.
pub(crate) async fn run(mut ticker: Ticker<Fencing>) {
    let mut pause = Duration::ZERO;
    while let Some(fencing) = ticker.tick(pause).await {
        // After a crash, the state may not show yet that the epoch has been resumed.
        if fencing.epoch().is_some() && !fencing.reads.has_caught_up() && !fencing.reads.must_wait() {
            pause = CATCH_UP_POLL_INTERVAL;
            continue;
        }
        fencing.fence_former_members().await;
        pause = NOTIFY_INTERVAL;
    }
}

/// Sends and handles the notifications that an epoch is over.
pub(crate) struct Fencing {
    id: NodeId,
    view: RaftView,
    publisher: Publisher,
    calls: PeerCalls,
    eviction: Arc<EvictionState>,
    lease: Arc<EpochLease>,
    clock: Arc<dyn Clock>,
    epoch_check: Arc<EpochCheck>,
    reads: Arc<Reads>,
    reporter: Arc<Reporter>,
}

impl Fencing {
    pub(crate) fn new(
        handles: &Handles,
        epoch_check: &Arc<EpochCheck>,
        reads: &Arc<Reads>,
        reporter: &Arc<Reporter>,
    ) -> Arc<Self> {
        Arc::new(Self {
            id: handles.id,
            view: handles.view.clone(),
            publisher: handles.publisher.clone(),
            calls: handles.calls.clone(),
            eviction: handles.eviction.clone(),
            lease: handles.lease.clone(),
            clock: handles.clock.clone(),
            epoch_check: epoch_check.clone(),
            reads: reads.clone(),
            reporter: reporter.clone(),
        })
    }

    /// Returns this node's cluster epoch, or `None` for the first epoch.
    pub(crate) fn epoch(&self) -> Option<NextEpoch> {
        NextEpoch::of(&self.publisher.current().state)
    }

    /// Rejects a request from a node in another cluster epoch.
    pub(crate) fn ensure_same_epoch(&self, metadata: &MetadataMap) -> Result<(), Status> {
        let own = self.publisher.current().state.lineage();
        let named = metadata.get(LINEAGE_METADATA);
        let is_same = match (named, own) {
            (None, None) => true,
            (Some(named), Some(own)) => named.to_str().ok().and_then(Lineage::from_text) == Some(own),
            _ => false,
        };
        // A joining node learns its epoch from the leader.
        if is_same || self.view.members().is_empty() {
            return Ok(());
        }
        Err(Status::permission_denied(
            "the sender belongs to another cluster epoch: the cluster was restored or recovered",
        ))
    }

    pub(crate) async fn fence_former_members(&self) {
        let published = self.publisher.current();
        let Some(restore) = published.state.last_restore().filter(|_| published.state.allows(Effect::Fencing)) else {
            return;
        };
        // A waiting node has no quorum, but must notice when the other side has gone.
        if !self.reads.has_quorum() && self.lease.conflicts.current().is_none() {
            return;
        }
        let has_changes = self.publisher.activity.has_changes_since(restore.at, &published.state, self.clock.latest());
        let request = pb::SupersedeRequest {
            epoch: restore.epoch,
            lineage: restore.lineage.0.to_vec().into(),
            founded_ms: restore.at.as_millis(),
            age_ms: u64::try_from(self.clock.now().since(restore.at).as_millis()).unwrap_or(u64::MAX),
            client_address: self.client_address(),
            resumed: !restore.held,
            recovered: restore.recovered,
            has_changes: restore.held && has_changes.await,
            serves: self.serves(),
        };
        // A new node may have reused a former node's address.
        let mut skipped: BTreeSet<String> =
            self.view.members().into_values().map(|member| member.peer_address).collect();
        let mut targets: Vec<_> =
            restore.former.iter().map(|former| (former.node, former.peer_address.to_string())).collect();
        let surveyor = self.epoch_check.surveyor(&published.state);
        let mut responses = Vec::new();
        // The second pass reaches the members that the first responses name.
        for _ in 0..2 {
            targets.retain(|(_, address)| skipped.insert(address.clone()));
            let mut calls = Vec::new();
            for (id, address) in targets.iter().take(MAX_FORMER_MEMBERS) {
                calls.push(surveyor.notify(*id, self.epoch_check.dial_address(*id, address), request.clone()));
            }
            responses.extend(join_all(calls).await.into_iter().flatten());
            targets = responses.iter().flat_map(members_in).collect();
        }
        let conflict = responses
            .into_iter()
            .filter_map(|response| conflict_in(response, request.resumed))
            .max_by_key(Conflict::rank);
        self.lease.conflicts.record(Evidence::SentNotification, conflict);
    }

    /// Handles a notification from another epoch. Evicts this node if that epoch has replaced its own.
    pub(crate) async fn handle_supersede(&self, request: &pb::SupersedeRequest) -> pb::SupersedeResponse {
        let state = &self.publisher.current().state;
        let is_exempt = state.is_drill() || Lineage::from_bytes(&request.lineage) == state.lineage();
        // A joining node does not know its epoch yet, and may be joining the sender's.
        let other = NextEpoch::from_parts(request.epoch, request.founded_ms);
        let Some(other) = other.filter(|_| !is_exempt && state.cluster().is_some()) else {
            return pb::SupersedeResponse::default();
        };
        let (is_conflict, must_wait) = if Some(other) > NextEpoch::of(state) {
            // A later survey would take the conflict that is recorded below for one from before the suspension.
            self.epoch_check.check_epoch_after_wakeup().await;
            let has_changes = self.publisher.activity.has_changes_since(other.at, state, self.clock.latest());
            let is_outranked =
                request.resumed || request.has_changes && !has_changes.await && !self.has_run_since(request).await;
            (self.outlives_or_evicts(other, request).await, is_outranked)
        } else {
            let is_paused = state.is_paused_after_restore();
            (request.serves || !is_paused, is_paused)
        };
        let membership = Some(wire::membership_to(self.view.server.borrow_watched().membership_config.membership()));
        let response = pb::SupersedeResponse { membership, ..pb::SupersedeResponse::default() };
        if !is_conflict {
            return response;
        }
        let address = Some(&*request.client_address).filter(|address| !address.is_empty());
        let conflict = Conflict {
            address: address.unwrap_or("an unknown address").to_owned(),
            other_serves: must_wait && request.serves,
            must_wait,
        };
        self.lease.conflicts.record(Evidence::ReceivedNotification, Some(conflict));
        if self.serves() {
            pb::SupersedeResponse { serves_at: self.client_address(), prevails: true, ..response }
        } else {
            pb::SupersedeResponse { waits_at: self.client_address(), ..response }
        }
    }

    /// Returns `true` if this history may go on beside `later`, which sent `request`. Evicts this node if it may not.
    async fn outlives_or_evicts(&self, later: NextEpoch, request: &pb::SupersedeRequest) -> bool {
        if request.resumed && request.recovered {
            self.eviction.evict(EvictionReason::Superseded(later));
            return false;
        }
        let age = Duration::from_millis(request.age_ms);
        let activity = &self.publisher.activity;
        let now = self.clock.latest().max(later.at.plus(age));
        if activity.has_outlived(later, now) {
            return true;
        }
        if self.has_run_since(request).await {
            // Nodes that were paused still believe that they have a quorum.
            if self.reads.read_barrier(Instant::now() + STATUS_TIMEOUT).await.is_ok() {
                activity.record_outlived(later);
            }
        } else if !activity.has_outlived(later, now) {
            self.eviction.evict(EvictionReason::Superseded(later));
        }
        activity.has_outlived(later, now)
    }

    fn serves(&self) -> bool {
        self.reads.has_caught_up() && self.reads.has_quorum()
    }

    fn client_address(&self) -> String {
        self.view.members().remove(&self.id).unwrap_or_default().client_address
    }

    /// Returns whether this node or a reachable voter has a quorum, and was running when the sender's epoch began.
    async fn has_run_since(&self, request: &pb::SupersedeRequest) -> bool {
        let own = self.reporter.status();
        if !own.quorum {
            return false;
        }
        if was_running(&self.lease.uptime.periods(), own.levels.steady, request) {
            return true;
        }
        let status_of = |id| {
            let call = async move |mut peer: PeerClient| peer.local_status(pb::LocalStatusRequest::default()).await;
            self.calls.call_peer(id, STATUS_TIMEOUT, call)
        };
        let others = join_all(self.view.voters().into_iter().filter(|id| *id != self.id).map(status_of)).await;
        others.into_iter().flatten().any(|peer| {
            let periods: Vec<_> = peer.uptime.into_iter().map(Period::from).collect();
            peer.quorum && was_running(&periods, Duration::from_millis(peer.steady_ms), request)
        })
    }
}

/// Returns whether a node was running when the sender's epoch began. `uptime` is the total on its monotonic clock.
fn was_running(periods: &[Period], uptime: Duration, request: &pb::SupersedeRequest) -> bool {
    let began = Timestamp::from_millis(request.founded_ms);
    let age = Duration::from_millis(request.age_ms);
    let Some(current) = periods.last() else { return false };
    if periods.iter().any(|period| period.contains(began)) {
        return true;
    }
    // The node was either suspended, or its clock disagreed with the sender's. A recovery is never a test, so it gets
    // the benefit of the doubt. A restore that nobody has used loses nothing by waiting.
    let is_used = request.resumed || request.has_changes;
    let counted = if is_used { current.length() } else { uptime };
    !request.recovered && counted >= age
}

fn members_in(response: &pb::SupersedeResponse) -> Vec<(NodeId, String)> {
    let Some(Ok(membership)) = response.membership.clone().map(wire::membership_from) else { return Vec::new() };
    membership.nodes().map(|(id, node)| (*id, node.member.peer_address.clone())).collect()
}

/// Interprets a response for the sender of the notification.
fn conflict_in(response: pb::SupersedeResponse, is_resumed: bool) -> Option<Conflict> {
    let other_serves = !response.serves_at.is_empty();
    let must_wait = response.prevails || other_serves && !is_resumed;
    let address = if other_serves { response.serves_at } else { response.waits_at };
    (!address.is_empty()).then_some(Conflict { address, other_serves, must_wait })
}
