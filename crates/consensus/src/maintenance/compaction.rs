//! The holdings of a node: from which log index on its files have entries, and under which barrier terms.
//!
//! What leaves the state stays in the log, in checkpoints and in the engine's files until they go by themselves, or
//! until a *compaction*: the log goes on in a new file, a checkpoint is written into new files, and everything before
//! it is purged and deleted.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::time::Duration;

use futures_util::future::join_all;
use proto::raft::v1 as pb;
use storage::log::{LogStore, Payload};
use storage::{Holdings as StateHoldings, payload_term};
use types::{NodeId, limits};

use crate::data_dir::node_file;
use crate::raft::checkpoint::CheckpointError;
use crate::replica::{Inner, Replica};
use crate::status::PeerError;

/// Time for a compaction of one node.
const COMPACTION_TIMEOUT: Duration = Duration::from_secs(600);
/// Time for a peer to report its holdings: it reads its log, and may have to end a checkpoint first.
const HOLDINGS_TIMEOUT: Duration = Duration::from_secs(30);
/// Pause between two looks whether files are gone.
const LOOK_EVERY: Duration = Duration::from_millis(20);

/// The log index and the terms in the files of one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Holdings {
    /// The last entry in its state.
    pub applied: u64,
    /// The index before which no entry is in a file of the log.
    pub log_from: u64,
    /// The last entry that was purged; those up to it are never read again. 0 while none was.
    pub purged: u64,
    /// The log index of the oldest state that anything in the files of the checkpoints is from.
    pub state_from: u64,
    /// The barrier term that it seals under.
    pub active_term: u32,
    /// The oldest term that something is sealed under which it may have to open.
    pub oldest_term: u32,
    /// Records that it has sealed under the active term.
    pub sealed_records: u64,
    /// True if the node is receiving a snapshot, of whatever age.
    pub is_receiving: bool,
    /// Directories that were set aside when a node began anew; they are not searched.
    pub set_aside: u32,
}

impl Holdings {
    /// Returns whether nothing that left the state with the entry at `index` is in a file of the node.
    pub fn is_free_of(&self, index: u64) -> bool {
        self.log_from > index && self.state_from >= index && !self.is_receiving && self.set_aside == 0
    }
}

impl Replica {
    /// The holdings of every member, by id, or the reason why they are not known.
    pub async fn holdings(&self) -> BTreeMap<NodeId, Result<Holdings, String>> {
        let asked = self.members().into_keys().map(|id| async move {
            let said = if id == self.id() {
                self.inner.holdings().await.map_err(|error| error.to_string())
            } else {
                self.peer_holdings(id).await.map_err(|error| error.to_string())
            };
            (id, said)
        });
        join_all(asked).await.into_iter().collect()
    }

    async fn peer_holdings(&self, id: NodeId) -> Result<Holdings, PeerError> {
        let said = self
            .inner
            .ask(id, HOLDINGS_TIMEOUT, async move |mut peer| peer.local_holdings(pb::LocalHoldingsRequest {}).await)
            .await?;
        Ok(holdings_from(&said))
    }

    /// Compacts one member.
    ///
    /// # Errors
    /// What the member says, or that it does not answer.
    pub async fn compact(&self, id: NodeId) -> Result<(), String> {
        if id == self.id() {
            return self.inner.compact().await.map_err(|error| error.to_string());
        }
        let request = pb::LocalCheckpointRequest { compact: true, level: 0 };
        let asked =
            self.inner.ask(id, COMPACTION_TIMEOUT, async move |mut peer| peer.local_checkpoint(request).await).await;
        asked.map(|_| ()).map_err(|error| error.to_string())
    }

    /// Compacts every member, this node last; what came of it on each.
    pub async fn compact_all(&self) -> BTreeMap<NodeId, Result<(), String>> {
        let others = self.members().into_keys().filter(|id| *id != self.id());
        let others = others.map(|id| async move { (id, self.compact(id).await) });
        let mut nodes: BTreeMap<_, _> = join_all(others).await.into_iter().collect();
        nodes.insert(self.id(), self.compact(self.id()).await);
        nodes
    }
}

