//! Simulates a power failure at every disk call. Acknowledged changes must survive, in order.

use std::sync::Arc;

use super::conformance::Completions;
use super::disk::{Fault, FaultyDisk, Random};
use super::model::{Change, for_each_seed, next_call};
use super::reuse::fill_pool;
use super::*;

/// Submits changes until the power fails at disk call `crash_at`. The recovered log must then match the model after
/// some prefix of the changes that includes all acknowledged ones. Returns whether the power failed.
fn survives_power_loss(seed: u64, crash_at: u64, calls: u64, reuses_files: bool) -> bool {
    let mut random = Random(seed);
    let options = sectors(4 + random.below(8));
    let directory = directory();
    let model = MemoryLog::new();
    let disk = Arc::new(FaultyDisk::default());
    let fault = Fault::PowerLoss(Random(seed ^ crash_at << 32));
    let mut changes = Vec::new();
    let mut acknowledged = 0;
    let open_faulty = || SegmentLog::open_on(Arc::clone(&disk) as _, directory.path(), CLUSTER, NODE, options);
    let mut first_call = 0;
    let log = if reuses_files {
        let log = open_faulty().unwrap();
        changes.push(Change::Purge(fill_pool(&log, &directory)));
        changes[0].apply(&model);
        acknowledged = 1;
        first_call = disk.calls();
        disk.fail_at(first_call + crash_at, fault);
        Ok(log)
    } else {
        disk.fail_at(crash_at, fault);
        open_faulty()
    };
    if let Ok(log) = log {
        let completions = Completions::new();
        for _ in 0..calls {
            let call = next_call(&mut random, &model);
            for change in call.iter() {
                change.apply(&model);
            }
            if log.failed().is_some() {
                break;
            }
            changes.extend(call.iter().cloned());
            submit(&log, call, completions.done(changes.len()));
            // Usually wait for each change, but sometimes let several share a batch.
            if random.below(3) > 0 {
                while acknowledged < changes.len() && log.failed().is_none() {
                    let (number, result) = completions.next();
                    acknowledged = if result.is_ok() { number } else { acknowledged };
                }
            }
        }
        drop(log);
        for (number, result) in completions.ready() {
            acknowledged = if result.is_ok() { number } else { acknowledged };
        }
    }
    let log = open(&directory, options).unwrap_or_else(|error| panic!("crash at {crash_at}: {error}"));
    let found = content(&log);
    let model = MemoryLog::new();
    changes[..acknowledged].iter().for_each(|change| change.apply(&model));
    for change in &changes[acknowledged..] {
        if content(&model) == found {
            break;
        }
        change.apply(&model);
    }
    assert_eq!(content(&model), found, "crash at {crash_at}, {acknowledged} of {} acknowledged", changes.len());
    // The recovered log accepts new entries.
    let next = found.0.last.map_or(0, |last| last.index + 1);
    append(&log, entries(next..next + 3)).unwrap();
    let expected = content(&log);
    drop(log);
    assert_eq!(content(&open(&directory, options).unwrap()), expected, "crash at {crash_at}");
    disk.calls() >= first_call + crash_at
}

/// Submits one call. If the change has no callback of its own, it is followed by an empty append that carries `done`.
fn submit(log: &SegmentLog, call: Vec<Change>, done: crate::log::IoCallback) {
    let mut entries = Vec::new();
    for change in call {
        match change {
            Change::Append(entry) => entries.push(entry),
            Change::Vote(vote) => return log.save_vote(vote, done),
            Change::Truncate(last) => drop(log.truncate_after(last)),
            Change::Purge(up_to) => drop(log.purge(up_to)),
        }
    }
    log.append(entries, done);
}

#[test]
fn power_loss_at_every_call_keeps_acked_writes() {
    for_each_seed("power_loss_at_every_call", 6, |seed| {
        let mut crash_at = 1;
        while survives_power_loss(seed, crash_at, 25, false) {
            crash_at += 1;
        }
        assert!(crash_at > 10);
    });
}

#[test]
fn power_loss_in_reused_files_keeps_acked_writes() {
    for_each_seed("power_loss_in_reused_files", 6, |seed| {
        let mut crash_at = 1;
        while survives_power_loss(seed, crash_at, 25, true) {
            crash_at += 1;
        }
        assert!(crash_at > 10);
    });
}
