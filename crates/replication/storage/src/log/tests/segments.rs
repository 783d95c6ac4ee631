//! Tests of segment rollover and deletion.

use std::sync::Arc;
use std::thread;

use super::disk::{Fault, FaultyDisk};
use super::*;

fn names(directory: &TempDir) -> Vec<String> {
    files(directory.path()).into_iter().map(|(name, _)| name).collect()
}

/// Returns two sets of files: a log with one full segment, and the same log after the next segment was started.
fn before_and_after_roll_over() -> [Vec<(String, Vec<u8>)>; 2] {
    let directory = directory();
    let log = open(&directory, sectors(4)).unwrap();
    append(&log, entries(0..1)).unwrap();
    append(&log, entries(1..2)).unwrap();
    let before = files(directory.path());
    append(&log, entries(2..3)).unwrap();
    let after = files(directory.path());
    assert_eq!((before.len(), after.len()), (1, 2));
    [before, after]
}

#[test]
fn spare_segment_is_never_read() {
    let [before, after] = before_and_after_roll_over();
    let header = &after[1].1[..SECTOR_BYTES];
    let spares = [
        Vec::new(),
        vec![0; 700],
        vec![0; 4 * SECTOR_BYTES],
        [header, &[0; 3 * SECTOR_BYTES]].concat(),
        [&header[..100], &[0; 4 * SECTOR_BYTES - 100]].concat(),
        after[1].1.clone(),
        vec![0xFF; 4 * SECTOR_BYTES],
    ];
    for (at, spare) in spares.into_iter().enumerate() {
        let directory = copy(&before);
        fs::write(directory.path().join("spare"), spare).unwrap();
        let log = open(&directory, sectors(4)).unwrap();
        assert_eq!(content(&log).1, entries(0..2), "spare {at}");
        append(&log, entries(2..5)).unwrap();
        drop(log);
        assert_eq!(content(&open(&directory, sectors(4)).unwrap()).1, entries(0..5), "spare {at}");
    }
}

#[test]
fn new_segment_may_hold_only_its_preamble() {
    let [_, mut after] = before_and_after_roll_over();
    after[1].1[2 * SECTOR_BYTES..].fill(0);
    let directory = copy(&after);
    let log = open(&directory, sectors(4)).unwrap();
    assert_eq!(content(&log).1, entries(0..2));
    append(&log, entries(2..5)).unwrap();
    drop(log);
    assert_eq!(content(&open(&directory, sectors(4)).unwrap()).1, entries(0..5));
}

#[test]
fn segment_without_header_or_preamble_is_rejected() {
    let [_, after] = before_and_after_roll_over();
    for sector in [0, 1] {
        let mut files = after.clone();
        files[1].1[sector * SECTOR_BYTES..][..SECTOR_BYTES].fill(0);
        assert!(matches!(open(&copy(&files), sectors(4)), Err(LogError::Corrupt { segment: 2, .. })), "{sector}");
    }
}

#[test]
fn durable_purge_deletes_segments() {
    let disk = Arc::new(FaultyDisk::default());
    let directory = directory();
    let log = SegmentLog::open_on(Arc::clone(&disk) as _, directory.path(), CLUSTER, NODE, sectors(4)).unwrap();
    for index in 0..20 {
        append(&log, entries(index..index + 1)).unwrap();
    }
    let before = names(&directory);
    assert_eq!(before.len(), 10);
    disk.close_gate();
    log.purge(id(1, 13)).unwrap();
    while log.shared.queued() > 0 {
        thread::yield_now();
    }
    assert_eq!(names(&directory), before);
    disk.open_gate();
    drop(log);
    assert_eq!(names(&directory).first(), Some(&before[7]));
    let log = open(&directory, sectors(4)).unwrap();
    assert_eq!(content(&log).1, entries(14..20));
}

