//! Searches: runs are read from the newest to the oldest, until no older one can have a record for the page.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use prost::Message;
use types::{ClusterId, NodeId, Timestamp};

use crate::record::Record;
use crate::record::decode::record_of;
use crate::record::event_id::{event_id, place_of};
use crate::record::schema as pb;
use crate::search::query::{Attribute, Located, Page, Place, Search};
use crate::store::run::{Facts, Run, message};

/// Time after which a search answers with what it has.
const SEARCH_TIME: Duration = Duration::from_secs(2);
/// Records of a page, whatever a search asks for.
const PAGE_RECORDS: usize = 1_000;

/// A search under way.
pub(crate) struct Finding<'a> {
    cluster: ClusterId,
    search: &'a Search,
    limit: usize,
    /// Node and number of the one record that can be meant, if an id is asked for.
    only: Option<(u64, u64)>,
    /// Texts that each record for the answer has in its bytes.
    texts: Vec<&'a str>,
    /// The newest records, one more than the page has.
    found: BTreeMap<Place, Record>,
    began: Instant,
}

impl<'a> Finding<'a> {
    /// Begins a search; `None` if no record can be meant.
    pub(crate) fn begin(cluster: ClusterId, search: &'a Search) -> Option<Self> {
        let mut only = None;
        for attribute in &search.attributes {
            if let Attribute::EventId(id) = attribute {
                let place = place_of(cluster, id)?;
                if only.is_some_and(|only| only != place) {
                    return None;
                }
                only = Some(place);
            }
        }
        let texts = search.attributes.iter().filter_map(Attribute::text).collect();
        let (found, began) = (BTreeMap::new(), Instant::now());
        let limit = search.limit.clamp(1, PAGE_RECORDS);
        Some(Self { cluster, search, limit, only, texts, found, began })
    }

    /// Latest time that a record for the answer can have.
    pub(crate) fn newest(&self) -> Timestamp {
        self.search.before.map_or(self.search.until, |before| before.time.min(self.search.until))
    }

    /// Tells whether the page is complete without the runs whose last record is not later than `latest`.
    pub(crate) fn is_complete_without(&self, latest: Timestamp) -> bool {
        let is_full = self.found.len() > self.limit;
        latest < self.search.from || is_full && self.found.keys().next().is_some_and(|oldest| oldest.time > latest)
    }

    /// Tells whether the search has taken its time.
    pub(crate) fn is_late(&self) -> bool {
        self.began.elapsed() >= SEARCH_TIME
    }

    /// Tells whether a run can have a record for the answer.
    pub(crate) fn wants(&self, facts: &Facts) -> bool {
        let has_it = |(node, sequence)| facts.node.0 == node && (facts.first..=facts.last()).contains(&sequence);
        self.overlaps(facts.earliest, facts.latest) && self.only.is_none_or(has_it)
    }

    /// Returns whether records of a time span can belong to the page.
    pub(crate) fn overlaps(&self, earliest: Timestamp, latest: Timestamp) -> bool {
        earliest <= self.newest() && latest >= self.search.from
    }

    /// Takes the records of a run that belong to the answer.
    pub(crate) fn look(&mut self, run: &Run) {
        self.look_at(run.frames().map(|(sequence, frame)| (run.facts.node, sequence, message(frame))));
    }

    /// Collects the matches among messages, each given with its node and sequence number.
    pub(crate) fn look_at<'m>(&mut self, records: impl Iterator<Item = (NodeId, u64, &'m [u8])>) {
        for (NodeId(node), sequence, message) in records {
            if self.only.is_some_and(|only| only != (node, sequence)) || !self.may_be_meant(message) {
                continue;
            }
            let Some(record) = pb::Record::decode(message).ok().and_then(|record| record_of(record).ok()) else {
                tracing::warn!(node, sequence, "a record of the audit trail is of another version");
                continue;
            };
            let place = Place { time: record.time, node, sequence };
            if self.search.wants(place, &record) {
                self.found.insert(place, record);
                if self.found.len() > self.limit + 1 {
                    self.found.pop_first();
                }
            }
        }
    }

    /// Looks for the texts, which takes less time than to read a message.
    fn may_be_meant(&self, message: &[u8]) -> bool {
        self.texts.iter().all(|text| memchr::memmem::find(message, text.as_bytes()).is_some())
    }

    /// Ends the search, after all runs or at those whose last record has the time `rest`.
    pub(crate) fn end(mut self, rest: Option<Timestamp>) -> Page {
        let mut next = None;
        if let Some(time) = rest.filter(|rest| !self.is_complete_without(*rest)) {
            // Runs that were not read may have records as new as that.
            let place = Place { time, node: u64::MAX, sequence: u64::MAX };
            self.found = self.found.split_off(&place);
            next = Some(place);
        }
        if self.found.len() > self.limit {
            self.found.pop_first();
            next = self.found.keys().next().copied();
        }
        let locate = |(place, record): (Place, Record)| {
            let event_id = event_id(self.cluster, place.node, place.sequence);
            Located { place, event_id, record }
        };
        Page { records: self.found.into_iter().rev().map(locate).collect(), next }
    }
}
