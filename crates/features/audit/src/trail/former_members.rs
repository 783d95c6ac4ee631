//! Declares where the chains of former members end, or that their ends are lost.
//!
//! Every member does this independently, so the outcome survives the loss of the leader. The records go to the trail of
//! `account`, which is the operators' account.

use std::time::Duration;

use types::{AccountId, NodeId};

use crate::gaps::GapCause;
use crate::gaps::declaration::{Claim, Declaration, GAP_ACTION, MissingRange};
use crate::record::Record;
use crate::trail::Trail;
use crate::trail::gap_list::gap_of_hole;
use crate::trail::node::NodeTrail;
use crate::unavailable::Unavailable;
use crate::verify::chain_status::{ChainStatus, Tail};

/// The number of reviews for which a member waits, in case another one has reached a removed node.
const REVIEWS_BEFORE_LOSS: u32 = 3;
/// How far the last anchor of a crashed node can be ahead of the copies of its records.
const CRASH_WINDOW: Duration = Duration::from_secs(10);

impl NodeTrail {
    /// Declares the gaps of nodes that have left, and narrows those that have shrunk. The caller must have copied all
    /// that the reachable members hold.
    pub async fn review_former_members(&self, account: AccountId) -> Result<(), Unavailable> {
        let progress = self.progress();
        for node in self.open_chains() {
            let reviews = progress.departed.get(&node).copied();
            // Release 0.5.0 declared nothing, and this node may have restarted since the removal.
            let has_crashed = |status: &ChainStatus| {
                status
                    .unreached
                    .is_some_and(|it| progress.is_settled(&it) && it.time.since(status.latest) < CRASH_WINDOW)
            };
            let claim = |status: &ChainStatus| match status.tail() {
                Tail::Lost(..) if status.declared() < Some(status.stored) => Some(Claim::Narrowed),
                Tail::Undeclared if reviews.map_or_else(|| has_crashed(status), |it| it >= REVIEWS_BEFORE_LOSS) => {
                    Some(Claim::Lost(GapCause::Removal))
                }
                _ => None,
            };
            self.declare(node, account, claim).await?;
        }
        self.count_review(REVIEWS_BEFORE_LOSS);
        Ok(())
    }

    /// Records that this copy holds the end of a chain, provided that it ends at `last`.
    pub async fn declare_end(&self, node: NodeId, last: u64, account: AccountId) -> Result<(), Unavailable> {
        let claim = |status: &ChainStatus| {
            let is_end = status.stored == last && status.unreached.is_none();
            (is_end && status.tail() != Tail::Ended).then_some(Claim::Ended(last))
        };
        self.declare(node, account, claim).await
    }

    /// Records that a former node's disk may hold records that cannot be read.
    pub async fn declare_failed_merge(&self, node: NodeId, account: AccountId) -> Result<(), Unavailable> {
        if !self.open_chains().contains(&node) {
            return Ok(());
        }
        let claim = |status: &ChainStatus| match status.tail() {
            Tail::Ended | Tail::CutShort(_) | Tail::Lost(GapCause::FailedMerge, _) => None,
            Tail::Undeclared | Tail::Lost(..) => Some(Claim::Lost(GapCause::FailedMerge)),
        };
        self.declare(node, account, claim).await
    }

    /// Returns the former members whose chains are not known to have ended or expired. Usually there are none, and then
    /// nothing needs to read the new records in the background.
    fn open_chains(&self) -> Vec<NodeId> {
        let Some(store) = self.inner.store() else { return Vec::new() };
        let anchors = self.anchors();
        let evidence = self.evidence(&store, &anchors);
        let departed = self.progress().departed;
        let is_open = |node: &NodeId| {
            let status = evidence.status(*node);
            match status.tail() {
                Tail::Undeclared => !status.has_expired || departed.contains_key(node),
                tail => tail != Tail::Ended,
            }
        };
        evidence.nodes().difference(&evidence.members).copied().filter(is_open).collect()
    }

    /// Durably writes the claim that `choose` returns, together with all that this copy still lacks of the chain.
    async fn declare(
        &self,
        node: NodeId,
        account: AccountId,
        choose: impl FnOnce(&ChainStatus) -> Option<Claim>,
    ) -> Result<(), Unavailable> {
        self.scan_declarations().await?;
        let Some(declaration) = self.declaration(node, choose) else { return Ok(()) };
        tracing::info!(%node, claim = ?declaration.claim, "recording what remains of a former member's audit records");
        let template = Record { account: Some(account), ..self.inner.event(GAP_ACTION) };
        self.add(declaration.to_record(template)).durable().await?;
        self.scan_declarations().await
    }

    fn declaration(&self, node: NodeId, choose: impl FnOnce(&ChainStatus) -> Option<Claim>) -> Option<Declaration> {
        let store = self.inner.store()?;
        let anchors = self.anchors();
        let evidence = self.evidence(&store, &anchors);
        let status = evidence.status(node);
        let claim = choose(&status)?;
        let mut ranges = Vec::new();
        for hole in self.holes().into_iter().filter(|hole| hole.node == node) {
            if gap_of_hole(&evidence, &hole).is_some_and(|gap| gap.cause.is_declared()) {
                ranges.push(MissingRange { node, first: *hole.sequences.start(), last: Some(*hole.sequences.end()) });
            }
        }
        let mut copied_until = None;
        if !matches!(claim, Claim::Ended(_)) {
            ranges.push(MissingRange { node, first: status.stored + 1, last: None });
            copied_until = self.progress().contacts.get(&node).and_then(|contact| contact.copied_until);
        }
        Some(Declaration { node, time: (self.inner.options.now)(), claim, ranges, copied_until })
    }
}
