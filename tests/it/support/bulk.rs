//! Writes many large secrets, so that logs, checkpoints and snapshots take noticeable time and space.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Instant;

use anyhow::{Context, Result};
use proto::cluster::v1::CheckpointRequest;
use proto::cluster::v1::node_checkpoint::Result as Checkpointed;
use proto::secrets::v1::secrets_client::SecretsClient;
use testkit::outcome::{is_reported_unknown, is_unavailable};
use testkit::{Cluster, WAIT_TIMEOUT, requests};
use tokio::task::JoinSet;
use tonic::Status;
use tonic::transport::Channel;
use uuid::Uuid;

pub(crate) const VALUE_BYTES: usize = 60 << 10;
/// The number of concurrent writes.
const WRITERS: usize = 8;

/// Settings that keep the Raft log short: the minimum segment size, and few entries retained after a checkpoint.
pub(crate) const SHORT_LOG: [(&str, &str); 2] =
    [("CONCLAVE_STORAGE_LOG_SEGMENT_BYTES", "1048576"), ("CONCLAVE_STORAGE_KEPT_LOG_ENTRIES", "20")];

/// Creates `count` secrets, round-robin over all nodes but `except`.
pub(crate) async fn write(cluster: &Cluster, count: usize, except: Option<u64>) -> Result<()> {
    let ids = cluster.ids()?.into_iter().filter(|id| Some(*id) != except);
    let nodes = ids.map(|id| cluster.secrets(id)).collect::<Result<Vec<_>>>()?;
    let value = Arc::new("v".repeat(VALUE_BYTES));
    let mut writers = JoinSet::new();
    for writer in 0..WRITERS {
        let mut node = nodes[writer % nodes.len()].clone();
        let value = value.clone();
        let share = (writer..count).step_by(WRITERS).count();
        writers.spawn(async move {
            for _ in 0..share {
                create(&mut node, &value).await?;
            }
            anyhow::Ok(())
        });
    }
    while let Some(ended) = writers.join_next().await {
        ended?.context("a large write")?;
    }
    Ok(())
}

/// Creates a secret, retrying with the same token while the node is unavailable. Returns its name.
async fn create(node: &mut SecretsClient<Channel>, value: &str) -> Result<String> {
    let token = Uuid::new_v4().to_string();
    let began = Instant::now();
    loop {
        let request = requests::create_secret(&format!("bulk/{token}"), &token, value);
        match node.create_secret(request).await {
            Err(status) if is_transient(&status) && began.elapsed() < WAIT_TIMEOUT => tokio::task::yield_now().await,
            response => return Ok(response?.into_inner().name),
        }
    }
}

fn is_transient(status: &Status) -> bool {
    is_unavailable(status) || is_reported_unknown(status)
}

/// Requests a checkpoint on all running nodes and returns the IDs of those that took one.
pub(crate) async fn checkpoint(cluster: &Cluster, at: u64) -> Result<Vec<u64>> {
    let response = cluster.admin(at)?.checkpoint(CheckpointRequest {}).await?.into_inner();
    let taken = response.nodes.into_iter().filter(|node| matches!(node.result, Some(Checkpointed::Checkpoint(_))));
    Ok(taken.map(|node| node.id).collect())
}

/// Returns the last segment of a node's log.
pub(crate) fn last_segment(cluster: &Cluster, of: u64) -> Result<PathBuf> {
    cluster.node(of)?.log_segments()?.pop().context("the node has no log")
}

/// Writes and checkpoints until every node appends to a log segment that has reused the file of a purged one. The state
/// stays small. Needs [`SHORT_LOG`] or similar settings.
pub(crate) async fn reuse_segments(cluster: &Cluster) -> Result<()> {
    let ids = cluster.ids()?;
    let mut node = cluster.secrets(ids[0])?;
    let value = "v".repeat(VALUE_BYTES);
    let began = Instant::now();
    while !ids.iter().all(|id| last_segment(cluster, *id).and_then(|path| is_reused(&path)).unwrap_or(false)) {
        anyhow::ensure!(began.elapsed() < 2 * WAIT_TIMEOUT, "the nodes do not reuse their log segments");
        for _ in 0..WRITERS {
            let name = create(&mut node, &value).await?;
            let _only_saves_space = node.delete_secret(requests::force_delete(&name)).await;
        }
        checkpoint(cluster, ids[0]).await?;
    }
    Ok(())
}

/// Returns whether a segment's header names the segment that its file held before.
fn is_reused(segment: &Path) -> Result<bool> {
    const PREDECESSOR_OFFSET: u64 = 56;
    let mut predecessor = [0; 4];
    File::open(segment)?.read_exact_at(&mut predecessor, PREDECESSOR_OFFSET)?;
    Ok(predecessor != [0; 4])
}

/// Writes and checkpoints until the leader has purged `segment`. openraft postpones a purge while it is replicating the
/// affected entries, even to the stopped node `away`.
pub(crate) async fn purge(cluster: &Cluster, leader: u64, away: u64, segment: &Path) -> Result<()> {
    let leader_node = cluster.node(leader)?;
    let began = Instant::now();
    while leader_node.log_segments()?.first().is_some_and(|first| first.as_path() <= segment) {
        anyhow::ensure!(began.elapsed() < WAIT_TIMEOUT, "the leader does not purge its log");
        write(cluster, WRITERS, Some(away)).await?;
        checkpoint(cluster, leader).await?;
    }
    Ok(())
}
