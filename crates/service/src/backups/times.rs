//! The moments at which backups are wanted.
//!
//! They count from the last backup, by the clock of the leader that had it made. A moment far ahead of this leader's
//! clock comes from a wrong one, and keeps no backup from being made.

use std::time::Duration;

use rotation::{Invalid, Schedule};
use state::{BackupProgress, BackupSchedule, BackupTerms};
use types::Timestamp;

/// Greatest lead of a former leader's clock that is believed.
const AHEAD: Duration = Duration::from_mins(5);
/// Time from an attempt that has failed to the next one.
const RETRY_AFTER: Duration = Duration::from_mins(1);

/// The times of a schedule.
pub(super) struct Times {
    every: Option<Duration>,
    full: Option<Schedule>,
}

impl Times {
    /// Reads the times of terms.
    ///
    /// # Errors
    /// What is wrong with the expression.
    pub(super) fn of(terms: &BackupTerms) -> Result<Self, Invalid> {
        let full = terms.full.as_ref().map(|expression| Schedule::parse(expression, None)).transpose()?;
        Ok(Self { every: terms.every_seconds.map(Duration::from_secs), full })
    }

    pub(super) const fn is_never(&self) -> bool {
        self.every.is_none() && self.full.is_none()
    }

    /// The interval of increments, if there are any.
    pub(super) fn of_increments(&self) -> Option<Duration> {
        self.every.filter(|_| self.full.is_some())
    }

    /// The next time of day for a full backup after that moment.
    pub(super) fn next_full(&self, at: Timestamp) -> Option<Timestamp> {
        Some(self.full.as_ref()?.next_window(at)?.start)
    }

    /// The time of the next backup after one at that moment.
    fn after(&self, at: Timestamp) -> Option<Timestamp> {
        self.next_full(at).into_iter().chain(self.every.map(|every| at.plus(every))).min()
    }
}

/// Returns whether the next backup is to begin.
pub(super) fn is_due(schedule: &BackupSchedule, progress: Option<&BackupProgress>, now: Timestamp) -> bool {
    let Ok(times) = Times::of(&schedule.terms) else { return false };
    let failure = progress.and_then(|progress| progress.failure.as_ref());
    if failure.is_some_and(|failure| now.since(failure.at.min(now)) < RETRY_AFTER) {
        return false;
    }
    match progress.and_then(|progress| progress.last.as_ref()) {
        Some(last) if last.at.since(now) > AHEAD => true,
        Some(last) => times.after(last.at).is_some_and(|next| next <= now),
        // The operator sees soon whether it works.
        None => !times.is_never(),
    }
}

/// Returns whether two backups that were due are missing.
pub(super) fn is_overdue(schedule: &BackupSchedule, progress: Option<&BackupProgress>, now: Timestamp) -> bool {
    let Ok(times) = Times::of(&schedule.terms) else { return false };
    let last = progress.and_then(|progress| progress.last.as_ref()).map_or(schedule.at, |last| last.at);
    let second = times.after(last.min(now)).and_then(|first| times.after(first));
    second.is_some_and(|second| second <= now)
}

#[cfg(test)]
pub(super) mod tests {
    use state::{BackupFailure, MadeBackup};

    use super::*;

    pub(in crate::backups) const NOW: Timestamp = Timestamp::from_millis(1_700_000_000_000);

    pub(in crate::backups) fn before(minutes: u64) -> Timestamp {
        Timestamp::from_millis(NOW.as_millis() - minutes * 60_000)
    }

    pub(in crate::backups) fn schedule(every_seconds: Option<u64>, full: Option<&str>) -> BackupSchedule {
        let terms = BackupTerms {
            to: "/backup".into(),
            endpoint: None,
            region: None,
            authorities: None,
            credentials: None,
            full: full.map(Into::into),
            every_seconds,
            keep_seconds: 86_400,
        };
        BackupSchedule { terms, since: 1, at: before(60) }
    }

    fn progress(last: Option<Timestamp>, failed: Option<Timestamp>) -> BackupProgress {
        BackupProgress {
            last: last.map(|at| MadeBackup { name: "a".into(), index: 1, at, secrets: 1, bytes: 1 }),
            failure: failed.map(|at| BackupFailure { at, reason: "no".into() }),
            ..BackupProgress::default()
        }
    }

    #[test]
    fn a_backup_is_due_at_once_and_then_after_each_interval() {
        let schedule = schedule(Some(300), None);
        assert!(is_due(&schedule, None, NOW));
        for (last, failed, due, overdue) in [
            (Some(4), None, false, false),
            (Some(5), None, true, false),
            (Some(9), None, true, false),
            (Some(10), None, true, true),
            (Some(10), Some(0), false, true),
            (Some(10), Some(1), true, true),
            (None, Some(0), false, true),
        ] {
            let progress = progress(last.map(before), failed.map(before));
            let found = (is_due(&schedule, Some(&progress), NOW), is_overdue(&schedule, Some(&progress), NOW));
            assert_eq!(found, (due, overdue), "{last:?}, {failed:?}");
        }
    }

    #[test]
    fn times_of_day_count_beside_intervals() {
        // NOW is 22:13 UTC.
        let daily = schedule(None, Some("cron(0 22 * * ? *)"));
        let at = |minutes| progress(Some(before(minutes)), None);
        assert!(!is_due(&daily, Some(&at(13)), NOW));
        assert!(is_due(&daily, Some(&at(14)), NOW));
        assert!(!is_overdue(&daily, Some(&at(14)), NOW));
        assert!(is_overdue(&daily, Some(&at(24 * 60 + 14)), NOW));
        let both = schedule(Some(86_400), Some("cron(0 22 * * ? *)"));
        assert!(is_due(&both, Some(&at(14)), NOW));
    }

    #[test]
    fn a_clock_that_was_far_ahead_keeps_no_backup_from_being_made() {
        let schedule = schedule(Some(300), None);
        let ahead = |by| progress(Some(NOW.plus(by)), None);
        assert!(is_due(&schedule, Some(&ahead(Duration::from_hours(24))), NOW));
        assert!(!is_due(&schedule, Some(&ahead(Duration::from_secs(1))), NOW));
        assert!(!is_overdue(&schedule, Some(&ahead(Duration::from_hours(24))), NOW));
    }
}
