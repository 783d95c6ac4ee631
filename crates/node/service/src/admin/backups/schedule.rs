//! Decides when scheduled backups are due.
//!
//! Times are measured from the last backup, by the clock of the leader that took it. A timestamp far ahead of the
//! current leader's clock is assumed to be wrong and does not delay backups.

use std::time::Duration;

use ::backup_store::provider_id;
use key_service::Keyring;
use rotation::{InvalidTimetable, Schedule, Timetable};
use state::{BackupProgress, BackupSchedule, BackupSettings, State};
use types::Timestamp;

/// How far ahead a former leader's clock may be and still be trusted.
const MAX_CLOCK_SKEW: Duration = Duration::from_mins(5);
/// Delay before a failed backup is retried.
const RETRY_AFTER: Duration = Duration::from_mins(1);

/// A schedule's parsed interval and cron expression.
pub(super) struct Times {
    every: Option<Duration>,
    full: Option<Full>,
}

/// The cron expression for full backups.
enum Full {
    /// An expression that is also valid for rotations. Nodes at cluster version 2 can parse only these.
    Basic(Schedule),
    Extended(Timetable),
}

impl Full {
    fn parse(expression: &str) -> Result<Self, InvalidTimetable> {
        Schedule::parse(expression, None).map(Self::Basic).or_else(|_| Timetable::parse(expression).map(Self::Extended))
    }
}

impl Times {
    /// Parses a schedule's interval and cron expression.
    pub(super) fn of(settings: &BackupSettings) -> Result<Self, InvalidTimetable> {
        let full = settings.full.as_deref().map(Full::parse).transpose()?;
        Ok(Self { every: settings.every_seconds.map(Duration::from_secs), full })
    }

    pub(super) const fn is_never(&self) -> bool {
        self.every.is_none() && self.full.is_none()
    }

    /// See [`BackupSettings::extended_cron`].
    pub(super) const fn has_extended_cron(&self) -> bool {
        matches!(self.full, Some(Full::Extended(_)))
    }

    /// Returns the interval between incremental backups, if the schedule has any.
    pub(super) fn incremental_interval(&self) -> Option<Duration> {
        self.every.filter(|_| self.full.is_some())
    }

    /// Returns the time of the first full backup after `at`.
    pub(super) fn next_full(&self, at: Timestamp) -> Option<Timestamp> {
        match self.full.as_ref()? {
            Full::Basic(schedule) => Some(schedule.next_window(at)?.start),
            Full::Extended(timetable) => timetable.next_after(at),
        }
    }

    /// Returns when the next backup is due after one taken at `at`.
    fn after(&self, at: Timestamp) -> Option<Timestamp> {
        self.next_full(at).into_iter().chain(self.every.map(|every| at.plus(every))).min()
    }
}

/// Returns whether a backup should start now.
pub(super) fn is_due(schedule: &BackupSchedule, progress: Option<&BackupProgress>, now: Timestamp) -> bool {
    let Ok(times) = Times::of(&schedule.settings) else { return false };
    if has_just_failed(progress, now) {
        return false;
    }
    match progress.and_then(|progress| progress.last.as_ref()) {
        Some(last) if is_future_dated(last.at, now) => true,
        Some(last) => times.after(last.at).is_some_and(|next| next <= now),
        // Take the first backup immediately, so that the operator sees whether the schedule works.
        None => !times.is_never(),
    }
}

/// Returns whether a backup is due early, because the last one predates a restore or a recovery. Until it is taken,
/// the new epoch's only node holds the only copy of its data, and another restore would reuse the epoch's number.
pub(super) fn is_due_for_new_epoch(state: &State, now: Timestamp) -> bool {
    let (Some(epoch), Some(progress)) = (state.last_restore(), state.backup_progress()) else { return false };
    progress.last.as_ref().is_some_and(|last| last.index < epoch.index) && !has_just_failed(Some(progress), now)
}

