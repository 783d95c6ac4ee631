//! Backups of the state, made while writes go on.
//!
//! The node that is asked passes the read barrier first, so a backup has everything that was acknowledged before. A
//! leader has a follower make it, the one that is least behind, since writes need the leader's time; only if none can,
//! the leader does it itself. The state is taken at one log index, without a copy.
//!
//! The node that makes a full backup for a schedule remembers its state for a while, and makes the increments to it.
//! That costs the memory of the records that have changed since. A node that does not remember makes a full backup.
//!
//! Pieces are made a few ahead of their reader, each on a thread that may block. A reader that takes nothing for a
//! minute ends its backup: it would keep the state of that index in memory.

use std::cmp::Reverse;
use std::fmt;
use std::future::ready;
use std::io;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures_util::stream::{self, BoxStream};
use futures_util::{Stream, StreamExt};
use proto::raft::v1 as pb;
use state::State;
use storage::Keyring;
use storage::backup::{BackupWriter, FullBackup};
use tokio::sync::mpsc;
use tonic::Status;
use types::{NodeId, limits};

use crate::config::Custody;
use crate::data_dir::rollback_detection::lock;
use crate::peer::client::Traffic;
use crate::raft::checkpoint::head_of;
use crate::raft::type_config::SnapshotMeta;
use crate::read::read_index::NoQuorum;
use crate::replica::{Inner, Replica};

/// Pieces that are made before the reader takes them.
const PIECES_AHEAD: usize = 4;
/// Time for a follower to have the state and make the first piece.
const BEGIN_TIMEOUT: Duration = Duration::from_secs(8);

/// A backup that was not made, or not to its end.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BackupFailed {
    /// No quorum has confirmed what was acknowledged.
    #[error(transparent)]
    NoQuorum(#[from] NoQuorum),
    /// Others are under way.
    #[error("the node makes {} backups already", limits::BACKUPS_AT_ONCE)]
    Busy,
    /// The node that makes it has given up.
    #[error("the backup has ended early: {0}")]
    Ended(String),
}

/// A full backup, and the node that has made it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MadeBy {
    /// The node.
    pub node: NodeId,
    /// The log index of the backup.
    pub index: u64,
}

/// The part of a backup in a series of increments. The default is a full backup that stands alone.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Series {
    /// The full backup to which an increment is wanted.
    pub since: Option<MadeBy>,
    /// Time for which the next increment may be asked for.
    pub remember: Duration,
}

/// The full backup that this node can make increments to, until a time.
#[derive(Clone, Default)]
pub(crate) struct Remembered(Arc<Mutex<Option<(FullBackup, Instant)>>>);

impl Remembered {
    fn at(&self, index: u64) -> Option<FullBackup> {
        lock(&self.0).as_ref().filter(|(full, _)| full.index == index).map(|(full, _)| full.clone())
    }

    fn keep(&self, full: FullBackup, time: Duration) {
        let Some(until) = Instant::now().checked_add(time).filter(|_| !time.is_zero()) else { return };
        // A large state is dropped outside of the lock.
        let _before = lock(&self.0).replace((full, until));
        let remembered = Arc::downgrade(&self.0);
        tasks::spawn(async move {
            tokio::time::sleep(time).await;
            let Some(remembered) = remembered.upgrade() else { return };
            let _ended = lock(&remembered).take_if(|(_, kept_until)| *kept_until == until);
        });
    }
}

/// A backup on its way: the file of [`storage::backup`] in pieces.
pub struct Backup {
    maker: NodeId,
    secrets: u64,
    pieces: BoxStream<'static, Result<Bytes, BackupFailed>>,
}

impl fmt::Debug for Backup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Backup({} secrets)", self.secrets)
    }
}

impl Backup {
    /// The node that makes it.
    pub const fn maker(&self) -> NodeId {
        self.maker
    }

    /// Number of the secrets in its state.
    pub const fn secrets(&self) -> u64 {
        self.secrets
    }

