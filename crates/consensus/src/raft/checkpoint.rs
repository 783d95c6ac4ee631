//! Checkpoints, which serve as openraft's snapshots. They are triggered by log size, by age or on demand, and are
//! followed by a log purge.
//!
//! A failed checkpoint leaves the previous one and the log intact, so it is retried. openraft would stop on the error,
//! and is given the previous checkpoint instead.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use arc_swap::ArcSwapOption;
use openraft::RaftSnapshotBuilder;
use openraft::async_runtime::watch::WatchReceiver;
use state::State;
use storage::log::LogState;
use storage::repairs::{self, Component};
use storage::{Head, StateStore, StateStoreError};
use tasks::Ticker;
use tokio::sync::{Mutex, watch};
use tokio::time::Instant;
use types::limits;
use types::report::with_causes;

use crate::config::Custody;
use crate::data_dir::LocalStore;
use crate::membership::codec;
use crate::raft::log_store::{from_store, to_store};
use crate::raft::type_config::{Config, Snapshot, SnapshotMeta, SnapshotState, StoredMembership};

/// How often log growth is checked.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The delay before a failed checkpoint is retried.
const RETRY_PAUSE: Duration = Duration::from_secs(5);
/// A retry also waits this many times as long as the failed attempt took, since it briefly uses up the free space.
const RETRY_PAUSE_FACTOR: u32 = 10;
/// Timeout for a forced checkpoint.
const CHECKPOINT_TIMEOUT: Duration = Duration::from_secs(300);
/// Log growth that replays too quickly to be worth an early checkpoint.
const QUICK_REPLAY_BYTES: u64 = 32 << 20;
/// Replaying a log entry takes about as long as loading this many records from a checkpoint.
const RECORDS_PER_REPLAYED_ENTRY: u64 = 4;

/// When to take checkpoints, and how much log to retain behind them for followers that were briefly unavailable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Retention {
    /// Take a checkpoint once the log has grown by this many bytes. A small state is checkpointed earlier.
    pub log_bytes: u64,
    /// Take a checkpoint once the previous checkpoint is at most this old, if any entry has been applied since then.
    pub age: Duration,
    /// Maximum number of entries retained behind a checkpoint.
    pub retained_entries: u64,
    /// Maximum size of the retained entries, estimated from the average entry size.
    pub retained_bytes: u64,
}

impl Default for Retention {
    fn default() -> Self {
        Self {
            log_bytes: limits::CHECKPOINT_LOG_BYTES,
            age: limits::CHECKPOINT_AGE,
            retained_entries: limits::RETAINED_LOG_ENTRIES,
            retained_bytes: limits::RETAINED_LOG_BYTES,
        }
    }
}

impl Retention {
    /// Returns whether the log has grown enough since `checkpoint` to take another one. That is also the case
    /// once replaying the log would take longer than loading the checkpoint's `records`, which keeps the start time
    /// proportional to the size of the state.
    fn is_due(&self, checkpoint: Option<u64>, records: u64, log: &LogState) -> bool {
        let Some(last) = log.last else { return false };
        let entries = last.index.saturating_sub(checkpoint.unwrap_or(0));
        let bytes = entries.saturating_mul(average_bytes(log));
        bytes >= self.log_bytes || (bytes >= QUICK_REPLAY_BYTES && entries >= records / RECORDS_PER_REPLAYED_ENTRY)
    }

    /// Returns the last index that can be purged once the checkpoint at `checkpoint` is durable.
    fn purge_up_to(&self, checkpoint: u64, log: &LogState) -> Option<u64> {
        let retained = self.retained_entries.min(self.retained_bytes / average_bytes(log));
        let up_to = checkpoint.checked_sub(retained)?;
        log.purged.is_none_or(|purged| up_to > purged.index).then_some(up_to)
    }
}

