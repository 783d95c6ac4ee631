//! A reused file behaves like a new one: its old entries never return, and are never reported as erased too early.

use std::os::unix::fs::{FileExt, MetadataExt};
use std::thread;

use super::segments::{contains, wait_until_on_disk_from};
use super::*;
use crate::golden::Golden;
use crate::log::{LogEnd, LogEntry, LogId, SalvagedLog, salvage};

const CANARY: &[u8] = b"purged canary";
const SECTORS: u64 = 10;
/// The sectors of the last batch in [`reused_log`].
const LAST_BATCH: std::ops::Range<usize> = 3..6;

/// Fills and purges segments until the active one and several more are reused files, in which every sector holds an old
/// entry. Returns the purge point, which is also the end of the log.
pub(super) fn fill_pool(log: &SegmentLog, directory: &TempDir) -> LogId {
    log.set_reuse(true);
    for segments in [6, 3] {
        let end = active_segment(log) + segments;
        while active_segment(log) < end {
            append(log, vec![entry(1, next(log), CANARY)]).unwrap();
        }
        purge_all(log, directory);
    }
    assert!(!pool(directory).is_empty());
    log.state().purged.unwrap()
}

/// Purges all entries, and waits until only the active segment is left.
fn purge_all(log: &SegmentLog, directory: &TempDir) {
    log.purge(log.state().last.unwrap()).unwrap();
    append(log, Vec::new()).unwrap();
    while with_extension(directory, "log").len() > 1 {
        thread::yield_now();
    }
}

fn next(log: &SegmentLog) -> u64 {
    log.state().last.map_or(0, |last| last.index + 1)
}

fn active_segment(log: &SegmentLog) -> u32 {
    log.shared.durable_segments().0.pop().unwrap()
}

fn with_extension(directory: &TempDir, extension: &str) -> Vec<std::path::PathBuf> {
    let paths = fs::read_dir(directory.path()).unwrap().map(|file| file.unwrap().path());
    let mut paths: Vec<_> = paths.filter(|path| path.extension().is_some_and(|it| it == extension)).collect();
    paths.sort();
    paths
}

fn pool(directory: &TempDir) -> Vec<std::path::PathBuf> {
    with_extension(directory, "free")
}

fn has_canary(directory: &TempDir) -> bool {
    let mut paths = fs::read_dir(directory.path()).unwrap().map(|file| file.unwrap().path());
    paths.any(|path| contains(&fs::read(path).unwrap_or_default(), CANARY))
}

/// Appends votes until the log starts another segment.
fn finish_segment(log: &SegmentLog) {
    let active = active_segment(log);
    while active_segment(log) == active {
        save_vote(log, vote(1)).unwrap();
    }
}

#[test]
fn new_log_keeps_every_full_size_file_for_reuse() {
    const SEGMENT_BYTES: u64 = 1 << 20;
    let directory = directory();
    let log = open(&directory, LogOptions { segment_bytes: SEGMENT_BYTES, ..LogOptions::default() }).unwrap();
    log.set_reuse(true);
    while active_segment(&log) < 4 {
        append(&log, vec![entry(1, next(&log), &[7; 50_000])]).unwrap();
    }
    let is_full_size = |path: &std::path::PathBuf| fs::metadata(path).unwrap().len() == SEGMENT_BYTES;
    let finished = with_extension(&directory, "log").into_iter().filter(is_full_size).count() - 1;

    purge_all(&log, &directory);

    assert_eq!((finished, pool(&directory).len()), (2, 2));
}

/// A closed log of one reused segment, which holds a vote and a batch of three sectors.
struct ReusedLog {
    files: Vec<(String, Vec<u8>)>,
    /// The segment before the last batch was written.
    before: Vec<u8>,
    purged: LogId,
    last: LogEntry,
    end: LogEnd,
}

fn reused_log() -> ReusedLog {
    let directory = directory();
    let log = open(&directory, sectors(SECTORS)).unwrap();
    let purged = fill_pool(&log, &directory);
    finish_segment(&log);
    purge_all(&log, &directory);
    let before = files(directory.path()).remove(0).1;
    let last = entry(2, purged.index + 1, &[9; 1_200]);
    append(&log, vec![last.clone()]).unwrap();
    let end = log.end();
    drop(log);
    ReusedLog { files: files(directory.path()), before, purged, last, end }
}

#[test]
fn golden_reused_segment_opens() {
    let golden = Golden::parse(include_str!("../../../../../../tests/golden/storage/segment-2.txt"));
    let mut segment = vec![0; 6 * SECTOR_BYTES];
    for (name, sector) in
        ["header", "preamble", "entry-1", "entry-2", "old"].iter().zip(segment.chunks_mut(SECTOR_BYTES))
    {
        let bytes = golden.bytes(name);
        sector[..bytes.len()].copy_from_slice(bytes);
    }
    let directory = copy(&[("0000000005.log".to_owned(), segment)]);

    let (state, found) = content(&open(&directory, sectors(6)).unwrap());

    assert_eq!(state.vote, Some(vote(2)));
    assert_eq!(state.purged, Some(id(1, 40)));
    assert_eq!(found, [entry(2, 41, &[9; 480])]);
}