    /// The pieces. The file is whole if they end without an error.
    pub fn into_pieces(self) -> BoxStream<'static, Result<Bytes, BackupFailed>> {
        self.pieces
    }

    /// The answer to a peer.
    pub(crate) fn into_messages(self) -> impl Stream<Item = Result<pb::BackupResponse, Status>> + Send + 'static {
        let Self { secrets, pieces, .. } = self;
        pieces.map(move |piece| match piece {
            Ok(piece) => Ok(pb::BackupResponse { secrets, piece }),
            Err(error) => Err(Status::aborted(error.to_string())),
        })
    }
}

impl Replica {
    /// Begins a backup that has every write acknowledged before this call.
    ///
    /// # Errors
    /// [`BackupFailed`].
    pub async fn backup(&self, series: Series, deadline: Instant) -> Result<Backup, BackupFailed> {
        let index = self.inner.read_barrier(deadline).await?.applied_index;
        let (maker, since) = series.since.map(|full| (full.node, full.index)).unzip();
        let remember_ms = u64::try_from(series.remember.as_millis()).unwrap_or(u64::MAX);
        let request = pb::BackupRequest { index, since, remember_ms };
        let mut followers = self.inner.answering().unwrap_or_default();
        followers.retain(|follower| follower.id != self.inner.id);
        followers.sort_by_key(|follower| (Some(follower.id) != maker, Reverse(follower.matched)));
        for follower in followers {
            match self.inner.backup_of(follower.id, request).await {
                Ok(backup) => return Ok(backup),
                Err(error) => tracing::info!(follower = %follower.id, %error, "another node makes the backup"),
            }
        }
        self.inner.make_backup(request, deadline).await
    }

    /// The keyring of the cluster, as this node's state or else its file has it. It blocks.
    ///
    /// # Errors
    /// When it cannot be read.
    pub fn keyring(&self) -> io::Result<Keyring> {
        keyring_of(&self.inner.publisher.current().state, &*self.inner.custody)
    }
}

impl Inner {
    /// Has a follower begin a backup.
    async fn backup_of(&self, follower: NodeId, request: pb::BackupRequest) -> Result<Backup, BackupFailed> {
        let mut peer = self.peer_client(follower, Traffic::Backup).ok_or_else(|| ended("it is not a member"))?;
        let begin = async {
            let mut messages = peer.backup(request).await?.into_inner();
            let first = messages.message().await?;
            Ok::<_, Status>(first.map(|first| (first, messages)))
        };
        let begun = tokio::time::timeout(BEGIN_TIMEOUT, begin).await.map_err(|_| ended("it does not answer"))?;
        let begun = begun.inspect_err(|status| self.peers.heard(status)).map_err(|status| told(&status))?;
        let (first, messages) = begun.ok_or_else(|| ended("it is empty"))?;
        let secrets = first.secrets;
        let messages = stream::iter([Ok(first)]).chain(messages);
        let pieces = messages.map(|message| message.map(|message| message.piece).map_err(|status| told(&status)));
        Ok(Backup { maker: follower, secrets, pieces: pieces.boxed() })
    }

    /// Begins a backup of this node's own state, once that has reached the index.
    pub(crate) async fn make_backup(
        &self,
        request: pb::BackupRequest,
        deadline: Instant,
    ) -> Result<Backup, BackupFailed> {
        let pb::BackupRequest { index, since, remember_ms } = request;
        let turn = self.backups.clone().try_acquire_owned().map_err(|_| BackupFailed::Busy)?;
        let reached = tokio::time::timeout_at(deadline.into(), self.publisher.applied_at_least(index)).await;
        reached.map_err(|_| NoQuorum)?.ok_or_else(|| ended("the node is stopping"))?;
        let whole =
            self.raft.with_state_machine::<_, (SnapshotMeta, State)>(|machine| Box::pin(ready(machine.whole())));
        let (meta, state) = whole.await.map_err(|error| ended(&error))?;
        let secrets = u64::try_from(state.secret_count()).unwrap_or(u64::MAX);
        let head = head_of(&meta).map_err(|error| ended(&error))?;
        let since = since.and_then(|index| self.remembered.at(index)).filter(|full| full.can_be_followed_by(&state));
        let full = since.clone().unwrap_or_else(|| FullBackup { index: head.last.index, state: state.clone() });
        self.remembered.keep(full, Duration::from_millis(remember_ms));
        let (barrier, custody, at) = (self.barrier.clone(), self.custody.clone(), self.clock.now());
        let begun = tasks::blocking(move || {
            let keyring = keyring_of(&state, &*custody)?;
            BackupWriter::begin(&barrier, keyring, head, &state, since.as_ref(), at).map_err(io::Error::other)
        });
        let writer = begun.await.map_err(io::Error::other).flatten().map_err(|error| ended(&error))?;
        let (made, pieces) = mpsc::channel(PIECES_AHEAD);
        tasks::spawn(async move {
            let _turn = turn;
            make(writer, made).await;
        });
        Ok(Backup { maker: self.id, secrets, pieces: taken(pieces).boxed() })
    }
}

