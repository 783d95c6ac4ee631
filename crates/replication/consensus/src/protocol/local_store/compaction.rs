//! Compaction, and reports of what a node still has on disk: the oldest log index and the barrier key terms in its
//! files.
//!
//! Data removed from the state remains in the log, in checkpoints and in the storage engine's files until it ages out
//! or a *compaction* removes it. A compaction rolls the log to a new file, writes a checkpoint into new files, and
//! purges and deletes everything older.

use std::io;
use std::path::Path;
use std::time::Duration;

use proto::raft::v1 as pb;
use storage::RetainedData as StateHoldings;

use crate::base::data_dir::node_file;
use crate::protocol::local_store::LocalStore;
use crate::protocol::local_store::checkpoint::CheckpointError;

/// Timeout for compacting one node.
pub(crate) const COMPACTION_TIMEOUT: Duration = Duration::from_secs(600);
/// How often to check whether the old files have been deleted.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The log indexes and barrier key terms present in one node's files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Holdings {
    /// The last applied log index.
    pub applied: u64,
    /// No log file contains an entry before this index.
    pub log_from: u64,
    /// The last purged index, or 0 if none. Entries up to this one are never read again.
    pub purged: u64,
    /// The log index of the oldest state that still has data in the checkpoint files.
    pub state_from: u64,
    /// The barrier key term used for new data.
    pub active_term: u32,
    /// The oldest barrier key term that the node may still need for decryption.
    pub oldest_term: u32,
    /// Number of records that the node has encrypted under the active term.
    pub sealed_records: u64,
    /// Whether the node is receiving a snapshot or awaits a refill. Either involves files of any age.
    pub is_receiving: bool,
    /// Number of directories set aside by a rejoin. Their contents are not inspected.
    pub set_aside: u32,
}

impl Holdings {
    /// Returns whether the data that the entry at `index` removed from the state is also gone from the node's files.
    pub fn is_free_of(&self, index: u64) -> bool {
        self.log_from > index && self.state_from >= index && !self.is_receiving && self.set_aside == 0
    }
}

impl LocalStore {
    pub(crate) async fn holdings(&self) -> io::Result<Holdings> {
        let log = self.log.clone();
        let log_terms = self.log_terms.clone();
        let checkpoints = self.checkpoints.clone();
        let dir = self.incoming.clone();
        let is_receiving = self.receiving.try_lock().is_err() || self.refill.is_pending();
        let applied = self.publisher.current().applied_index;
        let barrier = self.barrier.clone();
        let custody = self.custody.clone();
        let looked = tasks::blocking(move || {
            // Read the active term first: anything encrypted later uses this term or a newer one.
            let active_term = barrier.active_term();
            let StateHoldings { oldest_term, from } = checkpoints.holdings();
            let of_log = log_terms.lock().oldest(&*log)?.unwrap_or(active_term);
            let of_others = custody.reencrypt_other_files()?.unwrap_or(active_term);
            let purged = log.state().purged;
            Ok(Holdings {
                applied,
                log_from: log.on_disk_from(),
                purged: purged.map_or(0, |purged| purged.index),
                state_from: from,
                active_term,
                oldest_term: oldest_term.min(of_log).min(of_others).min(active_term),
                sealed_records: barrier.sealed_by_active_term(),
                is_receiving,
                set_aside: count_set_aside_dirs(&dir)?,
            })
        });
        looked.await.map_err(io::Error::other)?
    }

    /// Erases from the node's files all data that was removed from the state before this call.
    pub(crate) async fn compact(&self) -> Result<(), CompactionError> {
        let _one = self.compacting.try_lock().map_err(|_| CompactionError::InProgress)?;
        let compacted = tokio::time::timeout(COMPACTION_TIMEOUT, self.compact_locked()).await;
        compacted.map_err(|_| CompactionError::Timeout)?
    }

    async fn compact_locked(&self) -> Result<(), CompactionError> {
        let log = self.log.clone();
        let last = || self.log.state().last.map_or(0, |last| last.index);
        // Entries appended from now on may land in a different file than the entries that must be deleted.
        let must_go = last();
        tasks::blocking(move || log.roll()).await.map_err(io::Error::other).flatten()?;
        // The old file is deleted as a whole, so the checkpoint must also cover entries appended to it in the meantime.
        self.publisher.applied_at_least(last()).await.ok_or(CheckpointError::Stopping)?;
        let checkpoint = self.checkpoint_now().await?;
        self.checkpoints.rewrite().await?;
        self.purge(checkpoint).await?;
        while self.log.on_disk_from() <= must_go.min(checkpoint) {
            if self.view.has_stopped() {
                return Err(CheckpointError::Stopping.into());
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        tracing::info!(checkpoint, "compaction complete");
        Ok(())
    }
}

/// Why a compaction did not complete. Old data may still be on disk.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CompactionError {
    #[error("a compaction is already in progress")]
    InProgress,
    #[error("timed out rewriting the log and the checkpoint, so old data may still be on disk: try again")]
    Timeout,
    #[error(transparent)]
    Checkpoint(#[from] CheckpointError),
    #[error("cannot rewrite the files: {0}")]
    Io(#[from] io::Error),
}

/// Counts the directories that were set aside by a rejoin.
fn count_set_aside_dirs(incoming: &Path) -> io::Result<u32> {
    let Some(dir) = incoming.parent() else { return Ok(0) };
    let earlier = node_file::set_aside_dirs(dir).map_err(io::Error::other)?;
    Ok(u32::try_from(earlier.len()).unwrap_or(u32::MAX))
}

pub(crate) fn holdings_to(holdings: &Holdings) -> pb::LocalHoldingsResponse {
    let Holdings {
        applied,
        log_from,
        purged,
        state_from,
        active_term,
        oldest_term,
        sealed_records,
        is_receiving,
        set_aside,
    } = *holdings;
    pb::LocalHoldingsResponse {
        applied,
        log_from,
        purged,
        state_from,
        active_term,
        oldest_term,
        sealed_records,
        is_receiving,
        set_aside,
    }
}

pub(crate) fn holdings_from(holdings: &pb::LocalHoldingsResponse) -> Holdings {
    let pb::LocalHoldingsResponse {
        applied,
        log_from,
        purged,
        state_from,
        active_term,
        oldest_term,
        sealed_records,
        is_receiving,
        set_aside,
    } = *holdings;
    Holdings {
        applied,
        log_from,
        purged,
        state_from,
        active_term,
        oldest_term,
        sealed_records,
        is_receiving,
        set_aside,
    }
}
