//! Reads a stopped node's data directory without modifying it.
//!
//! Opening a log or a checkpoint store repairs and rewrites its files, so both are copied to a scratch directory first.
//! The copies are encrypted like the originals.
//!
//! A damaged log is read up to the first lost entry, because later commands may depend on it.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fmt, fs, io};

use state::{Levels, State};
use storage::log::{LogEntry, LogId, LogOptions, LogStore, Payload, SegmentLog};
use storage::{Barrier, Head, LogCodec, SledStateStore, media};
use types::{NodeId, limits};

use crate::base::data_dir::loss::Loss;
use crate::base::data_dir::node_file::{self, Claim, DataDirError, LOG, STATE, failed};
use crate::base::raft::membership_codec;
use crate::base::raft::type_config::Membership;
use crate::base::repair::Inspection;
use crate::base::start_error::StartError;
use crate::protocol::restore::first_node::{FirstNodeError, PriorMembership};

/// Size of the spare segment that the scratch log preallocates. Nothing is appended to that log.
const SCRATCH_SEGMENT_BYTES: u64 = 1 << 20;

/// Why a data directory cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum StoredNodeError {
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    #[error("{} does not contain a node's data", .0.display())]
    NoData(PathBuf),
    #[error(
        "the keyring and the data in {} belong to different clusters: keep a copy of `keyring`, and replace it with that \
         of another node of the data's cluster",
        .0.display()
    )]
    OtherCluster(PathBuf),
    #[error("cannot open a copy of the node's data")]
    Open(#[from] StartError),
    #[error("nothing in {} can be salvaged, because neither a checkpoint nor the start of the log is \
         readable. Use another node or a backup", .0.display())]
    Unsalvageable(PathBuf),
    #[error("cannot apply log entry {0}")]
    Entry(u64, #[source] io::Error),
    #[error("cannot load the checkpoint")]
    Checkpoint(#[source] io::Error),
}

/// A stopped node's state after applying its whole log, including the entries that it did not know to be committed.
pub struct StoredNode {
    pub node: NodeId,
    pub state: State,
    /// The last log entry and the newest membership.
    pub head: Head,
    /// The last log index that the node knew to be committed.
    pub committed: u64,
    /// Describes the entries that were lost to damage, if any may have been.
    pub loss: Option<String>,
    pub(crate) membership: Membership,
    /// The voter sets of the last committed membership and of all later ones.
    pub(crate) voter_sets: Vec<BTreeSet<NodeId>>,
    /// The Raft term of the node's vote.
    term: u64,
}

impl fmt::Debug for StoredNode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "StoredNode({}, {:?})", self.node, self.head.last)
    }
}

impl StoredNode {
    /// Reads the node in `dir`, even if it has a tombstone. `scratch` must be an empty directory with space for two
    /// copies of the log and the state. Barrier key terms that the log introduces are added to `barrier`.
    ///
    /// # Errors
    /// Fails if a server is using the directory, or if nothing can be salvaged.
    pub fn read(dir: &Path, barrier: &Arc<Barrier>, scratch: &Path) -> Result<Self, StoredNodeError> {
        node_file::ensure_complete(dir)?;
        let _lock = node_file::lock(dir)?;
        Self::read_locked(dir, barrier, scratch)
    }