impl Inner {
    pub(crate) async fn holdings(&self) -> io::Result<Holdings> {
        let (log, checkpoints, dir) = (self.log.clone(), self.checkpoints.clone(), self.incoming.clone());
        let is_receiving = self.receiving.try_lock().is_err();
        let (applied, barrier) = (self.publisher.current().applied_index, self.barrier.clone());
        let custody = self.custody.clone();
        let looked = tasks::blocking(move || {
            // First of all: what is sealed later is under this term or a newer one.
            let active_term = barrier.active_term();
            let StateHoldings { oldest_term, from } = checkpoints.holdings();
            let of_log = oldest_term_of(&*log)?.unwrap_or(active_term);
            let of_others = custody.renew_other_files()?.unwrap_or(active_term);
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
                set_aside: set_aside(&dir)?,
            })
        });
        looked.await.map_err(io::Error::other)?
    }

    /// Has the node's files hold nothing that had left the state when this was called.
    pub(crate) async fn compact(&self) -> Result<(), CompactionError> {
        let _one = self.compacting.try_lock().map_err(|_| CompactionError::UnderWay)?;
        let compacted = tokio::time::timeout(COMPACTION_TIMEOUT, self.compact_alone()).await;
        compacted.map_err(|_| CompactionError::Timeout)?
    }

    async fn compact_alone(&self) -> Result<(), CompactionError> {
        let log = self.log.clone();
        let last = || self.log.state().last.map_or(0, |last| last.index);
        // Entries that are appended from here on may be in another file than the ones that have to go.
        let must_go = last();
        tasks::blocking(move || log.roll()).await.map_err(io::Error::other).flatten()?;
        // The file goes as a whole, so the checkpoint has to hold what came into it meanwhile, too.
        self.publisher.applied_at_least(last()).await.ok_or(CheckpointError::Stopping)?;
        let checkpoint = self.checkpoint_now().await?;
        self.checkpoints.rewrite().await?;
        self.raft.trigger().purge_log(checkpoint).await.map_err(|_| CheckpointError::Stopping)?;
        while self.log.on_disk_from() <= must_go.min(checkpoint) {
            if self.has_stopped() {
                return Err(CheckpointError::Stopping.into());
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
        tracing::info!(checkpoint, "the node is compacted");
        Ok(())
    }
}

/// Files that still hold what they held before.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CompactionError {
    #[error("a compaction is under way")]
    UnderWay,
    #[error("the files were not written and deleted in time")]
    Timeout,
    #[error(transparent)]
    Checkpoint(#[from] CheckpointError),
    #[error("the files cannot be written anew: {0}")]
    Io(#[from] io::Error),
}

/// The oldest term that an entry of the log is sealed under which may be read again.
fn oldest_term_of(log: &dyn LogStore) -> io::Result<Option<u32>> {
    let mut oldest = None;
    let state = log.state();
    let (mut next, end) =
        (state.purged.map_or(0, |purged| purged.index + 1), state.last.map_or(0, |last| last.index + 1));
    while next < end {
        let entries = log.read(next..end, limits::APPEND_BYTES)?;
        // The entries were purged meanwhile, so they are not read again.
        let Some(last) = entries.last() else { break };
        next = last.id.index + 1;
        let terms = entries.iter().filter(|entry| entry.payload != Payload::Blank);
        let terms = terms.map(|entry| payload_term(&entry.payload).unwrap_or(0));
        oldest = oldest.into_iter().chain(terms).min();
    }
    Ok(oldest)
}

/// Other directories that were set aside.
fn set_aside(incoming: &Path) -> io::Result<u32> {
    let Some(dir) = incoming.parent() else { return Ok(0) };
    let earlier = node_file::earlier(dir).map_err(io::Error::other)?;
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

fn holdings_from(said: &pb::LocalHoldingsResponse) -> Holdings {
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
    } = *said;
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