#[test]
fn steady_log_creates_no_files() {
    let directory = directory();
    let log = open(&directory, sectors(SECTORS)).unwrap();
    fill_pool(&log, &directory);
    // Open files keep their inode numbers from being used again.
    let old_files: Vec<_> = pool(&directory).into_iter().flat_map(fs::File::open).collect();

    (0..3).for_each(|_| finish_segment(&log));

    let active = with_extension(&directory, "log").pop().unwrap().metadata().unwrap().ino();
    assert!(old_files.iter().any(|file| file.metadata().unwrap().ino() == active));
    log.verify().unwrap();
}

#[test]
fn segments_from_before_a_restart_are_reused() {
    let directory = directory();
    let log = open(&directory, sectors(SECTORS)).unwrap();
    log.set_reuse(true);
    while active_segment(&log) < 4 {
        append(&log, vec![entry(1, next(&log), CANARY)]).unwrap();
    }
    drop(log);

    let log = open(&directory, sectors(SECTORS)).unwrap();
    log.set_reuse(true);
    purge_all(&log, &directory);
    (0..2).for_each(|_| finish_segment(&log));
    let expected = content(&log);
    drop(log);

    assert!(contains(&files(directory.path()).pop().unwrap().1, CANARY));
    assert_eq!(content(&open(&directory, sectors(SECTORS)).unwrap()), expected);
}

#[test]
fn torn_batch_over_old_sectors_is_discarded() {
    let reused = reused_log();
    for lost in 0..8 {
        let mut files = reused.files.clone();
        for (_, sector) in LAST_BATCH.enumerate().filter(|(at, _)| lost & 1 << at != 0) {
            let bytes = sector * SECTOR_BYTES..(sector + 1) * SECTOR_BYTES;
            assert!(contains(&reused.before[bytes.clone()], CANARY), "sector {sector}");
            files[0].1[bytes.clone()].copy_from_slice(&reused.before[bytes]);
        }
        let directory = copy(&files);
        let log = open(&directory, sectors(SECTORS)).unwrap();
        let mut expected = if lost == 0 { vec![reused.last.clone()] } else { Vec::new() };
        assert_eq!(content(&log).1, expected, "without {lost:03b}");

        expected.push(entry(3, next(&log), b"next"));
        append(&log, expected[expected.len() - 1..].to_vec()).unwrap();
        log.verify().unwrap();
        drop(log);
        assert_eq!(content(&open(&directory, sectors(SECTORS)).unwrap()).1, expected, "without {lost:03b}");
    }
}

#[test]
fn lost_write_before_another_batch_is_rejected() {
    let reused = reused_log();
    let directory = copy(&reused.files);
    save_vote(&open(&directory, sectors(SECTORS)).unwrap(), vote(5)).unwrap();
    for sector in LAST_BATCH {
        let mut files = files(directory.path());
        let bytes = sector * SECTOR_BYTES..(sector + 1) * SECTOR_BYTES;
        files[0].1[bytes.clone()].copy_from_slice(&reused.before[bytes]);
        assert!(matches!(open(&copy(&files), sectors(SECTORS)), Err(LogError::Corrupt { .. })), "sector {sector}");
    }
}

#[test]
fn bit_flip_is_never_taken_for_an_old_sector() {
    let reused = reused_log();
    let (name, bytes) = &reused.files[0];
    let directory = copy(&reused.files);
    let file = fs::OpenOptions::new().write(true).open(directory.path().join(name)).unwrap();
    // Every bit of the sector headers, and a sample of the others.
    for bit in (0..bytes.len() * 8).filter(|bit| bit / 8 % SECTOR_BYTES < 20 || bit % 61 == 0) {
        file.write_all_at(&[bytes[bit / 8] ^ 1 << (bit % 8)], bit as u64 / 8).unwrap();
        assert!(matches!(open(&directory, sectors(SECTORS)), Err(LogError::Corrupt { .. })), "bit {bit}");
        file.write_all_at(&[bytes[bit / 8]], bit as u64 / 8).unwrap();
    }
}

#[test]
fn salvage_never_returns_old_entries() {
    let reused = reused_log();
    // The header, the preamble and all of the segment's own sectors may be lost as well.
    for lost_sectors in [0, 1, 2, LAST_BATCH.end] {
        for byte in (0..20).chain([300]) {
            let mut files = reused.files.clone();
            files[0].1[..lost_sectors * SECTOR_BYTES].fill(0xFF);
            files[0].1[LAST_BATCH.end * SECTOR_BYTES + byte] ^= 0x40;
            let mut found = Vec::new();
            salvage(copy(&files).path(), CLUSTER, NODE, &mut |entry| found.push(entry)).unwrap();
            let expected = if lost_sectors > LAST_BATCH.start { Vec::new() } else { vec![reused.last.clone()] };
            assert_eq!(found, expected, "byte {byte} after {lost_sectors} lost sectors");
        }
    }
}

