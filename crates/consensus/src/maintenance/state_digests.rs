//! Divergence detection: members compute a digest of the state once an hour and compare it with their peers.
//!
//! The digest is taken at the first entry of each hour of log time, which is the same entry on every node. No command
//! is needed to agree on an index. A mismatch indicates a software bug or a hardware fault. The nodes keep running and
//! report it in logs and metrics, and the cluster's level is not raised.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use parking_lot::Mutex;
use proto::raft::v1 as pb;
use state::State;
use tasks::Ticker;
use tokio::sync::Notify;
use types::{NodeId, Timestamp};

use crate::maintenance::upgrade::Upgrades;
use crate::replica::Replica;

const HOUR_MS: u64 = 60 * 60 * 1_000;
/// Interval between comparisons. Peers finish computing their digests at different times.
const COMPARE_INTERVAL: Duration = Duration::from_mins(1);

/// The digest of a node's state after the first entry of an hour of log time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HourlyDigest {
    pub index: u64,
    /// As computed by [`storage::digest`].
    pub digest: [u8; 32],
}

impl HourlyDigest {
    pub(crate) fn write(self, to: &mut pb::LocalStatusResponse) {
        (to.digest_index, to.digest) = (self.index, self.digest.to_vec().into());
    }

    pub(crate) fn read(from: &pb::LocalStatusResponse) -> Option<Self> {
        Some(Self { index: from.digest_index, digest: from.digest[..].try_into().ok()? })
    }
}

/// This node's digests and the result of comparing them with its peers' digests.
#[derive(Default)]
pub(crate) struct Digests {
    /// The log index and state whose digest is yet to be computed.
    due: Mutex<Option<(u64, State)>>,
    is_due: Notify,
    pub(crate) last: Mutex<Option<HourlyDigest>>,
    /// Members whose last digest differed from this node's.
    differing: Mutex<BTreeSet<NodeId>>,
}

impl Digests {
    /// Schedules a digest if the entry at `index` starts a new hour. `before` is the log time before that entry.
    pub(crate) fn applied(&self, index: u64, before: Timestamp, state: &State) {
        if state.time().as_millis() / HOUR_MS != before.as_millis() / HOUR_MS {
            *self.due.lock() = Some((index, state.clone()));
            self.is_due.notify_one();
        }
    }

    pub(crate) fn last(&self) -> Option<HourlyDigest> {
        *self.last.lock()
    }

    /// Computes the pending digest, if any.
    async fn compute(&self) {
        let Some((index, state)) = self.due.lock().take() else { return };
        if let Ok(digest) = tasks::blocking(move || storage::digest(&state)).await {
            *self.last.lock() = Some(HourlyDigest { index, digest });
        }
    }
}

impl Replica {
    /// Returns the members whose state differed from this node's at the last comparison.
    pub fn differing_members(&self) -> BTreeSet<NodeId> {
        self.inner.handles.publisher.digests.differing.lock().clone()
    }
}

/// Computes and compares digests until the replica is dropped.
pub(crate) async fn run(ticker: Ticker<Upgrades>, digests: Arc<Digests>) {
    loop {
        let is_due = tokio::time::timeout(COMPARE_INTERVAL, digests.is_due.notified()).await.is_ok();
        if is_due {
            digests.compute().await;
            continue;
        }
        let Some(upgrades) = ticker.owner() else { return };
        upgrades.compare_digests().await;
    }
}

impl Upgrades {
    /// Compares this node's last digest with each member that has a digest for the same index, and returns the members
    /// that differ. For the other members, the result of the previous comparison is kept.
    pub(crate) async fn compare_digests(&self) -> BTreeSet<NodeId> {
        let digests = &self.publisher.digests;
        let Some(own) = digests.last() else { return BTreeSet::new() };
        let members = self.view.members();
        let others = members.keys().copied().filter(|id| *id != self.id);
        let reported = join_all(
            others.map(|id| async move { Some((id, self.calls.peer_status_of(id).await.ok()?.status.digest?)) }),
        );
        let reported = reported.await.into_iter().flatten();
        let mut differing = digests.differing.lock();
        differing.retain(|id| members.contains_key(id));
        for (id, other) in reported.filter(|(_, other)| other.index == own.index) {
            if other == own {
                differing.remove(&id);
            } else if differing.insert(id) {
                tracing::error!(
                    peer = %id,
                    index = own.index,
                    "a peer's state differs from this node's. Run `conclave cluster digest` to find the node that \
                     diverged, keep its data directory, and replace it"
                );
            }
        }
        differing.clone()
    }
}
