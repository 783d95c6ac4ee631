//! Digests of the state at one log index each hour, which the members compare.
//!
//! The first entry of each hour of log time is the same entry on every node. So nodes need no command to agree on an
//! index, and a node of an older release only has no digest. Different digests are a fault of a program or a machine:
//! the nodes go on, say so in their logs and metrics, and the level does not rise.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use futures_util::future::join_all;
use proto::raft::v1 as pb;
use state::State;
use tokio::sync::Notify;
use types::{NodeId, Timestamp};

use crate::data_dir::rollback_detection::lock;
use crate::replica::{Inner, Replica};

const HOUR_MS: u64 = 60 * 60 * 1_000;
/// Pause between two comparisons. Peers have their digests at different times.
const COMPARE_EVERY: Duration = Duration::from_mins(1);

/// The digest of a node's state after the first entry of an hour.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HourlyDigest {
    /// The log index of that entry.
    pub index: u64,
    /// The digest, as [`storage::digest`] computes it.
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

/// The digests of this node, and the result of their comparison.
#[derive(Default)]
pub(crate) struct Digests {
    /// The state whose digest is to be computed, with its index.
    due: Mutex<Option<(u64, State)>>,
    is_due: Notify,
    pub(crate) last: Mutex<Option<HourlyDigest>>,
    /// Members whose last digest was another one than this node's.
    differing: Mutex<BTreeSet<NodeId>>,
}

impl Digests {
    /// Takes notice of an entry that was applied to a state whose time was `before`.
    pub(crate) fn applied(&self, index: u64, before: Timestamp, state: &State) {
        if state.time().as_millis() / HOUR_MS != before.as_millis() / HOUR_MS {
            *lock(&self.due) = Some((index, state.clone()));
            self.is_due.notify_one();
        }
    }

    pub(crate) fn last(&self) -> Option<HourlyDigest> {
        *lock(&self.last)
    }

    /// Computes the digest that is due, if there is one.
    async fn compute(&self) {
        let Some((index, state)) = lock(&self.due).take() else { return };
        if let Ok(digest) = tasks::blocking(move || storage::digest(&state)).await {
            *lock(&self.last) = Some(HourlyDigest { index, digest });
        }
    }
}

impl Replica {
    /// The members whose state was another one than this node's at the last comparison.
    pub fn differing_members(&self) -> BTreeSet<NodeId> {
        lock(&self.inner.publisher.digests.differing).clone()
    }
}

/// Computes and compares digests until the replica is gone.
pub(crate) async fn run(inner: Weak<Inner>, digests: Arc<Digests>) {
    loop {
        let is_due = tokio::time::timeout(COMPARE_EVERY, digests.is_due.notified()).await.is_ok();
        if is_due {
            digests.compute().await;
            continue;
        }
        let Some(inner) = inner.upgrade().filter(|inner| !inner.has_stopped()) else { return };
        inner.compare_digests().await;
    }
}

impl Inner {
    /// Compares the last digest with those of the members that have one at the same index, and answers the
    /// members that differ. For all others their last comparison counts.
    pub(crate) async fn compare_digests(&self) -> BTreeSet<NodeId> {
        let digests = &self.publisher.digests;
        let Some(own) = digests.last() else { return BTreeSet::new() };
        let members = self.members();
        let others = members.keys().copied().filter(|id| *id != self.id);
        let told =
            join_all(others.map(|id| async move { Some((id, self.peer_status_of(id).await.ok()?.status.digest?)) }));
        let told = told.await.into_iter().flatten();
        let mut differing = lock(&digests.differing);
        differing.retain(|id| members.contains_key(id));
        for (id, other) in told.filter(|(_, other)| other.index == own.index) {
            if other == own {
                differing.remove(&id);
            } else if differing.insert(id) {
                tracing::error!(
                    peer = %id,
                    index = own.index,
                    "a peer has another state than this node: `conclave cluster digest` shows which node stands alone. \
                     Keep its data directory, and replace the node"
                );
            }
        }
        differing.clone()
    }
}