/// Returns the average size of a log entry, at least 1.
fn average_bytes(log: &LogState) -> u64 {
    let (end, begin) = (log.last.map_or(0, |id| id.index + 1), log.purged.map_or(0, |id| id.index + 1));
    log.bytes.checked_div(end.saturating_sub(begin)).unwrap_or(0).max(1)
}

/// Why a requested checkpoint did not complete.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CheckpointError {
    /// The node is stopping or has failed.
    #[error("the node is stopping")]
    Stopping,
    /// The checkpoint may still complete.
    #[error("timed out writing the checkpoint; it may still complete")]
    Timeout,
    /// The node will retry.
    #[error("cannot write the checkpoint: {0}")]
    Failed(String),
}

/// The last durable checkpoint. The next checkpoint is diffed against this state.
pub(crate) struct Checkpointed {
    pub(crate) meta: SnapshotMeta,
    pub(crate) state: State,
    /// The number of records in `state`.
    records: u64,
}

/// This node's checkpoints. Shared with the snapshot builder, which runs off the write path.
#[derive(Clone)]
pub(crate) struct Checkpoints {
    store: Arc<dyn StateStore>,
    last: Arc<ArcSwapOption<Checkpointed>>,
    /// Serializes writes, since building and installing a snapshot can overlap. Holds when the last one ended.
    turn: Arc<Mutex<Option<Instant>>>,
    /// The error of the last write, if it failed.
    failure: watch::Sender<Option<String>>,
    is_closed: Arc<AtomicBool>,
    custody: Arc<dyn Custody>,
}

impl Checkpoints {
    /// Starts from the checkpoint loaded from the store, if any.
    pub(crate) fn new(
        store: Arc<dyn StateStore>,
        loaded: Option<(Head, State)>,
        custody: Arc<dyn Custody>,
    ) -> io::Result<Self> {
        let last = match loaded {
            Some((head, state)) => {
                Some(Arc::new(Checkpointed { meta: meta_of(&head)?, state, records: store.record_count() }))
            }
            None => None,
        };
        Ok(Self {
            store,
            last: Arc::new(ArcSwapOption::new(last)),
            turn: Arc::default(),
            failure: watch::Sender::new(None),
            is_closed: Arc::default(),
            custody,
        })
    }

    pub(crate) fn last(&self) -> Option<Arc<Checkpointed>> {
        self.last.load_full()
    }

    /// Writes a checkpoint unless a later one already exists. Returns whichever checkpoint is newer; it is durable in
    /// either case.
    pub(crate) async fn write(&self, meta: SnapshotMeta, state: State) -> io::Result<Arc<Checkpointed>> {
        let mut turn = self.turn.lock().await;
        let previous = self.last();
        if let Some(previous) = previous.as_ref().filter(|previous| previous.meta.last_log_id >= meta.last_log_id) {
            return Ok(previous.clone());
        }
        let (store, head) = (self.store.clone(), head_of(&meta)?);
        let written = self.write_recording_key_term(&mut turn, move || {
            store.checkpoint(previous.as_ref().map(|previous| &previous.state), &state, head)?;
            Ok(Arc::new(Checkpointed { meta, state, records: store.record_count() }))
        });
        let written = written.await?;
        // Freeing the records that only the previous checkpoint holds can take seconds.
        let replaced = self.last.swap(Some(written.clone()));
        drop(tasks::blocking(move || drop(replaced)));
        Ok(written)
    }

    /// Writes a received snapshot. Raft cannot continue without it, so this retries until the node stops.
    pub(crate) async fn install(&self, meta: &SnapshotMeta, state: &State) -> io::Result<()> {
        while let Err(error) = self.write(meta.clone(), state.clone()).await {
            tokio::time::sleep(RETRY_PAUSE).await;
            if self.is_closed.load(Ordering::Relaxed) {
                return Err(error);
            }
        }
        Ok(())
    }

