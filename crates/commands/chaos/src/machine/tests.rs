use std::collections::BTreeSet;
use std::time::Duration;

use super::journal::{Operation, Record};
use super::*;

/// Returns a journal of one inode, whose Nth operation completes at N seconds.
fn journal_of(operations: Vec<(&str, Operation)>) -> Journal {
    let records = (1..).zip(operations).map(|(second, (path, operation))| Record {
        time: Duration::from_secs(second),
        inode: 1,
        path: path.into(),
        operation,
    });
    Journal { records: records.collect(), is_torn: false }
}

fn write(offset: usize, data: &[u8]) -> Operation {
    Operation::Write { offset, data: data.to_vec().into() }
}

fn sync_started_at(second: u64) -> Operation {
    Operation::Sync { started: Duration::from_secs(second) }
}

/// Returns the possible contents of a file after a power failure at the end of the journal.
fn outcomes(journal: &Journal, path: &str) -> BTreeSet<Option<String>> {
    let images = (0..500).map(|seed| journal.image_at(Duration::MAX, Loss::from_seed(seed), seed));
    images.map(|mut image| String::from_utf8(image.0.remove(Path::new(path))??).ok()).collect()
}

fn machine_with_one_file(node_dir: &Path) -> Machine {
    let machine = Machine::of(node_dir);
    files::private_dir(&machine.data_dir.join("log")).unwrap();
    fs::write(machine.data_dir.join("log/1.log"), "entries").unwrap();
    machine
}

#[test]
fn sync_covers_only_writes_before_its_start() {
    let operations = [Operation::Create, write(0, b"a"), write(1, b"b"), sync_started_at(2)];
    let journal = journal_of(operations.map(|operation| ("file", operation)).into());
    assert_eq!(outcomes(&journal, "file"), BTreeSet::from([Some("a".to_owned()), Some("ab".to_owned())]));
    let during_sync = journal.syncs()["file"][0];
    assert!(journal.image_at(during_sync, Loss::Everything, 0).0.is_empty());
}

#[test]
fn unsynced_write_tears_at_sector_boundaries() {
    let operations = [Operation::Create, write(510, b"...."), sync_started_at(2), write(510, b"abcd")];
    let journal = journal_of(operations.map(|operation| ("file", operation)).into());
    let ends: Vec<String> = outcomes(&journal, "file").into_iter().map(|text| text.unwrap().split_off(510)).collect();
    assert_eq!(ends, ["....", "..cd", "ab..", "abcd"]);
}

#[test]
fn rename_can_outlive_unsynced_contents() {
    let journal = journal_of(vec![
        ("new", Operation::CreateDirectory),
        ("new/file", Operation::Create),
        ("new/file", write(0, b"a")),
        ("new", Operation::Rename { to: "current".into() }),
    ]);
    assert_eq!(outcomes(&journal, "current/file"), BTreeSet::from([None, Some(String::new()), Some("a".to_owned())]));
}

#[test]
fn unrecorded_change_is_detected_and_initial_contents_are_durable() {
    let dir = tempfile::tempdir().unwrap();
    let root = machine_with_one_file(dir.path()).data_dir;
    let file = dir.path().join("journal");
    journal::create(&file, &root).unwrap();
    let journal = Journal::read(&file).unwrap();
    fs::rename(root.join("log"), root.join("other")).unwrap();
    assert!(journal.verify(&Image::read(&root).unwrap()).is_err());
    journal.image_at(now(), Loss::Everything, 0).install(&root).unwrap();
    journal.verify(&Image::read(&root).unwrap()).unwrap();
}

#[test]
fn damage_changes_a_file_and_can_be_undone() {
    let dir = tempfile::tempdir().unwrap();
    let machine = machine_with_one_file(dir.path());
    let intact = Image::read(&machine.data_dir).unwrap();
    for seed in 0..20 {
        let damage = machine.corrupt(seed).unwrap();
        assert_eq!(Image::read(&machine.data_dir).unwrap().difference(&intact), Some(&damage.path));
        damage.undo(&machine.data_dir).unwrap();
        assert_eq!(Image::read(&machine.data_dir).unwrap().difference(&intact), None);
    }
}

#[test]
fn fault_is_refused_unless_the_library_is_loaded() {
    let dir = tempfile::tempdir().unwrap();
    let machine = Machine::of(dir.path());
    assert!(machine.set_disk_fault(DiskFault::Hang).is_err() && machine.set_clock_offset(1).is_err());
    machine.heal().unwrap();
}

#[test]
fn numbered_files_are_of_one_kind() {
    assert_eq!(file_kind(Path::new("state/sled/snap.00A1.generating")), "state/sled/snap.*.generating");
    assert_eq!(file_kind(Path::new(".")), ".");
}
