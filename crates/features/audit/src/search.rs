//! Search execution. Runs are scanned from newest to oldest until no older run can contribute to the page.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use memchr::memmem::Finder;
use prost::Message;
use types::{ClusterId, NodeId, Timestamp};

use crate::forks::Forks;
use crate::gaps::{Gap, GapCause};
use crate::query::{Attribute, LocatedRecord, Page, RecordPosition, Search};
use crate::record::Record;
use crate::record::decode::decode_record;
use crate::record::event_id::{decode_event_id, event_id};
use crate::record::schema as pb;
use crate::store::run::{Run, RunSummary, message, time};

/// Time after which a search returns a partial page.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(2);
/// Size of the scanned records after which a search returns the matches that it has, however few they are.
const PAGE_SCAN_BYTES: usize = 256 << 20;
/// Maximum page size, regardless of the requested limit.
const MAX_PAGE_RECORDS: usize = 1_000;

/// A search in progress.
pub(crate) struct PageScan<'a> {
    cluster: ClusterId,
    search: &'a Search,
    forks: Forks,
    limit: usize,
    /// Node and sequence number of the only possible match, when searching by event ID.
    only: Option<(u64, u64)>,
    /// Substrings that appear in the encoding of every matching record.
    texts: Vec<Finder<'a>>,
    /// The newest matches. Holds at most one more than the page size.
    found: BTreeMap<RecordPosition, Record>,
    skipped: Vec<Gap>,
    began: Instant,
    scanned_bytes: usize,
}

impl<'a> PageScan<'a> {
    /// Starts a search. Returns `None` if no record can match.
    pub(crate) fn begin(cluster: ClusterId, search: &'a Search, forks: Forks) -> Option<Self> {
        let mut only = None;
        for attribute in &search.attributes {
            if let Attribute::EventId(id) = attribute {
                let position = decode_event_id(cluster, id)?;
                if only.is_some_and(|only| only != position) {
                    return None;
                }
                only = Some(position);
            }
        }
        let texts = search.attributes.iter().filter_map(Attribute::required_substring).map(Finder::new).collect();
        let found = BTreeMap::new();
        let began = Instant::now();
        let limit = search.limit.clamp(1, MAX_PAGE_RECORDS);
        Some(Self { cluster, search, forks, limit, only, texts, found, skipped: Vec::new(), began, scanned_bytes: 0 })
    }

    /// Returns the latest time that a matching record can have.
    pub(crate) fn newest(&self) -> Timestamp {
        self.search.before.map_or(self.search.until, |before| before.time.min(self.search.until))
    }

    /// Returns whether the page is complete without the runs that end at or before `latest`.
    pub(crate) fn is_complete_without(&self, latest: Timestamp) -> bool {
        let is_full = self.found.len() > self.limit;
        latest < self.search.from || is_full && self.found.keys().next().is_some_and(|oldest| oldest.time > latest)
    }

    /// Returns whether to leave the runs that end at or before `latest` to the next page. That page must start earlier
    /// than this one, or the search would repeat records and might never finish.
    pub(crate) fn should_pause_at(&self, latest: Timestamp) -> bool {
        let has_enough = self.scanned_bytes >= PAGE_SCAN_BYTES && !self.found.is_empty();
        latest < self.newest() && (has_enough || self.began.elapsed() >= SEARCH_TIMEOUT)
    }

    /// Returns whether a run may contain a match.
    pub(crate) fn may_match(&self, facts: &RunSummary) -> bool {
        let has_it = |(node, sequence)| facts.node.0 == node && (facts.first..=facts.last()).contains(&sequence);
        self.overlaps(facts.earliest, facts.latest) && self.only.is_none_or(has_it)
    }

    /// Returns whether records in the given time span can belong to the page.
    pub(crate) fn overlaps(&self, earliest: Timestamp, latest: Timestamp) -> bool {
        earliest <= self.newest() && latest >= self.search.from
    }

