//! Tells a cluster's own backups from those of a fork.
//!
//! Every restore or recovery starts a history with a random ID. The original cluster may live on, and one backup may be
//! restored twice, so histories form a tree. A higher epoch therefore does not mean newer data.

use std::iter;
use std::sync::Arc;

use state::{Ancestor, LastRestore, Lineage, State};
use types::ClusterId;

use crate::file_name::BackupName;
use crate::listing::BackupInfo;

/// The path through the tree that leads to one state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct History {
    pub(crate) cluster: ClusterId,
    last_restore: Option<Arc<LastRestore>>,
}

/// How a backup relates to a [`History`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Relation {
    /// The history contains every change in the backup.
    Own,
    /// The history was started in order to replace the backup's, and lacks some of its changes.
    Abandoned,
    /// The backup has changes that nobody has decided to give up. Either side may be the production cluster.
    Fork,
}

impl History {
    pub fn of(state: &State, cluster: ClusterId) -> Self {
        Self { cluster, last_restore: state.last_restore().cloned() }
    }

    pub fn relation(&self, backup: &BackupInfo) -> Relation {
        let covers = |end: Ancestor| end.lineage == backup.lineage() && backup.name.index <= end.index;
        if self.path().any(covers) {
            return Relation::Own;
        }
        let Some(restore) = self.last_restore.as_ref().filter(|restore| backup.name.epoch < restore.epoch) else {
            return Relation::Fork;
        };
        // Only the dates can decide if the restore has no record of what it saw, or the disk was rescued afterwards.
        let is_judged_by_date = restore.known_backups.is_empty() || backup.is_rescued();
        let was_known = restore.known_backups.iter().copied().any(covers);
        if was_known || is_judged_by_date && backup.at <= restore.at { Relation::Abandoned } else { Relation::Fork }
    }

    /// Returns whether a backup may stand for this history at the time when it was taken. That includes the changes
    /// that a later restore rolled back.
    pub fn can_select(&self, backup: &BackupInfo) -> bool {
        self.relation(backup) != Relation::Fork && self.may_include(|lineage| lineage == backup.cluster_epoch.lineage)
    }

    /// Returns whether `is_wanted` accepts the lineage of this history or of an ancestor. Also returns `true` if some
    /// ancestors are unknown.
    pub fn may_include(&self, is_wanted: impl Fn([u8; 16]) -> bool) -> bool {
        self.path().all(|end| end.lineage.is_some())
            || self.path().any(|end| is_wanted(end.lineage.map_or(self.cluster.0, |lineage| lineage.0)))
    }

    /// Returns the newest backup of each fork among `backups`, which must be sorted from oldest to newest.
    pub fn forks<'a>(&self, backups: &'a [BackupInfo]) -> Vec<&'a BackupInfo> {
        newest_of_each_history(backups.iter().filter(|backup| self.relation(backup) == Relation::Fork))
    }

    pub(crate) fn lineage(&self) -> Option<Lineage> {
        self.last_restore.as_ref().map(|restore| restore.lineage)
    }

    fn path(&self) -> impl Iterator<Item = Ancestor> {
        let current = Ancestor { lineage: self.lineage(), index: u64::MAX };
        iter::once(current).chain(self.last_restore.iter().flat_map(|restore| restore.ancestry()))
    }
}

impl BackupInfo {
    /// Returns the short ID by which operators select the backup's history. A first history has the cluster's ID.
    pub fn history_id(&self) -> String {
        BackupName::short(ClusterId(self.cluster_epoch.lineage))
    }

    /// Returns the full ID of the backup's history, or `None` for a cluster's first one.
    pub fn lineage(&self) -> Option<Lineage> {
        (self.cluster_epoch.lineage != self.cluster.0).then_some(Lineage(self.cluster_epoch.lineage))
    }
}

/// Returns the last backup of each history, in reverse order.
pub fn newest_of_each_history<'a>(backups: impl DoubleEndedIterator<Item = &'a BackupInfo>) -> Vec<&'a BackupInfo> {
    let mut seen = std::collections::BTreeSet::new();
    backups.rev().filter(|backup| seen.insert(backup.cluster_epoch)).collect()
}
