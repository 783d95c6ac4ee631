//! Online backups of the replicated state.
//!
//! The node that receives the request first passes the read barrier, so the backup contains every write acknowledged
//! before the request. To keep the leader free for writes, a leader delegates the backup to its most up-to-date
//! follower, and creates the backup itself only if no follower can. The state is captured at a single log index without
//! being copied.
//!
//! A node that creates a scheduled full backup retains that state for a while as the base for incremental backups. This
//! costs memory, because the old versions of records that have since changed must be kept. A node without the base
//! creates a full backup instead.
//!
//! Chunks are produced on blocking threads, a few chunks ahead of the reader. A backup pins the captured state in
//! memory, so it is aborted if its reader stalls for a minute. While writes arrive, a backup pauses between chunks to
//! leave the CPU to them.

use std::fmt;
use std::future::ready;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::stream::{self, BoxStream};
use futures_util::{Stream, StreamExt};
use parking_lot::Mutex;
use proto::raft::v1 as pb;
use state::State;
use storage::backup::{BackupWriter, FullBackup};
use storage::{Barrier, Keyring};
use tokio::sync::{Semaphore, mpsc};
use tokio::time::Instant;
use tonic::Status;
use types::{NodeId, limits};

use crate::base::clock::Clock;
use crate::base::config::Custody;
use crate::base::raft::checkpoint::head_of;
use crate::base::raft::state_machine::Publisher;
use crate::base::raft::type_config::{Raft, SnapshotMeta};
use crate::base::transport::calls::PeerCalls;
use crate::base::transport::client::Traffic;
use crate::protocol::handles::Handles;
use crate::protocol::read::read_index::NoQuorum;

/// Number of chunks buffered ahead of the reader.
const BUFFERED_CHUNKS: usize = 4;
/// Timeout for a follower to reach the required index and produce the first chunk.
const BEGIN_TIMEOUT: Duration = Duration::from_secs(8);
/// While writes arrive, a backup pauses this many times as long as a chunk took.
const PAUSE_FACTOR: u32 = 3;
/// Keeps a chunk that was merely delayed from causing a timeout.
const MAX_PAUSE: Duration = Duration::from_millis(100);

/// Why a backup could not be started or completed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BackupError {
    #[error(transparent)]
    NoQuorum(#[from] NoQuorum),
    #[error("the node already has {} backups in progress. Retry when one has finished", limits::CONCURRENT_BACKUPS)]
    Busy,
    /// The node creating the backup aborted it.
    #[error("the backup was aborted: {0}")]
    Aborted(String),
}

/// Identifies a full backup by its log index and the node that created it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BackupBase {
    pub node: NodeId,
    pub index: u64,
}

/// A backup's place in an incremental series. The default is a standalone full backup.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Series {
    /// The base of the requested incremental backup.
    pub since: Option<BackupBase>,
    /// How long to retain the base for the next incremental backup.
    pub remember: Duration,
}

/// The full backup retained as the base for incremental backups, and when it expires.
#[derive(Clone, Default)]
pub(crate) struct RetainedBase(Arc<Mutex<Option<(FullBackup, Instant)>>>);

impl RetainedBase {
    fn at(&self, index: u64) -> Option<FullBackup> {
        self.0.lock().as_ref().filter(|(full, _)| full.index == index).map(|(full, _)| full.clone())
    }

    fn retain(&self, full: FullBackup, time: Duration) {
        let Some(until) = Instant::now().checked_add(time).filter(|_| !time.is_zero()) else { return };
        // Drop the previous state, which may be large, outside the lock.
        let _before = self.0.lock().replace((full, until));
        let retained = Arc::downgrade(&self.0);
        tasks::spawn(async move {
            tokio::time::sleep(time).await;
            let Some(retained) = retained.upgrade() else { return };
            let _ended = retained.lock().take_if(|(_, kept_until)| *kept_until == until);
        });
    }
}

/// A backup in progress, streamed as chunks of the backup file.
pub struct Backup {
    source_node: NodeId,
    secrets: u64,
    chunks: BoxStream<'static, Result<Bytes, BackupError>>,
}

impl fmt::Debug for Backup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Backup({} secrets)", self.secrets)
    }
}

impl Backup {
    /// Returns the node that is creating the backup.
    pub const fn source_node(&self) -> NodeId {
        self.source_node
    }

    /// Returns the number of secrets in the backup.
    pub const fn secrets(&self) -> u64 {
        self.secrets
    }