#[test]
fn open_finishes_interrupted_purge() {
    let directory = directory();
    let log = open(&directory, sectors(4)).unwrap();
    for index in 0..8 {
        append(&log, entries(index..index + 1)).unwrap();
    }
    let before = files(directory.path());
    log.purge(id(1, 5)).unwrap();
    drop(log);
    let after = files(directory.path());
    let gone = before.iter().filter(|(name, _)| after.iter().all(|(retained, _)| retained != name)).cloned();
    let gone: Vec<_> = gone.collect();
    assert!(gone.len() >= 3);
    for deleted in 0..=gone.len() {
        let directory = copy(&after);
        put(directory.path(), &gone[deleted..]);
        let log = open(&directory, sectors(4)).unwrap();
        assert_eq!(content(&log).1, entries(6..8));
        drop(log);
        assert_eq!(names(&directory), names(&copy(&after)));
    }
}

#[test]
fn unsynced_purge_deletes_nothing() {
    let disk = Arc::new(FaultyDisk::default());
    let directory = directory();
    let options = LogOptions { batch_bytes: 1, ..sectors(4) };
    let log = SegmentLog::open_on(Arc::clone(&disk) as _, directory.path(), CLUSTER, NODE, options).unwrap();
    for index in 0..12 {
        append(&log, entries(index..index + 1)).unwrap();
    }
    disk.close_gate();
    log.purge(id(1, 3)).unwrap();
    while log.shared.queued() > 0 {
        thread::yield_now();
    }
    // The first purge needs a new segment (four calls), a write and a sync. The second one fails at its write.
    disk.fail_at(disk.calls() + 7, Fault::Error);
    log.purge(id(1, 9)).unwrap();
    disk.open_gate();
    drop(log);
    assert_eq!(disk.calls_after_fault(), 0);
    let log = open(&directory, sectors(4)).unwrap();
    assert_eq!((log.state().purged, content(&log).1), (Some(id(1, 3)), entries(4..12)));
}

#[test]
fn votes_do_not_retain_segments() {
    let directory = directory();
    let log = open(&directory, sectors(4)).unwrap();
    for term in 0..20 {
        save_vote(&log, vote(term)).unwrap();
    }
    drop(log);
    assert_eq!(names(&directory).len(), 1);
    assert_eq!(open(&directory, sectors(4)).unwrap().state().vote, Some(vote(19)));
}

#[test]
fn mixed_segment_sizes_are_readable() {
    let directory = directory();
    for (at, size) in [16, 4, 64, 5].into_iter().enumerate() {
        let log = open(&directory, sectors(size)).unwrap();
        let start = at as u64 * 30;
        append(&log, entries(start..start + 30)).unwrap();
        assert_eq!(content(&log).1, entries(0..start + 30));
    }
}

/// Waits for the housekeeper to delete the segments before `from`.
pub(super) fn wait_until_on_disk_from(log: &SegmentLog, from: u64) {
    while log.on_disk_from() != from {
        thread::yield_now();
    }
}

#[test]
fn roll_lets_purged_entries_leave_disk() {
    let directory = directory();
    let log = open(&directory, sectors(64)).unwrap();
    append(&log, entries(0..8)).unwrap();
    log.purge(id(1, 5)).unwrap();
    append(&log, entries(8..9)).unwrap();
    // The segment still holds the purged entries alongside the live ones.
    assert_eq!((log.on_disk_from(), log.state().purged.unwrap().index), (0, 5));
    drop(log);
    let log = open(&directory, sectors(64)).unwrap();
    assert_eq!(log.on_disk_from(), 0);

    log.roll().unwrap();
    append(&log, entries(9..10)).unwrap();
    assert_eq!(log.on_disk_from(), 0, "two entries in the first file are still live");
    log.purge(id(1, 8)).unwrap();
    append(&log, entries(10..11)).unwrap();
    wait_until_on_disk_from(&log, 9);
    assert!(!files(directory.path()).iter().any(|(_, bytes)| contains(bytes, b"payload 8")));
    log.roll().unwrap();
    append(&log, entries(11..12)).unwrap();
    drop(log);
    let log = open(&directory, sectors(64)).unwrap();
    assert_eq!((content(&log).1, log.on_disk_from()), (entries(9..12), 9));
    assert_eq!(names(&directory).iter().filter(|name| name.ends_with(".log")).count(), 2);
}

pub(super) fn contains(bytes: &[u8], part: &[u8]) -> bool {
    bytes.windows(part.len()).any(|window| window == part)
}
