//! Chooses between a full and an incremental backup.
//!
//! A schedule with both a cron expression and an interval takes full backups at the cron times and incremental backups
//! in between. The last full backup is tracked only in the leader's memory, so every new leader starts with a full
//! backup.

use std::time::Duration;

use ::backup_store::{BackupInfo, BackupName, StoredBackup};
use consensus::{BackupBase, Series};
use state::BackupSchedule;
use types::{NodeId, Timestamp};

use super::schedule::{Times, is_future_dated};

/// How long a node remembers a full backup, in addition to two backup intervals. Allows for the duration of the backup
/// and for delays on the leader.
const GRACE: Duration = Duration::from_mins(10);

/// The full backup that incremental backups are based on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct LastFull {
    name: BackupName,
    source_node: NodeId,
    at: Timestamp,
    bytes: u64,
    /// The [`BackupSchedule::since`] of the schedule that created it.
    schedule: u64,
}

impl LastFull {
    /// Returns whether `found` is a complete copy of this backup.
    pub(super) fn is(&self, found: &BackupInfo) -> bool {
        found.name == self.name && found.is_whole
    }

    /// Returns the base for the next incremental backup after `stored`.
    ///
    /// Returns `None` once an incremental backup exceeds half the size of its base: further incremental backups would
    /// save little space, and the node that creates them holds all those changes in memory.
    pub(super) fn after(
        before: Option<Self>,
        stored: &StoredBackup,
        source_node: NodeId,
        schedule: &BackupSchedule,
        at: Timestamp,
    ) -> Option<Self> {
        let bytes = stored.sum.bytes;
        match stored.name.since {
            None => Some(Self { name: stored.name.clone(), source_node, at, bytes, schedule: schedule.since }),
            Some(_) => before.filter(|full| bytes <= full.bytes / 2),
        }
    }
}

/// Decides whether the next backup is full or incremental, and how long its base must be remembered.
pub(super) fn series(schedule: &BackupSchedule, full: Option<&LastFull>, now: Timestamp) -> Series {
    let Ok(times) = Times::of(&schedule.settings) else { return Series::default() };
    let Some(every) = times.incremental_interval() else { return Series::default() };
    let is_current = |full: &&LastFull| {
        full.schedule == schedule.since
            && !is_future_dated(full.at, now)
            && times.next_full(full.at.min(now)).is_none_or(|next| now < next)
    };
    let since = full.filter(is_current).map(|full| BackupBase { node: full.source_node, index: full.name.index });
    Series { since, remember: every.saturating_mul(2).saturating_add(GRACE) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::admin::backups::schedule::tests::{NOW, before, schedule};

    #[test]
    fn incrementals_run_between_full_backups() {
        // NOW is 22:13 UTC.
        let both = schedule(Some(300), Some("cron(0 22 * * ? *)"));
        let name = BackupName::parse("conclave-7f0c1c9e-e1-i7.backup").unwrap();
        let full = LastFull { name, source_node: NodeId(2), at: before(10), bytes: 1, schedule: both.since };
        let since = |full: &LastFull| series(&both, Some(full), NOW).since;
        assert_eq!(since(&full), Some(BackupBase { node: NodeId(2), index: 7 }));
        assert_eq!(since(&LastFull { at: before(15), ..full.clone() }), None);
        assert_eq!(since(&LastFull { at: NOW.plus(Duration::from_hours(48)), ..full.clone() }), None);
        assert_eq!(since(&LastFull { schedule: both.since + 1, ..full.clone() }), None);
        assert_eq!(series(&both, None, NOW), Series { since: None, remember: Duration::from_mins(20) });
        for only_full in [schedule(Some(300), None), schedule(None, Some("cron(0 22 * * ? *)"))] {
            assert_eq!(series(&only_full, Some(&full), NOW), Series::default());
        }
    }
}
