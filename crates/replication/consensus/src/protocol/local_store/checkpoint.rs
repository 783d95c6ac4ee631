//! Triggers checkpoints by log size, by age or on demand, and decides how much log to keep behind them.
//!
//! A checkpoint writes the whole state. Both thresholds therefore grow with the state, which bounds the bytes written
//! per command and per day. A cluster that [only serves reads](usage) writes about one checkpoint a day.

use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver;
use storage::log::LogState;
use tasks::Ticker;
use tokio::time::Instant;
use types::limits;

use crate::base::raft::checkpoint::RETRY_PAUSE;
use crate::protocol::local_store::{LocalStore, usage};

/// How often log growth is checked.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// A retry also waits this many times as long as the failed attempt took, since it briefly uses up the free space.
const RETRY_PAUSE_FACTOR: u32 = 10;
/// Timeout for a forced checkpoint.
const CHECKPOINT_TIMEOUT: Duration = Duration::from_secs(300);
/// Log growth that replays too quickly to be worth a checkpoint.
const MIN_LOG_BYTES: u64 = 32 << 20;
/// The log may grow to this multiple of the last checkpoint's uncompressed size.
const LOG_GROWTH_FACTOR: u64 = 2;
/// Every segment holds a file descriptor, and a damaged log can be rebuilt only if it fits in the largest segment.
const DEFAULT_MAX_LOG_BYTES: u64 = 512 << 20;
const MIN_AGE: Duration = Duration::from_mins(5);
const MAX_AGE: Duration = Duration::from_hours(24);
/// The average rate at which a node with few writes produces checkpoints, before compression.
const QUIET_BYTES_PER_SECOND: u64 = 4 << 10;
/// The state has shrunk once it has lost one part in this many.
const SHRINK_DIVISOR: u64 = 8;
/// With fewer voters, no leader can be elected without a damaged node, so a refill is not guaranteed.
const VOTERS_FOR_REFILL: usize = 3;

/// When to take checkpoints, and how much log to retain behind them for followers that were briefly unavailable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Retention {
    /// A checkpoint is taken once the log has grown by twice the uncompressed size of the last one, or by this many
    /// bytes if that is less.
    pub log_bytes: u64,
    /// Take a checkpoint once the previous checkpoint is at most this old, if any entry has been applied since then.
    /// The default depends on its size, and is at least a day if the cluster has only served reads.
    pub age: Option<Duration>,
    /// Maximum number of entries retained behind a checkpoint.
    pub retained_entries: u64,
    /// Maximum size of the retained entries, estimated from the average entry size.
    pub retained_bytes: u64,
}

impl Default for Retention {
    fn default() -> Self {
        Self {
            log_bytes: DEFAULT_MAX_LOG_BYTES,
            age: None,
            retained_entries: limits::RETAINED_LOG_ENTRIES,
            retained_bytes: limits::RETAINED_LOG_BYTES,
        }
    }
}

impl Retention {
    /// Estimates the free space that the checkpoint after one of `size` bytes needs. Until then, both the log and the
    /// state can grow. `size` is the uncompressed size, because a downgrade writes a plain checkpoint.
    pub fn next_checkpoint_bytes(&self, size: u64) -> u64 {
        size.saturating_add(2 * self.max_growth(size))
    }

    /// Returns how much the log may grow after a checkpoint of `size` bytes.
    fn max_growth(&self, size: u64) -> u64 {
        size.saturating_mul(LOG_GROWTH_FACTOR).max(MIN_LOG_BYTES).min(self.log_bytes)
    }

    /// Returns how old a checkpoint of `size` bytes may become. It keeps deleted data in memory and on disk, so it is
    /// replaced soon if the state has shrunk.
    fn max_age(&self, size: u64, has_shrunk: bool) -> Duration {
        let scaled = Duration::from_secs(size / QUIET_BYTES_PER_SECOND).clamp(MIN_AGE, MAX_AGE);
        self.age.unwrap_or(if has_shrunk { MIN_AGE } else { scaled })
    }

