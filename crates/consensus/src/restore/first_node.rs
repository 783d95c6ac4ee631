//! The data directory of the first node of a cluster that was founded from a saved state.
//!
//! The node begins as one that has written a checkpoint and purged its log behind it. It is the only member, under an
//! id that no node of the cluster ever had, and in a term above all that are known. So nothing that a former node has
//! voted or promised can concern it.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;
use std::sync::{Arc, mpsc};

use state::{FormerMember, State};
use storage::log::{LogError, LogId, LogStore, SegmentLog, Vote};
use storage::{Barrier, Head, SledStateStore, StateStore, StateStoreError};
use types::NodeId;

use crate::data_dir::node_file::{Claim, DataDirError};
use crate::membership::codec;
use crate::raft::type_config::{Member, Membership, Node};
use crate::raft::wire;

/// Ids of one life of a cluster. The next life begins with the next hundred, since nodes may have been added that no
/// saved state tells of.
const IDS_OF_A_LIFE: u64 = 100;

/// A data directory that could not be made.
#[derive(Debug, thiserror::Error)]
pub enum FoundError {
    /// The state was not made by a founding.
    #[error("the state is not that of a founding")]
    NotFounded,
    /// The members in the saved state cannot be read.
    #[error("the members in the saved state cannot be read")]
    Members,
    /// The log cannot be written.
    #[error("the log cannot be written")]
    Log(#[from] LogError),
    /// The checkpoint cannot be written.
    #[error("the checkpoint cannot be written")]
    State(#[from] StateStoreError),
    /// The file that names the owner cannot be written.
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    /// The vote cannot be written.
    #[error("the log cannot be written")]
    Io(#[from] io::Error),
}

/// The nodes of a cluster and their term, as saved states tell of them.
#[derive(Clone, Debug, Default)]
pub struct Remains {
    members: BTreeMap<NodeId, Member>,
    removed: BTreeSet<NodeId>,
    term: u64,
}

impl Remains {
    /// Reads the head of a saved state.
    ///
    /// # Errors
    /// [`FoundError::Members`].
    pub fn of(head: &Head) -> Result<Self, FoundError> {
        let membership = codec::decode(&head.membership);
        let membership = membership.map_err(|_| FoundError::Members)?;
        let members = membership.nodes().map(|(id, node)| (*id, node.member.clone())).collect();
        Ok(Self { members, removed: wire::removed(&membership), term: head.last.term })
    }

    /// All that two saved states tell. Where both know a member, the later state counts, which is `self`.
    #[must_use]
    pub fn and(mut self, mut earlier: Self) -> Self {
        self.removed.append(&mut earlier.removed);
        for (id, member) in earlier.members {
            if !self.removed.contains(&id) {
                self.members.entry(id).or_insert(member);
            }
        }
        Self { term: self.term.max(earlier.term), ..self }
    }

    /// The members.
    pub fn members(&self) -> impl Iterator<Item = (NodeId, &Member)> {
        self.members.iter().map(|(id, member)| (*id, member))
    }

    /// The members, as the next life remembers them.
    pub fn former(&self) -> Vec<FormerMember> {
        let former = |(node, member): (NodeId, &Member)| FormerMember {
            node,
            peer_address: member.peer_address.as_str().into(),
        };
        self.members().map(former).collect()
    }

    /// The id of the first node of the next life.
    pub fn next_id(&self) -> NodeId {
        NodeId(self.ids_of_last_life().1.saturating_add(1))
    }

    /// The first and the last id of the life that has ended.
    fn ids_of_last_life(&self) -> (u64, u64) {
        let highest = self.members.keys().chain(&self.removed).max().map_or(1, |id| id.0.max(1));
        let before = (highest - 1) / IDS_OF_A_LIFE * IDS_OF_A_LIFE;
        (before + 1, before.saturating_add(IDS_OF_A_LIFE))
    }

    /// The ids that no node gets again: all that are known, and those that may have been given since.
    fn ids(&self) -> BTreeSet<NodeId> {
        let (first, last) = self.ids_of_last_life();
        let known = self.members.keys().chain(&self.removed).copied();
        known.chain((first..=last).map(NodeId)).collect()
    }
}

/// Makes the data directory of the first node of a life, durable on return, and answers the node's id.
///
/// The directory must be empty but for files that are no node's, such as a keyring. The barrier must be that of the
/// state.
///
/// # Errors
/// [`FoundError`] names the part that could not be made. The directory is of no use then.
pub fn found_node(
    dir: &Path,
    barrier: &Arc<Barrier>,
    state: &State,
    member: Member,
    remains: &Remains,
) -> Result<NodeId, FoundError> {
    let index = state.founding().ok_or(FoundError::NotFounded)?.index;
    let (cluster, node) = (barrier.cluster(), remains.next_id());
    let log = SegmentLog::open(&dir.join("log"), cluster, node)?;
    let (store, loaded) = SledStateStore::open(&dir.join("state"), barrier.clone())?;
    let mut owner = Claim::check(dir, cluster, node)?.settle(loaded.is_some())?;
    owner.note_level(state.level())?;

    let entry = Node { member, data: Some(owner.id()), removed: Arc::new(remains.ids()) };
    let membership = Membership::new(vec![BTreeSet::from([node])], BTreeMap::from([(node, entry)]));
    let membership = membership.map_err(|_| FoundError::Members)?;
    let last = LogId { term: remains.term.saturating_add(1), leader: node, index };
    let membership = codec::encode(&membership);
    store.checkpoint(None, state, Head { last, membership_log_id: Some(last), membership })?;
    log.purge(last)?;
    save_vote(&log, Vote { term: last.term, node, committed: false })?;
    Ok(node)
}

/// Writes a vote, and all that was given to the log before it.
fn save_vote(log: &SegmentLog, vote: Vote) -> io::Result<()> {
    let (done, saved) = mpsc::channel();
    log.save_vote(vote, Box::new(move |result| drop(done.send(result))));
    saved.recv().map_err(|_| io::Error::other("the log's writer has stopped"))?
}

#[cfg(test)]
mod tests {
    use super::*;

    fn remains(members: &[u64], removed: &[u64], term: u64) -> Remains {
        let member = |id: &u64| (NodeId(*id), Member { peer_address: format!("{id}:{term}"), ..Member::default() });
        Remains {
            members: members.iter().map(member).collect(),
            removed: removed.iter().copied().map(NodeId).collect(),
            term,
        }
    }

    #[test]
    fn a_life_begins_with_the_next_hundred_of_ids() {
        let cases: [(&[u64], &[u64], u64); 5] =
            [(&[], &[], 101), (&[1, 3], &[2], 101), (&[100], &[], 101), (&[102], &[1], 201), (&[7], &[350], 401)];
        for (members, removed, next) in cases {
            let remains = remains(members, removed, 1);
            assert_eq!(remains.next_id(), NodeId(next), "{members:?} {removed:?}");
            let ids = remains.ids();
            assert!(members.iter().chain(removed).all(|id| ids.contains(&NodeId(*id))));
            assert!(ids.contains(&NodeId(next - 1)) && !ids.contains(&NodeId(next)));
        }
    }

    #[test]
    fn two_saved_states_tell_of_all_nodes() {
        let both = remains(&[1, 4], &[2], 5).and(remains(&[1, 2, 3], &[], 9));
        assert_eq!(both.members().map(|(id, _)| id.0).collect::<Vec<_>>(), [1, 3, 4]);
        assert_eq!((both.members[&NodeId(1)].peer_address.as_str(), both.term), ("1:5", 9));
        assert_eq!(both.former().len(), 3);
    }
}
