//! Enforces the quotas on stored bytes before a proposal is appended.
//!
//! Each node counts its state in the background. Far from a quota, a write only compares a few numbers. Near one, it
//! updates the count and measures the command's effect.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use arc_swap::ArcSwap;
use parking_lot::{Mutex, MutexGuard};
use state::{Envelope, Proposal, State, StorageQuotas, StoredBytes};
use storage::codec::encoded_record_len;
use tasks::Ticker;
use tokio::time::Instant;
use types::{ApiError, ErrorCode, NodeId, limits};

use crate::protocol::write::propose::Receipt;
use crate::protocol::write::{Writes, memory_limit};

const COUNT_INTERVAL: Duration = Duration::from_millis(500);
/// How often the memory limits are read again, since a container can be resized while it runs.
const MEMORY_INTERVAL: Duration = Duration::from_secs(5);
/// The memory that is assumed if no voter can determine its own.
const ASSUMED_MEMORY: u64 = 4 << 30;

/// The stored bytes and their quotas.
#[derive(Clone, Debug, Default)]
pub struct StorageStatus {
    pub bytes: StoredBytes,
    pub quotas: StorageQuotas,
    /// The cluster's quota unless an operator sets one.
    pub default_quota: u64,
}

impl StorageStatus {
    /// Returns the status of `state`. The cost is proportional to the changes since this status was taken.
    #[must_use]
    pub fn advance(&self, state: &State) -> Self {
        let (bytes, default_quota) = (self.bytes.advance(state, encoded_record_len), self.default_quota);
        Self { bytes, quotas: state.storage_quotas(default_quota), default_quota }
    }
}

pub(crate) struct StorageMeter {
    count: ArcSwap<Count>,
    /// Held while counting, so that the work is done once and occupies one thread.
    counting: tokio::sync::Mutex<()>,
    /// The last known memory of each node. A voter that is down must still fit the state when it returns.
    memory: Mutex<BTreeMap<NodeId, u64>>,
    default_quota: AtomicU64,
}

#[derive(Default)]
struct Count {
    applied_index: u64,
    bytes: StoredBytes,
}

impl StorageMeter {
    pub(crate) fn new(id: NodeId) -> Self {
        let meter = Self {
            count: ArcSwap::default(),
            counting: tokio::sync::Mutex::default(),
            memory: Mutex::default(),
            default_quota: AtomicU64::default(),
        };
        meter.record_memory(id, memory_limit::available_bytes());
        meter.update_default_quota(&BTreeSet::from([id]));
        meter
    }

    pub(crate) fn memory_of(&self, id: NodeId) -> Option<u64> {
        self.memory().get(&id).copied()
    }

    pub(crate) fn record_memory(&self, id: NodeId, bytes: Option<u64>) {
        self.memory().extend(bytes.map(|bytes| (id, bytes)));
    }

    pub(crate) fn update_default_quota(&self, voters: &BTreeSet<NodeId>) {
        let smallest = voters.iter().filter_map(|id| self.memory_of(*id)).min();
        self.default_quota.store(limits::storable_bytes(smallest.unwrap_or(ASSUMED_MEMORY)), Ordering::Relaxed);
    }

    fn default_quota(&self) -> u64 {
        self.default_quota.load(Ordering::Relaxed)
    }

    fn memory(&self) -> MutexGuard<'_, BTreeMap<NodeId, u64>> {
        self.memory.lock()
    }
}

/// Keeps the count and this node's memory limit up to date until the replica is dropped.
pub(crate) async fn run(mut ticker: Ticker<Writes>) {
    let mut measured = Instant::now();
    while let Some(writes) = ticker.tick(COUNT_INTERVAL).await {
        if writes.storage.count.load().applied_index != writes.publisher.current().applied_index {
            writes.recount(None).await;
        }
        if measured.elapsed() >= MEMORY_INTERVAL {
            let bytes = tasks::blocking(memory_limit::available_bytes).await;
            writes.storage.record_memory(writes.id, bytes.ok().flatten());
            measured = Instant::now();
        }
    }
}

impl Writes {
    pub(crate) fn storage_status(&self) -> StorageStatus {
        let meter = &self.storage;
        let (bytes, default_quota) = (meter.count.load().bytes.clone(), meter.default_quota());
        StorageStatus { bytes, quotas: self.publisher.current().state.storage_quotas(default_quota), default_quota }
    }

    pub(crate) fn own_memory(&self) -> Option<u64> {
        self.storage.memory_of(self.id)
    }

    /// Returns the rejection of a proposal that exceeds a quota.
    pub(crate) async fn quota_rejection(&self, proposal: &Proposal, deadline: Instant) -> Option<Receipt> {
        self.quota_error(proposal).await?;
        // Space may have been freed by an entry that this node has not applied yet. Without a quorum, the local state
        // decides.
        let current = Box::pin(self.reads.read_barrier(deadline)).await;
        let index = current.unwrap_or_else(|_| self.publisher.current()).applied_index;
        Some(Receipt { index, outcome: Err(self.quota_error(proposal).await?.into()) })
    }

    /// Checks a proposal against the local state.
    pub(crate) async fn quota_error(&self, proposal: &Proposal) -> Option<ApiError> {
        if self.clearly_fits(proposal) { None } else { Box::pin(self.recount(Some(proposal))).await }
    }

    fn clearly_fits(&self, proposal: &Proposal) -> bool {
        let (count, published) = (self.storage.count.load(), self.publisher.current());
        let uncounted = published.applied_index.saturating_sub(count.applied_index);
        count.bytes.clearly_fits(proposal, uncounted, published.state.storage_quotas(self.storage.default_quota()))
    }

    /// Updates the count, and returns an error if `proposal` does not fit.
    async fn recount(&self, proposal: Option<&Proposal>) -> Option<ApiError> {
        let _counting = self.storage.counting.lock().await;
        if proposal.is_some_and(|proposal| self.clearly_fits(proposal)) {
            return None;
        }
        let (before, published) = (self.storage.count.load_full(), self.publisher.current());
        let quotas = published.state.storage_quotas(self.storage.default_quota());
        let envelope = proposal.map(|proposal| Envelope { proposal: proposal.clone(), stamped: self.clock.now() });
        let counted = tasks::blocking(move || {
            let bytes = before.bytes.advance(&published.state, encoded_record_len);
            let error = envelope.and_then(|envelope| bytes.check(envelope, quotas, encoded_record_len).err());
            (Arc::new(Count { applied_index: published.applied_index, bytes }), error)
        });
        let Ok((count, error)) = counted.await else { return Some(ErrorCode::InternalService.into()) };
        self.storage.count.store(count);
        error
    }
}