    /// Returns whether the log has grown enough since `checkpoint`, which has `size` bytes, to take another one.
    fn is_due(&self, checkpoint: Option<u64>, size: u64, log: &LogState) -> bool {
        let Some(last) = log.last else { return false };
        let entries = last.index.saturating_sub(checkpoint.unwrap_or(0));
        entries.saturating_mul(average_bytes(log)) >= self.max_growth(size)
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
    let end = log.last.map_or(0, |id| id.index + 1);
    let begin = log.purged.map_or(0, |id| id.index + 1);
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
    /// Estimates the free space that the next checkpoint needs.
    pub(crate) fn next_checkpoint_bytes(&self) -> u64 {
        self.retention.next_checkpoint_bytes(self.checkpoints.bytes())
    }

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
            self.purge(up_to).await?;
        }
        Ok(checkpoint)
    }

    /// Returns whether the cluster has done nothing but serve reads since the last checkpoint.
    async fn has_only_served_reads(&self) -> bool {
        let Some(last) = self.checkpoints.last() else { return false };
        let index = last.meta.last_log_id.map_or(0, |id| id.index);
        let current = self.publisher.current();
        // Reads can have touched every secret.
        tasks::blocking(move || usage::is_only_change(&current.state, &last.state, index)).await.unwrap_or(false)
    }

    /// Keeps a second copy of the checkpoint while the membership cannot guarantee a refill.
    async fn update_second_copy(&self) {
        let mut current = self.keeps_second_copy.lock().await;
        let keep = self.view.voter_sets().iter().any(|voters| voters.len() < VOTERS_FOR_REFILL);
        if *current != Some(keep) {
            // If this call is cancelled, the store may or may not have been told.
            *current = None;
            self.checkpoints.keep_second_copy(keep).await;
            *current = Some(keep);
        }
    }

    async fn reach_checkpoint(&self) -> Result<u64, CheckpointError> {
        self.update_second_copy().await;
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
        let is_retry = self.checkpoints.failure().is_some();
        let mut retry_at = Instant::now();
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

/// Takes checkpoints based on log size and age, until the replica is dropped. `stored_bytes` measures the state.
pub(crate) async fn run(ticker: Ticker<LocalStore>, stored_bytes: impl Fn() -> u64) {
    let mut stored = 0;
    let mut peak_stored = 0;
    let mut last = None;
    let mut last_at = Instant::now();
    // Like `last_at`, but also reset when the state turns out to have only been read.
    let mut waiting_since = last_at;
    let mut percent = stagger_percent();
    let mut retry_pause = RETRY_PAUSE;
    while let Some(store) = ticker.after(POLL_INTERVAL).await {
        store.update_second_copy().await;
        let _stopping = store.continue_purge().await;
        let (checkpoint, applied) = {
            let metrics = store.raft.metrics();
            let metrics = metrics.borrow_watched();
            (metrics.snapshot, metrics.last_applied)
        };
        if checkpoint != last {
            last = checkpoint;
            last_at = Instant::now();
            waiting_since = last_at;
            percent = stagger_percent();
            // The checkpoint may predate the deletions since the previous poll.
            peak_stored = stored;
        }
        stored = stored_bytes();
        peak_stored = stored.max(peak_stored);
        let size = store.checkpoints.bytes();
        let log = store.log.state();
        let log = LogState { bytes: log.bytes * 100 / u64::from(percent), ..log };
        let is_due = if store.checkpoints.failure().is_some() {
            store.checkpoints.is_idle_for(retry_pause)
        } else {
            let has_grown = store.retention.is_due(checkpoint.map(|id| id.index), size, &log);
            let has_shrunk = peak_stored - stored > peak_stored / SHRINK_DIVISOR;
            let max_age = store.retention.max_age(size, has_shrunk);
            let has_passed = |since: Instant, age: Duration| since.elapsed() >= age / 100 * percent;
            let mut is_old = applied > checkpoint && has_passed(waiting_since, max_age);
            let may_wait = store.retention.age.is_none() && !has_shrunk && !has_passed(last_at, MAX_AGE);
            if is_old && may_wait && store.has_only_served_reads().await {
                waiting_since = Instant::now();
                is_old = false;
            }
            is_old || (applied > checkpoint && has_grown)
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
            waiting_since = last_at;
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
    fn log_grows_in_proportion_to_the_state() {
        let growth_mib = |size_mib: u64| Retention::default().max_growth(size_mib << 20) >> 20;
        assert_eq!([1, 100, 4_000].map(growth_mib), [32, 200, 512]);
    }

    #[test]
    fn large_quiet_state_is_rewritten_rarely() {
        let default = Retention::default();
        let minutes = |size_mib: u64| default.max_age(size_mib << 20, false).as_secs() / 60;
        assert_eq!([1, 100, 10_000].map(minutes), [5, 426, 24 * 60]);
        assert_eq!(default.max_age(1 << 30, true), MIN_AGE);
        let age = Duration::from_mins(10);
        for has_shrunk in [false, true] {
            assert_eq!(Retention { age: Some(age), ..default }.max_age(1 << 30, has_shrunk), age);
        }
    }
}
