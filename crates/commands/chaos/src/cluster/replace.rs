//! Replaces a node by following the manual's procedure for reusing a machine: remove the old node, start a new one with
//! `--rejoin` on the same addresses and disk, and add it.
//!
//! A node reads its dial overrides only at startup. The IDs of future replacements are therefore predictable: each slot
//! counts up in steps of the cluster size, and every node is told in advance to reach all those IDs through the slot's
//! proxy.

use std::time::Duration;

use anyhow::{Context, Result, ensure};

use super::wait::Deadline;
use super::{LocalCluster, Node};
use crate::links::dial_variable;

/// The number of nodes that can successively occupy a slot.
const MAX_GENERATIONS: u64 = 200;
/// What a node logs when it has recovered the audit records of its predecessor.
const TRAIL_MERGED: &str = "merged a former audit trail";

/// The next step of a replacement. It is stored so that healing can complete an interrupted replacement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Replacement {
    Remove { old: u64 },
    Rejoin,
    Add,
}

impl LocalCluster {
    /// Returns the node that would replace `node`.
    pub(crate) fn successor(&self, node: Node) -> Node {
        Node { id: node.id + self.size(), ..node }
    }

    /// Kills `old` and replaces it with its successor.
    pub(crate) async fn replace(&self, old: Node) -> Result<()> {
        let new = self.successor(old);
        ensure!(self.pending_replacement().is_none(), "an earlier replacement has not completed");
        ensure!(
            new.id <= MAX_GENERATIONS * self.size(),
            "the node was not replaced: a run allows {MAX_GENERATIONS} replacements per node; use a shorter --duration"
        );
        self.issue_node(new).await?;
        self.kill(&[old]).await?;
        self.hand_over_slot(old, new)?;
        self.finish_replacement().await
    }

    /// Performs the remaining steps of the replacement in progress, if any.
    pub(super) async fn finish_replacement(&self) -> Result<()> {
        while let Some((node, step)) = self.pending_replacement() {
            let next = match step {
                Replacement::Remove { old } => {
                    self.remove_node(old, node.slot % self.size() + 1).await?;
                    Some(Replacement::Rejoin)
                }
                Replacement::Rejoin => {
                    self.spawn_if_dead(node, &["--rejoin"])?;
                    Some(Replacement::Add)
                }
                Replacement::Add => {
                    self.spawn_if_dead(node, &[])?;
                    self.wait_until_listening(node).await?;
                    let mut others = self.settings.endpoints.clone();
                    others.retain(|endpoint| *endpoint != node.client_addr);
                    Box::pin(self.server(node).join(&self.settings.client(&others)?)).await?;
                    None
                }
            };
            self.members().slot(node).context("the node has been replaced")?.replacement = next;
        }
        Ok(())
    }

    pub(super) fn pending_replacement(&self) -> Option<(Node, Replacement)> {
        self.members().slots.iter().find_map(|slot| Some((slot.node, slot.replacement?)))
    }

    /// Waits until every replacement node has merged the audit trails on its disk, which may hold the only copy of some
    /// records.
    pub(super) async fn wait_for_merged_trails(&self, timeout: Duration) -> Result<()> {
        for node in self.nodes().into_iter().filter(|node| node.id != node.slot) {
            let deadline = Deadline::after(timeout, format!("node {} to merge its predecessor's audit trail", node.id));
            while self.count_in_log(node.id, TRAIL_MERGED)? == 0 {
                deadline.tick().await?;
            }
        }
        Ok(())
    }

    /// Returns the variable that routes a node's connections to all current and future peers through the proxies.
    pub(super) fn dial_variable(&self, node: Node) -> (&'static str, String) {
        let size = self.size();
        let proxies = self.links.proxies_of(node.slot);
        let ids = |(slot, proxy)| (0..MAX_GENERATIONS).map(move |generation| (slot + generation * size, proxy));
        dial_variable(proxies.into_iter().flat_map(ids))
    }

    fn hand_over_slot(&self, old: Node, new: Node) -> Result<()> {
        let mut members = self.members();
        let slot = members.slot(old).context("the node has been replaced")?;
        slot.node = new;
        slot.replacement = Some(Replacement::Remove { old: old.id });
        // A replacement joins as a voter.
        let needs_demotion = !slot.is_voter;
        members.is_switching |= needs_demotion;
        members.former.push(old.id);
        Ok(())
    }

    fn size(&self) -> u64 {
        self.channels.len() as u64
    }
}
