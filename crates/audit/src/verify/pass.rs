//! A resumable pass over all chains of a trail. It holds no files open between steps.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::time::{Duration, Instant};

use types::{NodeId, Timestamp, TrailChain, TrailFault, VerifyProgress};

use crate::store::catalog::Catalog;
use crate::store::files::{ARCHIVE, RETAINED, Reader, Store};
use crate::store::run::Run;
use crate::verify::chain::{Chain, Expected};
use crate::verify::gaps::KnownGaps;

#[derive(Debug)]
pub(crate) struct Pass {
    expected: Expected,
    /// The chains that have not been started.
    waiting: BTreeSet<NodeId>,
    current: Option<Chain>,
    gaps: KnownGaps,
    /// The results of the finished chains.
    results: BTreeMap<NodeId, Vec<TrailChain>>,
    /// Record counts.
    verified: u64,
    total: u64,
}

impl Pass {
    pub(crate) fn new(store: &Store, catalog: &Catalog, expected: Expected) -> Self {
        let anchored = expected.anchors.iter().map(|anchor| anchor.node);
        let waiting: BTreeSet<_> = catalog.heads().into_keys().chain(store.evictions.nodes()).chain(anchored).collect();
        let total = waiting.iter().map(|node| catalog.count_after(*node, expected.skipped(catalog, *node))).sum();
        Self {
            expected,
            waiting,
            current: None,
            gaps: KnownGaps::default(),
            results: BTreeMap::new(),
            verified: 0,
            total,
        }
    }

    /// Verifies at least one run, and then continues for up to `budget`. `extract` receives each run once.
    ///
    /// # Errors
    /// Propagates errors from `extract`.
    pub(crate) fn step(
        &mut self,
        store: &Store,
        catalog: &Catalog,
        budget: Duration,
        mut extract: impl FnMut(&Run) -> io::Result<()>,
    ) -> io::Result<VerifyProgress> {
        let began = Instant::now();
        let mut reader = Reader::new(store);
        while let Some(mut chain) = self.current.take().or_else(|| self.next_chain(catalog)) {
            let is_repeated = self.results.contains_key(&chain.node);
            let ended = chain.advance(&mut reader, store, catalog, |run| {
                self.verified += run.facts.count;
                if is_repeated {
                    return Ok(());
                }
                // A recovered node can record gaps in a chain that is finished, which must then be verified again.
                self.waiting.extend(self.gaps.read(run));
                extract(run)
            })?;
            match ended {
                Some(parts) => _ = self.results.insert(chain.node, parts),
                None => self.current = Some(chain),
            }
            if began.elapsed() >= budget {
                return Ok(VerifyProgress::Unfinished {
                    verified: self.verified,
                    total: self.total.max(self.verified),
                });
            }
        }
        Ok(VerifyProgress::Finished(self.report(store)))
    }

    /// Starts with the highest node ID, because a restored node records the gaps in the chains of earlier nodes.
    fn next_chain(&mut self, catalog: &Catalog) -> Option<Chain> {
        let node = self.waiting.pop_last()?;
        let skipped = self.expected.skipped(catalog, node);
        if self.results.contains_key(&node) {
            self.total += catalog.count_after(node, skipped);
        }
        Some(Chain::new(node, &self.expected, self.gaps.of(node), skipped))
    }

    /// Returns the results, sorted by node.
    fn report(&self, store: &Store) -> Vec<TrailChain> {
        let of_files = |what| {
            let fault = Some(TrailFault { sequence: 0, after: Timestamp::ZERO, what });
            TrailChain { node: self.expected.this, first: 0, last: 0, anchors: 0, fault }
        };
        let mut chains: Vec<_> = self.results.values().flatten().cloned().collect();
        chains.extend(unreadable_files(store).into_iter().map(of_files));
        chains.sort_by_key(|chain| chain.node);
        chains
    }
}

/// Describes the files that were skipped when the trail was opened.
fn unreadable_files(store: &Store) -> Vec<String> {
    let retained = store.retained();
    let archived = store.archive.unreadable().into_iter().map(|name| format!("{ARCHIVE}/{name}"));
    let files = archived.chain(retained.damaged.iter().map(|name| format!("{RETAINED}/{name}")));
    let evictions = store.evictions.is_damaged.then(|| "the list of evicted records is damaged".to_owned());
    files.map(|file| format!("the file {file} cannot be read")).chain(evictions).collect()
}