    pub(crate) fn read_locked(dir: &Path, barrier: &Arc<Barrier>, scratch: &Path) -> Result<Self, StoredNodeError> {
        node_file::ensure_level_supported(dir, Levels::SUPPORTED)?;
        let no_data = || StoredNodeError::NoData(dir.to_owned());
        let owner = Claim::of_owner(dir)?.ok_or_else(no_data)?;
        if owner.cluster != barrier.cluster() {
            return Err(StoredNodeError::OtherCluster(dir.to_owned()));
        }
        require_scratch_space(dir, scratch).map_err(failed("copy the node's data to", scratch))?;
        for part in [LOG, STATE] {
            copy_tree(&dir.join(part), &scratch.join(part))?;
        }
        let options = LogOptions { segment_bytes: SCRATCH_SEGMENT_BYTES, ..LogOptions::default() };
        let mut found = Inspection::new(scratch, owner.node, barrier.clone(), owner.last_boot(), options)?;
        let loss = found.loss().into_iter().chain(owner.loss()).reduce(Loss::merge);
        let recorded = found.recorded_membership().filter(|_| loss.is_some());
        let (head, state) = found.loaded.take().unzip();
        let (log, _) = found.repair()?;
        let committed = log.committed().max(head.as_ref().map(|head| head.last)).map_or(0, |id| id.index);
        let mut replay = Replay::start(barrier, state.unwrap_or_default(), head, committed)?;
        replay.apply_log(&log)?;
        // The lost entries may have added members, which must be surveyed and fenced too.
        if let Some((membership, _)) = recorded.filter(|(_, at)| *at >= replay.membership_log_id) {
            replay.voter_sets.extend(membership.get_joint_config().iter().cloned());
            replay.membership = membership;
        }
        let Replay { state, last, membership_log_id, membership, voter_sets, .. } = replay;
        let Some(last) = last.filter(|_| state.cluster().is_some()) else {
            return Err(if loss.is_some() { StoredNodeError::Unsalvageable(dir.to_owned()) } else { no_data() });
        };
        let loss = loss.map(|loss| describe_loss(loss, last.index));
        let head = Head { last, membership_log_id, membership: membership_codec::encode(&membership) };
        let term = log.state().vote.map_or(0, |vote| vote.term);
        Ok(Self { node: owner.node, state, head, committed, loss, membership, voter_sets, term })
    }

    /// Returns whether a node votes according to the newest membership in the log.
    pub fn is_voter(&self, id: NodeId) -> bool {
        self.membership.voter_ids().any(|voter| voter == id)
    }

    /// Returns the nodes that the next epoch must fence, and the Raft term that it must exceed.
    pub fn prior_membership(&self) -> Result<PriorMembership, FirstNodeError> {
        Ok(PriorMembership::from_head(&self.head)?.with_history(&self.state, 0).with_term(self.term))
    }
}

fn describe_loss(loss: Loss, salvaged: u64) -> String {
    let Some(last) = loss.last.filter(|last| last.index > salvaged) else {
        return format!("the data is damaged: any log entries after {salvaged} are lost");
    };
    let later = if loss.is_exact { "" } else { ", and possibly later ones," };
    format!("the data is damaged: log entries {} to {}{later} are lost", salvaged + 1, last.index)
}

/// Applies a log to a checkpoint as the state machine would, but without writing anything.
struct Replay {
    barrier: Arc<Barrier>,
    codec: LogCodec,
    committed: u64,
    state: State,
    last: Option<LogId>,
    membership_log_id: Option<LogId>,
    membership: Membership,
    voter_sets: Vec<BTreeSet<NodeId>>,
}

impl Replay {
    fn start(
        barrier: &Arc<Barrier>,
        state: State,
        head: Option<Head>,
        committed: u64,
    ) -> Result<Self, StoredNodeError> {
        let membership = head.as_ref().map(|head| membership_codec::decode(&head.membership)).transpose();
        let membership = membership.map_err(|error| StoredNodeError::Checkpoint(io::Error::other(error)))?;
        let membership = membership.unwrap_or_default();
        let replay = Self {
            barrier: barrier.clone(),
            codec: LogCodec::new(barrier.clone()),
            committed,
            state,
            last: head.as_ref().map(|head| head.last),
            membership_log_id: head.and_then(|head| head.membership_log_id),
            voter_sets: membership.get_joint_config().clone(),
            membership,
        };
        replay.admit_terms().map_err(StoredNodeError::Checkpoint)?;
        Ok(replay)
    }

