//! The founding of a cluster from a saved state: a new life with the same id, ARNs and clients.
//!
//! Nodes and sessions of the life before have the same keys, and must have no part in the new one. So each founding
//! counts one epoch further and draws a lineage, which all calls between nodes and all session tokens name. A cluster
//! that lives as it was started has neither, since releases before the second level know nothing of them.
//!
//! The log goes on far behind everything that was ever in it. What remembers a log index stays older than the founding:
//! a session is void if its principal's sessions were ended later.
//!
//! After a founding the cluster is held: databases may have newer passwords than its secrets, and the time for which it
//! was away may have ended many deletion windows. No rotation begins and nothing due is removed before [`Resume`].

use std::sync::Arc;

use types::{NodeId, Timestamp};

use crate::cluster::keyring::Keyring;
use crate::cluster::level::Level;
use crate::outcome::{Applied, Outcome, Refusal};
use crate::proposal_results::Proposals;
use crate::secrets::change_history::Changes;
use crate::state::State;
use crate::store::table::{Check, Stored, Table, ensure};

/// Log indexes of one life: the next one begins at a multiple of it. No cluster writes as many entries that no backup
/// knows of.
const INDEXES_OF_A_LIFE: u64 = 1 << 40;
/// The level that came with foundings.
const SINCE: Level = Level(2);
/// The first level that stores [`Founding::ancestors`].
const ANCESTORS_SINCE: Level = Level(3);
/// Maximum length of [`Founding::ancestors`]. The oldest ones are dropped.
const MAX_ANCESTORS: usize = 1_000;

/// One life of a cluster, by an id that was drawn at its founding.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Lineage(pub [u8; 16]);

drawn_id!(Lineage);

/// Facts about the last founding.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Founding {
    /// Number of the cluster's life: 2 after its first founding from a saved state.
    pub epoch: u64,
    /// Id of that life.
    pub lineage: Lineage,
    /// The log index at which it began.
    pub index: u64,
    /// The life that the state was saved in; absent for the one that the cluster was started with.
    pub parent: Option<Lineage>,
    /// The log index of the saved state.
    pub parent_index: u64,
    /// Time of the founding, by the clock of the machine where it was done.
    pub at: Timestamp,
    /// True until an operator has the cluster resume its rotations and deletions.
    pub held: bool,
    /// Members of the life before, which are told that it has ended.
    pub former: Vec<FormerMember>,
    /// The epochs before the parent, the most recent first. Incomplete if the cluster has been at level 2 since.
    pub ancestors: Vec<Ancestor>,
}

/// An earlier epoch that a state descends from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ancestor {
    /// Absent for the first epoch.
    pub lineage: Option<Lineage>,
    /// The log index of the backup that was restored. Later entries of that epoch were lost.
    pub index: u64,
}

/// A member of an earlier life.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FormerMember {
    /// The node.
    pub node: NodeId,
    /// Address that the node took calls of other nodes at.
    pub peer_address: Arc<str>,
}

/// Circumstances of a founding. Whatever is left of the cluster counts, such as backups that are newer than the state.
#[derive(Clone, Debug)]
pub struct Found {
    /// Drawn for the new life.
    pub lineage: Lineage,
    /// The time.
    pub at: Timestamp,
    /// The log index of the saved state.
    pub from_index: u64,
    /// The highest epoch that is known.
    pub last_epoch: u64,
    /// The highest log index that is known.
    pub last_index: u64,
    /// The highest level that is known.
    pub level: Level,
    /// Members of the life before; none for a cluster that leaves them alone.
    pub former: Vec<FormerMember>,
    /// The keyring under the root key, and its terms for nodes that have an older one. See [`Keyring`].
    pub keyring: Option<(Sealed, Sealed)>,
}

/// Bytes that only a key opens.
type Sealed = Arc<[u8]>;

/// The end of the hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Resume {
    /// The epoch that the hold is of; another one means Conflict.
    pub epoch: u64,
}

impl State {
    /// Facts about the last founding; `None` while the cluster lives as it was started.
    pub const fn founding(&self) -> Option<&Arc<Founding>> {
        self.founding.as_ref()
    }

    /// Number of the cluster's life.
    pub fn epoch(&self) -> u64 {
        self.founding.as_ref().map_or(1, |founding| founding.epoch)
    }

