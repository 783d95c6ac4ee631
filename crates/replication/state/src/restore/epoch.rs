//! Bootstrapping a cluster from a backup, which starts a new epoch with the same cluster ID, ARNs and clients.
//!
//! Nodes and sessions from the previous epoch hold the same keys and must be fenced off. Each restore therefore
//! increments the epoch and generates a lineage ID, which every peer RPC and session token carries. A cluster that was
//! never restored has neither, because releases before level 2 do not support them.
//!
//! The log resumes at an index far above any that was used before. Every stored log index therefore predates the
//! restore, which matters because a session is invalid if its principal's sessions were revoked at a later index.
//!
//! A restored cluster starts out paused: databases may have newer passwords than the restored secrets, and many
//! deletion windows may have expired during the outage. No rotation starts and no scheduled deletion runs until
//! [`Resume`]. [`State::check_effect`] lists what else waits.

use std::sync::Arc;

use types::{NodeId, Timestamp};

use crate::cluster::keyring::Keyring;
use crate::cluster::level::Level;
use crate::outcome::{Applied, Outcome, Refusal};
use crate::proposal_results::Proposals;
use crate::restore::effects::Effect;
use crate::secrets::change_history::ChangeHistory;
use crate::state::State;
use crate::store::table::{Check, Stored, Table, ensure};

/// The number of log indexes reserved for an epoch. The next epoch's range starts at a multiple of this number. No
/// cluster writes half as many entries after its last backup.
pub const INDEXES_PER_EPOCH: u64 = 1 << 40;
/// The level that introduced restores.
const SINCE: Level = Level(2);
/// The first level that stores [`LastRestore::ancestors`].
const ANCESTORS_SINCE: Level = Level(3);
/// The first level that stores [`LastRestore::drill`] and [`LastRestore::recovered`].
const DRILLS_SINCE: Level = Level(4);
/// The first level that stores [`LastRestore::known_backups`].
const KNOWN_BACKUPS_SINCE: Level = Level(4);
/// Maximum length of [`LastRestore::ancestors`] and [`LastRestore::known_backups`]. The oldest ones are dropped.
const MAX_ANCESTORS: usize = 1_000;

/// A random ID for one epoch of a cluster, generated during the restore.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Lineage(pub [u8; 16]);

random_id!(Lineage);

impl Lineage {
    /// Returns where the epoch starts within its range of log indexes. Backups are named after their epoch and index, so
    /// two restores of one backup would overwrite each other's files if they started at the same index.
    fn index_offset(self) -> u64 {
        let [a, b, c, d, ..] = self.0;
        u64::from(u32::from_be_bytes([a, b, c, d])) * (INDEXES_PER_EPOCH >> 33)
    }
}

/// The record of the most recent restore.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LastRestore {
    /// The current epoch: 2 after the first restore.
    pub epoch: u64,
    /// The ID of the current epoch.
    pub lineage: Lineage,
    /// The log index at which the epoch started.
    pub index: u64,
    /// The lineage in which the backup was taken. `None` for the first epoch.
    pub parent: Option<Lineage>,
    /// The log index of the restored backup.
    pub parent_index: u64,
    /// The time of the restore, according to the clock of the machine that performed it.
    pub at: Timestamp,
    /// True until an operator resumes rotations and scheduled deletions.
    pub held: bool,
    /// The members of the previous epoch. They are notified that it has been superseded.
    pub former: Vec<FormerMember>,
    /// The epochs before the parent, most recent first. Incomplete if the cluster has since run at level 2, which
    /// cannot store them.
    pub ancestors: Vec<Ancestor>,
    /// True for a restore drill. Every later epoch inherits this, and it blocks a downgrade.
    pub drill: bool,
    /// True if the epoch continues from a surviving node of a cluster that was allowed to take backups. Below level 4,
    /// a recovery is recorded as a restore.
    pub recovered: bool,
    /// The newest backup of each history that the restore found. Empty after a recovery, and below level 4.
    pub known_backups: Vec<Ancestor>,
}