    /// Checks the files of the last checkpoint, and rewrites them if they are damaged.
    pub(crate) async fn scrub(&self) -> io::Result<()> {
        let turn = self.turn.clone().lock_owned().await;
        if self.last().is_none() || self.failure().is_some() {
            return Ok(());
        }
        let store = self.store.clone();
        let checked = tasks::blocking(move || {
            let _turn = turn;
            store.find_damage()
        });
        let Some(damage) = checked.await.map_err(io::Error::other)?.map_err(io::Error::other)? else { return Ok(()) };
        self.rewrite().await?;
        repairs::record(
            Component::Checkpoint,
            format!("rewrote the checkpoint from memory ({})", with_causes(&damage)),
        );
        Ok(())
    }

    pub(crate) fn failure(&self) -> Option<String> {
        self.failure.borrow().clone()
    }

    /// Returns whether no checkpoint has been written for `period`.
    pub(crate) fn is_idle_for(&self, period: Duration) -> bool {
        self.turn.try_lock().is_ok_and(|ended| ended.is_none_or(|at| at.elapsed() >= period))
    }

    /// Rewrites the last checkpoint into new files. See [`StateStore::rewrite`].
    pub(crate) async fn rewrite(&self) -> io::Result<()> {
        let mut turn = self.turn.lock().await;
        let Some(last) = self.last() else { return Ok(()) };
        let (store, head) = (self.store.clone(), head_of(&last.meta)?);
        self.write_recording_key_term(&mut turn, move || store.rewrite(&last.state, head)).await
    }

    /// Runs `write` on a blocking thread, recording the barrier key term before any file depends on it.
    async fn write_recording_key_term<T: Send + 'static>(
        &self,
        ended: &mut Option<Instant>,
        write: impl FnOnce() -> Result<T, StateStoreError> + Send + 'static,
    ) -> io::Result<T> {
        let custody = self.custody.clone();
        let written = tasks::blocking(move || {
            custody.record_checkpoint_term()?;
            let written = write().map_err(io::Error::other)?;
            if let Err(error) = custody.record_checkpoint_term() {
                tracing::warn!(%error, "cannot record the checkpoint's barrier key term; will retry later");
            }
            Ok::<T, io::Error>(written)
        });
        let written = written.await.map_err(io::Error::other)?;
        *ended = Some(Instant::now());
        let failure = written.as_ref().err().map(|error| with_causes(error));
        if let Some(error) = &failure {
            tracing::warn!(%error, "cannot write a checkpoint; will retry");
        }
        self.failure.send_replace(failure);
        written
    }

    /// Returns the barrier key terms and log index in the checkpoint files. Blocks while a checkpoint is being written.
    pub(crate) fn holdings(&self) -> storage::RetainedData {
        self.store.retained_data()
    }

    /// Ends retries, and waits until no checkpoint is being written.
    pub(crate) async fn close(&self) {
        self.is_closed.store(true, Ordering::Relaxed);
        drop(self.turn.lock().await);
    }
}

/// Converts snapshot metadata to a checkpoint header.
pub(crate) fn head_of(meta: &SnapshotMeta) -> io::Result<Head> {
    let last = meta.last_log_id.ok_or_else(|| io::Error::other("cannot checkpoint before the first log entry"))?;
    Ok(Head {
        last: to_store(last),
        membership_log_id: meta.last_membership.log_id().map(to_store),
        membership: codec::encode(meta.last_membership.membership()),
    })
}

/// Converts the header of a checkpoint or received snapshot to snapshot metadata.
pub(crate) fn meta_of(head: &Head) -> io::Result<SnapshotMeta> {
    let membership = codec::decode(&head.membership).map_err(io::Error::other)?;
    Ok(SnapshotMeta {
        last_log_id: Some(from_store(head.last)),
        last_membership: StoredMembership::new(head.membership_log_id.map(from_store), membership),
    })
}

/// Writes a checkpoint of the state captured when the builder was created.
pub(crate) struct Builder {
    checkpoints: Checkpoints,
    meta: SnapshotMeta,
    state: State,
}

impl Builder {
    pub(crate) fn new(checkpoints: Checkpoints, meta: SnapshotMeta, state: State) -> Self {
        Self { checkpoints, meta, state }
    }
}

