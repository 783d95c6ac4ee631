//! The standing of this node: whether it still belongs to its cluster.
//!
//! A removed node gets no entries any more, so its peers have to tell it: they refuse every call of an id that was
//! removed. They also tell a node whose directory is an older copy (`boots`).
//!
//! No peer is believed by itself. What one peer says makes this node ask all voters that it knows. It gives up when
//! more than half of them say the same, or when its own replicated state does. Until then a node that may be an older
//! copy takes no part in Raft, since it may have forgotten votes and acknowledgements.
//!
//! A node without members may be told that its id belongs to another directory. It knows no voter to ask and has
//! nothing to give up: it says so to clients until it is added.

use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, PoisonError, Weak};
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use openraft::async_runtime::watch::WatchReceiver;
use proto::raft::v1 as pb;
use tokio::sync::{Notify, watch};
use tonic::{Code, Status};
use types::NodeId;

use crate::data_dir::tombstone::NextLife;
use crate::peer::client::Traffic;
use crate::peer::handshake::Refused;
use crate::replica::{Inner, Replica};
use crate::status::{Role, STATUS_TIMEOUT};

/// Pause between two questions of a learner, or of a node in doubt, about its standing. A refuted doubt rests for as
/// long.
const ASK_EVERY: Duration = Duration::from_secs(1);
/// Pause after the voters were asked.
const ASK_PAUSE: Duration = Duration::from_millis(100);

/// The message of a peer to a node that was removed.
const REMOVED: &str = "the id of this node was removed from the cluster";
/// The answer of a node to a call that means another data directory.
const OTHER_DATA: &str = "this node has another data directory than the one that is meant";
/// The answer of a node that takes no part in Raft.
pub(crate) const IN_DOUBT: &str = "this node's data directory is an older copy, or may be one";
/// The metadata of a call that names the data directory which is meant.
pub(crate) const DATA_METADATA: &str = "conclave-data";

/// The reason why this node may not serve any more, nor ever again under its id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Expelled {
    /// The node was removed from the membership.
    Removed,
    /// The cluster knows this id with another data directory, which is lost.
    OtherData,
    /// The cluster knows a later state of this node's data directory.
    OlderCopy,
    /// The cluster was founded anew from a backup, without this node.
    Superseded(NextLife),
}

impl Expelled {
    /// Returns whether the node must take no part in Raft either.
    pub(crate) const fn is_mute(self) -> bool {
        matches!(self, Self::OlderCopy | Self::Superseded(_))
    }
}

impl fmt::Display for Expelled {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Superseded(life) => {
                return write!(
                    f,
                    "The cluster went on without this node ({life}), so it serves no requests. Ask another node."
                );
            }
            Self::Removed => {
                "This node was removed from the cluster and serves no requests. Ask another node. Its id is not used \
                 again."
            }
            Self::OtherData => {
                "The cluster knows this node's id with another data directory, so this one serves no requests. Ask \
                 another node. A node that lost its data does not come back under its id: take the id out with `conclave \
                 cluster remove-node`, and give the machine a new one with `conclave operator issue-node`, as in \"Replace \
                 a node\" in deploy/README.md."
            }
            Self::OlderCopy => {
                "This node's data directory is an older copy of what the node had, so it serves no requests. Ask another \
                 node. Set the copy aside with `conclave server --rejoin` and join under a new id."
            }
        })
    }
}

/// The knowledge that this node has of its standing.
pub(crate) struct Standing {
    /// Never taken back.
    expelled: watch::Sender<Option<Expelled>>,
    /// A peer has said that this node is an older copy, and the voters have not refuted it.
    doubt: AtomicBool,
    refuted: Mutex<Option<Instant>>,
    /// A call was meant for another directory under this node's id while it knew no members.
    is_other: AtomicBool,
    asked: Notify,
}

impl Standing {
    pub(crate) fn new() -> Self {
        Self {
            expelled: watch::Sender::new(None),
            doubt: AtomicBool::new(false),
            refuted: Mutex::default(),
            is_other: AtomicBool::new(false),
            asked: Notify::new(),
        }
    }

    pub(crate) fn current(&self) -> Option<Expelled> {
        *self.expelled.borrow()
    }

    pub(crate) fn expel(&self, why: Expelled) {
        let is_new = self.expelled.send_if_modified(|standing| standing.replace(why).is_none());
        if is_new {
            tracing::error!(reason = %why, "this node does not belong to its cluster any more");
        }
    }

    /// Has the voters asked how this node stands.
    pub(crate) fn ask(&self) {
        self.asked.notify_one();
    }

    /// A peer says that this node's data directory is an older copy.
    pub(crate) fn doubt(&self) {
        let refuted = *self.refuted.lock().unwrap_or_else(PoisonError::into_inner);
        if refuted.is_some_and(|at| at.elapsed() < ASK_EVERY) {
            return;
        }
        if !self.doubt.swap(true, Ordering::Relaxed) {
            tracing::warn!("a peer says that this node's data directory is an older copy; the voters are asked");
        }
        self.ask();
    }

    pub(crate) fn is_in_doubt(&self) -> bool {
        self.doubt.load(Ordering::Relaxed)
    }

