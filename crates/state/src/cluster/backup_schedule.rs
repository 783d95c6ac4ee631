//! The schedule of backups, and what has become of it.
//!
//! The leader makes the backups, so a new leader goes on with the schedule from what the last one has noted here. Files
//! are found by listing the place where they are: the state says of them only what an operator has to know before a
//! provider of the root key goes.

use std::sync::Arc;

use types::{SecretArn, Timestamp};

use crate::cluster::level::Level;
use crate::outcome::{Applied, Outcome, Refusal};
use crate::state::State;
use crate::store::table::Stored;

/// The level that came with schedules of backups.
const SINCE: Level = Level(2);
/// The first level whose nodes all understand extended cron expressions and virtual-hosted buckets.
const EXTENDED_TERMS_SINCE: Level = Level(3);

/// The schedule of backups.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupSchedule {
    /// The terms.
    pub terms: BackupTerms,
    /// Log index at which they were set.
    pub since: u64,
    /// Time when they were set, in log time.
    pub at: Timestamp,
}

/// Places and times of backups, as an operator has set them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupTerms {
    /// A directory of the nodes, or `s3://bucket/prefix`.
    pub to: Arc<str>,
    /// URL of the store, if it is not AWS's own.
    pub endpoint: Option<Arc<str>>,
    /// The region of the store.
    pub region: Option<Arc<str>>,
    /// True if the bucket name goes into the host name instead of the path. Needs level 3.
    pub virtual_hosted: bool,
    /// Authorities that the store's certificate may be of, in PEM. Absent for those of the system.
    pub authorities: Option<Arc<str>>,
    /// The secret with the access key for the store.
    pub credentials: Option<SecretArn>,
    /// Times of day for full backups, `cron(...)` or `rate(...)`.
    pub full: Option<Arc<str>>,
    /// Longest time between two backups.
    pub every_seconds: Option<u64>,
    /// Time for which backups are kept.
    pub keep_seconds: u64,
    /// True if `full` is a cron expression that rotation schedules do not allow. A leader of level 2 could not parse
    /// it, and would silently stop making backups.
    pub extended_cron: bool,
}

impl BackupTerms {
    const fn level(&self) -> Level {
        if self.extended_cron || self.virtual_hosted { EXTENDED_TERMS_SINCE } else { SINCE }
    }
}

/// The progress of the schedule: what was made, and what has failed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BackupProgress {
    /// The last backup, which was read back and found whole.
    pub last: Option<MadeBackup>,
    /// The last attempt, if it has failed.
    pub failure: Option<BackupFailure>,
    /// Log indexes of the last full backups that were found whole, the newest one last.
    pub verified: Vec<u64>,
    /// The backups that are kept, by what opens them, the oldest ones first.
    pub kept: Vec<KeptBackups>,
}

/// A backup that was made.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MadeBackup {
    /// Name of the file.
    pub name: Arc<str>,
    /// The log index of the state in it.
    pub index: u64,
    /// Time when it was begun.
    pub at: Timestamp,
    /// Number of the secrets in it.
    pub secrets: u64,
    /// Bytes of the file.
    pub bytes: u64,
}

/// An attempt that has failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupFailure {
    /// Time of the attempt.
    pub at: Timestamp,
    /// The reason.
    pub reason: Arc<str>,
}

/// Kept backups that the same providers open.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeptBackups {
    /// Log index of the first one.
    pub from: u64,
    /// Number of them.
    pub count: u64,
    /// The providers, each by its kind and its id.
    pub providers: Vec<Arc<str>>,
    /// The same in words for people.
    pub opens_with: Arc<str>,
}

/// Another schedule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SetBackupSchedule {
    /// The terms; `None` ends the schedule.
    pub terms: Option<BackupTerms>,
}

impl SetBackupSchedule {
    pub(crate) fn level(&self) -> Level {
        self.terms.as_ref().map_or(SINCE, BackupTerms::level)
    }
}

/// Notes what has become of a schedule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NoteBackup {
    /// [`BackupSchedule::since`] of the schedule; another one means Conflict.
    pub since: u64,
    /// Everything that is to be known of it from now on.
    pub progress: BackupProgress,
}

impl State {
    /// The schedule of backups.
    pub const fn backup_schedule(&self) -> Option<&Arc<BackupSchedule>> {
        self.backup_schedule.as_ref()
    }

    /// The progress of the schedule; `None` before the first attempt.
    pub const fn backup_progress(&self) -> Option<&Arc<BackupProgress>> {
        self.backup_progress.as_ref()
    }

    pub(crate) fn set_backup_schedule(&mut self, index: u64, command: SetBackupSchedule) -> Outcome {
        let before = self.backup_schedule.as_ref().map(|schedule| &schedule.terms.to);
        if before != command.terms.as_ref().map(|terms| &terms.to) {
            // The progress is that of another place.
            self.backup_progress = None;
        } else if let Some(progress) = &mut self.backup_progress {
            // The next attempt is made at once: the new terms may be what was missing.
            Arc::make_mut(progress).failure = None;
        }
        let schedule = |terms| Arc::new(BackupSchedule { terms, since: index, at: self.time });
        self.backup_schedule = command.terms.map(schedule);
        Ok(Applied::BootNoted)
    }

    pub(crate) fn note_backup(&mut self, command: NoteBackup) -> Outcome {
        if self.backup_schedule.as_ref().is_none_or(|schedule| schedule.since != command.since) {
            return Err(Refusal::Conflict);
        }
        self.backup_progress = Some(Arc::new(command.progress));
        Ok(Applied::BootNoted)
    }
}

impl Stored for BackupSchedule {
    type Key = ();

    fn key(&self) {}

    fn level(&self) -> Level {
        self.terms.level()
    }
}

impl Stored for BackupProgress {
    type Key = ();

    fn key(&self) {}

    fn level(&self) -> Level {
        SINCE
    }
}