impl RaftSnapshotBuilder<Config> for Builder {
    type SnapshotData = SnapshotState;

    async fn build_snapshot(&mut self) -> Result<Snapshot, io::Error> {
        if self.meta.last_log_id.is_none() {
            // Nothing has been applied yet, so there is nothing to write.
            return Ok(Snapshot { meta: self.meta.clone(), snapshot: self.state.clone().into() });
        }
        let written = self.checkpoints.write(self.meta.clone(), self.state.clone()).await;
        let Some(written) = written.ok().or_else(|| self.checkpoints.last()) else {
            return Ok(Snapshot { meta: SnapshotMeta::default(), snapshot: Box::default() });
        };
        Ok(Snapshot { meta: written.meta.clone(), snapshot: written.state.clone().into() })
    }
}

impl LocalStore {
    /// Writes a checkpoint that covers at least the currently applied entries, then purges the log behind it. Returns
    /// the checkpoint's log index.
    pub(crate) async fn checkpoint_now(&self) -> Result<u64, CheckpointError> {
        let checkpoint = tokio::time::timeout(CHECKPOINT_TIMEOUT, self.reach_checkpoint())
            .await
            .map_err(|_| CheckpointError::Timeout)??;
        // Damage to the covered entries is provably harmless only once they are recorded. A failure is logged
        // elsewhere.
        let _recorded = self.record_log_end().await;
        if let Some(up_to) = self.retention.purge_up_to(checkpoint, &self.log.state()) {
            self.raft.trigger().purge_log(up_to).await.map_err(|_| CheckpointError::Stopping)?;
        }
        Ok(checkpoint)
    }

    async fn reach_checkpoint(&self) -> Result<u64, CheckpointError> {
        let mut metrics = self.raft.metrics();
        // A state is published before Raft's metrics reflect it, and the checkpoint must include everything that
        // callers have seen.
        let published = self.publisher.current().applied_index;
        while metrics.borrow_watched().last_applied.map_or(0, |id| id.index) < published {
            metrics.changed().await.map_err(|_| CheckpointError::Stopping)?;
        }
        let target = metrics.borrow_watched().last_applied;
        let mut requested_from = None;
        let mut attempts = self.checkpoints.failure.subscribe();
        let (is_retry, mut retry_at) = (self.checkpoints.failure().is_some(), Instant::now());
        loop {
            let checkpoint = metrics.borrow_watched().snapshot;
            if checkpoint >= target {
                return Ok(checkpoint.map_or(0, |id| id.index));
            }
            // A checkpoint that is already in progress may stop short of the target, so trigger a new one each time a
            // checkpoint completes.
            if requested_from != Some(checkpoint) {
                self.raft.trigger().snapshot().await.map_err(|_| CheckpointError::Stopping)?;
                requested_from = Some(checkpoint);
                retry_at = Instant::now() + POLL_INTERVAL;
            }
            tokio::select! {
                changed = metrics.changed() => changed.map_err(|_| CheckpointError::Stopping)?,
                _ = attempts.changed() => {
                    if let Some(failure) = self.checkpoints.failure() {
                        return Err(CheckpointError::Failed(failure));
                    }
                }
                // Raft ignores a trigger until it has seen the end of a failed attempt, which changes no metric.
                () = tokio::time::sleep_until(retry_at), if is_retry => requested_from = None,
            }
            if metrics.borrow_watched().running_state.is_err() {
                return Err(CheckpointError::Stopping);
            }
        }
    }
}

/// Returns a random percentage from 75 to 100, by which a node scales its thresholds. All nodes have the same log, and
/// would otherwise write their checkpoints at the same moment.
fn stagger_percent() -> u32 {
    let mut random = [0];
    getrandom::fill(&mut random).map_or(100, |()| 100 - u32::from(random[0]) % 26)
}

