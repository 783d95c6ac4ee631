//! A damaged log is rebuilt, and lost data is never mistaken for data that was not written.

use super::*;
use crate::log::{LogEnd, SalvagedLog};
use crate::media::BadSector;

/// Writes a vote and entries 0 to 19, each in its own sector, to two segments.
fn written() -> (TempDir, SegmentLog) {
    let directory = directory();
    let log = open(&directory, sectors(16)).unwrap();
    save_vote(&log, vote(3)).unwrap();
    (0..20).for_each(|index| append(&log, vec![entry(1, index, b"payload")]).unwrap());
    (directory, log)
}

/// Salvages the log behind a checkpoint at entry 9.
fn read(directory: &TempDir, end: LogEnd) -> SalvagedLog {
    SalvagedLog::read(directory.path(), CLUSTER, NODE, Some(id(1, 9)), end).unwrap()
}

#[test]
fn only_needed_sectors_count_as_lost() {
    let (original, log) = written();
    let end = log.end();
    drop(log);
    for (file, sector) in (0..2_usize).flat_map(|file| (0..16_usize).map(move |sector| (file, sector))) {
        let mut damaged = files(original.path());
        damaged[file].1[sector * SECTOR_BYTES..][..SECTOR_BYTES].fill(0);
        let lost = match (file, sector) {
            (0, 13..) => Some(sector as u64 - 3),
            (1, 2..=8) => Some(sector as u64 + 11),
            _ => None,
        };
        let directory = copy(&damaged);
        let found = read(&directory, end);
        assert_eq!(found.has_lost_entries(), lost.is_some(), "{file} {sector}");
        assert_eq!(found.is_exact(), lost != Some(19), "{file} {sector}");
        assert_eq!((found.vote(), found.former_last()), (end.vote, end.last));

        found.rebuild(end.vote, sectors(16)).unwrap();
        let log = open(&directory, sectors(16)).unwrap();
        let expected: Vec<_> = (10..lost.unwrap_or(20)).map(|index| entry(1, index, b"payload")).collect();
        assert_eq!(content(&log).1, expected);
        assert!(log.end().sequence >= end.sequence && log.end().vote == end.vote);
        log.verify().unwrap();
    }
}

#[test]
fn unreadable_sector_is_never_taken_for_the_end_of_the_log() {
    let (directory, log) = written();
    let end = log.end();
    drop(log);
    let last_segment = directory.path().join(&files(directory.path())[1].0);
    // The last entry is in sector 8. Nothing shows whether sector 9 was written.
    for (sector, last, is_exact) in [(0, 19, true), (8, 18, false), (9, 19, false), (14, 19, true)] {
        let _bad = BadSector::new(&last_segment, sector * SECTOR_BYTES as u64).unwrap();
        assert!(matches!(open(&directory, sectors(16)), Err(LogError::Corrupt { .. })), "{sector}");
        let found = read(&directory, end);
        assert_eq!((found.last(), found.is_exact()), (Some(id(1, last)), is_exact), "{sector}");
    }
}

#[test]
fn hidden_truncation_does_not_join_two_histories() {
    let (directory, log) = written();
    log.truncate_after(Some(18)).unwrap();
    append(&log, vec![entry(2, 19, b"replacement")]).unwrap();
    append(&log, vec![entry(2, 20, b"later")]).unwrap();
    let end = log.end();
    drop(log);
    let mut damaged = files(directory.path());
    let last = damaged[1].1.iter().rposition(|byte| *byte != 0).unwrap() / SECTOR_BYTES;
    damaged[1].1[9 * SECTOR_BYTES..last * SECTOR_BYTES].fill(0);
    put(directory.path(), &damaged);
    let found = read(&directory, end);
    assert_eq!((found.last(), found.former_last()), (Some(id(1, 19)), Some(id(2, 20))));
}

#[test]
fn log_of_another_node_is_not_salvaged() {
    let (directory, log) = written();
    drop(log);
    let found = SalvagedLog::read(directory.path(), CLUSTER, NodeId(2), None, LogEnd::default());
    assert!(matches!(found, Err(LogError::WrongOwner { .. })));
}

#[test]
fn verify_finds_damage_in_an_open_log() {
    let (directory, log) = written();
    let intact = files(directory.path());
    for (file, sector) in [(0_usize, 0_usize), (0, 15), (1, 1), (1, 8)] {
        log.verify().unwrap();
        let mut damaged = intact.clone();
        damaged[file].1[sector * SECTOR_BYTES..][..SECTOR_BYTES].fill(0);
        put(directory.path(), &damaged);
        log.verify().unwrap_err();
        put(directory.path(), &intact);
    }
    fs::remove_file(directory.path().join(&intact[1].0)).unwrap();
    log.verify().unwrap_err();
}
