//! Fencing of nodes from the epochs before a restore or a recovery.
//!
//! A restored or recovered cluster has the same ID and keys as the previous epoch. Nodes from that epoch can come back
//! at any time and elect their own leader, and clients would then write to both clusters. Every peer request therefore
//! carries the sender's lineage, and for the lifetime of the cluster each node keeps notifying the former members that
//! their epoch is over. A notified node writes a tombstone and shuts down permanently. Returning nodes could elect a
//! leader before the next notification, so they also [check for a later epoch](super::epoch_check) themselves.
//!
//! # Operator error
//! A backup may be restored while the original cluster is still running but unreachable. The original nodes must not
//! shut down when they are notified later. A node keeps running if it has a quorum and its epoch outlived the restore:
//! either the node's data contained a command newer than the restore when the node started, or some member has been
//! running for longer than the new epoch has existed. The nodes of the new epoch then report the conflict, and their
//! rotations and deletions remain suspended.
//!
//! # Limitations
//! A majority of former nodes that cannot reach the new epoch, and is not reached by it, serves its own clients.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;

use futures_util::future::join_all;
use proto::raft::v1 as pb;
use state::{FormerMember, Founding, Lineage};
use tonic::Status;
use tonic::metadata::MetadataMap;
use types::{NodeId, Timestamp, limits};

use crate::clock::Clock;
use crate::data_dir::tombstone::NextEpoch;
use crate::handles::Handles;
use crate::membership::eviction::{EvictionReason, EvictionState};
use crate::peer::calls::PeerCalls;
use crate::peer::client::{Peers, Traffic};
use crate::raft::state_machine::Publisher;
use crate::raft::type_config::{Member, Node};
use crate::raft::view::RaftView;
use crate::read::Reads;
use crate::replica::Replica;
use crate::restore::epoch_lease::EpochLease;
use crate::status::{Reporter, STATUS_TIMEOUT};

/// Metadata key for the sender's lineage, which identifies its cluster epoch. Absent in the first epoch.
pub(crate) const LINEAGE_METADATA: &str = "conclave-lineage";

/// Interval between rounds of notifications.
const NOTIFY_INTERVAL: Duration = Duration::from_secs(5);

