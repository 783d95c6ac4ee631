//! A resumable pass over all chains of a trail. It holds no files open between steps.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::time::{Duration, Instant};

use types::{NodeId, Timestamp, TrailChain, TrailFault, VerifyProgress};

use crate::store::archive::name_of;
use crate::store::catalog::Catalog;
use crate::store::files::{ARCHIVE, RETAINED, ReadError, Reader, Store};
use crate::store::run::Run;
use crate::verify::chain::{Chain, Expected};

#[derive(Debug)]
pub(crate) struct Pass {
    expected: Expected,
    /// The chains that have not been started.
    waiting: BTreeSet<NodeId>,
    current: Option<Chain>,
    /// The archive files whose indexes have not been checked.
    indexes: Vec<u32>,
    damaged_indexes: Vec<u32>,
    /// The results of the finished chains.
    results: BTreeMap<NodeId, Vec<TrailChain>>,
    /// Record counts.
    verified: u64,
    total: u64,
}

impl Pass {
    pub(crate) fn new(store: &Store, catalog: &Catalog, expected: Expected) -> Result<Self, ReadError> {
        store.scan_declarations(catalog)?;
        let waiting = expected.evidence(store, catalog).nodes();
        let is_in_period = |file: &u32| store.archive.blocks(*file).iter().any(|block| block.latest >= expected.since);
        let indexes = store.archive.sizes().into_keys().filter(is_in_period).collect();
        let total = waiting.iter().map(|node| catalog.count_after(*node, expected.skipped(catalog, *node))).sum();
        Ok(Self {
            expected,
            waiting,
            current: None,
            indexes,
            damaged_indexes: Vec::new(),
            results: BTreeMap::new(),
            verified: 0,
            total,
        })
    }

    /// Verifies at least one run, and then continues for up to `budget`. `extract` receives each run once.
    ///
    /// # Errors
    /// Fails if `extract` does, or if an index is temporarily unreadable.
    pub(crate) fn step(
        &mut self,
        store: &Store,
        catalog: &Catalog,
        budget: Duration,
        mut extract: impl FnMut(&Run) -> io::Result<()>,
    ) -> io::Result<VerifyProgress> {
        let began = Instant::now();
        let mut reader = Reader::new(store);
        while let Some(mut chain) = self.current.take().or_else(|| self.next_chain(store, catalog)) {
            let ended = chain.advance(&mut reader, store, catalog, |run| {
                self.verified += run.facts.count;
                extract(run)
            })?;
            match ended {
                Some(parts) => _ = self.results.insert(chain.node, parts),
                None => self.current = Some(chain),
            }
            if began.elapsed() >= budget {
                return Ok(self.unfinished());
            }
        }
        while let Some(&file) = self.indexes.last() {
            if store.archive.has_damaged_index(&store.terms.barrier, file)? {
                self.damaged_indexes.push(file);
            }
            self.indexes.pop();
            if began.elapsed() >= budget {
                return Ok(self.unfinished());
            }
        }
        Ok(VerifyProgress::Finished(self.report(store)))
    }

    fn unfinished(&self) -> VerifyProgress {
        VerifyProgress::Unfinished { verified: self.verified, total: self.total.max(self.verified) }
    }

    fn next_chain(&mut self, store: &Store, catalog: &Catalog) -> Option<Chain> {
        let node = self.waiting.pop_last()?;
        let status = self.expected.evidence(store, catalog).status(node);
        Some(Chain::new(node, &self.expected, status, self.expected.skipped(catalog, node)))
    }

    /// Returns the results, sorted by node.
    fn report(&self, store: &Store) -> Vec<TrailChain> {
        let of_files = |what| {
            let fault = Some(TrailFault { sequence: 0, after: Timestamp::ZERO, what });
            TrailChain { node: self.expected.this, first: 0, last: 0, anchors: 0, fault }
        };
        let mut chains: Vec<_> = self.results.values().flatten().cloned().collect();
        let indexes = self
            .damaged_indexes
            .iter()
            .map(|file| format!("the index of {ARCHIVE}/{} is damaged or was modified", name_of(*file)));
        chains.extend(unreadable_files(store).into_iter().chain(indexes).map(of_files));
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