/// Returns whether a backup is due early, because a new root key provider cannot decrypt the last one.
pub(super) fn is_due_for_new_provider(state: &State, now: Timestamp) -> bool {
    let (Some(keyring), Some(progress)) = (state.keyring(), state.backup_progress()) else { return false };
    if progress.last.as_ref().is_none_or(|last| last.index >= keyring.index) || has_just_failed(Some(progress), now) {
        return false;
    }
    // If the keyring cannot be decoded, let the backup fail and report the error.
    let Ok(keyring) = Keyring::decode(&keyring.sealed) else { return true };
    let opens_last =
        |id: &str| progress.kept.last().is_some_and(|retained| retained.providers.iter().any(|own| &**own == id));
    !keyring.providers().all(|name| opens_last(&provider_id(name)))
}

/// Returns whether the keys of audit records that a restore omitted may be wrapped only under an older barrier key term.
pub(crate) fn needs_older_terms(state: &State) -> bool {
    let Some(restore) = state.last_restore().filter(|_| state.backup_schedule().is_some() && !state.is_drill()) else {
        return false;
    };
    let changed = state.keyring().map_or(0, |keyring| keyring.index).max(restore.index);
    !state.backup_progress().is_some_and(|progress| has_succeeded_since(progress, changed))
}

/// Returns whether a backup and its copy of the audit trail were stored after a log index.
fn has_succeeded_since(progress: &BackupProgress, index: u64) -> bool {
    progress.failure.is_none() && progress.last.as_ref().is_some_and(|last| last.index >= index)
}

/// Returns how long a backup waits for its copy of the audit trail before it reports the copy as unfinished. The new
/// records grow with the time since the last backup, and the next backup must not be delayed.
pub(super) fn audit_copy_time(schedule: &BackupSchedule, before: &BackupProgress, now: Timestamp) -> Duration {
    let Some(last) = &before.last else { return Duration::ZERO };
    let next = Times::of(&schedule.settings).ok().and_then(|times| times.after(now)).unwrap_or(now);
    (now.since(last.at) / 20).min(next.since(now) / 2)
}

/// Returns whether `at` is too far ahead of `now` to be trusted.
pub(super) fn is_future_dated(at: Timestamp, now: Timestamp) -> bool {
    at.since(now) > MAX_CLOCK_SKEW
}

fn has_just_failed(progress: Option<&BackupProgress>, now: Timestamp) -> bool {
    let failure = progress.and_then(|progress| progress.failure.as_ref());
    failure.is_some_and(|failure| !is_future_dated(failure.at, now) && now.since(failure.at) < RETRY_AFTER)
}

/// Returns whether two consecutive backups were missed, or the schedule will never run again.
///
/// The age of a future-dated backup is unknown, so it counts as overdue after one failed attempt to replace it.
pub(super) fn is_overdue(schedule: &BackupSchedule, progress: Option<&BackupProgress>, now: Timestamp) -> bool {
    let Ok(times) = Times::of(&schedule.settings) else { return true };
    let last = progress.and_then(|progress| progress.last.as_ref()).map_or(schedule.at, |last| last.at);
    let failure = progress.and_then(|progress| progress.failure.as_ref());
    if is_future_dated(last, now) && failure.is_some_and(|failure| !is_future_dated(failure.at, now)) {
        return true;
    }
    let Some(first) = times.after(last.min(now)) else { return true };
    times.after(first).is_some_and(|second| second <= now)
}

#[cfg(test)]
pub(crate) mod tests {
    use state::{BackupFailure, Command, CompletedBackup, NoteBackup, SetBackupSchedule};

    use super::*;
    use crate::tests::support::world::World;

    pub(in crate::admin::backups) const NOW: Timestamp = Timestamp::from_millis(1_700_000_000_000);

    pub(in crate::admin::backups) fn before(minutes: u64) -> Timestamp {
        Timestamp::from_millis(NOW.as_millis() - minutes * 60_000)
    }

    pub(in crate::admin::backups) fn schedule(every_seconds: Option<u64>, full: Option<&str>) -> BackupSchedule {
        let settings = BackupSettings {
            to: "/backup".into(),
            endpoint: None,
            region: None,
            virtual_hosted: false,
            authorities: None,
            credentials: None,
            full: full.map(Into::into),
            every_seconds,
            keep_seconds: 86_400,
            extended_cron: false,
        };
        BackupSchedule { settings, since: 1, at: before(60) }
    }

