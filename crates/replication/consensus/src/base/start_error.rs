//! The error of opening the stores and starting Raft.

use std::io;

use crate::base::data_dir::node_file::DataDirError;

/// Why a replica failed to start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The data directory belongs to another node or has lost data.
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    /// The log is unreadable, or belongs to another node.
    #[error("cannot open the log")]
    Log(#[from] storage::log::LogError),
    /// The checkpoints are unreadable, or belong to another node.
    #[error("cannot open the state store")]
    State(#[from] storage::StateStoreError),
    /// Synced data may be lost, and the node does not know its vote or any other voter that could refill it.
    #[error("{0}")]
    DataLost(String),
    #[error("cannot use the data directory")]
    Io(#[from] io::Error),
    /// The heartbeat interval and election timeouts are inconsistent.
    #[error("invalid raft timing: {0}")]
    Timing(String),
    /// Raft found the log and state inconsistent, or could not read an entry.
    #[error("raft failed to start: {0}")]
    Raft(String),
}