/// Takes checkpoints based on log size and age, until the replica is dropped.
pub(crate) async fn run(ticker: Ticker<LocalStore>) {
    let mut last = None;
    let mut last_at = Instant::now();
    let (mut percent, mut retry_pause) = (stagger_percent(), RETRY_PAUSE);
    while let Some(store) = ticker.after(POLL_INTERVAL).await {
        let (checkpoint, applied) = {
            let metrics = store.raft.metrics();
            let metrics = metrics.borrow_watched();
            (metrics.snapshot, metrics.last_applied)
        };
        if checkpoint != last {
            (last, last_at, percent) = (checkpoint, Instant::now(), stagger_percent());
        }
        let records = store.checkpoints.last().map_or(0, |last| last.records);
        let log = store.log.state();
        let log = LogState { bytes: log.bytes * 100 / u64::from(percent), ..log };
        let is_due = if store.checkpoints.failure().is_some() {
            store.checkpoints.is_idle_for(retry_pause)
        } else {
            let has_grown =
                store.retention.is_due(checkpoint.map(|id| id.index), records * u64::from(percent) / 100, &log);
            applied > checkpoint && (has_grown || last_at.elapsed() >= store.retention.age / 100 * percent)
        };
        if is_due {
            let began = Instant::now();
            // A failed write has already been logged.
            if applied <= checkpoint {
                let _logged = store.checkpoints.rewrite().await;
            } else if store.checkpoint_now().await == Err(CheckpointError::Timeout) {
                tracing::warn!("timed out writing a checkpoint");
            }
            retry_pause = (began.elapsed() * RETRY_PAUSE_FACTOR).clamp(RETRY_PAUSE, CHECKPOINT_TIMEOUT);
            last_at = Instant::now();
        }
    }
}

#[cfg(test)]
mod tests {
    use storage::log::LogId;
    use types::NodeId;

    use super::*;

    fn log(purged: Option<u64>, last: u64, bytes: u64) -> LogState {
        let id = |index| LogId { term: 1, leader: NodeId(1), index };
        LogState { purged: purged.map(id), last: Some(id(last)), bytes, ..LogState::default() }
    }

    #[test]
    fn retained_log_is_bounded_by_count_and_bytes() {
        let retention = Retention { retained_entries: 100, retained_bytes: 1_000, ..Retention::default() };
        // 10 entries of 100 bytes fit.
        assert_eq!(retention.purge_up_to(500, &log(None, 999, 100_000)), Some(490));
        // 100 entries of 1 byte.
        assert_eq!(retention.purge_up_to(500, &log(None, 999, 1_000)), Some(400));
        // Nothing new to purge.
        assert_eq!(retention.purge_up_to(500, &log(Some(400), 999, 599)), None);
        assert_eq!(retention.purge_up_to(50, &log(None, 999, 1_000)), None);
        assert_eq!(retention.purge_up_to(50, &LogState::default()), None);
    }

    #[test]
    fn checkpoint_is_due_after_log_growth() {
        let retention = Retention { log_bytes: 1_000, ..Retention::default() };
        assert!(retention.is_due(None, 0, &log(None, 99, 1_000 * 100)));
        assert!(!retention.is_due(Some(99), 0, &log(None, 99, 1_000 * 100)));
        assert!(!retention.is_due(Some(90), 0, &log(Some(80), 99, 19 * 100)));
        assert!(retention.is_due(Some(89), 0, &log(Some(79), 99, 20 * 100)));
        assert!(!retention.is_due(None, 0, &LogState::default()));
    }

    #[test]
    fn checkpoint_is_due_when_replay_outweighs_loading() {
        let is_due = |records, entries: u64| {
            Retention::default().is_due(Some(0), records, &log(Some(0), entries, entries << 10))
        };
        // 32 MiB is the floor.
        assert!(!is_due(100, 32_767) && is_due(100, 32_768));
        assert!(!is_due(200_000, 49_999) && is_due(200_000, 50_000));
        // 128 MiB is the ceiling.
        assert!(!is_due(2_000_000, 131_071) && is_due(2_000_000, 131_072));
    }
}
