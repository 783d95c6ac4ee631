//! Enforces the quotas on stored bytes before a proposal is appended.
//!
//! Each node counts its state in the background. Far from a quota, a write only compares a few numbers. Near one, it
//! updates the count and measures the command's effect.
//!
//! The leader stores the default quota in the state. Below the level that allows this, each node uses its own estimate.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use arc_swap::ArcSwap;
use parking_lot::Mutex;
use state::{Command, Envelope, Proposal, ReserveUsage, SetDefaultQuota, State, StorageQuotas, StoredBytes};
use storage::codec::encoded_record_len;
use tasks::Ticker;
use tokio::time::Instant;
use types::{ApiError, ErrorCode, NodeId};

use crate::protocol::write::propose::Receipt;
use crate::protocol::write::{Writes, memory_limit};

const COUNT_INTERVAL: Duration = Duration::from_millis(500);
/// How often the memory limits are read again, since a container can be resized while it runs.
const MEMORY_INTERVAL: Duration = Duration::from_secs(5);
const PROPOSE_TIMEOUT: Duration = Duration::from_secs(2);
const NO_ESTIMATE: u64 = u64::MAX;

/// The stored bytes and their quotas.
#[derive(Clone, Debug, Default)]
pub struct StorageStatus {
    pub bytes: StoredBytes,
    pub quotas: StorageQuotas,
    /// The cluster's quota unless an operator sets one.
    pub default_quota: u64,
    /// The last memory limit that each node reported to this one.
    pub memory: BTreeMap<NodeId, u64>,
}

impl StorageStatus {
    /// Returns the status of `state`. The cost is proportional to the changes since this status was taken.
    #[must_use]
    pub fn advance(&self, state: &State) -> Self {
        Self::new(self.bytes.advance(state, encoded_record_len), state, self.default_quota, self.memory.clone())
    }

    fn new(bytes: StoredBytes, state: &State, estimate: u64, memory: BTreeMap<NodeId, u64>) -> Self {
        let default_quota = state.default_stored_bytes().unwrap_or(estimate);
        Self { bytes, quotas: state.storage_quotas(estimate), default_quota, memory }
    }
}

pub(crate) struct StorageMeter {
    count: ArcSwap<Count>,
    /// Held while counting, so that the work is done once and occupies one thread.
    counting: tokio::sync::Mutex<()>,
    memory: Mutex<BTreeMap<NodeId, u64>>,
    /// The default quota if the state has none. It restricts nothing until the state has been counted.
    estimate: AtomicU64,
}

#[derive(Default)]
struct Count {
    applied_index: u64,
    bytes: StoredBytes,
    reserves: ReserveUsage,
}

impl StorageMeter {
    pub(crate) fn new(id: NodeId) -> Self {
        Self {
            count: ArcSwap::default(),
            counting: tokio::sync::Mutex::default(),
            memory: Mutex::new(memory_limit::available_bytes().map(|bytes| (id, bytes)).into_iter().collect()),
            estimate: AtomicU64::new(NO_ESTIMATE),
        }
    }

    fn estimate(&self) -> u64 {
        self.estimate.load(Ordering::Relaxed)
    }
}

/// Keeps the count, the default quota and this node's memory limit up to date until the replica is dropped.
pub(crate) async fn run(mut ticker: Ticker<Writes>) {
    let mut measured = Instant::now();
    while let Some(writes) = ticker.tick(COUNT_INTERVAL).await {
        if writes.update_estimate().await.is_some() {
            writes.store_default_quota().await;
        }
        if measured.elapsed() >= MEMORY_INTERVAL {
            let bytes = tasks::blocking(memory_limit::available_bytes).await;
            writes.record_memory(writes.id, bytes.ok().flatten());
            measured = Instant::now();
        }
    }
}

impl Writes {
    pub(crate) fn storage_status(&self) -> StorageStatus {
        let meter = &self.storage;
        let bytes = meter.count.load().bytes.clone();
        let memory = meter.memory.lock().clone();
        StorageStatus::new(bytes, &self.publisher.current().state, meter.estimate(), memory)
    }

    /// Records the memory that a voter has reported to the poll.
    pub(crate) fn record_memory(&self, id: NodeId, bytes: Option<u64>) {
        self.storage.memory.lock().extend(bytes.map(|bytes| (id, bytes)));
    }

    pub(crate) fn own_memory(&self) -> Option<u64> {
        self.storage.memory.lock().get(&self.id).copied()
    }

    /// Updates the count and the estimate. Returns the command that stores it, if this node should propose one.
    async fn update_estimate(&self) -> Option<SetDefaultQuota> {
        let meter = &self.storage;
        let published = self.publisher.current();
        if meter.count.load().applied_index != published.applied_index {
            self.recount(None).await;
        }
        let stored = published.state.default_stored_bytes();
        let current = stored.or(Some(meter.estimate()).filter(|bytes| *bytes != NO_ESTIMATE));
        let voters: Vec<_> = self.view.voters().iter().map(|id| meter.memory.lock().get(id).copied()).collect();
        let stored_bytes = meter.count.load().bytes.default_quota(current, &voters);
        meter.estimate.store(stored_bytes, Ordering::Relaxed);
        let may_store = self.view.leader() == Some(self.id);
        (may_store && stored != Some(stored_bytes)).then_some(SetDefaultQuota { stored_bytes })
    }

    /// Returns `None` if nothing was stored, in which case the next tick tries again.
    async fn store_default_quota(&self) -> Option<Receipt> {
        // A new leader may not have applied the latest writes, and would underestimate the usage.
        let decided_at = self.reads.read_barrier(Instant::now() + PROPOSE_TIMEOUT).await.ok()?.applied_index;
        let command = Command::SetDefaultQuota(self.update_estimate().await?);
        self.propose_as_system(command, decided_at, PROPOSE_TIMEOUT).await.ok()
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
    async fn quota_error(&self, proposal: &Proposal) -> Option<ApiError> {
        if self.clearly_fits(proposal) { None } else { Box::pin(self.recount(Some(proposal))).await }
    }

    fn clearly_fits(&self, proposal: &Proposal) -> bool {
        let count = self.storage.count.load();
        let published = self.publisher.current();
        let uncounted = published.applied_index.saturating_sub(count.applied_index);
        count.bytes.clearly_fits(proposal, uncounted, published.state.storage_quotas(self.storage.estimate()))
    }

    /// Updates the count, and returns an error if `proposal` does not fit.
    async fn recount(&self, proposal: Option<&Proposal>) -> Option<ApiError> {
        let _counting = self.storage.counting.lock().await;
        if proposal.is_some_and(|proposal| self.clearly_fits(proposal)) {
            return None;
        }
        let before = self.storage.count.load_full();
        let published = self.publisher.current();
        let quotas = published.state.storage_quotas(self.storage.estimate());
        let envelope = proposal.map(|proposal| Envelope { proposal: proposal.clone(), stamped: self.clock.settled() });
        let counted = tasks::blocking(move || {
            let bytes = before.bytes.advance(&published.state, encoded_record_len);
            let reserves = before.reserves.advance(&before.bytes, &bytes, quotas);
            let error =
                envelope.and_then(|envelope| bytes.check(envelope, quotas, &reserves, encoded_record_len).err());
            (Arc::new(Count { applied_index: published.applied_index, bytes, reserves }), error)
        });
        let Ok((count, error)) = counted.await else { return Some(ErrorCode::InternalService.into()) };
        self.storage.count.store(count);
        error
    }
}
