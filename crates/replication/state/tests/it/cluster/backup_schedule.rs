//! The backup schedule.

use state::{
    Applied, BackupProgress, BackupSettings, Command, CompletedBackup, Level, NoteBackup, Outcome, Refusal,
    SetBackupSchedule, SetLevel,
};

use crate::support::node::Node;

fn node() -> Node {
    let mut node = Node::new();
    let rise = SetLevel { from: Level::FIRST, to: Level(2), held: false };
    assert_eq!(node.run(Command::SetLevel(rise)), Ok(Applied::BootNoted));
    node
}

fn settings(to: &str) -> BackupSettings {
    BackupSettings {
        to: to.into(),
        endpoint: None,
        region: None,
        virtual_hosted: false,
        authorities: None,
        credentials: None,
        full: None,
        every_seconds: Some(300),
        keep_seconds: 86_400,
        extended_cron: false,
    }
}

fn set(node: &mut Node, settings: Option<BackupSettings>) {
    assert_eq!(node.run(Command::SetBackupSchedule(SetBackupSchedule { settings })), Ok(Applied::BootNoted));
}

fn note(node: &mut Node, since: u64) -> Outcome {
    let created = CompletedBackup { name: "a".into(), index: node.index, at: node.now, secrets: 0, bytes: 1 };
    let progress = BackupProgress { last: Some(created), ..BackupProgress::default() };
    node.run(Command::NoteBackup(NoteBackup { since, progress }))
}

#[test]
fn virtual_hosted_bucket_needs_level_3() {
    let settings = || Some(BackupSettings { virtual_hosted: true, ..settings("s3://backup") });
    let mut node = node();
    let rejected = node.run(Command::SetBackupSchedule(SetBackupSchedule { settings: settings() })).unwrap_err();
    assert!(matches!(rejected, Refusal::Api(error) if error.message.contains("needs level 3")));

    node.run(Command::SetLevel(SetLevel { from: Level(2), to: Level(3), held: false })).unwrap();
    set(&mut node, settings());
    node.run(Command::SetLevel(SetLevel { from: Level(3), to: Level(2), held: true })).unwrap_err();
}

#[test]
fn progress_belongs_to_current_schedule() {
    let mut node = node();
    assert_eq!(note(&mut node, 0), Err(Refusal::Conflict));
    set(&mut node, Some(settings("/backup")));
    let since = node.state.backup_schedule().unwrap().since;
    assert_eq!(since, node.index);
    assert_eq!(note(&mut node, since), Ok(Applied::BootNoted));
    assert!(node.state.backup_progress().is_some());

    // A different interval with the same destination.
    set(&mut node, Some(BackupSettings { every_seconds: Some(60), ..settings("/backup") }));
    assert!(node.state.backup_progress().is_some());
    assert_eq!(note(&mut node, since), Err(Refusal::Conflict));

    set(&mut node, Some(settings("/elsewhere")));
    assert!(node.state.backup_progress().is_none());
    set(&mut node, None);
    assert!(node.state.backup_schedule().is_none());
}

#[test]
fn schedule_needs_level_2_and_blocks_downgrade() {
    let settings = || Some(settings("/backup"));
    let rejected = Node::new().run(Command::SetBackupSchedule(SetBackupSchedule { settings: settings() })).unwrap_err();
    assert!(matches!(rejected, Refusal::Api(error) if error.message.contains("needs level 2")));

    let mut node = node();
    set(&mut node, settings());
    let fall = SetLevel { from: Level(2), to: Level::FIRST, held: true };
    let rejected = node.run(Command::SetLevel(fall)).unwrap_err();
    assert!(matches!(rejected, Refusal::Api(error) if error.message.contains("backup schedule")));
    set(&mut node, None);
    assert_eq!(node.run(Command::SetLevel(fall)), Ok(Applied::BootNoted));
}

#[test]
fn extended_cron_expression_needs_level_3() {
    let extended =
        || Some(BackupSettings { full: Some("30 2 * * *".into()), extended_cron: true, ..settings("/backup") });
    let mut node = node();
    let rejected = node.run(Command::SetBackupSchedule(SetBackupSchedule { settings: extended() })).unwrap_err();
    assert!(matches!(rejected, Refusal::Api(error) if error.message.contains("needs level 3")));

    node.run(Command::SetLevel(SetLevel { from: Level(2), to: Level(3), held: false })).unwrap();
    set(&mut node, extended());
    let downgrade = SetLevel { from: Level(3), to: Level(2), held: true };
    let rejected = node.run(Command::SetLevel(downgrade)).unwrap_err();
    assert!(matches!(rejected, Refusal::Api(error) if error.message.contains("backup schedule")));
    set(&mut node, Some(settings("/backup")));
    assert_eq!(node.run(Command::SetLevel(downgrade)), Ok(Applied::BootNoted));
}
