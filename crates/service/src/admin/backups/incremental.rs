//! The choice between a full backup and an increment.
//!
//! A schedule with times of day and an interval has full backups at those times, and increments between them. Only the
//! leader's memory has the last full backup, so each new leader begins with one.

use std::time::Duration;

use ::backup_store::{BackupName, Found, Stored};
use consensus::{MadeBy, Series};
use state::BackupSchedule;
use types::{NodeId, Timestamp};

use super::schedule::Times;

/// Time for which a node remembers a full backup beyond two intervals: for the backup itself, and for a late leader.
const GRACE: Duration = Duration::from_mins(10);

/// The full backup that increments are made to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct LastFull {
    name: BackupName,
    maker: NodeId,
    at: Timestamp,
    bytes: u64,
    /// [`BackupSchedule::since`] of its schedule.
    schedule: u64,
}

impl LastFull {
    /// Tells whether a file in the place is this backup, and whole.
    pub(super) fn is(&self, found: &Found) -> bool {
        found.name == self.name && found.is_whole
    }

    /// The full backup that counts once another backup was stored. There is none after an increment of more than half
    /// its size: further ones would save little, and the node that makes them holds all those changes in memory.
    pub(super) fn after(
        before: Option<Self>,
        stored: &Stored,
        maker: NodeId,
        schedule: &BackupSchedule,
        at: Timestamp,
    ) -> Option<Self> {
        let bytes = stored.sum.bytes;
        match stored.name.since {
            None => Some(Self { name: stored.name.clone(), maker, at, bytes, schedule: schedule.since }),
            Some(_) => before.filter(|full| bytes <= full.bytes / 2),
        }
    }
}

/// The part of the next backup in its series.
pub(super) fn series(schedule: &BackupSchedule, full: Option<&LastFull>, now: Timestamp) -> Series {
    let Ok(times) = Times::of(&schedule.terms) else { return Series::default() };
    let Some(every) = times.of_increments() else { return Series::default() };
    let is_current = |full: &&LastFull| {
        full.schedule == schedule.since && times.next_full(full.at.min(now)).is_none_or(|next| now < next)
    };
    let since = full.filter(is_current).map(|full| MadeBy { node: full.maker, index: full.name.index });
    Series { since, remember: every.saturating_mul(2).saturating_add(GRACE) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::admin::backups::schedule::tests::{NOW, before, schedule};

    #[test]
    fn increments_come_between_the_times_of_full_backups() {
        // NOW is 22:13 UTC.
        let both = schedule(Some(300), Some("cron(0 22 * * ? *)"));
        let name = BackupName::parse("conclave-7f0c1c9e-e1-i7.backup").unwrap();
        let full = LastFull { name, maker: NodeId(2), at: before(10), bytes: 1, schedule: both.since };
        let since = |full: &LastFull| series(&both, Some(full), NOW).since;
        assert_eq!(since(&full), Some(MadeBy { node: NodeId(2), index: 7 }));
        assert_eq!(since(&LastFull { at: before(15), ..full.clone() }), None);
        assert_eq!(since(&LastFull { schedule: both.since + 1, ..full.clone() }), None);
        assert_eq!(series(&both, None, NOW), Series { since: None, remember: Duration::from_mins(20) });
        for only_full in [schedule(Some(300), None), schedule(None, Some("cron(0 22 * * ? *)"))] {
            assert_eq!(series(&only_full, Some(&full), NOW), Series::default());
        }
    }
}
