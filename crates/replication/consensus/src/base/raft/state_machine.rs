//! The openraft state machine: decrypts log payloads, applies them and publishes the resulting state.
//!
//! The published state is replaced as a whole after each batch of entries. Readers keep the clone that they obtained.

use std::io;
use std::panic::{self, AssertUnwindSafe};
use std::sync::Arc;

use arc_swap::ArcSwap;
use futures_util::{Stream, StreamExt};
use openraft::OptionalSend;
use openraft::entry::EntryPayload;
use openraft::storage::{EntryResponder, RaftStateMachine};
use state::{Command, Level, State};
use storage::{Head, LogCodec, StateStore};
use tokio::sync::watch;
use tokio::time::Instant;
use types::{NodeId, Principal};

use crate::base::config::Custody;
use crate::base::data_dir::level::DataLevel;
use crate::base::raft::activity::Activity;
use crate::base::raft::checkpoint::{Builder, Checkpoints};
use crate::base::raft::digests::Digests;
use crate::base::raft::type_config::{
    Applied, Config, LogId, Node, SealedCommand, Snapshot, SnapshotMeta, SnapshotState, StoredMembership,
};

/// Maximum number of entries applied before the state is published and their proposers are notified.
const APPLY_BATCH: usize = 256;

type Payload = EntryPayload<SealedCommand, openraft::Membership<NodeId, Node>>;

/// An immutable state and its log index.
///
/// Holding a state keeps all of its records in memory, including those that have since been replaced or deleted. The
/// last checkpoint does this until the next one. A task that may wait for minutes should extract the records it needs
/// and drop the state. The only long-lived holder is the base for incremental backups.
#[derive(Clone, Debug)]
pub struct Published {
    /// Cloning is O(1).
    pub state: State,
    /// The index of the last log entry applied to the state.
    pub applied_index: u64,
    /// An upper bound on the index of the last entry that changed identities, policies or keys. No later entry up to
    /// [`Self::applied_index`] changed them. A state loaded from a checkpoint or snapshot lacks this information and
    /// uses its own index.
    pub access_index: u64,
}

impl Published {
    /// Wraps a state whose last access change is unknown.
    pub const fn new(state: State, applied_index: u64) -> Self {
        Self { state, applied_index, access_index: applied_index }
    }

    /// Returns the successor of this state, advancing the access index if identities, policies or keys changed.
    pub fn followed_by(&self, state: State, applied_index: u64) -> Self {
        let access_index =
            if state.is_authorization_unchanged(&self.state) { self.access_index } else { applied_index };
        Self { state, applied_index, access_index }
    }
}

/// Publishes the state machine's current state to the rest of the node.
#[derive(Clone)]
pub(crate) struct Publisher {
    current: Arc<ArcSwap<Published>>,
    applied: watch::Sender<u64>,
    /// [`Published::access_index`]. Watchers wake only when identities, policies or keys change.
    access: watch::Sender<u64>,
    pub(crate) digests: Arc<Digests>,
    pub(crate) activity: Arc<Activity>,
    /// Lets tests pause the state machine so that it falls behind the log.
    #[cfg(test)]
    pub(crate) held: watch::Sender<bool>,
}

impl Publisher {
    fn new(state: State, applied_index: u64) -> Self {
        let current = Arc::new(ArcSwap::from_pointee(Published::new(state, applied_index)));
        Self {
            current,
            applied: watch::Sender::new(applied_index),
            access: watch::Sender::new(applied_index),
            digests: Arc::default(),
            activity: Arc::default(),
            #[cfg(test)]
            held: watch::Sender::new(false),
        }
    }

    pub(crate) fn current(&self) -> Arc<Published> {
        self.current.load_full()
    }

    /// Waits until `index` is applied. Returns `None` if the state machine has stopped.
    pub(crate) async fn applied_at_least(&self, index: u64) -> Option<Arc<Published>> {
        let mut applied = self.applied.subscribe();
        applied.wait_for(|applied| *applied >= index).await.ok()?;
        Some(self.current())
    }

    /// Waits until the state is not [below the floor](State::is_below_floor). Returns `None` if the deadline passes or
    /// the state machine has stopped.
    pub(crate) async fn at_floor(&self, deadline: Instant) -> Option<Arc<Published>> {
        let mut applied = self.applied.subscribe();
        loop {
            let current = self.current();
            if !current.state.is_below_floor() {
                return Some(current);
            }
            tokio::time::timeout_at(deadline, applied.changed()).await.ok()?.ok()?;
        }
    }

    pub(crate) fn access_changes(&self) -> AccessChanges {
        AccessChanges { current: self.current.clone(), access: self.access.subscribe(), seen: 0 }
    }

