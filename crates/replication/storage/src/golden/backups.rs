//! Golden tests for the backup schedule.

use std::sync::Arc;

use state::{
    BackupFailure, BackupProgress, BackupSchedule, BackupSettings, Command, CompletedBackup, NoteBackup, Record,
    RecordKey, RecordKind, RetainedBackups, SetBackupSchedule,
};

use super::{Golden, arn, at, envelope_of};
use crate::codec::{decode_envelope, decode_record, encode_envelope, encode_record};

#[test]
fn backup_schedule_matches_golden() {
    let golden = Golden::parse(include_str!("../../../../../tests/golden/storage/backup-schedule.txt"));
    let settings = BackupSettings {
        to: "s3://backup/prod".into(),
        endpoint: Some("https://s3.example.com".into()),
        region: Some("eu-central-1".into()),
        virtual_hosted: false,
        authorities: Some("authorities in PEM".into()),
        credentials: Some(arn()),
        full: Some("cron(0 2 * * ? *)".into()),
        every_seconds: Some(300),
        keep_seconds: 2_592_000,
        extended_cron: false,
    };
    let progress = BackupProgress {
        last: Some(CompletedBackup { name: "golden.backup".into(), index: 300, at: at(1), secrets: 7, bytes: 4_096 }),
        failure: Some(BackupFailure { at: at(2), reason: "the store does not answer".into() }),
        verified: vec![200, 300],
        kept: vec![RetainedBackups {
            from: 200,
            count: 2,
            providers: vec!["keyfile 9f3a".into()],
            opens_with: "keyfile 9f3a".into(),
        }],
    };
    let extended = BackupSettings { full: Some("30 2 * * *".into()), extended_cron: true, ..settings.clone() };
    for (name, command) in [
        ("set-extended-cron", Command::SetBackupSchedule(SetBackupSchedule { settings: Some(extended) })),
        ("set-backup-schedule", Command::SetBackupSchedule(SetBackupSchedule { settings: Some(settings.clone()) })),
        ("end-backup-schedule", Command::SetBackupSchedule(SetBackupSchedule { settings: None })),
        ("note-backup", Command::NoteBackup(NoteBackup { since: 199, progress: progress.clone() })),
    ] {
        let envelope = envelope_of(command);
        golden.check(name, &encode_envelope(&envelope));
        assert_eq!(decode_envelope(golden.bytes(name)), Ok(envelope), "{name}");
    }

    let schedule = BackupSchedule { settings, since: 199, at: at(0) };
    for (name, kind, record) in [
        ("backup-schedule", RecordKind::BackupSchedule, Record::BackupSchedule(Arc::new(schedule))),
        ("backup-progress", RecordKind::BackupProgress, Record::BackupProgress(Arc::new(progress))),
    ] {
        golden.check(name, &encode_record(&record));
        assert_eq!(decode_record(RecordKey { kind, id: 0, part: 0 }, golden.bytes(name)), Ok(record), "{name}");
    }
}
