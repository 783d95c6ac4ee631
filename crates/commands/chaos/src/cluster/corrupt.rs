//! Damages a node's files, and sees the node through its repair or its replacement.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow};
use rustix::process::Signal;

use super::{LocalCluster, Node};
use crate::machine::Damage;

/// How long a node may take to repair itself, and the others to catch up beforehand.
const REPAIR_TIMEOUT: Duration = Duration::from_secs(60);
/// How long to wait for a node that is allowed to refuse. It may stay sealed instead of exiting.
const REFUSAL_TIMEOUT: Duration = Duration::from_secs(15);
/// The time in which clients write the entries that the lagging nodes miss.
const LAG: Duration = Duration::from_secs(1);
/// A node records the end of its log twice a second, and cannot detect that a more recent part has vanished.
const LOG_END_DELAY: Duration = Duration::from_secs(2);
/// How long the lagging nodes get to win an election that they should lose.
const ELECTION_WINDOW: Duration = Duration::from_secs(4);

impl LocalCluster {
    /// Stops a node and damages one of its files, once all nodes are intact. Returns a description of the damage.
    pub(crate) async fn corrupt(&self, node: Node, seed: u64) -> Result<String> {
        self.settle(REPAIR_TIMEOUT).await?;
        // A crash would need `LOG_END_DELAY` without writes.
        self.terminate(&[node], Signal::TERM).await?;
        let damage = self.machine(node).corrupt(seed)?;
        if damage.path.starts_with("audit") {
            self.members().incidents.damaged_trails.push((node.id, Instant::now()));
        }
        self.record_damage(node, damage)
    }

    /// Damages the log of `node` while it has acknowledged writes that the `lagging` minority lacks, and starts only
    /// these nodes. If the damaged one votes as though it had lost nothing, they elect a leader and the writes are lost.
    pub(crate) async fn corrupt_with_lag(&self, node: Node, lagging: &[Node], seed: u64) -> Result<String> {
        self.settle(REPAIR_TIMEOUT).await?;
        self.kill(lagging).await?;
        self.wait_for_leader(REPAIR_TIMEOUT).await?;
        tokio::time::sleep(LAG).await;
        let others: Vec<Node> = self.nodes().into_iter().filter(|other| *other != node).collect();
        self.kill(&others).await?;
        tokio::time::sleep(LOG_END_DELAY).await;
        self.kill(&[node]).await?;
        let description = self.record_damage(node, self.machine(node).corrupt_log(seed)?)?;
        lagging.iter().chain([&node]).try_for_each(|node| self.spawn_if_dead(*node, &[]))?;
        for node in lagging {
            self.wait_until_listening(*node).await?;
        }
        // A leader is legitimate if the damage missed the entries. The checks of the data decide.
        let _leaderless = self.wait_for_leader(ELECTION_WINDOW).await;
        Ok(description)
    }

    /// Starts the damaged node, if there is one, and replaces it unless it returns to service.
    pub(super) async fn finish_repair(&self) -> Result<()> {
        let Some((node, damage)) = self.damaged_node() else { return Ok(()) };
        self.spawn_if_dead(node, &[])?;
        let Err(error) = self.wait_for_repair(node, &damage).await else { return self.forget_damage(node) };
        self.kill(&[node]).await?;
        // The replacement reuses the disk, whereas an operator would give it a new keyring.
        damage.undo(self.machine(node).data_dir())?;
        self.forget_damage(node)?;
        let incident = format!("node {} did not return after the test {damage}: {error:#}", node.id);
        match damage.is_repairable() {
            true => self.members().incidents.failures.push(incident),
            false => self.members().incidents.refusals.push(incident),
        }
        self.replace(node).await
    }

    pub(super) fn damaged_node(&self) -> Option<(Node, Damage)> {
        self.members().slots.iter().find_map(|slot| Some((slot.node, slot.damage.clone()?)))
    }

    async fn wait_for_repair(&self, node: Node, damage: &Damage) -> Result<()> {
        let timeout = if damage.is_repairable() { REPAIR_TIMEOUT } else { REFUSAL_TIMEOUT };
        let server = self.server(node);
        tokio::select! {
            ready = Box::pin(server.wait_until_ready(&self.settings, timeout)) => ready,
            () = self.wait_until_dead(node) => Err(anyhow!("it exited:\n{}", server.log_tail())),
        }
    }

    /// Returns a description of the damage.
    fn record_damage(&self, node: Node, damage: Damage) -> Result<String> {
        let description = damage.to_string();
        self.members().slot(node).context("the node has been replaced")?.damage = Some(damage);
        Ok(description)
    }

    fn forget_damage(&self, node: Node) -> Result<()> {
        self.members().slot(node).context("the node has been replaced")?.damage = None;
        Ok(())
    }
}
