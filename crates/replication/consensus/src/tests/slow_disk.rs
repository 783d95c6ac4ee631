//! Tests that the log never makes Raft's thread wait for the disk.

use std::pin::pin;
use std::sync::{Arc, mpsc};

use futures_util::FutureExt;
use openraft::RaftLogReader;
use openraft::storage::RaftLogStorage;
use storage::log::{LogEntry, LogId, LogOptions, LogStore, Payload, SegmentLog};
use storage::{Barrier, LogCodec, scratch};
use tempfile::TempDir;
use types::NodeId;

use super::harness::CLUSTER;
use crate::base::raft::log_store::Log;

fn open(options: LogOptions) -> (TempDir, Arc<SegmentLog>, Log) {
    let directory = scratch::directory();
    let options = LogOptions { segment_bytes: 64 << 10, ..options };
    let store = Arc::new(SegmentLog::open_with(&directory.path().join("log"), CLUSTER, NodeId(1), options).unwrap());
    let log = Log::new(store.clone(), LogCodec::new(Arc::new(Barrier::ephemeral(CLUSTER))));
    (directory, store, log)
}

fn entry(index: u64) -> LogEntry {
    LogEntry { id: LogId { term: 1, leader: NodeId(1), index }, payload: Payload::Command(vec![0; 1_000].into()) }
}

#[test]
fn only_cache_misses_use_blocking_thread() {
    let (_directory, store, mut log) = open(LogOptions { cache_bytes: 1_500, ..LogOptions::default() });
    let (done, written) = mpsc::channel();
    store.append(vec![entry(0), entry(1)], Box::new(move |result| done.send(result).unwrap()));
    written.recv().unwrap().unwrap();

    let runtime = tokio::runtime::Builder::new_current_thread().max_blocking_threads(1).build().unwrap();
    runtime.block_on(async {
        // Occupy the only blocking thread.
        let (release, released) = mpsc::channel::<()>();
        drop(tasks::blocking(move || released.recv()));
        assert_eq!(log.limited_get_log_entries(1, 2).now_or_never().unwrap().unwrap().len(), 1);
        let mut miss = pin!(log.limited_get_log_entries(0, 2));
        assert!(miss.as_mut().now_or_never().is_none());
        drop(release);
        assert_eq!(miss.await.unwrap().len(), 2);
    });
}

#[tokio::test]
async fn full_queue_does_not_block_thread() {
    let (_directory, store, mut log) = open(LogOptions { queue_changes: 1, ..LogOptions::default() });
    // Stall the writer in the first entry's callback, so that the second entry stays queued.
    let (release, released) = mpsc::channel::<()>();
    store.append(vec![entry(0)], Box::new(move |_| assert!(released.recv().is_err())));
    store.append(vec![entry(1)], Box::new(drop));
    assert!(store.is_queue_full());

    let mut truncation = pin!(log.truncate_after(None));
    assert!(truncation.as_mut().now_or_never().is_none());
    drop(release);
    truncation.await.unwrap();
    assert_eq!(store.state().last, None);
}