    #[cfg(test)]
    async fn released(&self) {
        let mut held = self.held.subscribe();
        held.wait_for(|held| !held).await.unwrap();
    }

    fn publish(&self, state: State, applied_index: u64) {
        // The previously published state is still alive, so the comparison is valid.
        let next = self.current().followed_by(state, applied_index);
        let access_index = next.access_index;
        self.current.store(Arc::new(next));
        self.applied.send_replace(applied_index);
        self.access.send_if_modified(|known| std::mem::replace(known, access_index) != access_index);
    }
}

/// A subscription to changes of identities, policies and keys as this node applies them. It does not keep the replica
/// running.
pub struct AccessChanges {
    current: Arc<ArcSwap<Published>>,
    access: watch::Receiver<u64>,
    seen: u64,
}

impl std::fmt::Debug for AccessChanges {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "AccessChanges(after {})", self.seen)
    }
}

impl AccessChanges {
    /// Waits for a change that is newer than the last one returned, and returns a state that contains it. Returns
    /// `None` if the state machine has stopped.
    pub async fn next(&mut self) -> Option<Arc<Published>> {
        loop {
            self.access.borrow_and_update();
            let current = self.current.load_full();
            if current.access_index > self.seen {
                self.seen = current.access_index;
                return Some(current);
            }
            // The wait can last for months, and must not pin this state's secrets in memory.
            drop(current);
            self.access.changed().await.ok()?;
        }
    }

    /// Returns the current local state.
    pub fn current(&self) -> Arc<Published> {
        self.current.load_full()
    }
}

pub(crate) struct StateMachine {
    codec: LogCodec,
    state: State,
    applied: Option<LogId>,
    /// The last entry that Raft replays at startup. See [`Self::replaying_through`].
    replay_end: Option<LogId>,
    membership: StoredMembership,
    publisher: Publisher,
    checkpoints: Checkpoints,
    custody: Arc<dyn Custody>,
    level: Arc<DataLevel>,
}

impl StateMachine {
    /// Starts from the last checkpoint in the store.
    pub(crate) fn new(
        codec: LogCodec,
        store: Arc<dyn StateStore>,
        loaded: Option<(Head, State)>,
        custody: Arc<dyn Custody>,
        level: Arc<DataLevel>,
    ) -> io::Result<(Self, Publisher, Checkpoints)> {
        let checkpoints = Checkpoints::new(store, loaded, custody.clone())?;
        let (state, meta) = match checkpoints.last() {
            Some(last) => (last.state.clone(), last.meta.clone()),
            None => (State::default(), SnapshotMeta::default()),
        };
        level.record(state.level())?;
        persist_keyring(&*custody, &state)?;
        let publisher = Publisher::new(state.clone(), index_of(meta.last_log_id));
        let machine = Self {
            codec,
            state,
            applied: meta.last_log_id,
            replay_end: None,
            membership: meta.last_membership,
            publisher: publisher.clone(),
            checkpoints: checkpoints.clone(),
            custody,
            level,
        };
        Ok((machine, publisher, checkpoints))
    }

    /// Defers publishing until `committed` is applied. Raft replays these entries before it starts, so there are no
    /// readers yet, and each published state would force the next batch to copy every tree node that it changes.
    pub(crate) fn replaying_through(self, committed: Option<LogId>) -> Self {
        Self { replay_end: committed, ..self }
    }

    async fn apply_entry(&mut self, id: LogId, payload: &Payload) -> io::Result<Option<Applied>> {
        let response = match payload {
            EntryPayload::Blank => None,
            EntryPayload::Normal(command) => Some(self.apply_command(id.index, command).await?),
            EntryPayload::Membership(membership) => {
                self.membership = StoredMembership::new(Some(id), membership.clone());
                self.state.retain_boots(|node| membership.get_node(&node).is_some());
                self.state.retain_certificates(|node| membership.get_node(&node).is_some());
                None
            }
        };
        self.applied = Some(id);
        Ok(response)
    }

    async fn apply_command(&mut self, index: u64, command: &SealedCommand) -> io::Result<Applied> {
        let envelope = self.codec.open_command(&command.0).map_err(io::Error::other)?;
        let proposal = envelope.proposal.id;
        let revision = revision_of(&self.state);
        let level = self.state.level();
        let before = self.state.time();
        if !matches!(envelope.proposal.principal, Principal::System)
            || matches!(envelope.proposal.command, Command::ChangeRotation(_))
        {
            self.publisher.activity.record_change(envelope.stamped);
        }
        // A broken invariant must stop the node. An uncaught panic would only kill an openraft task and go unnoticed
        // until the next entry. The state is never published after a panic.
        let applied = panic::catch_unwind(AssertUnwindSafe(|| self.state.apply(index, envelope)));
        let outcome = applied.map_err(|_| io::Error::other(format!("applying entry {index} panicked")))?;
        if revision_of(&self.state) != revision {
            // Persist the keyring before this entry counts as applied, and before the next entry, which may be
            // encrypted under a new key term.
            self.persist_keyring(&self.state).await?;
        }
        if self.state.level() != level {
            // Likewise for the level: a binary that does not support the level must detect this before reading any
            // entry.
            self.record_level(self.state.level()).await?;
        }
        self.publisher.digests.applied(index, before, &self.state);
        Ok(Applied { proposal, outcome })
    }