    /// Id of the cluster's life; `None` while it lives as it was started.
    pub fn lineage(&self) -> Option<Lineage> {
        self.founding.as_ref().map(|founding| founding.lineage)
    }

    /// Returns whether rotations and deletions wait for an operator.
    pub fn is_held(&self) -> bool {
        self.founding.as_ref().is_some_and(|founding| founding.held)
    }

    /// Returns whether this state descends from the state at `index` of `lineage`, across any number of restores.
    /// Returns `None` if the recorded ancestry does not reach back far enough to decide.
    pub fn descends_from(&self, lineage: Option<Lineage>, index: u64) -> Option<bool> {
        if self.lineage() == lineage {
            return Some(true);
        }
        if let Some(ancestor) = self.ancestry().find(|ancestor| ancestor.lineage == lineage) {
            return Some(index <= ancestor.index);
        }
        let reaches_first_epoch = self.ancestry().last().is_none_or(|oldest| oldest.lineage.is_none());
        reaches_first_epoch.then_some(false)
    }

    /// The parent epoch and its ancestors, the most recent first.
    fn ancestry(&self) -> impl Iterator<Item = Ancestor> {
        self.founding.iter().flat_map(|founding| {
            let parent = Ancestor { lineage: founding.parent, index: founding.parent_index };
            std::iter::once(parent).chain(founding.ancestors.iter().copied())
        })
    }

    /// Drops the ancestors if `level` cannot store them.
    pub(crate) fn downgrade_founding(&mut self, level: Level) {
        let is_affected = |founding: &Founding| level < ANCESTORS_SINCE && !founding.ancestors.is_empty();
        if let Some(founding) = self.founding.as_mut().filter(|founding| is_affected(founding)) {
            Arc::make_mut(founding).ancestors.clear();
        }
    }

    /// Makes the state that a new life begins with, at the log index of its [`Founding`]. `None` for a state without a
    /// cluster.
    #[must_use]
    pub fn found(mut self, found: Found) -> Option<Self> {
        let Found { lineage, at, from_index, last_epoch, last_index, level, former, keyring } = found;
        self.cluster.as_ref()?;
        let epoch = last_epoch.max(self.epoch()).saturating_add(1);
        let last_index = last_index.max(from_index).max(self.last_index());
        let index = (last_index | (INDEXES_OF_A_LIFE - 1)).saturating_add(1);
        self.proposals = Proposals { forgotten_through: index, ..Proposals::default() };
        (self.boots, self.certificates) = (Table::default(), Table::default());
        self.changes = Changes::default();
        self.take_level(level.max(self.level()).max(SINCE), false);
        self.keyring = keyring.map(|(sealed, terms)| {
            let (revision, retired_at) =
                self.keyring.as_ref().map_or((0, 0), |before| (before.revision, before.retired_at));
            let revision = revision.saturating_add(1);
            Arc::new(Keyring { revision, sealed, terms, at: self.time, index, retired_at })
        });
        let (parent, parent_index) = (self.lineage(), from_index);
        let ancestors = self.ancestry().take(MAX_ANCESTORS).collect();
        let founding = Founding { epoch, lineage, index, parent, parent_index, at, held: true, former, ancestors };
        self.founding = Some(Arc::new(founding));
        self.downgrade_founding(self.level());
        Some(self)
    }

    /// The last log index that the state itself knows of.
    pub(crate) fn last_index(&self) -> u64 {
        let applied = self.proposals.by_index.get_max().map_or(0, |(index, _)| *index);
        let founded = self.founding.as_ref().map_or(0, |founding| founding.index);
        applied.max(founded).max(self.proposals.forgotten_through)
    }

    pub(crate) fn end_hold(&mut self, command: &Resume) -> Outcome {
        let founding = self.founding.as_mut().filter(|founding| founding.epoch == command.epoch);
        Arc::make_mut(founding.ok_or(Refusal::Conflict)?).held = false;
        Ok(Applied::BootNoted)
    }
}

impl Stored for Founding {
    type Key = ();

    fn key(&self) {}

    fn level(&self) -> Level {
        SINCE
    }

    fn check(&self, state: &State) -> Check {
        ensure(self.epoch > 1, "is of the life that a cluster is started with")?;
        ensure(self.index <= state.proposals.forgotten_through, "is behind what was forgotten")
    }
}
