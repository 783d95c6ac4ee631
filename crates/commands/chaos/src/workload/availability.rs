//! Tracks which nodes serve requests, as the clients see it.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use super::target::{Failure, Node};

#[derive(Debug, Default)]
pub(super) struct Availability {
    nodes: BTreeMap<u64, NodeState>,
    /// Outages of single nodes that have ended.
    ended: Vec<(u64, Range<Duration>)>,
    pub(super) succeeded: u64,
    pub(super) failed: u64,
}

#[derive(Debug, Default)]
struct NodeState {
    last_success: Duration,
    last_write: Duration,
    failing_since: Option<Duration>,
}

/// A period during which at least one node failed requests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Outage {
    pub(crate) nodes: BTreeSet<u64>,
    pub(crate) time: Range<Duration>,
}

impl Availability {
    /// Records a request. `result` holds whether it was an acknowledged write. Returns a message if an outage started
    /// or ended.
    pub(super) fn record(&mut self, id: u64, time: Range<Duration>, result: Result<bool, &Failure>) -> Option<String> {
        let node = self.nodes.entry(id).or_default();
        match result {
            Ok(is_write) => {
                self.succeeded += 1;
                node.last_success = time.end;
                if is_write {
                    node.last_write = time.end;
                }
                let since = node.failing_since.take()?;
                self.ended.push((id, since..time.end));
                let seconds = time.end.saturating_sub(since).as_secs_f64();
                Some(format!("node {id} serves requests again after {seconds:.1} s"))
            }
            Err(failure) => {
                self.failed += 1;
                // A timeout is no news if the node has served another request in the meantime.
                let is_new = node.failing_since.is_none() && time.start >= node.last_success;
                is_new.then(|| {
                    node.failing_since = Some(time.start);
                    format!("node {id} fails requests: {failure}")
                })
            }
        }
    }

    /// Returns the slot of the node that acknowledged a write most recently.
    pub(super) fn healthiest_slot(&self, nodes: &[Arc<Node>]) -> usize {
        let last_write = |slot: &usize| self.nodes.get(&nodes[*slot].id).map(|node| node.last_write);
        (0..nodes.len()).max_by_key(last_write).unwrap_or_default()
    }

    /// Returns all outages until `now`, with overlapping ones merged.
    pub(super) fn outages(&self, now: Duration) -> Vec<Outage> {
        let ongoing = self.nodes.iter().filter_map(|(id, node)| Some((*id, node.failing_since?..now)));
        let mut periods: Vec<_> = self.ended.iter().cloned().chain(ongoing).collect();
        periods.sort_by_key(|(_, time)| time.start);
        let mut outages: Vec<Outage> = Vec::new();
        for (id, time) in periods {
            match outages.last_mut().filter(|last| time.start <= last.time.end) {
                Some(last) => {
                    last.nodes.insert(id);
                    last.time.end = last.time.end.max(time.end);
                }
                None => outages.push(Outage { nodes: BTreeSet::from([id]), time }),
            }
        }
        outages
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overlapping_outages_merge() {
        let time = |start, end| Duration::from_secs(start)..Duration::from_secs(end);
        let timeout = Err(&Failure::Unknown("timed out".to_owned()));
        let mut availability = Availability::default();
        assert!(availability.record(1, time(1, 3), timeout).is_some());
        assert!(availability.record(2, time(2, 4), timeout).is_some());
        assert!(availability.record(1, time(4, 5), Ok(true)).is_some());
        assert!(availability.record(1, time(4, 6), timeout).is_none());
        assert!(availability.record(2, time(6, 7), Ok(false)).is_some());
        assert!(availability.record(3, time(8, 9), timeout).is_some());
        let expected =
            [Outage { nodes: [1, 2].into(), time: time(1, 7) }, Outage { nodes: [3].into(), time: time(8, 10) }];
        assert_eq!(availability.outages(Duration::from_secs(10)), expected);
    }
}
