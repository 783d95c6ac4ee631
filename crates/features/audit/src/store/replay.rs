//! Log replay: rebuilds the catalog and finds the unfinished requests when a trail is opened.
//!
//! With a [summary](super::summary), only the end of the log is replayed. The log itself still validates the checksums
//! of all its entries when it is opened. Decrypting the skipped entries and checking their hash chains is left to the
//! maintenance thread.

use std::collections::BTreeMap;
use std::ops::Range;

use storage::log::LogStore;
use types::{NodeId, limits};

use crate::store::catalog::{Catalog, Index, Slot};
use crate::store::entry::{self, Content};
use crate::store::files::{OpenError, Store};
use crate::store::intents::PendingIntents;
use crate::store::run::{Head, RunSummary};

/// How much of the log is read when a store is opened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReplayMode {
    Full,
    /// Skip the entries that a valid summary covers. The caller must follow up with [`Store::check_skipped`].
    AfterSummary,
}

/// The progress of the check of the entries that a summary covered.
#[derive(Debug)]
pub(super) struct SkippedEntries(Replay);

/// A sequential read of a range of log entries.
#[derive(Debug)]
struct Replay {
    /// The node that owns the log.
    node: NodeId,
    remaining: Range<Index>,
    heads: BTreeMap<NodeId, Head>,
    /// The intents without a final record so far.
    unfinished: PendingIntents,
}

/// A decrypted log entry: its index and, unless it holds only intents, its run and the chain head after the run.
type Replayed = (Index, Option<(RunSummary, Head)>);

impl Store {
    /// Loads the log into the catalog, which must already contain the archive.
    pub(super) fn replay(&mut self, node: NodeId, catalog: &Catalog, mode: ReplayMode) -> Result<(), OpenError> {
        let first = self.first();
        let end = self.next();
        let mut replay = Replay::new(node, first..end, catalog.heads());
        if mode == ReplayMode::AfterSummary
            && let Some(from) = self.load_summary(catalog)
        {
            // The check also covers the entries that are replayed now, so that it sees every link of each chain.
            let whole_log = std::mem::replace(&mut replay, Replay::new(node, from..end, BTreeMap::new()));
            self.skipped = Some(SkippedEntries(whole_log)).into();
        }
        self.replayed_entries = end - replay.remaining.start;
        while !replay.remaining.is_empty() {
            for (index, run) in replay.read_some(self)? {
                if let Some((facts, after)) = run {
                    catalog.add(Slot::Entry(index), facts, after);
                }
            }
        }
        self.unfinished = replay.unfinished;
        Ok(())
    }

    /// Checks the next few megabytes of the entries that were skipped when the store was opened, if any remain.
    ///
    /// # Errors
    /// Fails if an entry cannot be read or does not match the catalog. The next call reads the same entries again.
    pub(crate) fn check_skipped(&self, catalog: &Catalog) -> Result<(), OpenError> {
        let mut skipped = self.skipped.lock();
        let Some(SkippedEntries(replay)) = skipped.as_mut() else { return Ok(()) };
        // Archiving removes entries from the catalog. It also checks them, so purged entries can be ignored.
        let _no_archiving = self.archiving.lock();
        for (index, run) in replay.read_some(self)? {
            if run.map(|(facts, _)| facts) != catalog.entry(index) {
                replay.remaining.start = index;
                return Err(OpenError::SummaryMismatch(index));
            }
        }
        if replay.remaining.is_empty() {
            *skipped = None;
        }
        Ok(())
    }
}

impl Replay {
    fn new(node: NodeId, remaining: Range<Index>, heads: BTreeMap<NodeId, Head>) -> Self {
        Self { node, remaining, heads, unfinished: PendingIntents::default() }
    }

    /// Decrypts the next entries. The position advances only if all of them are intact.
    fn read_some(&mut self, store: &Store) -> Result<Vec<Replayed>, OpenError> {
        let remaining = self.remaining.start.max(store.first()).min(self.remaining.end)..self.remaining.end;
        let entries = store.log.read(remaining, limits::LOG_READ_BYTES).map_err(OpenError::Read)?;
        let mut replayed = Vec::with_capacity(entries.len());
        for entry in &entries {
            let index = entry.id.index;
            let damaged = |reason| OpenError::Damaged(index, reason);
            let Content { intents, run } =
                entry::open(&store.terms.barrier, &store.dictionaries, entry).map_err(damaged)?;
            self.unfinished.read_frames(&intents).map_err(damaged)?;
            let Some(run) = run else {
                replayed.push((index, None));
                continue;
            };
            let node = run.facts.node;
            let before = run.before();
            let after = run.after();
            if self.heads.insert(node, after).is_some_and(|head| head.sequence == before.sequence && head != before) {
                tracing::error!(%node, first = run.facts.first, "the audit hash chain is broken");
            }
            if node == self.node {
                self.unfinished.resolve_run(&run);
            }
            replayed.push((index, Some((run.facts, after))));
        }
        self.remaining.start = entries.last().map_or(self.remaining.end, |last| last.id.index + 1);
        Ok(replayed)
    }
}
