//! Strategies for backup schedules.

use std::sync::Arc;

use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;
use state::{
    BackupFailure, BackupProgress, BackupSchedule, BackupSettings, Command, CompletedBackup, NoteBackup, Record,
    RecordKey, RecordKind, RetainedBackups, SetBackupSchedule,
};

use super::{arn, text, timestamp};

fn some_text() -> impl Strategy<Value = Arc<str>> {
    "\\PC{0,100}".prop_map(Arc::from)
}

fn settings() -> impl Strategy<Value = BackupSettings> {
    let texts = (some_text(), text(), text(), text(), text());
    (texts, option::of(arn()), any::<(Option<u64>, u64, bool)>()).prop_map(
        |((to, endpoint, region, authorities, full), credentials, (every_seconds, keep_seconds, extended_cron))| {
            BackupSettings {
                to,
                virtual_hosted: endpoint.is_some() && region.is_some(),
                endpoint,
                region,
                authorities,
                credentials,
                full,
                every_seconds,
                keep_seconds,
                extended_cron,
            }
        },
    )
}

fn progress() -> impl Strategy<Value = BackupProgress> {
    let last = (some_text(), timestamp(), any::<(u64, u64, u64)>())
        .prop_map(|(name, at, (index, secrets, bytes))| CompletedBackup { name, index, at, secrets, bytes });
    let failure = (timestamp(), some_text()).prop_map(|(at, reason)| BackupFailure { at, reason });
    let kept = (any::<(u64, u64)>(), vec(some_text(), 0..3), some_text())
        .prop_map(|((from, count), providers, opens_with)| RetainedBackups { from, count, providers, opens_with });
    (option::of(last), option::of(failure), vec(any::<u64>(), 0..4), vec(kept, 0..3))
        .prop_map(|(last, failure, verified, kept)| BackupProgress { last, failure, verified, kept })
}

pub(super) fn command() -> impl Strategy<Value = Command> {
    prop_oneof![
        option::of(settings()).prop_map(|settings| Command::SetBackupSchedule(SetBackupSchedule { settings })),
        (any::<u64>(), progress()).prop_map(|(since, progress)| Command::NoteBackup(NoteBackup { since, progress })),
    ]
}

pub(super) fn records() -> impl Strategy<Value = (RecordKey, Record)> {
    let key = |kind| RecordKey { kind, id: 0, part: 0 };
    let schedule = (settings(), any::<u64>(), timestamp()).prop_map(|(settings, since, at)| BackupSchedule {
        settings,
        since,
        at,
    });
    prop_oneof![
        schedule.prop_map(move |schedule| {
            (key(RecordKind::BackupSchedule), Record::BackupSchedule(Arc::new(schedule)))
        }),
        progress().prop_map(move |progress| {
            (key(RecordKind::BackupProgress), Record::BackupProgress(Arc::new(progress)))
        }),
    ]
}