    /// Returns the chunks. The file is complete if the stream ends without an error.
    pub fn into_chunks(self) -> BoxStream<'static, Result<Bytes, BackupError>> {
        self.chunks
    }

    /// Converts the backup to a response stream for a peer.
    pub(crate) fn into_messages(self) -> impl Stream<Item = Result<pb::BackupResponse, Status>> + Send + 'static {
        let Self { secrets, chunks, .. } = self;
        chunks.map(move |piece| match piece {
            Ok(piece) => Ok(pb::BackupResponse { secrets, piece }),
            Err(error) => Err(Status::aborted(error.to_string())),
        })
    }
}

/// Creates backups, here or on a follower.
pub(crate) struct Backups {
    /// Limits concurrent backups.
    pub(crate) permits: Arc<Semaphore>,
    retained: RetainedBase,

    // Shared with other parts.
    id: NodeId,
    raft: Raft,
    publisher: Publisher,
    calls: PeerCalls,
    barrier: Arc<Barrier>,
    clock: Arc<dyn Clock>,
    custody: Arc<dyn Custody>,
}

impl Backups {
    pub(crate) fn new(handles: &Handles) -> Arc<Self> {
        Arc::new(Self {
            permits: Arc::new(Semaphore::new(limits::CONCURRENT_BACKUPS)),
            retained: RetainedBase::default(),
            id: handles.id,
            raft: handles.raft.clone(),
            publisher: handles.publisher.clone(),
            calls: handles.calls.clone(),
            barrier: handles.barrier.clone(),
            clock: handles.clock.clone(),
            custody: handles.custody.clone(),
        })
    }

    /// Starts a backup on `follower`.
    pub(crate) async fn start_remote_backup(
        &self,
        follower: NodeId,
        request: pb::BackupRequest,
    ) -> Result<Backup, BackupError> {
        let mut peer =
            self.calls.peer_client(follower, Traffic::Backup).ok_or_else(|| aborted("the node is not a member"))?;
        let begin = async {
            let mut messages = peer.backup(request).await?.into_inner();
            let first = messages.message().await?;
            Ok::<_, Status>(first.map(|first| (first, messages)))
        };
        let started =
            tokio::time::timeout(BEGIN_TIMEOUT, begin).await.map_err(|_| aborted("the node did not respond"))?;
        let started = started
            .inspect_err(|status| self.calls.inspect_response(status))
            .map_err(|status| aborted_by_peer(&status))?;
        let (first, messages) = started.ok_or_else(|| aborted("the node sent an empty response"))?;
        let secrets = first.secrets;
        let messages = stream::iter([Ok(first)]).chain(messages);
        let chunks =
            messages.map(|message| message.map(|message| message.piece).map_err(|status| aborted_by_peer(&status)));
        Ok(Backup { source_node: follower, secrets, chunks: chunks.boxed() })
    }

    /// Starts a backup of the local state once it has reached the requested index.
    pub(crate) async fn start_local_backup(
        &self,
        request: pb::BackupRequest,
        deadline: Instant,
    ) -> Result<Backup, BackupError> {
        let pb::BackupRequest { index, since, remember_ms } = request;
        let turn = self.permits.clone().try_acquire_owned().map_err(|_| BackupError::Busy)?;
        let reached = tokio::time::timeout_at(deadline, self.publisher.applied_at_least(index)).await;
        reached.map_err(|_| NoQuorum)?.ok_or_else(|| aborted("the node is stopping"))?;
        let whole =
            self.raft.with_state_machine::<_, (SnapshotMeta, State)>(|machine| Box::pin(ready(machine.capture())));
        let (meta, state) = whole.await.map_err(|error| aborted(&error))?;
        let secrets = u64::try_from(state.secret_count()).unwrap_or(u64::MAX);
        let head = head_of(&meta).map_err(|error| aborted(&error))?;
        let since = since.and_then(|index| self.retained.at(index)).filter(|full| full.can_be_followed_by(&state));
        let full = since.clone().unwrap_or_else(|| FullBackup { index: head.last.index, state: state.clone() });
        self.retained.retain(full, Duration::from_millis(remember_ms));
        let barrier = self.barrier.clone();
        let custody = self.custody.clone();
        let at = self.clock.settled();
        let started = tasks::blocking(move || {
            let keyring = keyring_of(&state, &*custody)?;
            BackupWriter::begin(&barrier, keyring, head, &state, since.as_ref(), at, custody.keyfile_protection())
                .map_err(io::Error::other)
        });
        let writer = started.await.map_err(io::Error::other).flatten().map_err(|error| aborted(&error))?;
        let (created, chunks) = mpsc::channel(BUFFERED_CHUNKS);
        let publisher = self.publisher.clone();
        tasks::spawn(async move {
            let _turn = turn;
            produce_chunks(writer, created, move || publisher.current().applied_index).await;
        });
        Ok(Backup { source_node: self.id, secrets, chunks: chunk_stream(chunks).boxed() })
    }
}