    /// Notes that records which might match are unreadable.
    pub(crate) fn skip(&mut self, node: NodeId, earliest: Timestamp, latest: Timestamp) {
        match self.skipped.iter_mut().find(|gap| gap.node == node) {
            Some(Gap { period, .. }) => *period = earliest.min(*period.start())..=latest.max(*period.end()),
            None => self.skipped.push(Gap { node, period: earliest..=latest, cause: GapCause::Damage }),
        }
    }

    /// Collects the matching records of a run.
    pub(crate) fn scan_run(&mut self, run: &Run) {
        self.scan_records(run.frames().map(|(sequence, frame)| (run.facts.node, sequence, message(frame))));
    }

    /// Collects the matching records from encoded messages, each given with its node and sequence number.
    pub(crate) fn scan_records<'m>(&mut self, records: impl Iterator<Item = (NodeId, u64, &'m [u8])>) {
        for (NodeId(node), sequence, message) in records {
            self.scanned_bytes += message.len();
            if self.only.is_some_and(|only| only != (node, sequence)) || !self.passes_prefilter(message) {
                continue;
            }
            let Some(mut record) = pb::Record::decode(message).ok().and_then(|record| decode_record(record).ok())
            else {
                tracing::warn!(node, sequence, "skipping an audit record that this release cannot decode");
                self.skip(NodeId(node), time(message), time(message));
                continue;
            };
            self.forks.mark(NodeId(node), &mut record);
            let position = RecordPosition { time: record.time, node, sequence };
            if self.search.matches_record(position, &record) {
                self.found.insert(position, record);
                if self.found.len() > self.limit + 1 {
                    self.found.pop_first();
                }
            }
        }
    }

    /// Checks the time and the required substrings, which is cheaper than decoding the message.
    fn passes_prefilter(&mut self, message: &[u8]) -> bool {
        if let Some(missing) = self.texts.iter().position(|text| text.find(message).is_none()) {
            // The next record probably lacks the same substring.
            if missing > 0 {
                self.texts.swap(0, missing);
            }
            return false;
        }
        let time = time(message);
        time <= self.newest() && !self.is_complete_without(time)
    }

    /// Returns the page. `rest` is the latest record time among the unscanned runs, or `None` if all runs were scanned.
    pub(crate) fn finish(mut self, rest: Option<Timestamp>) -> Page {
        let mut next = None;
        if let Some(time) = rest.filter(|rest| !self.is_complete_without(*rest)) {
            // Unscanned runs may contain records up to this time, so defer older matches to the next page.
            let position = RecordPosition { time, node: u64::MAX, sequence: u64::MAX };
            self.found = self.found.split_off(&position);
            next = Some(position);
        }
        if self.found.len() > self.limit {
            self.found.pop_first();
            next = self.found.keys().next().copied();
        }
        let locate = |(position, record): (RecordPosition, Record)| {
            let event_id = event_id(self.cluster, position.node, position.sequence);
            LocatedRecord { position, event_id, record }
        };
        Page { records: self.found.into_iter().rev().map(locate).collect(), next, skipped: self.skipped }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::{encoded, read};

    #[test]
    fn partial_page_always_advances_the_cursor() {
        let at = Timestamp::from_millis;
        let before = Some(RecordPosition { time: at(50), node: 1, sequence: 9 });
        let search = Search {
            account: None,
            region: None,
            attributes: Vec::new(),
            from: at(0),
            until: at(99),
            before,
            limit: 5,
        };
        let mut scan = PageScan::begin(ClusterId([7; 16]), &search, Forks::default()).unwrap();
        scan.scan_records([(NodeId(1), 1, encoded(&read(10)).as_slice())].into_iter());
        scan.scanned_bytes = PAGE_SCAN_BYTES;
        assert_eq!([60, 50, 49].map(|latest| scan.should_pause_at(at(latest))), [false, false, true]);
        let page = scan.finish(Some(at(49)));
        assert_eq!((page.records.len(), page.next.unwrap().time), (0, at(49)));
    }
}
