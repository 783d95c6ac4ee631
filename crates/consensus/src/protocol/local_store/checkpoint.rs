//! Triggers checkpoints by log size, by age or on demand, and purges the log behind them.

use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver;
use storage::log::LogState;
use tasks::Ticker;
use tokio::time::Instant;
use types::limits;

use crate::base::raft::checkpoint::RETRY_PAUSE;
use crate::protocol::local_store::LocalStore;

/// How often log growth is checked.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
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