pub(crate) fn keyring_of(state: &State, custody: &dyn Custody) -> io::Result<Keyring> {
    match state.keyring() {
        Some(keyring) => Keyring::decode(&keyring.sealed).map_err(io::Error::other),
        None => custody.read_keyring_file(),
    }
}

/// Produces chunks for as long as the reader consumes them. Sends `None` after the last chunk.
async fn produce_chunks(
    mut chunks: impl Iterator<Item = Vec<u8>> + Send + 'static,
    created: mpsc::Sender<Option<Bytes>>,
    applied_index: impl Fn() -> u64,
) {
    let mut pacer = Pacer { applied: applied_index() };
    loop {
        let began = Instant::now();
        let next = tasks::blocking(move || (chunks.next(), chunks)).await;
        // The reader detects the missing end marker.
        let Ok((chunk, rest)) = next else { return };
        chunks = rest;
        if let Some(pause) = pacer.pause_after(began.elapsed(), applied_index()) {
            tokio::time::sleep(pause).await;
        }
        let is_over = chunk.is_none();
        match tokio::time::timeout(limits::BACKUP_READ_TIMEOUT, created.send(chunk.map(Bytes::from))).await {
            Ok(Ok(())) if !is_over => {}
            Ok(_) => return,
            Err(_) => return tracing::warn!("backup aborted: timed out waiting for the reader"),
        }
    }
}

struct Pacer {
    /// The applied index after the previous chunk.
    applied: u64,
}

impl Pacer {
    fn pause_after(&mut self, work: Duration, applied: u64) -> Option<Duration> {
        let has_writes = std::mem::replace(&mut self.applied, applied) != applied;
        has_writes.then(|| (work * PAUSE_FACTOR).min(MAX_PAUSE))
    }
}

/// Streams the chunks from [`produce_chunks`], yielding an error if the end marker is missing.
fn chunk_stream(
    chunks: mpsc::Receiver<Option<Bytes>>,
) -> impl Stream<Item = Result<Bytes, BackupError>> + Send + 'static {
    stream::unfold(Some(chunks), |chunks| async move {
        let mut chunks = chunks?;
        match chunks.recv().await {
            Some(Some(chunk)) => Some((Ok(chunk), Some(chunks))),
            Some(None) => None,
            None => Some((Err(aborted("the node stopped sending data")), None)),
        }
    })
}

fn aborted(reason: impl fmt::Display) -> BackupError {
    BackupError::Aborted(reason.to_string())
}

fn aborted_by_peer(status: &Status) -> BackupError {
    aborted(status.message())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn stalled_reader_aborts_backup_with_error() {
        let (created, chunks) = mpsc::channel(BUFFERED_CHUNKS);
        // The call returns even though the iterator is infinite.
        produce_chunks(std::iter::repeat_with(|| vec![7]), created, || 0).await;
        let taken: Vec<_> = chunk_stream(chunks).collect().await;
        assert_eq!(taken.len(), BUFFERED_CHUNKS + 1);
        assert!(taken[..BUFFERED_CHUNKS].iter().all(Result::is_ok));
        assert!(matches!(taken[BUFFERED_CHUNKS], Err(BackupError::Aborted(_))));
    }

    #[tokio::test(start_paused = true)]
    async fn unused_incremental_base_expires() {
        let retained = RetainedBase::default();
        let minute = Duration::from_mins(1);
        let full = |index| FullBackup { index, state: State::default() };
        retained.retain(full(7), minute);
        retained.retain(full(7), 3 * minute);
        // A standalone backup does not replace the base.
        retained.retain(full(9), Duration::ZERO);
        tokio::time::sleep(2 * minute).await;
        assert!(retained.at(7).is_some() && retained.at(9).is_none());
        tokio::time::sleep(2 * minute).await;
        assert!(retained.at(7).is_none());
    }

    #[test]
    fn backup_pauses_only_while_writes_arrive() {
        let mut pacer = Pacer { applied: 7 };
        let work = Duration::from_millis(2);
        assert_eq!([7, 9, 9].map(|applied| pacer.pause_after(work, applied)), [None, Some(3 * work), None]);
        assert_eq!(pacer.pause_after(Duration::from_mins(1), 10), Some(MAX_PAUSE));
    }

    #[tokio::test]
    async fn chunks_arrive_in_order() {
        let (created, chunks) = mpsc::channel(1);
        tokio::spawn(produce_chunks((0..100).map(|number| vec![number]), created, || 0));
        let taken: Result<Vec<_>, _> = chunk_stream(chunks).collect::<Vec<_>>().await.into_iter().collect();
        assert_eq!(taken.unwrap().concat(), (0..100).collect::<Vec<u8>>());
    }
}