    fn apply_log(&mut self, log: &SegmentLog) -> Result<(), StoredNodeError> {
        // A log that is older than the checkpoint was about to be replaced by a snapshot.
        let Some(end) = log.state().last.filter(|end| Some(*end) > self.last) else { return Ok(()) };
        let mut next = self.last.map_or(0, |last| last.index + 1);
        while next <= end.index {
            let entries = log.read(next..end.index + 1, limits::LOG_READ_BYTES);
            let entries = entries.map_err(|error| StoredNodeError::Entry(next, error))?;
            if entries.first().is_none_or(|first| first.id.index != next) {
                return Err(StoredNodeError::Entry(next, io::Error::other("it is missing from the log")));
            }
            for entry in entries {
                self.apply(&entry).map_err(|error| StoredNodeError::Entry(entry.id.index, error))?;
                self.last = Some(entry.id);
                next = entry.id.index + 1;
            }
        }
        Ok(())
    }

    fn apply(&mut self, entry: &LogEntry) -> io::Result<()> {
        match &entry.payload {
            Payload::Blank => Ok(()),
            Payload::Command(sealed) => {
                let revision = |state: &State| state.keyring().map(|keyring| keyring.revision);
                let before = revision(&self.state);
                let envelope = self.codec.open_command(sealed).map_err(io::Error::other)?;
                // A rejected command is part of the history too.
                let _outcome = self.state.apply(entry.id.index, envelope);
                Levels::SUPPORTED.check_supported(self.state.level()).map_err(io::Error::other)?;
                if revision(&self.state) == before { Ok(()) } else { self.admit_terms() }
            }
            Payload::Membership(sealed) => {
                let bytes = self.codec.open_membership(entry.id.index, sealed).map_err(io::Error::other)?;
                self.set_membership(entry.id, membership_codec::decode(&bytes).map_err(io::Error::other)?);
                Ok(())
            }
        }
    }

    fn set_membership(&mut self, id: LogId, membership: Membership) {
        self.state.retain_boots(|node| membership.get_node(&node).is_some());
        self.state.retain_certificates(|node| membership.get_node(&node).is_some());
        if id.index <= self.committed {
            self.voter_sets.clear();
        }
        self.voter_sets.extend(membership.get_joint_config().iter().cloned());
        self.membership = membership;
        self.membership_log_id = Some(id);
    }

    /// Adds the state's barrier key terms to the barrier, since the next entry may be encrypted under them.
    fn admit_terms(&self) -> io::Result<()> {
        let Some(keyring) = self.state.keyring() else { return Ok(()) };
        if self.barrier.lacks_chain_tip(&keyring.terms).map_err(io::Error::other)? {
            self.barrier.admit_chain(&keyring.terms).map_err(io::Error::other)?;
        }
        Ok(())
    }
}

/// Checks that `scratch` has space for the copies, and for loading the checkpoint or rebuilding the log.
fn require_scratch_space(dir: &Path, scratch: &Path) -> io::Result<()> {
    let size = |part| if dir.join(part).exists() { storage::tree_bytes(&dir.join(part)) } else { Ok(0) };
    let log = size(LOG)?;
    let working_space = SledStateStore::space_to_open(&dir.join(STATE))?.max(log);
    storage::space::require_space(scratch, log + size(STATE)? + working_space + SCRATCH_SEGMENT_BYTES)
}

/// Copies a directory, if it exists. The copies are writable even if the originals are not, and an unreadable sector
/// becomes ordinary damage in them.
fn copy_tree(from: &Path, to: &Path) -> Result<(), DataDirError> {
    let entries = match fs::read_dir(from) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        entries => entries.map_err(failed("list", from))?,
    };
    fs::create_dir(to).map_err(failed("create", to))?;
    for entry in entries {
        let name = entry.map_err(failed("list", from))?.file_name();
        let from = from.join(&name);
        let to = to.join(&name);
        if from.is_dir() {
            copy_tree(&from, &to)?;
            continue;
        }
        let mut source = media::Reader::open(&from).map_err(failed("read", &from))?;
        let copied = fs::File::create_new(&to).and_then(|mut copy| io::copy(&mut source, &mut copy));
        copied.map_err(failed("copy the node's data to", &to))?;
    }
    Ok(())
}
