//! Chooses the node that creates a [backup](crate::protocol::maintenance::backup).

use std::cmp::Reverse;

use proto::raft::v1 as pb;
use tokio::time::Instant;

use crate::protocol::maintenance::backup::{Backup, BackupError, Series};
use crate::replica::Replica;

impl Replica {
    /// Starts a backup that contains every write acknowledged before this call.
    pub async fn backup(&self, series: Series, deadline: impl Into<Instant>) -> Result<Backup, BackupError> {
        let deadline = deadline.into();
        let index = self.inner.reads.read_barrier(deadline).await?.applied_index;
        let (source_node, since) = series.since.map(|full| (full.node, full.index)).unzip();
        let remember_ms = u64::try_from(series.remember.as_millis()).unwrap_or(u64::MAX);
        let request = pb::BackupRequest { index, since, remember_ms };
        let mut followers = self.inner.transfers.responsive_voters().unwrap_or_default();
        followers.retain(|follower| follower.id != self.inner.handles.id);
        followers.sort_by_key(|follower| (Some(follower.id) != source_node, Reverse(follower.matched)));
        for follower in followers {
            match self.inner.backups.start_remote_backup(follower.id, request).await {
                Ok(backup) => return Ok(backup),
                Err(error) => {
                    tracing::info!(follower = %follower.id, %error, "follower cannot create the backup; trying another node")
                }
            }
        }
        self.inner.backups.start_local_backup(request, deadline).await
    }
}
