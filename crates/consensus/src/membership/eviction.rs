//! Eviction: detects that this node no longer belongs to its cluster.
//!
//! A removed node no longer receives entries, so it has to find out from its peers, which reject every request from a
//! removed ID. They likewise notify a node whose data directory is an older copy.
//!
//! No single peer is trusted. One peer's claim makes this node poll all the voters that it knows. The node evicts
//! itself if more than half of them agree, or if its own replicated state confirms the claim. Until the question is
//! settled, a node that may be an older copy does not participate in Raft, since it may have lost votes and
//! acknowledged entries.
//!
//! A node without a membership may be told that its ID belongs to another data directory. It has no voters to poll and
//! nothing to give up, so it reports this to clients until it is added.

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

/// How often a learner or a suspected node polls the voters. After a suspicion is refuted, new claims are ignored for
/// the same time.
const ASK_EVERY: Duration = Duration::from_secs(1);
/// Delay after polling the voters.
const ASK_PAUSE: Duration = Duration::from_millis(100);

/// Status message for a removed node. Peers compare it verbatim.
const REMOVED: &str = "the id of this node was removed from the cluster";
/// Status message for a request addressed to another data directory. Peers compare it verbatim.
const OTHER_DATA: &str = "this node has another data directory than the one that is meant";
/// Status message from a node that is not participating in Raft.
pub(crate) const IN_DOUBT: &str = "this node's data directory is, or may be, an older copy";
/// Metadata key for the data directory that a request is addressed to.
pub(crate) const DATA_METADATA: &str = "conclave-data";

/// Why this node must never again serve under its ID.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Expelled {
    /// The node was removed from the membership.
    Removed,
    /// The cluster associates this ID with another data directory, which has been lost.
    OtherData,
    /// The cluster has seen a later state of this node's data directory.
    OlderCopy,
    /// The cluster was restored from a backup without this node.
    Superseded(NextLife),
}

impl Expelled {
    /// Returns whether the node must also stop participating in Raft.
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
                    "The cluster was restored from a backup without this node ({life}), so it cannot serve \
                     requests. Use another node."
                );
            }
            Self::Removed => {
                "This node was removed from the cluster and cannot serve requests. Use another node. The removed ID \
                 cannot be reused."
            }
            Self::OtherData => {
                "This node's ID belongs to another data directory, so it cannot serve requests. Use another node. A \
                 node that has lost its data cannot rejoin under the same ID: remove the ID with `conclave cluster \
                 remove-node`, and give the machine a new one with `conclave operator issue-node`. See \"Replace a \
                 node\" in the manual."
            }
            Self::OlderCopy => {
                "This node's data directory is an older copy, so it cannot serve requests. Use another node. Move \
                 the copy aside with `conclave server --rejoin` and join under a new ID."
            }
        })
    }
}

/// Whether this node has been evicted or is suspected of being an older copy.
pub(crate) struct Standing {
    /// Never cleared once set.
    expelled: watch::Sender<Option<Expelled>>,
    /// A peer claims that this node is an older copy, and the voters have not refuted it.
    doubt: AtomicBool,
    refuted: Mutex<Option<Instant>>,
    /// While it had no membership, this node received a request for its ID that was addressed to another data
    /// directory.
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
            tracing::error!(reason = %why, "this node no longer belongs to the cluster");
        }
    }

    /// Triggers a poll of the voters.
    pub(crate) fn ask(&self) {
        self.asked.notify_one();
    }

    /// Records a peer's claim that this node's data directory is an older copy.
    pub(crate) fn doubt(&self) {
        let refuted = *self.refuted.lock().unwrap_or_else(PoisonError::into_inner);
        if refuted.is_some_and(|at| at.elapsed() < ASK_EVERY) {
            return;
        }
        if !self.doubt.swap(true, Ordering::Relaxed) {
            tracing::warn!("a peer reports that this node's data directory is an older copy; checking with the voters");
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
            tracing::warn!("a majority of voters accept this node's data directory; resuming");
        }
    }

    /// Records that this node, which has no membership, received a request addressed to another data directory.
    pub(crate) fn is_not_meant(&self) {
        if !self.is_other.swap(true, Ordering::Relaxed) {
            tracing::error!(reason = %Expelled::OtherData, "peers expect a different data directory for this node ID");
        }
    }
}

/// A voter's verdict on this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Word {
    Belongs,
    Removed,
    OlderCopy,
    /// No response, or an unrelated one.
    None,
}

/// Returns whether a peer's response says that this node was removed.
pub(crate) fn says_removed(status: &Status) -> bool {
    let is_removed = status.code() == Code::PermissionDenied && status.message() == REMOVED;
    is_removed || Refused::of(status) == Some(Refused::Removed)
}

/// Returns whether a peer's response says that it does not have the expected data directory.
pub(crate) fn says_other_data(status: &Status) -> bool {
    status.code() == Code::PermissionDenied && status.message() == OTHER_DATA
}

pub(crate) fn other_data() -> Status {
    Status::permission_denied(OTHER_DATA)
}

pub(crate) fn removed() -> Status {
    Status::permission_denied(REMOVED)
}

impl Replica {
    /// Returns why this node cannot serve requests, if it has found that it does not belong to its cluster.
    pub fn expelled(&self) -> Option<Expelled> {
        let is_other = self.inner.peers.standing.is_other.load(Ordering::Relaxed);
        let other = (is_other && self.inner.members().is_empty()).then_some(Expelled::OtherData);
        self.inner.expelled().or(other)
    }
}

impl Inner {
    /// Returns why this node was permanently evicted, if it was.
    pub(crate) fn expelled(&self) -> Option<Expelled> {
        self.peers.standing.current()
    }

    /// Returns whether this node has been added to a cluster and not evicted. Otherwise there is no point in waiting
    /// for a leader.
    pub(crate) fn is_of_a_cluster(&self) -> bool {
        self.expelled().is_none() && self.server.borrow_watched().membership_config.nodes().next().is_some()
    }

    /// Polls all other voters and acts on the majority verdict.
    async fn ask_standing(&self) {
        let voters = self.voters();
        let others = voters.iter().filter(|id| **id != self.id);
        let words = join_all(others.map(|id| self.word_of(*id))).await;
        // With two voters, the other voter decides.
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

/// Checks for eviction until the replica is dropped.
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

/// Returns whether a request is addressed to this node's data directory. A request that names none is accepted.
pub(crate) fn is_meant(named: Option<&str>, own: crate::data_dir::node_file::DataId) -> bool {
    named.is_none_or(|named| crate::data_dir::node_file::DataId::from_text(named) == Some(own))
}

/// Returns the error message for an attempt to reuse a removed ID.
pub(crate) fn not_given_again(id: NodeId) -> String {
    format!("node {id} was removed from the cluster, and its ID cannot be reused")
}
