//! Implements openraft's log storage on top of [`storage::log::LogStore`].
//!
//! Votes and entries share the store's single queue, so their I/O completes in submission order. openraft relies on
//! this, because it treats each completion as a watermark. Commands arrive already encrypted; membership entries are
//! encrypted here.
//!
//! Raft shares its thread with requests, so a call that would wait for the disk runs on a blocking thread: a read that
//! misses the cache, or a change while the queue is full.

use std::fmt::Debug;
use std::io;
use std::ops::{Bound, Range, RangeBounds};
use std::sync::Arc;

use bytes::Bytes;
use openraft::entry::EntryPayload;
use openraft::storage::{IOFlushed, LogState, RaftLogStorage};
use openraft::{OptionalSend, RaftLogReader};
use storage::LogCodec;
use storage::log::{self as store, LogStore};
use tokio::sync::oneshot;
use types::limits;

use crate::base::raft::membership_codec;
use crate::base::raft::type_config::{Config, Entry, LeaderId, LogId, Membership, SealedCommand, Vote};

#[derive(Clone)]
pub(crate) struct Log {
    store: Arc<dyn LogStore>,
    codec: LogCodec,
}

impl Log {
    pub(crate) fn new(store: Arc<dyn LogStore>, codec: LogCodec) -> Self {
        Self { store, codec }
    }

    fn encode(&self, entry: Entry) -> store::LogEntry {
        let id = to_store(entry.log_id);
        let payload = match entry.payload {
            EntryPayload::Blank => store::Payload::Blank,
            EntryPayload::Normal(SealedCommand(bytes)) => store::Payload::Command(bytes),
            EntryPayload::Membership(membership) => {
                let bytes = membership_codec::encode(&membership);
                store::Payload::Membership(self.codec.seal_membership(id.index, &bytes))
            }
        };
        store::LogEntry { id, payload }
    }

    fn decode(&self, entry: store::LogEntry) -> io::Result<Entry> {
        let payload = match entry.payload {
            store::Payload::Blank => EntryPayload::Blank,
            store::Payload::Command(bytes) => EntryPayload::Normal(SealedCommand(bytes)),
            store::Payload::Membership(sealed) => {
                EntryPayload::Membership(self.open_membership(entry.id.index, &sealed)?)
            }
        };
        Ok(Entry { log_id: from_store(entry.id), payload })
    }

    fn open_membership(&self, index: u64, sealed: &Bytes) -> io::Result<Membership> {
        let bytes = self.codec.open_membership(index, sealed).map_err(io::Error::other)?;
        membership_codec::decode(&bytes).map_err(io::Error::other)
    }

    async fn read(&self, range: Range<u64>, max_bytes: usize) -> io::Result<Vec<Entry>> {
        if range.is_empty() {
            return Ok(Vec::new());
        }
        let entries = if let Some(cached) = self.store.read_cached(range.clone(), max_bytes) {
            cached
        } else {
            let store = self.store.clone();
            tasks::blocking(move || store.read(range, max_bytes)).await.map_err(io::Error::other)??
        };
        entries.into_iter().map(|entry| self.decode(entry)).collect()
    }

    /// Queues a change. Changes stay in order because Raft awaits each call before it makes the next one.
    async fn submit<T: Send + 'static>(
        &self,
        change: impl FnOnce(&dyn LogStore) -> T + Send + 'static,
    ) -> io::Result<T> {
        if !self.store.is_queue_full() {
            return Ok(change(&*self.store));
        }
        let store = self.store.clone();
        tasks::blocking(move || change(&*store)).await.map_err(io::Error::other)
    }
}

/// Read access to this node's vote, and to nothing else in its log.
#[derive(Clone)]
pub(crate) struct VoteReader(Arc<dyn LogStore>);

impl VoteReader {
    pub(crate) fn new(store: Arc<dyn LogStore>) -> Self {
        Self(store)
    }

    /// See [`latest_vote`].
    pub(crate) fn latest(&self) -> Option<Vote> {
        latest_vote(&*self.0)
    }
}

/// Returns the last vote passed to `store`, which may not be durable yet. No higher vote has been granted.
pub(crate) fn latest_vote(store: &dyn LogStore) -> Option<Vote> {
    store.state().vote.map(vote_from_store)
}

pub(crate) fn to_store(id: LogId) -> store::LogId {
    store::LogId { term: id.leader_id.term, leader: id.leader_id.node_id, index: id.index }
}

pub(crate) fn from_store(id: store::LogId) -> LogId {
    LogId::new(LeaderId { term: id.term, node_id: id.leader }, id.index)
}

fn vote_to_store(vote: &Vote) -> store::Vote {
    store::Vote { term: vote.leader_id.term, node: vote.leader_id.node_id, committed: vote.committed }
}

fn vote_from_store(vote: store::Vote) -> Vote {
    Vote { leader_id: LeaderId { term: vote.term, node_id: vote.node }, committed: vote.committed }
}

fn half_open(range: &impl RangeBounds<u64>) -> Range<u64> {
    let start = match range.start_bound() {
        Bound::Included(start) => *start,
        Bound::Excluded(start) => start.saturating_add(1),
        Bound::Unbounded => 0,
    };
    let end = match range.end_bound() {
        Bound::Included(end) => end.saturating_add(1),
        Bound::Excluded(end) => *end,
        Bound::Unbounded => u64::MAX,
    };
    start..end
}

impl RaftLogReader<Config> for Log {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> Result<Vec<Entry>, io::Error> {
        self.read(half_open(&range), usize::MAX).await
    }

    async fn read_vote(&mut self) -> Result<Option<Vote>, io::Error> {
        Ok(latest_vote(&*self.store))
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> Result<Vec<Entry>, io::Error> {
        self.read(start..end, limits::APPEND_BYTES).await
    }
}

impl RaftLogStorage<Config> for Log {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> Result<LogState<Config>, io::Error> {
        let state = self.store.state();
        Ok(LogState {
            last_purged_log_id: state.purged.map(from_store),
            last_log_id: state.last.or(state.purged).map(from_store),
        })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> Result<(), io::Error> {
        let vote = vote_to_store(vote);
        let (done, saved) = oneshot::channel();
        // The receiver is gone if Raft is shutting down.
        self.submit(move |store| store.save_vote(vote, Box::new(move |result| drop(done.send(result))))).await?;
        saved.await.map_err(|_| io::Error::other("the log writer has stopped"))?
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> Result<(), io::Error> {
        if let Some(committed) = committed {
            self.store.save_committed(to_store(committed));
        }
        Ok(())
    }

    async fn read_committed(&mut self) -> Result<Option<LogId>, io::Error> {
        Ok(self.store.committed().map(from_store))
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<Config>) -> Result<(), io::Error>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries = entries.into_iter().map(|entry| self.encode(entry)).collect();
        self.submit(move |store| store.append(entries, Box::new(move |result| callback.io_completed(result)))).await?;
        // A failed store discards the entries, and Raft would try to apply them before it handles the callback.
        self.store.failed().map_or(Ok(()), |error| Err(error.into()))
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> Result<(), io::Error> {
        self.submit(move |store| store.truncate_after(last.map(|id| id.index))).await?
    }

    async fn purge(&mut self, log_id: LogId) -> Result<(), io::Error> {
        self.submit(move |store| store.purge(to_store(log_id))).await?
    }
}