    fn refute(&self) {
        if self.doubt.load(Ordering::Relaxed) {
            *self.refuted.lock().unwrap_or_else(PoisonError::into_inner) = Some(Instant::now());
            self.doubt.store(false, Ordering::Relaxed);
            tracing::warn!("most voters know nothing against this node's data directory, and it goes on");
        }
    }

    /// A call was meant for another data directory under this node's id, which knows no members.
    pub(crate) fn is_not_meant(&self) {
        if !self.is_other.swap(true, Ordering::Relaxed) {
            tracing::error!(reason = %Expelled::OtherData, "this node is not the one that its peers know");
        }
    }
}

/// The word of a voter about this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Word {
    Belongs,
    Removed,
    OlderCopy,
    /// The voter does not answer, or answers with something else.
    None,
}

/// Tells whether a peer has answered that this node was removed.
pub(crate) fn says_removed(status: &Status) -> bool {
    let is_removed = status.code() == Code::PermissionDenied && status.message() == REMOVED;
    is_removed || Refused::of(status) == Some(Refused::Removed)
}

/// Tells whether a peer has answered that it does not have the data directory that is meant.
pub(crate) fn says_other_data(status: &Status) -> bool {
    status.code() == Code::PermissionDenied && status.message() == OTHER_DATA
}

/// The answer to a call that means another data directory.
pub(crate) fn other_data() -> Status {
    Status::permission_denied(OTHER_DATA)
}

/// The answer to a node that was removed.
pub(crate) fn removed() -> Status {
    Status::permission_denied(REMOVED)
}

impl Replica {
    /// The reason why this node serves no requests, if it has found that it does not belong to its cluster.
    pub fn expelled(&self) -> Option<Expelled> {
        let is_other = self.inner.peers.standing.is_other.load(Ordering::Relaxed);
        let other = (is_other && self.inner.members().is_empty()).then_some(Expelled::OtherData);
        self.inner.expelled().or(other)
    }
}

impl Inner {
    /// The reason why this node has given up for good, if it has.
    pub(crate) fn expelled(&self) -> Option<Expelled> {
        self.peers.standing.current()
    }

    /// Returns whether waiting for a leader makes sense: not before this node was added, nor after it was removed.
    pub(crate) fn is_of_a_cluster(&self) -> bool {
        self.expelled().is_none() && self.server.borrow_watched().membership_config.nodes().next().is_some()
    }

    /// Asks all voters, and believes what more than half of them say.
    async fn ask_standing(&self) {
        let voters = self.voters();
        let others = voters.iter().filter(|id| **id != self.id);
        let words = join_all(others.map(|id| self.word_of(*id))).await;
        // In a cluster of two voters, the word of the other voter decides.
        let says = |word: Word| words.iter().filter(|said| **said == word).count() > words.len() / 2;
        if says(Word::Removed) {
            self.peers.expel(Expelled::Removed);
        } else if says(Word::OlderCopy) {
            self.peers.expel(Expelled::OlderCopy);
        } else if says(Word::Belongs) {
            self.peers.standing.refute();
        }
    }

    async fn word_of(&self, voter: NodeId) -> Word {
        let Some(mut client) = self.peer_client(voter, Traffic::Command) else { return Word::None };
        match tokio::time::timeout(STATUS_TIMEOUT, client.local_status(pb::LocalStatusRequest {})).await {
            Ok(Ok(status)) if !status.get_ref().sealed => Word::Belongs,
            Ok(Err(status)) if says_removed(&status) => Word::Removed,
            Ok(Err(status)) if self.peers.boots.is_told(status.metadata()) => Word::OlderCopy,
            _ => Word::None,
        }
    }

    fn may_be_removed(&self) -> bool {
        self.status().role == Role::Learner && self.members().contains_key(&self.id)
    }
}

/// Looks how this node stands, until the replica is gone.
pub(crate) async fn run(inner: Weak<Inner>) {
    let Some(peers) = inner.upgrade().map(|inner| inner.peers.clone()) else { return };
    loop {
        let was_told = tokio::select! {
            () = peers.standing.asked.notified() => true,
            () = tokio::time::sleep(ASK_EVERY) => false,
        };
        let Some(inner) = inner.upgrade() else { return };
        if inner.has_stopped() || inner.expelled().is_some() {
            return;
        }
        if inner.is_removed(inner.id) {
            peers.expel(Expelled::Removed);
        } else if was_told || peers.standing.is_in_doubt() || inner.may_be_removed() {
            inner.ask_standing().await;
            drop(inner);
            tokio::time::sleep(ASK_PAUSE).await;
        }
    }
}

/// Returns whether a call is meant for this node's data directory, by the call's metadata.
pub(crate) fn is_meant(named: Option<&str>, own: crate::data_dir::node_file::DataId) -> bool {
    named.is_none_or(|named| crate::data_dir::node_file::DataId::from_text(named) == Some(own))
}

/// Names a removed node in errors.
pub(crate) fn not_given_again(id: NodeId) -> String {
    format!("node {id} was removed from the cluster, and its id is not given again")
}
