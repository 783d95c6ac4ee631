//! The hourly digests that the state machine schedules for
//! [divergence detection](crate::protocol::maintenance::state_digests).

use std::collections::BTreeSet;

use parking_lot::Mutex;
use proto::raft::v1 as pb;
use state::State;
use tokio::sync::Notify;
use types::{NodeId, Timestamp};

const HOUR_MS: u64 = 60 * 60 * 1_000;

/// The digest of a node's state after the first entry of an hour of log time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HourlyDigest {
    pub index: u64,
    /// As computed by [`storage::digest`].
    pub digest: [u8; 32],
}

impl HourlyDigest {
    pub(crate) fn write(self, to: &mut pb::LocalStatusResponse) {
        to.digest_index = self.index;
        to.digest = self.digest.to_vec().into();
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
    pub(crate) is_due: Notify,
    pub(crate) last: Mutex<Option<HourlyDigest>>,
    /// Members whose last digest differed from this node's.
    pub(crate) differing: Mutex<BTreeSet<NodeId>>,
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
    pub(crate) async fn compute(&self) {
        let Some((index, state)) = self.due.lock().take() else { return };
        if let Ok(digest) = tasks::blocking(move || storage::digest(&state)).await {
            *self.last.lock() = Some(HourlyDigest { index, digest });
        }
    }
}