impl Replica {
    /// Returns the client address of a node from the previous epoch that is still serving, if one was found.
    pub fn split_brain_peer(&self) -> Option<String> {
        self.inner.fencing.rival.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

/// Notifies former members that they have been superseded, until the replica is dropped.
pub(crate) async fn run(fencing: Weak<Fencing>) {
    loop {
        let Some(fencing) = fencing.upgrade() else { return };
        if fencing.view.has_stopped() || fencing.standing.current().is_some() {
            return;
        }
        fencing.fence_former_members().await;
        drop(fencing);
        tokio::time::sleep(NOTIFY_INTERVAL).await;
    }
}

/// Returns whether `log_time` shows a write after `moment`. A log time in the future shows nothing, unless `now` is
/// before `moment` too, which means that the clock is wrong.
pub(super) fn wrote_after(log_time: Timestamp, moment: Timestamp, now: Timestamp) -> bool {
    log_time > moment && (log_time.since(now) <= limits::LOG_TIME_LEAD || now < moment)
}

/// Sends and handles the notifications that an epoch is over.
pub(crate) struct Fencing {
    /// Client address of a member from the previous epoch that was still serving requests at the last check.
    rival: Mutex<Option<String>>,
    /// Timestamp of the last command in the data directory when this node started.
    lived_until: Timestamp,

    // Shared with other parts.
    id: NodeId,
    view: RaftView,
    publisher: Publisher,
    calls: PeerCalls,
    standing: Arc<EvictionState>,
    lease: Arc<EpochLease>,
    peers: Arc<Peers>,
    clock: Arc<dyn Clock>,
    reads: Arc<Reads>,
    reporter: Arc<Reporter>,
}

impl Fencing {
    pub(crate) fn new(
        handles: &Handles,
        reads: &Arc<Reads>,
        reporter: &Arc<Reporter>,
        lived_until: Timestamp,
    ) -> Arc<Self> {
        Arc::new(Self {
            rival: Mutex::default(),
            lived_until,
            id: handles.id,
            view: handles.view.clone(),
            publisher: handles.publisher.clone(),
            calls: handles.calls.clone(),
            standing: handles.standing.clone(),
            lease: handles.lease.clone(),
            peers: handles.peers.clone(),
            clock: handles.clock.clone(),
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
        let Some(founding) = published.state.founding().filter(|_| self.reads.has_quorum()) else { return };
        // A new node may have reused a former node's address.
        let own: BTreeSet<String> = self.view.members().into_values().map(|member| member.peer_address).collect();
        let mut calls = Vec::new();
        for former in founding.former.iter().filter(|former| !own.contains(&*former.peer_address)) {
            calls.push(self.fence_former_member(founding, former));
        }
        let rival = join_all(calls).await.into_iter().flatten().find(|at| !at.is_empty());
        let mut known = self.rival.lock().unwrap_or_else(PoisonError::into_inner);
        if rival.is_some() && *known != rival {
            tracing::error!(
                at = rival,
                "the cluster was restored or recovered, but nodes of the original cluster are still serving: stop \
                 either this cluster or those nodes"
            );
        }
        *known = rival;
    }

    /// Notifies one former member. Returns the member's client address if it keeps serving requests, an empty string if
    /// it stops, and `None` if it does not respond.
    async fn fence_former_member(&self, founding: &Founding, former: &FormerMember) -> Option<String> {
        let member = Member { peer_address: former.peer_address.to_string(), client_address: String::new() };
        let node = Node { member, ..Node::default() };
        let mut client = self.peers.calls(former.node, &node, Traffic::Command).ok()?;
        let age = self.clock.now().since(founding.at);
        let request = pb::SupersedeRequest {
            epoch: founding.epoch,
            lineage: founding.lineage.0.to_vec().into(),
            founded_ms: founding.at.as_millis(),
            age_ms: u64::try_from(age.as_millis()).unwrap_or(u64::MAX),
        };
        let response = tokio::time::timeout(STATUS_TIMEOUT, client.supersede(request)).await.ok()?;
        response.ok().map(|response| response.into_inner().serves_at)
    }

    /// Handles a notification that a new epoch began without this node. Evicts the node unless its own epoch is
    /// still live.
    pub(crate) async fn handle_supersede(&self, told: &pb::SupersedeRequest) -> pb::SupersedeResponse {
        let published = self.publisher.current();
        let is_own = Lineage::from_bytes(&told.lineage) == published.state.lineage();
        let life = NextEpoch { epoch: told.epoch, at: Timestamp::from_millis(told.founded_ms) };
        if is_own || told.epoch <= 1 || Some(life) <= NextEpoch::of(&published.state) {
            return pb::SupersedeResponse::default();
        }
        let now = self.clock.latest().max(life.at.plus(Duration::from_millis(told.age_ms)));
        // The epoch check is what denies a waiting node its quorum, so the missing quorum proves nothing.
        let has_outlasted = if self.lease.is_waiting() {
            wrote_after(published.state.time(), life.at, now)
        } else {
            wrote_after(self.lived_until, life.at, now) && self.reporter.status().quorum
        };
        if has_outlasted || self.has_run_for(Duration::from_millis(told.age_ms)).await {
            let own = self.view.members().remove(&self.id).unwrap_or_default();
            return pb::SupersedeResponse { serves_at: own.client_address };
        }
        self.standing.evict(EvictionReason::Superseded(life));
        pb::SupersedeResponse::default()
    }

    /// Returns whether this node or a reachable voter has a quorum and has been running for at least `age`.
    async fn has_run_for(&self, age: Duration) -> bool {
        let own = self.reporter.status();
        if !own.quorum {
            return false;
        }
        let others = self.view.voters().into_iter().filter(|id| *id != self.id);
        let others = join_all(others.map(|id| self.calls.peer_status_of(id))).await;
        let others = others.into_iter().flatten().map(|peer| peer.status);
        others.chain([own]).any(|status| status.quorum && status.levels.steady >= age)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn future_log_time_does_not_show_a_later_write() {
        let day = |number| Timestamp::ZERO.plus_days(number);
        assert_eq!([9, 11, 3_650].map(|log| wrote_after(day(log), day(10), day(12))), [false, true, false]);
        assert!(wrote_after(day(11), day(10), day(0)));
    }
}