fn keyring_of(state: &State, custody: &dyn Custody) -> io::Result<Keyring> {
    match state.keyring() {
        Some(keyring) => Keyring::decode(&keyring.sealed).map_err(io::Error::other),
        None => custody.first_keyring(),
    }
}

/// Makes pieces for as long as they are taken. A `None` follows the last one.
async fn make(mut pieces: impl Iterator<Item = Vec<u8>> + Send + 'static, made: mpsc::Sender<Option<Bytes>>) {
    loop {
        let next = tasks::blocking(move || (pieces.next(), pieces)).await;
        // The reader sees that there is no end.
        let Ok((piece, rest)) = next else { return };
        pieces = rest;
        let is_over = piece.is_none();
        match tokio::time::timeout(limits::BACKUP_READ_TIMEOUT, made.send(piece.map(Bytes::from))).await {
            Ok(Ok(())) if !is_over => {}
            Ok(_) => return,
            Err(_) => return tracing::warn!("a backup ends early: its reader takes nothing"),
        }
    }
}

/// The pieces of [`make`], with an error where they end too early.
fn taken(pieces: mpsc::Receiver<Option<Bytes>>) -> impl Stream<Item = Result<Bytes, BackupFailed>> + Send + 'static {
    stream::unfold(Some(pieces), |pieces| async move {
        let mut pieces = pieces?;
        match pieces.recv().await {
            Some(Some(piece)) => Some((Ok(piece), Some(pieces))),
            Some(None) => None,
            None => Some((Err(ended("the node has given it up")), None)),
        }
    })
}

fn ended(why: impl fmt::Display) -> BackupFailed {
    BackupFailed::Ended(why.to_string())
}

fn told(status: &Status) -> BackupFailed {
    ended(status.message())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_reader_that_takes_nothing_ends_the_backup_and_is_told_so() {
        let (made, pieces) = mpsc::channel(PIECES_AHEAD);
        // The call comes back although there is no end of pieces.
        make(std::iter::repeat_with(|| vec![7]), made).await;
        let taken: Vec<_> = taken(pieces).collect().await;
        assert_eq!(taken.len(), PIECES_AHEAD + 1);
        assert!(taken[..PIECES_AHEAD].iter().all(Result::is_ok));
        assert!(matches!(taken[PIECES_AHEAD], Err(BackupFailed::Ended(_))));
    }

    #[tokio::test(start_paused = true)]
    async fn a_full_backup_is_forgotten_once_no_increment_is_asked_for() {
        let (remembered, minute) = (Remembered::default(), Duration::from_mins(1));
        let full = |index| FullBackup { index, state: State::default() };
        remembered.keep(full(7), minute);
        remembered.keep(full(7), 3 * minute);
        // A backup that stands alone changes nothing.
        remembered.keep(full(9), Duration::ZERO);
        tokio::time::sleep(2 * minute).await;
        assert!(remembered.at(7).is_some() && remembered.at(9).is_none());
        tokio::time::sleep(2 * minute).await;
        assert!(remembered.at(7).is_none());
    }

    #[tokio::test]
    async fn all_pieces_come_in_their_order_and_then_the_end() {
        let (made, pieces) = mpsc::channel(1);
        tokio::spawn(make((0..100).map(|number| vec![number]), made));
        let taken: Result<Vec<_>, _> = taken(pieces).collect::<Vec<_>>().await.into_iter().collect();
        assert_eq!(taken.unwrap().concat(), (0..100).collect::<Vec<u8>>());
    }
}
