//! Creates the data directory for the first node of a new cluster epoch.
//!
//! The node starts as if it had written a checkpoint and purged the log behind it. It is the only member, and is in a
//! Raft term above all known ones, so no vote or promise by a former node can affect it. A restored node has an ID that
//! the cluster has never used. A recovered node keeps its ID, because it still has its log and its audit trail.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;
use std::sync::{Arc, mpsc};

use state::{FormerMember, Level, State};
use storage::log::{LogError, LogId, LogStore, SegmentLog, Vote};
use storage::{Barrier, Head, SledStateStore, StateStore, StateStoreError};
use types::NodeId;

use crate::base::data_dir::node_file::{Claim, DataDirError, DataId};
use crate::base::raft::type_config::{Member, Membership, Node};
use crate::base::raft::{membership_codec, wire};

/// Number of node IDs per epoch. Each epoch's IDs start at the next hundred, because nodes may have been added after
/// the backups were taken.
const IDS_PER_EPOCH: u64 = 100;
/// Maximum number of epochs whose IDs are skipped because the epochs are known only by number.
const MAX_SKIPPED_EPOCHS: u64 = 100;
/// Maximum number of former members that an epoch records. Those of the oldest epochs are dropped.
pub(super) const MAX_FORMER_MEMBERS: usize = 64;

