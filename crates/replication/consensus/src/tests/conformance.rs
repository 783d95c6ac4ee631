//! Runs openraft's storage conformance suite against our adapters and the real stores.

use std::io;
use std::sync::Arc;

use openraft::entry::EntryPayload;
use openraft::storage::{IOFlushed, RaftLogStorage};
use openraft::testing::log::{StoreBuilder, Suite};
use openraft::type_config::TypeConfigExt;
use openraft::{RaftLogReader, StorageError};
use parking_lot::Mutex;
use state::Levels;
use storage::log::{LogEntry, LogId, LogOptions, LogStore, Payload, SegmentLog};
use storage::{Barrier, LogCodec, SledStateStore, scratch};
use tempfile::TempDir;
use types::{ClusterId, NodeId};

use super::harness::TestCustody;
use super::intercepted_log::AlteredLog;
use crate::base::data_dir::level::DataLevel;
use crate::base::data_dir::node_file::Claim;
use crate::base::raft::log_store::{Log, from_store};
use crate::base::raft::state_machine::StateMachine;
use crate::base::raft::type_config::{Config, Entry, SealedCommand};

const CLUSTER: ClusterId = ClusterId([7; 16]);

/// Fills gaps with blank entries. The suite leaves gaps in some logs, which openraft itself never does and our log
/// rejects.
fn without_holes(log: &dyn LogStore, entries: Vec<LogEntry>) -> Vec<LogEntry> {
    let last = log.state().last;
    let (term, next) = last.map_or((0, 0), |last| (last.term, last.index + 1));
    let first = entries.first().map_or(0, |entry| entry.id.index);
    let blank = |index| LogEntry { id: LogId { term, leader: NodeId(0), index }, payload: Payload::Blank };
    (next..first).map(blank).chain(entries).collect()
}

struct Stores;

impl Stores {
    fn open() -> io::Result<(TempDir, Log, StateMachine)> {
        let directory = scratch::directory();
        let barrier = Arc::new(Barrier::ephemeral(CLUSTER));
        let codec = LogCodec::new(barrier.clone());
        let options = LogOptions { segment_bytes: 64 << 10, ..LogOptions::default() };
        let log = SegmentLog::open_with(&directory.path().join("log"), CLUSTER, NodeId(0), options)?;
        let (state, loaded) =
            SledStateStore::open(&directory.path().join("state"), barrier).map_err(io::Error::other)?;
        assert!(loaded.is_none());
        let owner = Claim::check(directory.path(), CLUSTER, NodeId(0)).and_then(|claim| claim.finalize(false));
        let owner = Arc::new(Mutex::new(owner.map_err(io::Error::other)?));
        let level = Arc::new(DataLevel::new(Levels::SUPPORTED, owner, std::sync::Weak::new()));
        let (machine, _, _) =
            StateMachine::new(codec.clone(), Arc::new(state), None, Arc::new(TestCustody::default()), level)?;
        let log = AlteredLog { log: Arc::new(log), entries: without_holes, done: |done| done };
        Ok((directory, Log::new(Arc::new(log), codec), machine))
    }
}

impl StoreBuilder<Config, Log, StateMachine, TempDir> for Stores {
    async fn build(&self) -> Result<(TempDir, Log, StateMachine), StorageError<Config>> {
        Ok(Self::open().unwrap())
    }
}

/// The suite sleeps after each purge to allow for asynchronous purging. Our log purges immediately.
#[tokio::test(start_paused = true)]
async fn adapters_pass_openraft_suite() {
    Box::pin(Suite::test_all(Stores)).await.unwrap();
}

/// Raft may apply an entry as soon as `append` has returned, before the callback reports a failure.
#[tokio::test]
async fn appended_entries_are_readable_even_if_the_log_fails() {
    let (directory, mut log, _machine) = Stores::open().unwrap();
    // The log fails when it needs another segment.
    std::fs::rename(directory.path().join("log"), directory.path().join("moved")).unwrap();
    for index in 0..100 {
        let log_id = from_store(LogId { term: 1, leader: NodeId(0), index });
        let entry = Entry { log_id, payload: EntryPayload::Normal(SealedCommand(vec![1; 16 << 10].into())) };
        let (done, flushed) = Config::oneshot();
        if log.append([entry], IOFlushed::signal(done)).await.is_err() {
            return;
        }
        assert_eq!(log.try_get_log_entries(index..=index).await.unwrap().len(), 1, "entry {index}");
        let _may_fail = flushed.await.unwrap();
    }
    panic!("the log has not failed");
}
