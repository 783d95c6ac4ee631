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

impl LocalCluster {
    /// Stops a node and damages one of its files, once all nodes are intact. Returns a description of the damage.
    pub(crate) async fn corrupt(&self, node: Node, seed: u64) -> Result<String> {
        self.settle(REPAIR_TIMEOUT).await?;
        // After a crash, a node cannot detect that only its last half second has vanished.
        self.terminate(&[node], Signal::TERM).await?;
        let damage = self.machine(node).corrupt(seed)?;
        if damage.path.starts_with("audit") {
            self.members().incidents.damaged_trails.push((node.id, Instant::now()));
        }
        let description = damage.to_string();
        self.members().slot(node).context("the node has been replaced")?.damage = Some(damage);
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

    fn forget_damage(&self, node: Node) -> Result<()> {
        self.members().slot(node).context("the node has been replaced")?.damage = None;
        Ok(())
    }
}
