//! A plaintext cache of a node's newest runs. Peers request them a few hundred milliseconds after they are written.

use std::collections::VecDeque;

use parking_lot::Mutex;

use crate::store::run::{Head, Run};

/// Cache capacity: more than a busy node writes between two polls by a peer.
const CAPACITY_BYTES: usize = 4 << 20;

/// Consecutive runs, oldest first, each with the chain head after it.
#[derive(Default)]
pub(crate) struct RecentRuns(Mutex<Recent>);

#[derive(Default)]
struct Recent {
    runs: VecDeque<(Run, Head)>,
    bytes: usize,
}

impl RecentRuns {
    /// Adds durable runs.
    pub(crate) fn add(&self, runs: Vec<(Run, Head)>) {
        let mut recent = self.0.lock();
        for (run, after) in runs {
            if recent.runs.back().is_some_and(|(_, end)| *end != run.before()) {
                *recent = Recent::default();
            }
            recent.bytes += run.bytes().len();
            recent.runs.push_back((run, after));
        }
        while recent.bytes > CAPACITY_BYTES
            && let Some((oldest, _)) = recent.runs.pop_front()
        {
            recent.bytes -= oldest.bytes().len();
        }
    }

    /// Calls `look` with the runs after `sequence`. Returns `None` unless a cached run starts exactly at the next
    /// record.
    pub(crate) fn with_runs_after<T>(
        &self,
        sequence: u64,
        look: impl FnOnce(&mut dyn Iterator<Item = &(Run, Head)>) -> T,
    ) -> Option<T> {
        let recent = self.0.lock();
        let from = recent.runs.partition_point(|(run, _)| run.facts.first <= sequence);
        let is_next = recent.runs.get(from).is_some_and(|(run, _)| run.facts.first == sequence + 1);
        is_next.then(|| look(&mut recent.runs.range(from..)))
    }
}
