//! Tests of the write queue: ordering, group commit, backpressure and failure handling.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use super::conformance::Completions;
use super::disk::{Fault, FaultyDisk};
use super::*;
use crate::log::frame::entry_frame_bytes;

fn open_on(disk: &Arc<FaultyDisk>, directory: &TempDir, options: LogOptions) -> Result<SegmentLog, LogError> {
    let disk = Arc::clone(disk);
    SegmentLog::open_on(disk, directory.path(), CLUSTER, NODE, options)
}

/// Waits until the writer has drained the queue.
fn wait_until_dequeued(log: &SegmentLog) {
    while log.shared.queued() > 0 {
        thread::yield_now();
    }
}

#[test]
fn nothing_is_acknowledged_before_its_sync() {
    let disk = Arc::new(FaultyDisk::default());
    let directory = directory();
    let log = open_on(&disk, &directory, sectors(16)).unwrap();
    let completions = Completions::new();
    disk.close_gate();
    log.append(entries(0..1), completions.done(0));
    wait_until_dequeued(&log);
    assert!(completions.ready().is_empty());
    assert_eq!(log.read(0..9, usize::MAX).unwrap(), entries(0..1));
    let syncs = disk.syncs();
    disk.open_gate();
    completions.next().1.unwrap();
    assert_eq!(disk.syncs(), syncs + 1);
}

#[test]
fn queued_changes_share_one_sync() {
    let disk = Arc::new(FaultyDisk::default());
    let directory = directory();
    let log = open_on(&disk, &directory, sectors(256)).unwrap();
    let completions = Completions::new();
    disk.close_gate();
    log.append(entries(0..1), completions.done(0));
    wait_until_dequeued(&log);
    let writes = disk.writes().len();
    let syncs = disk.syncs();
    for index in 1..100 {
        log.append(entries(index..index + 1), completions.done(usize::try_from(index).unwrap()));
    }
    disk.open_gate();
    for number in 0..100 {
        assert_eq!(completions.next().0, number);
    }
    assert_eq!((disk.writes().len(), disk.syncs()), (writes + 2, syncs + 2));
}

#[test]
fn full_queue_blocks_callers() {
    let frame = entry_frame_bytes("payload 1".len());
    // Capacity is checked before a change is queued, so the last change can exceed the byte limit.
    for bound in
        [LogOptions { queue_changes: 4, ..sectors(64) }, LogOptions { queue_bytes: 3 * frame + 1, ..sectors(64) }]
    {
        let disk = Arc::new(FaultyDisk::default());
        let directory = directory();
        let log = open_on(&disk, &directory, bound).unwrap();
        let completions = Completions::new();
        let accepted = AtomicUsize::new(0);
        let dones: Vec<_> = (1..10).map(|number| completions.done(number)).collect();
        disk.close_gate();
        log.append(entries(0..1), completions.done(0));
        wait_until_dequeued(&log);
        thread::scope(|scope| {
            scope.spawn(|| {
                for (index, done) in (1..).zip(dones) {
                    log.append(entries(index..index + 1), done);
                    accepted.fetch_add(1, Ordering::SeqCst);
                }
            });
            // The loop always terminates, so an unbounded queue fails this test instead of hanging it.
            while log.shared.waiting() == 0 && accepted.load(Ordering::SeqCst) < 9 {
                thread::yield_now();
            }
            let found = (accepted.load(Ordering::SeqCst), log.shared.queued());
            disk.open_gate();
            assert_eq!(found, (4, 4), "{bound:?}");
        });
        for number in 0..10 {
            assert_eq!(completions.next().0, number);
        }
    }
}

#[test]
fn failed_sync_permanently_fails_later_changes() {
    for call_after_write in [0, 1] {
        let disk = Arc::new(FaultyDisk::default());
        let directory = directory();
        let log = open_on(&disk, &directory, sectors(64)).unwrap();
        append(&log, entries(0..2)).unwrap();
        let completions = Completions::new();
        disk.close_gate();
        log.append(entries(2..3), completions.done(0));
        wait_until_dequeued(&log);
        disk.fail_at(disk.calls() + 1 + call_after_write, Fault::Error);
        log.save_vote(vote(1), completions.done(1));
        log.append(entries(3..5), completions.done(2));
        disk.open_gate();
        for number in 0..3 {
            let (found, result) = completions.next();
            assert_eq!((found, result.is_err()), (number, true));
        }
        let failed = log.failed().unwrap();
        assert!(matches!(failed, LogError::Io { action: "write" | "sync", .. }), "{failed}");
        append(&log, entries(5..6)).unwrap_err();
        save_vote(&log, vote(2)).unwrap_err();
        assert_eq!(log.truncate_after(Some(1)).unwrap_err().to_string(), failed.to_string());
        log.purge(id(1, 1)).unwrap_err();
        drop(log);
        assert_eq!(disk.calls_after_fault(), 0);
        let last = open(&directory, sectors(64)).unwrap().state().last;
        assert_eq!(last, Some(id(1, 1 + call_after_write)), "an unacknowledged batch is atomic");
    }
}

#[test]
fn recovered_batch_is_synced_on_open() {
    let directory = directory();
    append(&open(&directory, sectors(16)).unwrap(), entries(0..2)).unwrap();
    let disk = Arc::new(FaultyDisk::default());
    drop(open_on(&disk, &directory, sectors(16)).unwrap());
    assert_eq!((disk.writes(), disk.syncs()), (vec![SECTOR_BYTES], 1));
    for call in 1..=disk.calls() {
        let disk = Arc::new(FaultyDisk::default());
        disk.fail_at(call, Fault::Error);
        assert!(matches!(open_on(&disk, &directory, sectors(16)), Err(LogError::Io { .. })), "call {call}");
    }
}

#[test]
fn close_flushes_queue() {
    let directory = directory();
    let log = open(&directory, sectors(64)).unwrap();
    let completions = Completions::new();
    for index in 0..50 {
        log.append(entries(index..index + 1), completions.done(usize::try_from(index).unwrap()));
    }
    drop(log);
    assert!(completions.ready().into_iter().enumerate().all(|(at, (number, result))| at == number && result.is_ok()));
    assert_eq!(content(&open(&directory, sectors(64)).unwrap()).1, entries(0..50));
}

#[test]
fn callback_panic_fails_log_without_hanging() {
    let directory = directory();
    let log = open(&directory, sectors(64)).unwrap();
    log.append(entries(0..1), Box::new(|_| panic!("a bug in the caller")));
    while log.failed().is_none() {
        thread::yield_now();
    }
    append(&log, entries(1..2)).unwrap_err();
    log.purge(id(1, 0)).unwrap_err();
}
