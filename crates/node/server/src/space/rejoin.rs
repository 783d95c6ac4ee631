//! Checks that a new node fits beside the files of the former node on its machine.

use std::path::Path;

use anyhow::Context;
use consensus::{LOG_DIR, STATE_DIR};
use types::format::size;

use super::bytes_in;
use super::estimate::estimate_reserve;
use crate::audit::trail::AUDIT_DIR;

/// Fails if `data_dir` has a former audit trail, and no room for a second one. Otherwise the new node would evict the
/// history that it copies. `cluster_archive` is the size of the cluster's archive, if it is known.
///
/// # Errors
/// The message says how much space is missing.
pub fn require_room_to_rejoin(data_dir: &Path, cluster_archive: Option<u64>) -> anyhow::Result<()> {
    let trail = data_dir.join(AUDIT_DIR);
    // The new node will need what the former one did. Damage to its files is no reason to refuse their replacement.
    let reserve = estimate_reserve(data_dir).ok().flatten().unwrap_or_default();
    let Some(space) = reserve.budget(data_dir).ok().filter(|_| trail.exists()) else { return Ok(()) };
    let measure = |dir: &Path| bytes_in(dir).with_context(|| format!("cannot measure {}", dir.display()));
    let former_archive = measure(&trail.join(audit::ARCHIVE_DIR))?;
    // The new node's logs and checkpoint will be about as large as the former node's.
    let logs = measure(&trail)?.saturating_sub(former_archive) + measure(&data_dir.join(LOG_DIR))?;
    let needed = cluster_archive.unwrap_or(former_archive) + logs + measure(&data_dir.join(STATE_DIR))?;
    let missing = space.missing_for(needed);
    anyhow::ensure!(
        missing == 0,
        "{} of disk space is missing: the new node needs {} and a reserve beside the former node's files, but {} has {} \
         free. Free that much, or move {} to another disk and keep it until `conclave audit verify` passes. Nothing was \
         changed",
        size(missing),
        size(needed),
        data_dir.display(),
        size(space.free),
        trail.display()
    );
    Ok(())
}
