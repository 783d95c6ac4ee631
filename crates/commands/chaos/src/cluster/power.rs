//! Power cuts that are aimed at a sync. A cut at a random instant would rarely hit a window that short.

use std::time::Duration;

use anyhow::{Context, Result};
use fastrand::Rng;

use super::{LocalCluster, Node};
use crate::machine::Loss;

/// How long a cut waits for its sync. Some files are synced only at startup.
const AIM_TIMEOUT: Duration = Duration::from_millis(1_500);

impl LocalCluster {
    /// Kills `nodes` when one of them syncs a random kind of file, and discards unsynced data. Returns the kind of file,
    /// unless the power was cut without such a sync.
    pub(crate) async fn cut_power(&self, nodes: &[Node], seed: u64) -> Result<Option<String>> {
        let mut random = Rng::with_seed(seed);
        let trigger = *random.choice(nodes).context("there is no node to cut the power of")?;
        let kind = random.choice(self.machine(trigger).synced_kinds()?);
        if let Some(kind) = &kind {
            self.tolerate_exit(trigger)?;
            self.machine(trigger).kill_at_sync(kind, random.u8(1..=2))?;
            tokio::select! {
                () = self.wait_until_dead(trigger) => {}
                () = self.provoke_syncs(trigger) => {}
                () = tokio::time::sleep(AIM_TIMEOUT) => {}
            }
        }
        let hit = kind.filter(|_| !self.is_running(trigger));
        self.kill(nodes).await?;
        for node in nodes {
            let seed = random.u64(..);
            self.machine(*node).lose_unsynced_data(Loss::from_seed(seed), seed).inspect_err(|error| {
                self.members().incidents.obstacles.push(format!("node {}: {error:#}", node.id));
            })?;
        }
        Ok(hit)
    }

    /// Takes a checkpoint, which syncs most kinds of files. Never returns.
    async fn provoke_syncs(&self, node: Node) {
        let _interrupted = self.checkpoint(node).await;
        std::future::pending::<()>().await;
    }
}
