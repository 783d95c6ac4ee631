//! The backup schedule and its progress.
//!
//! The leader takes the backups and records its progress here, so that a new leader can continue the schedule. Backup
//! files are found by listing the destination. The state only stores what an operator needs to know about them before
//! removing a root key provider.

use std::sync::Arc;

use types::{SecretArn, Timestamp};

use crate::cluster::level::Level;
use crate::outcome::{Applied, Outcome, Refusal};
use crate::state::State;
use crate::store::table::Stored;

/// The level that introduced backup schedules.
const SINCE: Level = Level(2);
/// The first level at which all nodes support extended cron expressions and virtual-hosted buckets.
const EXTENDED_SETTINGS_SINCE: Level = Level(3);

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupSchedule {
    pub settings: BackupSettings,
    /// The log index at which the schedule was set.
    pub since: u64,
    /// The log time at which the schedule was set.
    pub at: Timestamp,
}

/// The backup destination, frequency and retention, as configured by an operator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupSettings {
    /// A directory on the nodes, or `s3://bucket/prefix`.
    pub to: Arc<str>,
    /// The URL of the object store, if it is not AWS S3.
    pub endpoint: Option<Arc<str>>,
    /// The object store's region.
    pub region: Option<Arc<str>>,
    /// True for virtual-hosted-style URLs, which put the bucket name in the host name instead of the path. Requires
    /// level 3.
    pub virtual_hosted: bool,
    /// CA certificates for verifying the object store, in PEM. `None` uses the system's trust store.
    pub authorities: Option<Arc<str>>,
    /// The secret that holds the object store's access key.
    pub credentials: Option<SecretArn>,
    /// The schedule for full backups, as `cron(...)` or `rate(...)`.
    pub full: Option<Arc<str>>,
    /// The maximum interval between two backups.
    pub every_seconds: Option<u64>,
    /// The retention period.
    pub keep_seconds: u64,
    /// True if `full` is a cron expression that rotation schedules do not allow. A leader that only supports level 2
    /// could not parse it, and would silently stop taking backups.
    pub extended_cron: bool,
}

impl BackupSettings {
    const fn level(&self) -> Level {
        if self.extended_cron || self.virtual_hosted { EXTENDED_SETTINGS_SINCE } else { SINCE }
    }
}

/// The results of the scheduled backups so far.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BackupProgress {
    /// The latest backup that was read back and verified.
    pub last: Option<CompletedBackup>,
    /// The latest attempt, if it failed.
    pub failure: Option<BackupFailure>,
    /// The log indexes of the most recent verified full backups, oldest first.
    pub verified: Vec<u64>,
    /// The retained backups, grouped by the providers that can decrypt them, oldest first.
    pub kept: Vec<RetainedBackups>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CompletedBackup {
    /// The file name.
    pub name: Arc<str>,
    /// The log index of the state in the backup.
    pub index: u64,
    /// When the backup started.
    pub at: Timestamp,
    /// The number of secrets in the backup.
    pub secrets: u64,
    /// The file size.
    pub bytes: u64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupFailure {
    pub at: Timestamp,
    pub reason: Arc<str>,
}

/// A group of retained backups that the same root key providers can decrypt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RetainedBackups {
    /// The log index of the first backup in the group.
    pub from: u64,
    pub count: u64,
    /// The providers, identified by kind and ID.
    pub providers: Vec<Arc<str>>,
    /// A human-readable description of `providers`.
    pub opens_with: Arc<str>,
}

/// Sets or removes the backup schedule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SetBackupSchedule {
    /// `None` removes the schedule.
    pub settings: Option<BackupSettings>,
}

impl SetBackupSchedule {
    pub(crate) fn level(&self) -> Level {
        self.settings.as_ref().map_or(SINCE, BackupSettings::level)
    }
}

/// Records the progress of the backup schedule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NoteBackup {
    /// Must match [`BackupSchedule::since`], or the command fails with `Conflict`.
    pub since: u64,
    /// Replaces the stored progress.
    pub progress: BackupProgress,
}

impl State {
    pub const fn backup_schedule(&self) -> Option<&Arc<BackupSchedule>> {
        self.backup_schedule.as_ref()
    }

    /// Returns the progress of the backup schedule, or `None` before the first attempt.
    pub const fn backup_progress(&self) -> Option<&Arc<BackupProgress>> {
        self.backup_progress.as_ref()
    }

    pub(crate) fn set_backup_schedule(&mut self, index: u64, command: SetBackupSchedule) -> Outcome {
        let before = self.backup_schedule.as_ref().map(|schedule| &schedule.settings.to);
        if before != command.settings.as_ref().map(|settings| &settings.to) {
            // The stored progress describes the old destination.
            self.backup_progress = None;
        } else if let Some(progress) = &mut self.backup_progress {
            // Clear the failure to retry immediately: the new settings may have fixed it.
            Arc::make_mut(progress).failure = None;
        }
        let schedule = |settings| Arc::new(BackupSchedule { settings, since: index, at: self.time });
        self.backup_schedule = command.settings.map(schedule);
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
        self.settings.level()
    }
}

impl Stored for BackupProgress {
    type Key = ();

    fn key(&self) {}

    fn level(&self) -> Level {
        SINCE
    }
}