#[test]
fn rebuild_tells_damaged_old_sectors_from_lost_entries() {
    let reused = reused_log();
    for sector in LAST_BATCH.start..usize::try_from(SECTORS).unwrap() {
        let mut files = reused.files.clone();
        files[0].1[sector * SECTOR_BYTES + 100] ^= 1;
        let directory = copy(&files);
        let found = SalvagedLog::read(directory.path(), CLUSTER, NODE, Some(reused.purged), reused.end).unwrap();
        let is_unused = !LAST_BATCH.contains(&sector);
        assert_eq!((found.is_exact(), found.has_lost_entries()), (is_unused, !is_unused), "sector {sector}");

        found.rebuild(reused.end.vote, sectors(SECTORS)).unwrap();
        let expected = if is_unused { vec![reused.last.clone()] } else { Vec::new() };
        assert_eq!(content(&open(&directory, sectors(SECTORS)).unwrap()).1, expected, "sector {sector}");
    }
}

#[test]
fn bit_flip_in_the_header_of_an_old_sector_loses_nothing() {
    let reused = reused_log();
    for bit in 0..20 * 8 {
        let mut files = reused.files.clone();
        files[0].1[LAST_BATCH.end * SECTOR_BYTES + bit / 8] ^= 1 << (bit % 8);
        let directory = copy(&files);
        let found = SalvagedLog::read(directory.path(), CLUSTER, NODE, Some(reused.purged), reused.end).unwrap();
        assert_eq!((found.is_exact(), found.last()), (true, Some(reused.last.id)), "bit {bit}");
    }
}

#[test]
fn old_entries_count_as_on_disk_after_a_restart() {
    let reused = reused_log();
    let directory = copy(&reused.files);
    let log = open(&directory, sectors(SECTORS)).unwrap();
    assert!(has_canary(&directory));
    assert!(log.on_disk_from() <= reused.purged.index);

    finish_segment(&log);
    purge_all(&log, &directory);
    wait_until_on_disk_from(&log, next(&log));
    assert!(!has_canary(&directory));
}

#[test]
fn roll_erases_all_reused_files() {
    for allows_reuse in [true, false] {
        let directory = directory();
        let log = open(&directory, sectors(SECTORS)).unwrap();
        let purged = fill_pool(&log, &directory);
        assert!(log.on_disk_from() < purged.index);
        assert!(log.has_reusable_format().unwrap());

        log.set_reuse(allows_reuse);
        log.roll().unwrap();
        wait_until_on_disk_from(&log, next(&log));

        assert!(!has_canary(&directory));
        purge_all(&log, &directory);
        assert_eq!(log.has_reusable_format().unwrap(), allows_reuse);
    }
}

#[test]
fn linked_or_open_file_is_not_overwritten() {
    let directory = directory();
    let log = open(&directory, sectors(SECTORS)).unwrap();
    fill_pool(&log, &directory);
    let mut kept = Vec::new();
    for _ in 0..2 {
        append(&log, vec![entry(1, next(&log), b"evidence")]).unwrap();
        kept.push(with_extension(&directory, "log").pop().unwrap());
        finish_segment(&log);
    }
    let link = directory.path().join("link");
    fs::hard_link(&kept[0], &link).unwrap();
    let linked = fs::read(&link).unwrap();
    let (_, segments, _) = log.shared.collect(next(&log) - 1..next(&log), usize::MAX);
    let reader = segments.into_values().next().unwrap();
    let read = || reader.read(2, reader.sectors - 2).unwrap();
    let held = read();

    purge_all(&log, &directory);
    (0..20).for_each(|_| finish_segment(&log));

    assert!(fs::read(&link).unwrap() == linked);
    assert!(read() == held);
}

#[test]
fn full_disk_gets_the_pool_back() {
    let directory = directory();
    let log = open(&directory, sectors(SECTORS)).unwrap();
    fill_pool(&log, &directory);

    log.leave_free(u64::MAX);
    while !pool(&directory).is_empty() {
        thread::yield_now();
    }
    finish_segment(&log);
    purge_all(&log, &directory);
    assert!(pool(&directory).is_empty());
}

#[test]
fn pool_of_a_crashed_process_is_deleted() {
    let reused = reused_log();
    let directory = copy(&reused.files);
    fs::write(directory.path().join("0000000002.free"), &reused.before).unwrap();
    let _log = open(&directory, sectors(SECTORS)).unwrap();
    assert!(pool(&directory).is_empty());
}

#[test]
fn segments_without_zeros_are_recovered() {
    let directory = directory();
    let log = open(&directory, sectors(256)).unwrap();
    let written: Vec<_> = (0..20).map(|index| entry(1, index, &[7; 30_000])).collect();
    append(&log, written.clone()).unwrap();
    log.verify().unwrap();
    drop(log);
    assert_eq!(content(&open(&directory, sectors(256)).unwrap()).1, written);
}
