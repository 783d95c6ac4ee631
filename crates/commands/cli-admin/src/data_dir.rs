//! Reads a stopped node's data directory through a temporary copy.

use std::path::Path;
use std::sync::Arc;

use cli::interrupt::ScratchDir;
use consensus::StoredNode;
use key_service::Barrier;
use state::State;
use storage::Head;
use types::NodeId;

/// Reads a stopped node's data directory without modifying it. Returns the node's ID, its state after all readable
/// log entries, and a description of the entries that were lost to damage.
pub(crate) fn read_data_dir(
    dir: &Path,
    barrier: &Arc<Barrier>,
) -> anyhow::Result<(NodeId, Head, State, Option<String>)> {
    let stored = StoredNode::read(dir, barrier, scratch()?.path())?;
    Ok((stored.node, stored.head, stored.state, stored.loss))
}

/// Creates a directory for the encrypted copy of a node's data.
pub(crate) fn scratch() -> anyhow::Result<ScratchDir> {
    ScratchDir::new("conclave-read-")
}
