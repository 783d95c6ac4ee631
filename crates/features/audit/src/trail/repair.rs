//! Recovers lost records from peers, and marks losses so that verification keeps reporting them.
//!
//! Whatever the damage, its result is a hole in a chain. The node asks every peer for the records in each hole. They go
//! into a new archive file, because the log must hold each chain in order.

use std::ops::RangeInclusive;
use std::{io, iter};

use storage::repairs::{self, Component};
use types::{NodeId, TrailCopy};

use crate::Anchor;
use crate::SystemEvent;
use crate::replication::copies::Parcel;
use crate::store::eviction_log::{Evicted, EvictionList};
use crate::store::files::{Reader, Store};
use crate::store::run::{Head, Run};
use crate::trail::node::NodeTrail;
use crate::trail::read::unreadable;
use crate::trail::shared::TrailCore;
use crate::unavailable::Unavailable;
use crate::write::ticket::Ticket;

/// Sequence numbers that are absent from a chain. They may never have been used.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hole {
    /// The node that writes the chain.
    pub node: NodeId,
    pub sequences: RangeInclusive<u64>,
}

impl NodeTrail {
    /// Returns the holes that neither evictions nor expiry explain, including the one before the start of each chain.
    pub fn holes(&self) -> Vec<Hole> {
        let Some(store) = self.inner.store() else { return Vec::new() };
        let is_evicted = |Hole { node, sequences }: &Hole| {
            let evicted = store.evictions.of(*node);
            evicted.is_some_and(|span| span.first <= *sequences.end() && *sequences.start() <= span.last)
        };
        let holes = self.inner.catalog.holes().into_iter().map(|(node, sequences)| Hole { node, sequences });
        let is_expired = self.inner.expiry();
        let next_run = |hole: &Hole| self.inner.catalog.after(hole.node, *hole.sequences.end());
        let has_expired = |hole: &Hole| next_run(hole).is_some_and(|(_, next)| is_expired(next.earliest));
        holes.filter(|hole| !is_evicted(hole) && !has_expired(hole)).collect()
    }

    /// Stores the records in a peer's parcels that belong in `hole`. Returns the rest of the hole if the peer may have more
    /// of it. Blocks on disk I/O.
    ///
    /// # Errors
    /// Fails if the records cannot be decrypted or written.
    pub fn fill_hole(&self, hole: &Hole, parcels: &[Parcel]) -> io::Result<Option<Hole>> {
        let inner = &self.inner;
        let node = hole.node;
        let end = *hole.sequences.end();
        let mut runs = Vec::new();
        let mut next = *hole.sequences.start();
        let is_expired = inner.expiry();
        for parcel in parcels {
            if parcel.node != node || !(next..=end).contains(&parcel.first) {
                break;
            }
            let run = Run::open(&inner.cluster, node, parcel.first, &parcel.sealed).map_err(io::Error::other)?;
            next = run.facts.last() + 1;
            runs.extend(run.through(end).filter(|run| !is_expired(run.facts.latest)));
        }
        let records: u64 = runs.iter().map(|run| run.facts.count).sum();
        if records > 0 {
            let store = inner.require_store().map_err(io::Error::other)?;
            store.archive_runs(&inner.catalog, runs)?;
            // From now on, the remaining holes describe what these files have lost.
            store.quarantine_unreadable_archives()?;
            repairs::record(Component::Audit, format_args!("fetched {records} lost audit records of node {node}"));
        }
        Ok((next > *hole.sequences.start() && next <= end).then_some(Hole { node, sequences: next..=end }))
    }

    /// Checks that this node's chain passes through its latest anchor. If not, the directory was deleted or replaced, and
    /// the chain restarts after a permanent gap. The anchor may be replaced once the ticket completes. Blocks on disk I/O.
    ///
    /// # Errors
    /// Fails if the trail is not open or cannot be read.
    pub fn confirm_anchor(&self, anchor: &Anchor) -> Result<Ticket, Unavailable> {
        let inner = &self.inner;
        let is_expired = anchor.time < self.inner.expected_since();
        let anchor = anchor.head;
        if is_expired || inner.passes_through(&*inner.require_store()?, anchor)? {
            return Ok(Ticket::completed(Ok(())));
        }
        tracing::error!(?anchor, "the audit trail lacks its anchored records; it was deleted or replaced");
        let highest = self.head().filter(|head| head.sequence > anchor.sequence).unwrap_or(anchor);
        let start = Head::new_chain((inner.options.now)(), Some(highest));
        // The new chain lacks its first record, so it shows a loss even if no earlier record has survived.
        Ok(inner.committer.restart_chain(Head { sequence: start.sequence + 1, hash: anchor.hash }, &inner.gap(0)))
    }

    /// Notes the records that a peer had evicted before this node could copy them. Blocks on disk I/O.
    ///
    /// # Errors
    /// Fails if the trail is not open or cannot be written.
    pub fn adopt_evictions(&self, peer: &TrailCopy) -> io::Result<()> {
        let inner = &self.inner;
        let store = inner.require_store().map_err(io::Error::other)?;
        let holes = self.holes();
        let mut adopted = EvictionList::default();
        for (node, span) in EvictionList::spans_in(&peer.evictions).filter(|(node, _)| *node != inner.node) {
            let stored = self.evidence(&store, &[]).status(node).stored;
            let absent = holes.iter().filter(|hole| hole.node == node).map(|hole| hole.sequences.clone());
            for absent in absent.chain(iter::once(stored + 1..=span.last)) {
                let first = if *absent.start() == 1 { span.first } else { *absent.start() };
                let last = *absent.end();
                if span.first <= first && first <= last && last <= span.last {
                    adopted.add_for_all_accounts(node, Evicted { first, last, records: 0, ..span });
                }
            }
        }
        if adopted == EvictionList::default() {
            return Ok(());
        }
        drop(inner.committer.add(&inner.event(SystemEvent::AuditEviction.action())));
        let _alone = store.retention.lock();
        store.evictions.add(&store.terms.barrier, &adopted)
    }

    #[cfg(test)]
    pub(crate) fn has_lost_records(&self) -> bool {
        self.list_gaps(&[], None).iter().any(|gap| gap.node == self.node() && gap.cause == crate::GapCause::Damage)
    }
}

impl TrailCore {
    /// Also returns true if a hole at the anchor's position already shows the loss.
    fn passes_through(&self, store: &Store, anchor: Head) -> Result<bool, Unavailable> {
        let previous = anchor.sequence.saturating_sub(1);
        let run = Reader::new(store).readable_after(&self.catalog, self.node, previous, |_, _| {});
        Ok(match run.map_err(|error| unreadable(&error))? {
            // The anchored record has expired, or was lost and the gap record is not durable yet.
            None => self.head_file.head().is_some_and(|head| head == anchor || head.sequence > anchor.sequence),
            Some(run) => match run.through(anchor.sequence) {
                Some(anchored) => anchored.after() == anchor,
                None => !run.before().begins_chain() || self.has_records_before(anchor),
            },
        })
    }

    fn has_records_before(&self, anchor: Head) -> bool {
        self.catalog.after(self.node, 0).is_some_and(|(_, oldest)| oldest.first <= anchor.sequence)
    }
}