    /// Records the level on a blocking thread, since this syncs to disk.
    async fn record_level(&self, level: Level) -> io::Result<()> {
        let known = self.level.clone();
        tasks::blocking(move || known.record(level)).await.map_err(io::Error::other)?
    }

    /// Persists the state's keyring on a blocking thread, since this syncs to disk.
    async fn persist_keyring(&self, state: &State) -> io::Result<()> {
        let Some(keyring) = state.keyring().cloned() else { return Ok(()) };
        let custody = self.custody.clone();
        tasks::blocking(move || custody.persist_keyring(&keyring)).await.map_err(io::Error::other)?
    }

    /// Returns the state and its log position.
    pub(crate) fn capture(&self) -> (SnapshotMeta, State) {
        let meta = SnapshotMeta { last_log_id: self.applied, last_membership: self.membership.clone() };
        (meta, self.state.clone())
    }

    fn publish(&self) {
        self.publisher.publish(self.state.clone(), index_of(self.applied));
    }
}

fn revision_of(state: &State) -> Option<u64> {
    state.keyring().map(|keyring| keyring.revision)
}

fn persist_keyring(custody: &dyn Custody, state: &State) -> io::Result<()> {
    state.keyring().map_or(Ok(()), |keyring| custody.persist_keyring(keyring))
}

fn index_of(id: Option<LogId>) -> u64 {
    id.map_or(0, |id| id.index)
}

impl RaftStateMachine<Config> for StateMachine {
    type SnapshotData = SnapshotState;
    type SnapshotBuilder = Builder;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, StoredMembership), io::Error> {
        Ok((self.applied, self.membership.clone()))
    }

    async fn apply<Strm>(&mut self, entries: Strm) -> Result<(), io::Error>
    where
        Strm: Stream<Item = Result<EntryResponder<Config>, io::Error>> + Unpin + OptionalSend,
    {
        let mut batches = entries.ready_chunks(APPLY_BATCH);
        while let Some(batch) = batches.next().await {
            #[cfg(test)]
            self.publisher.released().await;
            let is_full = batch.len() == APPLY_BATCH;
            let mut responses = Vec::with_capacity(batch.len());
            for item in batch {
                let (entry, responder) = item?;
                let response = self.apply_entry(entry.log_id, &entry.payload).await?;
                responses.extend(responder.map(|responder| (responder, response)));
            }
            // Publish first, because a proposer may read as soon as it has its response.
            if self.applied >= self.replay_end {
                self.publish();
            }
            for (responder, response) in responses {
                responder.send(response);
            }
            if is_full {
                // Cached entries are always ready, so a backlog would otherwise delay heartbeats.
                tokio::task::yield_now().await;
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Builder {
        let (meta, state) = self.capture();
        Builder::new(self.checkpoints.clone(), meta, state)
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMeta, snapshot: SnapshotState) -> Result<(), io::Error> {
        self.record_level(snapshot.level()).await?;
        self.persist_keyring(&snapshot).await?;
        self.checkpoints.install(meta, &snapshot).await?;
        let replaced = std::mem::replace(&mut self.state, *snapshot);
        self.publisher.activity.record_change(self.state.time());
        self.applied = meta.last_log_id;
        self.membership = meta.last_membership.clone();
        self.publish();
        // Freeing a large state can take seconds.
        drop(tasks::blocking(move || drop(replaced)));
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot>, io::Error> {
        let last = self.checkpoints.last();
        Ok(last.map(|last| Snapshot { meta: last.meta.clone(), snapshot: last.state.clone().into() }))
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures_util::FutureExt;

    use super::*;

    #[tokio::test]
    async fn waiting_for_access_change_releases_old_state() {
        let publisher = Publisher::new(State::default(), 1);
        let mut changes = publisher.access_changes();
        let first = Arc::downgrade(&changes.next().await.unwrap());
        let mut next = pin!(changes.next());
        assert!(next.as_mut().now_or_never().is_none());

        publisher.publish(publisher.current().state.clone(), 2);
        assert!(next.now_or_never().is_none(), "access has not changed");
        assert!(first.upgrade().is_none());
    }
}
