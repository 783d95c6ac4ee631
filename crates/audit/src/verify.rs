//! The proof of a trail: its chains are followed from record to record, and compared with anchors.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use types::{NodeId, Timestamp, TrailChain, TrailFault};

use crate::catalog::Catalog;
use crate::evictions::{Evicted, Evictions};
use crate::run::{Head, Run, frames};
use crate::store::{Reader, Store};

/// A statement that a chain had an end, kept where the node's own files do not reach.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Anchor {
    /// Node that the chain is of.
    pub node: NodeId,
    /// End of the chain.
    pub head: Head,
    /// Time when it was the end.
    pub time: Timestamp,
}

/// Takes the runs of a trail as they are followed.
pub(crate) type Extract<'a> = &'a mut dyn FnMut(&Run) -> io::Result<()>;

/// Follows all chains. Copies of other nodes' records may lack the newest; those of `this` must be complete.
///
/// # Errors
/// Errors of `extract`.
pub(crate) fn verify(
    store: &Store,
    catalog: &Catalog,
    this: NodeId,
    anchors: &[Anchor],
    extract: Extract<'_>,
) -> io::Result<Vec<TrailChain>> {
    let mut by_node: BTreeMap<NodeId, BTreeMap<u64, Anchor>> = BTreeMap::new();
    for anchor in anchors {
        by_node.entry(anchor.node).or_default().insert(anchor.head.sequence, *anchor);
    }
    let known: BTreeSet<NodeId> = catalog.heads().into_keys().chain(store.evictions.nodes()).collect();
    known.iter().for_each(|node| _ = by_node.entry(*node).or_default());
    let mut chains = Vec::with_capacity(by_node.len());
    for (node, anchors) in by_node.into_iter().filter(|(node, _)| *node == this || known.contains(node)) {
        let mut chain = Chain { node, anchors, head: None, first: 0, anchored: (0, 0), latest: Timestamp::ZERO };
        let fault = chain.follow(store, catalog, node == this, extract)?.err();
        // Tampering is the more important finding.
        let fault = fault.or_else(|| eviction(&store.evictions, node));
        let last = chain.head.map_or(0, |head| head.sequence);
        chains.push(TrailChain { node, first: chain.first, last, anchors: chain.anchored.0, fault });
    }
    Ok(chains)
}

/// Reports the records that a chain has lost before the end of the retention period.
fn eviction(evictions: &Evictions, node: NodeId) -> Option<TrailFault> {
    if evictions.is_damaged {
        let what = "the list of evicted records is damaged".to_owned();
        return Some(TrailFault { sequence: 0, after: Timestamp::ZERO, what });
    }
    let Evicted { first, last, records, earliest_ms, .. } = evictions.of(node)?;
    let what = format!(
        "the trail was full, and {records} records up to record {last} were evicted before the end of the retention \
         period; the remaining chain is intact. Raise max_bytes in [audit]"
    );
    Some(TrailFault { sequence: first, after: Timestamp::from_millis(earliest_ms), what })
}

struct Chain {
    node: NodeId,
    anchors: BTreeMap<u64, Anchor>,
    head: Option<Head>,
    first: u64,
    /// Number of anchors so far, and the record of the last one.
    anchored: (u64, u64),
    /// Time of the last record.
    latest: Timestamp,
}

impl Chain {
    fn fault(&self, sequence: u64, what: &'static str) -> TrailFault {
        TrailFault { sequence, after: self.latest, what: what.to_owned() }
    }

    fn follow(
        &mut self,
        store: &Store,
        catalog: &Catalog,
        is_own: bool,
        extract: Extract<'_>,
    ) -> io::Result<Result<(), TrailFault>> {
        let mut reader = Reader::new(store);
        loop {
            let last = self.head.map_or(0, |head| head.sequence);
            let run = match reader.after(catalog, self.node, last) {
                Ok(Some(run)) => run,
                Ok(None) => return Ok(self.end(is_own)),
                Err(error) => {
                    tracing::error!(%error, node = %self.node, after = last, "records cannot be read");
                    return Ok(Err(self.fault(last + 1, "the records cannot be read")));
                }
            };
            extract(&run)?;
            if let Err(fault) = self.take(&run, store.evictions.of(self.node)) {
                return Ok(Err(fault));
            }
        }
    }

    /// Follows the next run.
    fn take(&mut self, run: &Run, evicted: Option<Evicted>) -> Result<(), TrailFault> {
        let before = run.before();
        let is_evicted = |from, to| evicted.is_some_and(|span| span.first <= from && from <= to && to <= span.last);
        match self.head {
            None => self.first = run.facts.first,
            // Verification continues behind the gap, so that an eviction hides no later tampering.
            Some(head) if is_evicted(head.sequence + 1, before.sequence) => {}
            Some(head) if head.sequence != before.sequence => {
                return Err(self.fault(head.sequence + 1, "records are missing"));
            }
            Some(head) if head != before => {
                return Err(self.fault(run.facts.first, "the record does not follow the one before it"));
            }
            Some(_) => {}
        }
        let mut head = before;
        for frame in frames(run.frame_bytes()) {
            head = head.after(frame);
            self.compare(head)?;
        }
        (self.head, self.latest) = (Some(head), run.facts.latest);
        Ok(())
    }

    /// Looks whether something is missing after the last run.
    fn end(&self, is_own: bool) -> Result<(), TrailFault> {
        let last = self.head.map_or(0, |head| head.sequence);
        match self.anchors.keys().next_back() {
            Some(anchored) if is_own && *anchored > last => Err(self.fault(last + 1, "records are missing at the end")),
            _ => Ok(()),
        }
    }

    /// Compares a head with its anchor, if there is one.
    fn compare(&mut self, head: Head) -> Result<(), TrailFault> {
        let Some(anchor) = self.anchors.get(&head.sequence) else { return Ok(()) };
        if anchor.head != head {
            let first = self.anchored.1.max(self.first.saturating_sub(1)) + 1;
            return Err(self.fault(first, "a record from here on is not the one that was anchored"));
        }
        self.anchored = (self.anchored.0 + 1, head.sequence);
        Ok(())
    }
}