    fn progress(last: Option<Timestamp>, failed: Option<Timestamp>) -> BackupProgress {
        BackupProgress {
            last: last.map(|at| CompletedBackup { name: "a".into(), index: 1, at, secrets: 1, bytes: 1 }),
            failure: failed.map(|at| BackupFailure { at, reason: "no".into() }),
            ..BackupProgress::default()
        }
    }

    #[tokio::test]
    async fn restored_cluster_needs_older_terms_until_a_backup_succeeds() {
        let world = World::new();
        let settings = Some(schedule(Some(60), None).settings);
        world.cluster.lock().commit(Command::SetBackupSchedule(SetBackupSchedule { settings })).unwrap();
        assert!(!needs_older_terms(&world.state()));
        world.cluster.lock().start_epoch();
        let since = world.state().backup_schedule().unwrap().since;
        let after = world.cluster.lock().next_index();
        for (index, failed, expected) in [(1, None, true), (after, Some(NOW), true), (after + 1, None, false)] {
            let mut progress = progress(Some(NOW), failed);
            progress.last.as_mut().unwrap().index = index;
            world.cluster.lock().commit(Command::NoteBackup(NoteBackup { since, progress })).unwrap();
            assert_eq!(needs_older_terms(&world.state()), expected);
        }
    }

    #[test]
    fn routine_audit_copy_has_time_but_never_delays_a_backup() {
        let time = |every, last| audit_copy_time(&schedule(Some(every), None), &progress(last, None), NOW.plus_days(1));
        // A day of 200 requests per second takes a few minutes.
        assert!(time(86_400, Some(NOW)) > Duration::from_mins(30));
        assert!(time(300, Some(NOW)) < Duration::from_secs(300));
        assert_eq!(time(86_400, None), Duration::ZERO);
    }

    #[test]
    fn due_immediately_then_every_interval() {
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
    fn cron_times_combine_with_interval() {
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
    fn extended_cron_expressions_are_supported() {
        // NOW is 22:13 UTC.
        let at = |minutes| progress(Some(before(minutes)), None);
        for expression in ["cron(10 10,22 * * ? *)", "10 */2 * * *"] {
            let schedule = schedule(None, Some(expression));
            assert!(is_due(&schedule, Some(&at(4)), NOW) && !is_due(&schedule, Some(&at(2)), NOW), "{expression}");
        }
    }

    #[test]
    fn exhausted_schedule_is_overdue() {
        for expression in ["cron(0 2 * * ? 2020)", "unknown"] {
            assert!(is_overdue(&schedule(None, Some(expression)), Some(&progress(Some(NOW), None)), NOW));
        }
    }

    #[test]
    fn future_dated_failure_does_not_block_backups() {
        let schedule = schedule(Some(300), None);
        let failed_ahead = |by| progress(Some(before(10)), Some(NOW.plus(by)));
        assert!(is_due(&schedule, Some(&failed_ahead(Duration::from_hours(24))), NOW));
        assert!(!is_due(&schedule, Some(&failed_ahead(Duration::from_secs(1))), NOW));
    }

    #[test]
    fn future_dated_backup_does_not_hide_failures() {
        let schedule = schedule(Some(300), None);
        let tomorrow = Some(NOW.plus(Duration::from_hours(24)));
        assert!(is_overdue(&schedule, Some(&progress(tomorrow, Some(NOW))), NOW));
        // A retention or audit trail failure has the timestamp of the backup that it followed.
        assert!(!is_overdue(&schedule, Some(&progress(tomorrow, tomorrow)), NOW));
    }

    #[test]
    fn future_timestamp_does_not_block_backups() {
        let schedule = schedule(Some(300), None);
        let ahead = |by| progress(Some(NOW.plus(by)), None);
        assert!(is_due(&schedule, Some(&ahead(Duration::from_hours(24))), NOW));
        assert!(!is_due(&schedule, Some(&ahead(Duration::from_secs(1))), NOW));
        assert!(!is_overdue(&schedule, Some(&ahead(Duration::from_hours(24))), NOW));
    }
}
