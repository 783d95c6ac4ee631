//! Tells the [rule for disk space](storage::space) what this node needs, and has the audit trail provide it.

pub(crate) mod estimate;
pub(crate) mod rejoin;

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use audit::{NodeTrail, UnrecordedEvictions};
use consensus::{LOG_DIR, Replica, STATE_DIR, ensure_not_in_use};
use key_service::Barrier;
use storage::SledStateStore;
use storage::log::has_next_segment;
use storage::space::{Budget, NodeNeeds, Reserve, SLACK_BYTES};

use crate::audit::trail::AUDIT_DIR;
use crate::config::{Audit, Config, Storage};

const UPDATE_INTERVAL: Duration = Duration::from_millis(500);

/// Evicts audit records if the disk is too full for the node to start. A failure is only logged, because the start
/// reports a lack of space more precisely.
pub(crate) async fn make_room(config: &Arc<Config>, barrier: &Arc<Barrier>, reserve: &Reserve) -> UnrecordedEvictions {
    let config = config.clone();
    let barrier = barrier.clone();
    let reserve = reserve.clone();
    let freeing = async { tasks::blocking(move || evict_for_start(&config, barrier, &reserve)).await? };
    freeing.await.unwrap_or_else(|error: anyhow::Error| {
        tracing::warn!(error = format!("{error:#}"), "cannot free disk space by evicting audit records");
        UnrecordedEvictions::default()
    })
}

fn evict_for_start(config: &Config, barrier: Arc<Barrier>, reserve: &Reserve) -> anyhow::Result<UnrecordedEvictions> {
    let data_dir = &config.node.data_dir;
    let checkpoint = checkpoint_bytes(data_dir)?;
    reserve.set_node_needs(
        data_dir,
        NodeNeeds { minimum: minimum(&config.storage, &config.audit, checkpoint), growth: 0 },
    )?;
    let Some(space) = reserve.budget(data_dir).ok().filter(Budget::is_short) else {
        return Ok(UnrecordedEvictions::default());
    };
    ensure_not_in_use(data_dir)?;
    // If the node's own files have taken the reserve, nobody else will return it.
    let own: io::Result<u64> = [LOG_DIR, STATE_DIR, AUDIT_DIR].iter().map(|dir| bytes_in(&data_dir.join(dir))).sum();
    let foreign = space.total.saturating_sub(space.free).saturating_sub(own?);
    let targets = [checkpoint + SLACK_BYTES + missing_segment(config), space.reserve.saturating_sub(foreign)];
    let segment_bytes = config.audit.options(&config.storage).segment_bytes;
    let trail = data_dir.join(AUDIT_DIR);
    Ok(audit::make_room(&trail, config.node.id, barrier, &targets, segment_bytes)?)
}

/// Keeps the reserve and the trail up to date for as long as the node runs.
pub(crate) async fn watch(config: Arc<Config>, replica: Replica, trail: Arc<NodeTrail>) {
    let dirs = [LOG_DIR, STATE_DIR].map(|dir| config.node.data_dir.join(dir));
    let yielding = trail.clone();
    // The trail holds a lock while it measures the disk.
    let _cancelled = tasks::blocking(move || yielding.yield_to(dirs)).await;
    loop {
        let config = config.clone();
        let reserve = trail.reserve().clone();
        let growth = replica.next_checkpoint_bytes();
        let has_failed_checkpoint = replica.checkpoint_failure().is_some();
        match tasks::blocking(move || update(&config, &reserve, growth, has_failed_checkpoint)).await {
            Ok(Ok(needed)) => {
                replica.leave_free(needed);
                trail.leave_free(needed);
            }
            // A checkpoint has replaced the files that were being measured.
            Ok(Err(error)) => tracing::debug!(%error, "cannot measure the node's files"),
            Err(_) => {}
        }
        tokio::time::sleep(UPDATE_INTERVAL).await;
    }
}

/// Sets the reserve, and returns the free space that the log and the checkpoint need now.
fn update(config: &Config, reserve: &Reserve, growth: u64, has_failed_checkpoint: bool) -> io::Result<u64> {
    let data_dir = &config.node.data_dir;
    let checkpoint = checkpoint_bytes(data_dir)?;
    reserve
        .set_node_needs(data_dir, NodeNeeds { minimum: minimum(&config.storage, &config.audit, checkpoint), growth })?;
    let mut needed = missing_segment(config);
    if has_failed_checkpoint {
        // The state cannot have grown by more than the log holds.
        needed += growth.min(checkpoint + bytes_in(&data_dir.join(LOG_DIR))?) + SLACK_BYTES;
    }
    Ok(needed)
}

fn minimum(storage: &Storage, audit: &Audit, checkpoint: u64) -> u64 {
    let audit = audit.options(storage);
    storage.segment_bytes() + audit.segment_bytes + audit.log_bytes + checkpoint + SLACK_BYTES
}

/// Returns the size of the Raft log's next segment, unless it is already allocated.
fn missing_segment(config: &Config) -> u64 {
    if has_next_segment(&config.node.data_dir.join(LOG_DIR)) { 0 } else { config.storage.segment_bytes() }
}

fn checkpoint_bytes(data_dir: &Path) -> io::Result<u64> {
    SledStateStore::space_to_open(&data_dir.join(STATE_DIR))
}

/// Returns the size of the files under `dir`, which need not exist.
fn bytes_in(dir: &Path) -> io::Result<u64> {
    if dir.try_exists()? { storage::tree_bytes(dir) } else { Ok(0) }
}