/// Why the data directory could not be created.
#[derive(Debug, thiserror::Error)]
pub enum FirstNodeError {
    #[error("the state was not produced by a restore")]
    NotRestored,
    #[error("cannot read the membership in the backup")]
    Members(#[source] Box<dyn std::error::Error + Send + Sync>),
    #[error("cannot write the log")]
    Log(#[from] LogError),
    #[error("cannot write the checkpoint")]
    State(#[from] StateStoreError),
    /// The marker file cannot be written.
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    /// The vote cannot be written.
    #[error("cannot write the log")]
    Io(#[from] io::Error),
}

/// A cluster's nodes and Raft term, as recorded in backups.
#[derive(Clone, Debug, Default)]
pub struct PriorMembership {
    members: BTreeMap<NodeId, Member>,
    removed: BTreeSet<NodeId>,
    term: u64,
    /// The members of earlier epochs, most recent first. They can still come back.
    earlier: Vec<FormerMember>,
    /// The number of later epochs that are known to have existed, but whose members are unknown.
    skipped_epochs: u64,
}

impl PriorMembership {
    /// Reads the membership and Raft term from a backup's header.
    pub fn from_head(head: &Head) -> Result<Self, FirstNodeError> {
        let membership = membership_codec::decode(&head.membership);
        let membership = membership.map_err(|error| FirstNodeError::Members(error.into()))?;
        let members = membership.nodes().map(|(id, node)| (*id, node.member.clone())).collect();
        Ok(Self { members, removed: wire::removed_ids(&membership), term: head.last.term, ..Self::default() })
    }

    /// Merges in the membership from an earlier backup. For members that appear in both, `self` takes precedence.
    #[must_use]
    pub fn merge(mut self, mut earlier: Self) -> Self {
        self.removed.append(&mut earlier.removed);
        for (id, member) in earlier.members {
            if !self.removed.contains(&id) {
                self.members.entry(id).or_insert(member);
            }
        }
        Self { term: self.term.max(earlier.term), ..self }
    }

    /// Accounts for the cluster's other epochs: those before the epoch of `state`, and those after it up to `last_epoch`.
    #[must_use]
    pub fn with_history(self, state: &State, last_epoch: u64) -> Self {
        let earlier = state.last_restore().map(|restore| restore.former.clone()).unwrap_or_default();
        Self { earlier, skipped_epochs: last_epoch.saturating_sub(state.epoch()).min(MAX_SKIPPED_EPOCHS), ..self }
    }

    /// Raises the Raft term to at least `term`.
    pub(crate) fn with_term(self, term: u64) -> Self {
        Self { term: self.term.max(term), ..self }
    }

    pub fn members(&self) -> impl Iterator<Item = (NodeId, &Member)> {
        self.members.iter().map(|(id, member)| (*id, member))
    }

    /// Returns the members of this and earlier epochs, for the next epoch to record.
    pub fn former(&self) -> Vec<FormerMember> {
        let former = |(node, member): (NodeId, &Member)| FormerMember {
            node,
            peer_address: member.peer_address.as_str().into(),
        };
        self.members().map(former).chain(self.earlier.iter().cloned()).take(MAX_FORMER_MEMBERS).collect()
    }

    /// Returns the ID of the next epoch's first node.
    pub fn next_id(&self) -> NodeId {
        NodeId(self.previous_epoch_ids().1.saturating_add(1))
    }

    /// Returns the first and last node ID of the previous epoch, including any skipped epochs after it.
    fn previous_epoch_ids(&self) -> (u64, u64) {
        let highest = self.members.keys().chain(&self.removed).max().map_or(1, |id| id.0.max(1));
        let before = (highest - 1) / IDS_PER_EPOCH * IDS_PER_EPOCH;
        (before + 1, before.saturating_add(IDS_PER_EPOCH * (1 + self.skipped_epochs)))
    }

    /// Returns the IDs that must never be reused: all known IDs, and any IDs that may have been assigned since the
    /// backup.
    fn retired_ids(&self) -> BTreeSet<NodeId> {
        let (first, last) = self.previous_epoch_ids();
        let known = self.members.keys().chain(&self.removed).copied();
        known.chain((first..=last).map(NodeId)).collect()
    }
}

/// Durably creates the data directory of an epoch's first node and returns the node's ID.
///
/// `dir` must contain no node data, but may contain other files such as a keyring. `barrier` must be the encryption
/// barrier that belongs to `state`.
///
/// # Errors
/// After a failure the directory is unusable.
pub fn create_first_node(
    dir: &Path,
    barrier: &Arc<Barrier>,
    state: &State,
    member: Member,
    prior: &PriorMembership,
) -> Result<NodeId, FirstNodeError> {
    let node = prior.next_id();
    create_node(dir, barrier, state, (node, member), prior, state.level())?;
    Ok(node)
}

/// Like [`create_first_node`], but for any node ID. The marker records at least `level`.
pub(crate) fn create_node(
    dir: &Path,
    barrier: &Arc<Barrier>,
    state: &State,
    (node, member): (NodeId, Member),
    prior: &PriorMembership,
    level: Level,
) -> Result<(), FirstNodeError> {
    state.last_restore().ok_or(FirstNodeError::NotRestored)?;
    let cluster = barrier.cluster();
    let log = SegmentLog::open(&dir.join("log"), cluster, node)?;
    let (store, loaded) = SledStateStore::open(&dir.join("state"), barrier.clone())?;
    let mut owner = Claim::check(dir, cluster, node)?.finalize(loaded.is_some())?;
    owner.record_level(level.max(state.level()))?;

    let head = first_head(state, (node, member), owner.id(), prior)?;
    let last = head.last;
    store.checkpoint(state, head)?;
    log.purge(last)?;
    save_vote(&log, Vote { term: last.term, node, committed: false })?;
    Ok(())
}

/// Returns the header of the first node's checkpoint.
pub(crate) fn first_head(
    state: &State,
    (node, member): (NodeId, Member),
    data: DataId,
    prior: &PriorMembership,
) -> Result<Head, FirstNodeError> {
    let index = state.last_restore().ok_or(FirstNodeError::NotRestored)?.index;
    // A recovered node retires the new epoch's first ID, so that the membership shows which IDs the epoch uses.
    let mut removed = prior.retired_ids();
    removed.insert(prior.next_id());
    removed.remove(&node);
    let entry = Node { member, data: Some(data), removed: Arc::new(removed) };
    let membership = Membership::new(vec![BTreeSet::from([node])], BTreeMap::from([(node, entry)]));
    let membership = membership.map_err(|error| FirstNodeError::Members(error.into()))?;
    let last = LogId { term: prior.term.saturating_add(1), leader: node, index };
    let membership = membership_codec::encode(&membership);
    Ok(Head { last, membership_log_id: Some(last), membership })
}

/// Persists a vote, which also makes everything submitted to the log earlier durable.
fn save_vote(log: &SegmentLog, vote: Vote) -> io::Result<()> {
    let (done, saved) = mpsc::channel();
    log.save_vote(vote, Box::new(move |result| drop(done.send(result))));
    saved.recv().map_err(|_| io::Error::other("the log writer has stopped"))?
}

#[cfg(test)]
mod tests {
    use super::*;

    fn prior(members: &[u64], removed: &[u64], term: u64) -> PriorMembership {
        let member = |id: &u64| (NodeId(*id), Member { peer_address: format!("{id}:{term}"), ..Member::default() });
        PriorMembership {
            members: members.iter().map(member).collect(),
            removed: removed.iter().copied().map(NodeId).collect(),
            term,
            ..PriorMembership::default()
        }
    }

    #[test]
    fn epoch_starts_at_next_hundred_ids() {
        let cases: [(&[u64], &[u64], u64); 5] =
            [(&[], &[], 101), (&[1, 3], &[2], 101), (&[100], &[], 101), (&[102], &[1], 201), (&[7], &[350], 401)];
        for (members, removed, next) in cases {
            let prior = prior(members, removed, 1);
            assert_eq!(prior.next_id(), NodeId(next), "{members:?} {removed:?}");
            let ids = prior.retired_ids();
            assert!(members.iter().chain(removed).all(|id| ids.contains(&NodeId(*id))));
            assert!(ids.contains(&NodeId(next - 1)) && !ids.contains(&NodeId(next)));
        }
    }

    #[test]
    fn unreadable_epochs_keep_their_ids() {
        let prior = prior(&[1, 2, 3], &[], 1).with_history(&State::default(), 3);
        assert_eq!(prior.next_id(), NodeId(301));
        assert!([101, 250, 300].iter().all(|id| prior.retired_ids().contains(&NodeId(*id))));
    }

    #[test]
    fn merged_backups_cover_all_nodes() {
        let both = prior(&[1, 4], &[2], 5).merge(prior(&[1, 2, 3], &[], 9));
        assert_eq!(both.members().map(|(id, _)| id.0).collect::<Vec<_>>(), [1, 3, 4]);
        assert_eq!((both.members[&NodeId(1)].peer_address.as_str(), both.term), ("1:5", 9));
        assert_eq!(both.former().len(), 3);
    }
}
