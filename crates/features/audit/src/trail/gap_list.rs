//! Lists the gaps in this node's copy of the trail. Every reader takes its answer from here.

use types::{AccountId, NodeId, Timestamp};

use crate::gaps::{Gap, GapCause};
use crate::store::files::Store;
use crate::trail::node::NodeTrail;
use crate::trail::repair::Hole;
use crate::verify::chain::Anchor;
use crate::verify::chain_status::{Evidence, Tail};

impl NodeTrail {
    /// Returns the gaps in the records of an account, or of all accounts, as of the last scan for declarations.
    pub(super) fn list_gaps(&self, anchors: &[Anchor], account: Option<AccountId>) -> Vec<Gap> {
        let Some(store) = self.inner.store() else { return Vec::new() };
        let evidence = self.evidence(&store, anchors);
        // Without all retained files, an eviction affects every account.
        let mut gaps = store.evictions.gaps(account.filter(|_| !store.has_lost_retained));
        gaps.extend(self.holes().iter().filter_map(|hole| gap_of_hole(&evidence, hole)));
        let others = evidence.nodes().into_iter().filter(|node| *node != self.node());
        gaps.extend(others.filter_map(|node| self.gap_at_end(&evidence, node)));
        gaps.retain(|gap| *gap.period.end() >= evidence.cutoff);
        gaps
    }

    pub(super) fn evidence<'a>(&'a self, store: &'a Store, anchors: &'a [Anchor]) -> Evidence<'a> {
        let inner = &self.inner;
        Evidence {
            store,
            catalog: &inner.catalog,
            anchors,
            members: inner.known_members(),
            cutoff: inner.expected_since(),
        }
    }

    fn gap_at_end(&self, evidence: &Evidence<'_>, node: NodeId) -> Option<Gap> {
        let status = evidence.status(node);
        let contact = self.progress().contacts.remove(&node).unwrap_or_default();
        let up_to = |end: Timestamp| status.latest.min(end)..=end;
        let (cause, period) = match (status.tail(), status.unreached) {
            (Tail::Ended, _) => return None,
            (Tail::Lost(cause, period), _) => (cause, period),
            (Tail::CutShort(end), _) => (GapCause::Uncopied, up_to(end)),
            (Tail::Undeclared, Some(anchor)) => {
                (GapCause::Uncopied, up_to(anchor.time.max(contact.silent_since.unwrap_or_default())))
            }
            (Tail::Undeclared, None) => {
                let start = status.latest.max(contact.copied_until.unwrap_or_default());
                (GapCause::Unreachable, start..=start.max(contact.silent_since?))
            }
        };
        Some(Gap { node, period, cause })
    }
}

/// Returns the gap between the runs that surround a hole.
pub(super) fn gap_of_hole(evidence: &Evidence<'_>, Hole { node, sequences }: &Hole) -> Option<Gap> {
    let (_, next) = evidence.catalog.after(*node, *sequences.end())?;
    let previous = sequences.start().checked_sub(2).and_then(|before| evidence.catalog.after(*node, before));
    let excuse = evidence.status(*node).excuse(*sequences.start(), *sequences.end());
    // A hole at the start of the retention period is normal, unless it held records that cannot have expired.
    let is_loss = || {
        let is_young = next.chain_start().is_some_and(|start| start >= evidence.cutoff);
        let had_records = (is_young || excuse.is_some_and(|it| it.is_bounded)) && !next.may_begin_chain();
        had_records || evidence.required(*node).any(|anchor| sequences.contains(&anchor.head.sequence))
    };
    let start = previous.map(|(_, run)| run.latest).filter(|latest| *latest >= evidence.cutoff);
    let start = start.or_else(|| is_loss().then_some(evidence.cutoff))?;
    let period = start.min(next.earliest)..=start.max(next.earliest);
    Some(Gap { node: *node, period, cause: excuse.map_or(GapCause::Damage, |excuse| excuse.cause) })
}
