//! Boot tracking: detects a data directory that was rolled back to a stale copy.
//!
//! A node records a *boot* each time it starts, and every five minutes while it runs. A boot is a counter and a nonce
//! in the data directory's `node` file, and is durable before any peer learns of it. Every peer request and response
//! carries the sender's boots (`conclave-boots`), starting from a boot that is in the replicated state. The leader
//! registers new boots in the state, and every node compares incoming reports with the state and with earlier reports.
//! This costs one lookup in a small map and no sync. A counter alone is not enough: if a supervisor restarts a stale
//! copy repeatedly, its counter passes the registered value, and only the nonces show that its history has diverged.
//! See [`state::Boots`].
//!
//! Both sides perform the check. A request also carries what the caller knows about the receiver (`conclave-known`), so
//! votes are rejected even without a leader, and a reordered request cannot cause a false positive. When a peer claims
//! that this node was rolled back, the node only polls the voters, because only the node itself knows for certain which
//! boots it has reported. Evidence in its own replicated state is trusted directly.
//!
//! # Limitations
//! A copy taken after the last boot and restored before the next one has the same boots as the original. The leader
//! detects such a copy if its log is shorter than what the node acknowledged to that leader in the current Raft term. A
//! new leader cannot detect it.

use std::sync::Arc;
use std::time::Duration;

use state::DataId;
use tasks::Ticker;
use types::{NodeId, Timestamp};

use crate::base::clock::Clock;
use crate::base::data_dir::tombstone::Tombstone;
use crate::base::eligibility::boot_records::{BootRecords, KnownBoot};
use crate::base::eligibility::eviction::{EvictionReason, EvictionState};
use crate::base::raft::state_machine::Publisher;
use crate::base::raft::view::RaftView;
use crate::protocol::handles::Handles;
use crate::protocol::write::Writes;

/// Interval at which a running node records a boot, so that copies taken while the node is running are detected too.
const BOOT_INTERVAL: Duration = Duration::from_secs(5 * 60);
/// Poll interval of the background task when nothing wakes it.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Timeout for registering one report. The next poll retries.
const REGISTER_TIMEOUT: Duration = Duration::from_secs(5);

/// Records and registers boots until the replica is dropped.
pub(crate) async fn run(ticker: Ticker<BootTracker>) {
    let Some(records) = ticker.owner().map(|boot_tracker| boot_tracker.boots.clone()) else { return };
    let mut turns = BootTaskState::default();
    loop {
        tokio::select! {
            () = records.news.notified() => {}
            () = tokio::time::sleep(POLL_INTERVAL) => {}
        }
        let Some(boot_tracker) = ticker.owner() else { return };
        boot_tracker.maintain_boots(&mut turns).await;
        if boot_tracker.eviction.current().is_some() {
            boot_tracker.write_tombstone().await;
            return;
        }
    }
}

/// State carried between polls.
#[derive(Default)]
struct BootTaskState {
    raised: Option<Timestamp>,
    /// Whether the last write of the `node` file failed.
    failing: bool,
}

impl BootTaskState {
    fn is_due(&mut self, now: Timestamp) -> bool {
        let raised = *self.raised.get_or_insert(now);
        // Keep counting even if the clock was set back.
        now.since(raised).max(raised.since(now)) >= BOOT_INTERVAL
    }
}

/// Records this node's boots and, on the leader, registers those of all members.
pub(crate) struct BootTracker {
    id: NodeId,
    data: DataId,
    view: RaftView,
    publisher: Publisher,
    eviction: Arc<EvictionState>,
    boots: Arc<BootRecords>,
    clock: Arc<dyn Clock>,
    writes: Arc<Writes>,
}

impl BootTracker {
    pub(crate) fn new(handles: &Handles, writes: &Arc<Writes>) -> Arc<Self> {
        Arc::new(Self {
            id: handles.id,
            data: handles.data,
            view: handles.view.clone(),
            publisher: handles.publisher.clone(),
            eviction: handles.eviction.clone(),
            boots: handles.boots.clone(),
            clock: handles.clock.clone(),
            writes: writes.clone(),
        })
    }

    async fn maintain_boots(&self, turns: &mut BootTaskState) {
        let now = self.clock.settled();
        let mine = self.publisher.current().state.node_boot(self.id).map(|known| KnownBoot::from(&**known));
        if mine.is_some_and(|mine| self.boots.is_contradicted_by(mine)) {
            self.eviction.evict(EvictionReason::OlderCopy);
        }
        if self.eviction.current().is_some() {
            return;
        }
        let raise = turns.is_due(now);
        let registered = mine.filter(|mine| mine.data == self.data).map(|mine| mine.boot);
        let is_behind = registered.is_some_and(|boot| self.boots.own_first() != boot);
        if raise || is_behind {
            let boots = self.boots.clone();
            let written = tasks::blocking(move || {
                boots.write(|dir| {
                    registered.map_or(Ok(()), |boot| dir.mark_registered(boot))?;
                    if raise { dir.record_boot() } else { Ok(()) }
                })
            });
            match written.await {
                Ok(Ok(())) => {
                    turns.failing = false;
                    if raise {
                        turns.raised = Some(now);
                    }
                }
                Ok(Err(error)) if !std::mem::replace(&mut turns.failing, true) => {
                    tracing::warn!(error = &error as &dyn std::error::Error, "cannot write the boot counter");
                }
                Ok(Err(_)) | Err(_) => {}
            }
        }
        if self.view.leader() == Some(self.id) {
            self.register_boots().await;
        }
    }

    /// Registers new boots in the replicated state. Failures are retried by the next poll or the next leader.
    async fn register_boots(&self) {
        let members: Vec<NodeId> = self.view.members().into_keys().collect();
        for command in self.boots.pending_commands(&members) {
            let kind = command.kind();
            let decided_at = self.publisher.current().applied_index;
            match self.writes.propose_as_system(command, decided_at, REGISTER_TIMEOUT).await {
                Ok(receipt) if receipt.outcome.is_ok() => tracing::debug!(kind, "boot registered"),
                Ok(_) => tracing::warn!(kind, "a node's boot report contradicts the replicated state"),
                Err(error) => tracing::debug!(kind, %error, "boot not registered yet"),
            }
        }
    }

    /// Writes a tombstone if the eviction reason means that this directory must never be used again.
    async fn write_tombstone(&self) {
        let reason = match self.eviction.current() {
            Some(EvictionReason::OlderCopy) => Tombstone::OlderCopy,
            Some(EvictionReason::Superseded(next_epoch)) => Tombstone::Superseded(next_epoch),
            Some(EvictionReason::Removed | EvictionReason::OtherData) | None => return,
        };
        let boots = self.boots.clone();
        let tombstone = tasks::blocking(move || boots.write(|dir| dir.write_tombstone(reason))).await;
        if !matches!(tombstone, Ok(Ok(()))) {
            tracing::warn!("cannot mark the data directory as permanently unusable");
        }
        self.boots.tombstone.send_replace(Some(reason));
    }
}
