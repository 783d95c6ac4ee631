//! Compares what a copy holds of one chain with its anchors and declarations. Searches and verification share this.
//!
//! Only a restore or a recovery can widen a gap. Every other declaration narrows it to what its author lacks, and a node
//! that holds more than was declared writes one. A gap therefore excuses no record that any member has.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::time::Duration;

use types::{NodeId, Timestamp};

use crate::gaps::GapCause;
use crate::gaps::declaration::{Claim, Declaration, MissingRange};
use crate::store::catalog::Catalog;
use crate::store::files::Store;
use crate::verify::chain::Anchor;

/// How long after its declared end a chain may grow, because a removed node records the requests that it rejects.
const END_GRACE: Duration = Duration::from_mins(1);

/// A copy of the trail, and what is expected of it.
pub(crate) struct Evidence<'a> {
    pub(crate) store: &'a Store,
    pub(crate) catalog: &'a Catalog,
    pub(crate) anchors: &'a [Anchor],
    /// Declarations about these nodes are ignored, because their chains continue.
    pub(crate) members: BTreeSet<NodeId>,
    /// Records before this time have expired.
    pub(crate) cutoff: Timestamp,
}

impl Evidence<'_> {
    /// Returns every node that is known to have had a chain.
    pub(crate) fn nodes(&self) -> BTreeSet<NodeId> {
        let mut nodes = self.store.declarations.nodes();
        nodes.extend(self.catalog.heads().into_keys().chain(self.store.evictions.nodes()));
        nodes.extend(self.anchors.iter().map(|anchor| anchor.node));
        nodes
    }

    /// Returns the anchors of a chain whose records cannot have expired.
    pub(crate) fn required(&self, node: NodeId) -> impl Iterator<Item = &Anchor> {
        self.anchors.iter().filter(move |anchor| anchor.node == node && !anchor.may_have_expired(self.cutoff))
    }

    pub(crate) fn status(&self, node: NodeId) -> ChainStatus {
        let kept = self.catalog.last_run(node).map(|run| (run.last(), run.latest));
        let evicted = self.store.evictions.of(node).map(|span| (span.last, Timestamp::from_millis(span.latest_ms)));
        let (stored, latest) = kept.max(evicted).unwrap_or_default();
        let anchor = self.required(node).max_by_key(|anchor| anchor.head.sequence).copied();
        let anchored = anchor.map_or(0, |anchor| anchor.head.sequence);
        let has_expired = anchor.is_none() && (stored == 0 || latest < self.cutoff);

        let all = if self.members.contains(&node) { Vec::new() } else { self.store.declarations.about(node) };
        let applicable = all.iter().filter(|it| it.time >= self.cutoff).filter_map(|it| match it.claim {
            // The end was taken from an outdated copy of the node's disk.
            Claim::Ended(last) if last < anchored || last < stored && latest > it.time.plus(END_GRACE) => None,
            // A recovery also lists the members of earlier epochs.
            Claim::LeftBehind
                if has_expired || all.iter().any(|other| other.time <= it.time && other.held().is_some()) =>
            {
                None
            }
            Claim::LeftBehind => {
                let ranges = vec![MissingRange { node, first: anchored + 1, last: None }];
                Some(Declaration { claim: Claim::Lost(GapCause::Recovery), ranges, ..it.clone() })
            }
            _ => Some(it.clone()),
        });
        ChainStatus {
            stored,
            latest: latest.max(self.cutoff),
            unreached: anchor.filter(|_| anchored > stored),
            has_expired,
            declarations: applicable.collect(),
        }
    }
}

#[derive(Debug, Default)]
pub(crate) struct ChainStatus {
    /// The last record that is stored or was evicted, or 0.
    pub(crate) stored: u64,
    /// The time of that record, or the start of the retention period.
    pub(crate) latest: Timestamp,
    /// The latest anchor, if its record is missing.
    pub(crate) unreached: Option<Anchor>,
    pub(crate) has_expired: bool,
    declarations: Vec<Declaration>,
}

/// What the declarations say about the records after the last stored one.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Tail {
    Undeclared,
    /// There are none.
    Ended,
    /// There may have been some in this period.
    Lost(GapCause, RangeInclusive<Timestamp>),
    /// A node held some at this time.
    CutShort(Timestamp),
}

/// The declaration that accounts for missing records.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Excuse {
    pub(crate) cause: GapCause,
    /// True if the declared range has an end, so that its records certainly existed.
    pub(crate) is_bounded: bool,
}

impl ChainStatus {
    /// Returns the last record that any declaration's author held.
    pub(crate) fn declared(&self) -> Option<u64> {
        self.declarations.iter().filter_map(Declaration::held).max()
    }

    pub(crate) fn tail(&self) -> Tail {
        let Some(declared) = self.declared() else { return Tail::Undeclared };
        let stored = if self.has_expired { declared.max(self.stored) } else { self.stored };
        if self.declarations.iter().any(|it| matches!(it.claim, Claim::Ended(last) if last <= stored)) {
            return Tail::Ended;
        }
        // The node stopped serving no later than the first declaration after its last known record.
        let until = self.declarations.iter().map(|it| it.time).find(|time| *time >= self.latest).unwrap_or(self.latest);
        match self.excuse(stored.saturating_add(1), u64::MAX) {
            Some(excuse) => {
                let reached = self.declarations.iter().filter(|it| it.held() <= Some(stored));
                let from = reached.filter_map(|it| it.copied_until).fold(self.latest, Timestamp::max);
                Tail::Lost(excuse.cause, from.min(until)..=until)
            }
            None if declared > stored => Tail::CutShort(until),
            // The loss has expired, and only a later narrowing remains.
            None => Tail::Undeclared,
        }
    }

    /// Returns the declaration that accounts for all records from `first` to `last`.
    pub(crate) fn excuse(&self, first: u64, last: u64) -> Option<Excuse> {
        let mut found = None;
        let mut is_first = true;
        for declaration in &self.declarations {
            let range = declaration.ranges.iter().find(|it| it.first <= first && it.last.is_none_or(|end| last <= end));
            let excuse = |cause| range.map(|it| Excuse { cause, is_bounded: it.last.is_some() });
            found = match declaration.claim {
                Claim::Lost(cause @ (GapCause::Restore | GapCause::Recovery)) => found.or(excuse(cause)),
                Claim::Lost(cause) if (is_first || found.is_some()) && last == u64::MAX => excuse(cause),
                _ => range.and(found),
            };
            is_first &= declaration.held().is_none();
        }
        found
    }
}
