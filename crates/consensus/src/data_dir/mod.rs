//! The identity and integrity of a data directory: the node that owns it, the level of its files, detection of a
//! rollback to a stale copy, and repair of damage.

pub(crate) mod level;
pub(crate) mod log_end;
pub(crate) mod node_file;
pub(crate) mod refill;
pub(crate) mod repair;
pub(crate) mod rollback_detection;
pub(crate) mod tombstone;

use std::path::PathBuf;
use std::sync::Arc;

use parking_lot::Mutex;
use storage::Barrier;
use storage::log::{LogStore, SegmentLog};

use crate::config::Custody;
use crate::data_dir::log_end::EndRecorder;
use crate::data_dir::node_file::DataDir;
use crate::data_dir::refill::Refill;
use crate::handles::Handles;
use crate::raft::checkpoint::{Checkpoints, Retention};
use crate::raft::state_machine::Publisher;
use crate::raft::type_config::Raft;
use crate::raft::view::RaftView;

/// Maintains this node's files: checkpoints, compaction, scrubs and the record of the log's end.
pub(crate) struct LocalStore {
    pub(crate) segments: Option<Arc<SegmentLog>>,
    pub(crate) end_recorder: Arc<EndRecorder>,
    pub(crate) checkpoints: Checkpoints,
    pub(crate) retention: Retention,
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
