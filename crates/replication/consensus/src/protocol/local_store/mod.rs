//! Upkeep of this node's log and checkpoint files.

pub(crate) mod checkpoint;
pub(crate) mod compaction;
pub(crate) mod log_end;
mod log_purge;
mod log_terms;
pub(crate) mod scrub;
pub(crate) mod usage;

use std::path::PathBuf;
use std::sync::Arc;

use parking_lot::Mutex;
use storage::Barrier;
use storage::log::{LogStore, SegmentLog};

use crate::base::config::Custody;
use crate::base::data_dir::loss::Refill;
use crate::base::data_dir::node_file::DataDir;
use crate::base::raft::checkpoint::Checkpoints;
use crate::base::raft::state_machine::Publisher;
use crate::base::raft::type_config::Raft;
use crate::base::raft::view::RaftView;
use crate::protocol::handles::Handles;
use crate::protocol::local_store::checkpoint::Retention;
use crate::protocol::local_store::log_end::EndRecorder;
use crate::protocol::local_store::log_purge::LogPurge;
use crate::protocol::local_store::log_terms::LogTerms;

/// Maintains this node's files: checkpoints, compaction, scrubs and the record of the log's end.
pub(crate) struct LocalStore {
    pub(crate) segments: Option<Arc<SegmentLog>>,
    pub(crate) end_recorder: Arc<EndRecorder>,
    pub(crate) checkpoints: Checkpoints,
    pub(crate) retention: Retention,
    /// What the checkpoint store was last told.
    keeps_second_copy: tokio::sync::Mutex<Option<bool>>,
    log_purge: Mutex<LogPurge>,
    log_terms: Arc<Mutex<LogTerms>>,
    /// Held during a compaction.
    pub(crate) compacting: tokio::sync::Mutex<()>,
    /// Directory for incoming snapshots, which are received one at a time.
    pub(crate) incoming: PathBuf,
    pub(crate) receiving: tokio::sync::Mutex<()>,

    // Shared with other parts.
    pub(crate) view: RaftView,
    pub(crate) raft: Raft,
    pub(crate) publisher: Publisher,
    pub(crate) log: Arc<dyn LogStore>,
    pub(crate) dir: Arc<Mutex<DataDir>>,
    pub(crate) refill: Arc<Refill>,
    pub(crate) barrier: Arc<Barrier>,
    pub(crate) custody: Arc<dyn Custody>,
}

impl LocalStore {
    pub(crate) fn new(
        handles: &Handles,
        segments: Option<Arc<SegmentLog>>,
        end_recorder: Arc<EndRecorder>,
        checkpoints: Checkpoints,
        retention: Retention,
        incoming: PathBuf,
    ) -> Arc<Self> {
        Arc::new(Self {
            segments,
            end_recorder,
            checkpoints,
            retention,
            keeps_second_copy: tokio::sync::Mutex::default(),
            log_purge: Mutex::default(),
            log_terms: Arc::default(),
            compacting: tokio::sync::Mutex::default(),
            incoming,
            receiving: tokio::sync::Mutex::default(),
            view: handles.view.clone(),
            raft: handles.raft.clone(),
            publisher: handles.publisher.clone(),
            log: handles.log.clone(),
            dir: handles.dir.clone(),
            refill: handles.refill.clone(),
            barrier: handles.barrier.clone(),
            custody: handles.custody.clone(),
        })
    }
}
