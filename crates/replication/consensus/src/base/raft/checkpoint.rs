//! Checkpoints, which serve as openraft's snapshots.
//!
//! A failed checkpoint leaves the previous one and the log intact, so it is retried. openraft would stop on the error,
//! and is given the previous checkpoint instead.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use arc_swap::ArcSwapOption;
use openraft::RaftSnapshotBuilder;
use state::State;
use storage::repairs::{self, Component};
use storage::{Head, StateStore, StateStoreError};
use tokio::sync::{Mutex, watch};
use tokio::time::Instant;
use types::report::with_causes;

use crate::base::config::Custody;
use crate::base::raft::log_store::{from_store, to_store};
use crate::base::raft::membership_codec;
use crate::base::raft::type_config::{Config, Snapshot, SnapshotMeta, SnapshotState, StoredMembership};

/// The delay before a failed checkpoint is retried.
pub(crate) const RETRY_PAUSE: Duration = Duration::from_secs(5);

/// The last durable checkpoint. Its state is the snapshot that a lagging peer receives.
pub(crate) struct Checkpointed {
    pub(crate) meta: SnapshotMeta,
    pub(crate) state: State,
    /// The size that its files have without compression.
    pub(crate) bytes: u64,
}

/// This node's checkpoints. Shared with the snapshot builder, which runs off the write path.
#[derive(Clone)]
pub(crate) struct Checkpoints {
    store: Arc<dyn StateStore>,
    last: Arc<ArcSwapOption<Checkpointed>>,
    /// Serializes writes, since building and installing a snapshot can overlap. Holds when the last one ended.
    turn: Arc<Mutex<Option<Instant>>>,
    /// The error of the last write, if it failed.
    pub(crate) failure: watch::Sender<Option<String>>,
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
                Some(Arc::new(Checkpointed { meta: meta_of(&head)?, state, bytes: store.checkpoint_bytes() }))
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
        if let Some(previous) = self.last().filter(|previous| previous.meta.last_log_id >= meta.last_log_id) {
            return Ok(previous);
        }
        let store = self.store.clone();
        let head = head_of(&meta)?;
        let written = self.write_recording_key_term(&mut turn, move || {
            store.checkpoint(&state, head)?;
            Ok(Arc::new(Checkpointed { meta, state, bytes: store.checkpoint_bytes() }))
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
            store.verify()
        });
        let Err(damage) = checked.await.map_err(io::Error::other)? else { return Ok(()) };
        self.rewrite().await?;
        repairs::record(
            Component::Checkpoint,
            format!("rewrote the checkpoint from memory ({})", with_causes(&damage)),
        );
        Ok(())
    }

    /// Creates or deletes the second copy. A failure is reported and retried like that of a checkpoint.
    pub(crate) async fn keep_second_copy(&self, keep: bool) {
        let turn = self.turn.clone().lock_owned().await;
        let store = self.store.clone();
        let failure = self.failure.clone();
        let updated = tasks::blocking(move || {
            let _turn = turn;
            if let Err(error) = store.keep_second_copy(keep) {
                let error = with_causes(&error);
                tracing::warn!(%error, "cannot update the second copy of the checkpoint; will retry");
                failure.send_replace(Some(error));
            }
        });
        let _stopping = updated.await;
    }

    /// Returns the uncompressed size of the last checkpoint.
    pub(crate) fn bytes(&self) -> u64 {
        self.last().map_or(0, |last| last.bytes)
    }

    pub(crate) fn failure(&self) -> Option<String> {
        self.failure.borrow().clone()
    }

    /// Returns whether no checkpoint has been written for `period`.
    pub(crate) fn is_idle_for(&self, period: Duration) -> bool {
        self.turn.try_lock().is_ok_and(|ended| ended.is_none_or(|at| at.elapsed() >= period))
    }

    /// Rewrites the last checkpoint into new files.
    pub(crate) async fn rewrite(&self) -> io::Result<()> {
        let mut turn = self.turn.lock().await;
        let Some(last) = self.last() else { return Ok(()) };
        let store = self.store.clone();
        let head = head_of(&last.meta)?;
        self.write_recording_key_term(&mut turn, move || store.checkpoint(&last.state, head)).await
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
        membership: membership_codec::encode(meta.last_membership.membership()),
    })
}

/// Converts the header of a checkpoint or received snapshot to snapshot metadata.
pub(crate) fn meta_of(head: &Head) -> io::Result<SnapshotMeta> {
    let membership = membership_codec::decode(&head.membership).map_err(io::Error::other)?;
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