impl LastRestore {
    /// Returns the parent epoch and its ancestors, most recent first.
    pub fn ancestry(&self) -> impl Iterator<Item = Ancestor> {
        let parent = Ancestor { lineage: self.parent, index: self.parent_index };
        std::iter::once(parent).chain(self.ancestors.iter().copied())
    }
}

/// An earlier epoch that a state descends from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ancestor {
    /// Absent for the first epoch.
    pub lineage: Option<Lineage>,
    /// The log index of the backup that was restored. Later entries of that epoch were lost.
    pub index: u64,
}

/// A member of the previous epoch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FormerMember {
    pub node: NodeId,
    /// The address on which the node accepted peer connections.
    pub peer_address: Arc<str>,
}

/// The parameters of a restore. They are derived from all surviving data of the cluster, including backups newer than
/// the restored one.
#[derive(Clone, Debug)]
pub struct RestoreParams {
    /// Generated for the new epoch.
    pub lineage: Lineage,
    pub at: Timestamp,
    /// The log index of the restored backup.
    pub from_index: u64,
    /// The highest known epoch.
    pub last_epoch: u64,
    /// The highest known log index.
    pub last_index: u64,
    /// The highest known level. The new epoch starts at it, but not below [`Level::FLOOR`].
    pub level: Level,
    /// The members of the previous epoch. Empty if the new cluster must not contact them.
    pub former: Vec<FormerMember>,
    /// The keyring encrypted under the root key, and its barrier key terms for nodes that have an older keyring. See
    /// [`Keyring`].
    pub keyring: Option<(Sealed, Sealed)>,
}

/// Ciphertext.
type Sealed = Arc<[u8]>;

/// Resumes rotations and scheduled deletions after a restore.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Resume {
    /// Must be the current epoch, or the command fails with `Conflict`.
    pub epoch: u64,
}

impl State {
    /// Returns the record of the most recent restore, or `None` if the cluster was never restored.
    pub const fn last_restore(&self) -> Option<&Arc<LastRestore>> {
        self.last_restore.as_ref()
    }

    /// Returns the current epoch, which starts at 1.
    pub fn epoch(&self) -> u64 {
        self.last_restore.as_ref().map_or(1, |restore| restore.epoch)
    }

    /// Returns the ID of the current epoch, or `None` if the cluster was never restored.
    pub fn lineage(&self) -> Option<Lineage> {
        self.last_restore.as_ref().map(|restore| restore.lineage)
    }

    /// Returns `true` if rotations and scheduled deletions are paused until an operator resumes them.
    pub fn is_paused_after_restore(&self) -> bool {
        self.last_restore.as_ref().is_some_and(|restore| restore.held)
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

    fn ancestry(&self) -> impl Iterator<Item = Ancestor> {
        self.last_restore.iter().flat_map(|restore| restore.ancestry())
    }

    /// Sets [`LastRestore::known_backups`] in the result of [`Self::start_epoch`].
    #[must_use]
    pub fn with_known_backups(mut self, newest_first: &[Ancestor]) -> Self {
        if let Some(restore) = &mut self.last_restore {
            Arc::make_mut(restore).known_backups = newest_first.iter().copied().take(MAX_ANCESTORS).collect();
        }
        self
    }

    /// Drops the fields that `level` cannot store.
    pub(crate) fn downgrade_last_restore(&mut self, level: Level) {
        let is_affected = |restore: &LastRestore| level < ANCESTORS_SINCE && !restore.ancestors.is_empty();
        if let Some(restore) = self.last_restore.as_mut().filter(|restore| is_affected(restore)) {
            Arc::make_mut(restore).ancestors.clear();
        }
        if let Some(restore) = self.last_restore.as_mut().filter(|restore| level < DRILLS_SINCE && restore.recovered) {
            Arc::make_mut(restore).recovered = false;
        }
        let is_affected = |restore: &LastRestore| level < KNOWN_BACKUPS_SINCE && !restore.known_backups.is_empty();
        if let Some(restore) = self.last_restore.as_mut().filter(|restore| is_affected(restore)) {
            Arc::make_mut(restore).known_backups.clear();
        }
    }

    /// Returns the initial state of a new epoch, which starts at the log index in its [`LastRestore`]. Returns `None`
    /// if the state was never bootstrapped.
    #[must_use]
    pub fn start_epoch(mut self, found: RestoreParams) -> Option<Self> {
        let RestoreParams { lineage, at, from_index, last_epoch, last_index, level, former, keyring } = found;
        self.cluster.as_ref()?;
        let epoch = last_epoch.max(self.epoch()).saturating_add(1);
        let last_index = last_index.max(from_index).max(self.last_index());
        let index = (last_index | (INDEXES_PER_EPOCH - 1)).saturating_add(1 + lineage.index_offset());
        self.proposals = Proposals { forgotten_through: index, ..Proposals::default() };
        self.boots = Table::default();
        self.certificates = Table::default();
        // A token may have been revoked or used after the state was saved.
        self.joins = Table::default();
        self.changes = ChangeHistory::default();
        self.store_level(level.max(self.level()).max(Level::FLOOR), false);
        self.keyring = keyring.map(|(sealed, terms)| {
            let (revision, retired_at) =
                self.keyring.as_ref().map_or((0, 0), |before| (before.revision, before.retired_at));
            let revision = revision.saturating_add(1);
            let token_revocation = self.token_revocation();
            Arc::new(Keyring { revision, sealed, terms, at: self.time, index, retired_at, token_revocation })
        });
        let parent = self.lineage();
        let parent_index = from_index;
        let ancestors = self.ancestry().take(MAX_ANCESTORS).collect();
        let former = if self.allows(Effect::Fencing) { former } else { Vec::new() };
        let restore = LastRestore {
            epoch,
            lineage,
            index,
            parent,
            parent_index,
            at,
            held: true,
            former,
            ancestors,
            drill: self.is_drill(),
            recovered: false,
            known_backups: Vec::new(),
        };
        self.last_restore = Some(Arc::new(restore));
        // They may have been cancelled after the backup, and may be due by now.
        self.cancel_reductions();
        Some(self)
    }

    /// Like [`Self::start_epoch`], for a drill.
    #[must_use]
    pub fn start_drill(self, params: RestoreParams) -> Option<Self> {
        let mut state = self.start_epoch(RestoreParams { former: Vec::new(), ..params })?;
        Arc::make_mut(state.last_restore.as_mut()?).drill = true;
        // Production's clients trust the drill's CA, so only the name keeps them from accepting its nodes.
        state.forget_shared_hosts();
        state.forget_trusted_proxies();
        Some(state)
    }

    /// Like [`Self::start_epoch`], for a recovery from a surviving node.
    #[must_use]
    pub fn start_recovered_epoch(self, params: RestoreParams) -> Option<Self> {
        let recovered = self.allows(Effect::ScheduledBackup);
        let mut state = self.start_epoch(params)?;
        Arc::make_mut(state.last_restore.as_mut()?).recovered = recovered;
        Some(state)
    }

    /// Returns the highest log index that is recorded in the state itself.
    pub(crate) fn last_index(&self) -> u64 {
        let applied = self.proposals.by_index.get_max().map_or(0, |(index, _)| *index);
        let restored_at = self.last_restore.as_ref().map_or(0, |restore| restore.index);
        applied.max(restored_at).max(self.proposals.forgotten_through)
    }

    pub(crate) fn resume_after_restore(&mut self, command: &Resume) -> Outcome {
        let restore = self.last_restore.as_mut().filter(|restore| restore.epoch == command.epoch);
        Arc::make_mut(restore.ok_or(Refusal::Conflict)?).held = false;
        Ok(Applied::BootNoted)
    }
}

impl Stored for LastRestore {
    type Key = ();

    fn key(&self) {}

    fn level(&self) -> Level {
        if self.drill { DRILLS_SINCE } else { SINCE }
    }

    fn check(&self, state: &State) -> Check {
        ensure(self.epoch > 1, "belongs to the first epoch, which has no restore record")?;
        ensure(
            self.index <= state.proposals.forgotten_through,
            "has a log index above the eviction threshold for proposal results",
        )
    }
}
