//! Intent records: write-ahead log entries for requests in flight.
//!
//! A request whose response may contain a secret is logged as an intent while it waits for the cluster. The response
//! then does not have to wait for the disk, and the final audit record follows a few milliseconds later. If the node
//! stops in between, it finds the intent at the next start and records that the outcome is unknown.
//!
//! Intents share the log with runs but are not part of any hash chain. They reach other nodes only in witness notes.
//! They are never archived: by then their requests have either completed or waited for their final records to become
//! durable.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, HashMap};
use std::ops::Range;

use prost::Message;
use types::Timestamp;

use crate::record::Record;
use crate::record::decode::{decode_id, decode_record};
use crate::record::schema as pb;
use crate::store::catalog::Index;
use crate::store::run::{Damaged, Run, frames, message, push_frame, time};

/// Removes the intent frames that end at the offsets in `ends`.
pub(crate) fn without_resolved(intents: Vec<u8>, mut ends: Vec<usize>) -> Vec<u8> {
    if ends.is_empty() {
        return intents;
    }
    ends.sort_unstable();
    let mut left = Vec::new();
    let mut end = 0;
    for frame in frames(&intents) {
        end += frame.len();
        if ends.binary_search(&end).is_err() {
            left.extend_from_slice(frame);
        }
    }
    left
}

/// The location of an intent that was added to a batch.
#[derive(Clone, Copy, Debug)]
pub(crate) struct IntentPosition {
    /// End offset within the batch's intents.
    pub(crate) end: usize,
    /// A lower bound on the index of the log entry, which is assigned only when the batch is submitted.
    pub(crate) earliest_index: Index,
}

/// The intents that this process has logged and not resolved, by [`IntentPosition::earliest_index`].
///
/// An intent whose final record was rejected is never resolved. It expires when its log entry is purged.
#[derive(Debug, Default)]
pub(crate) struct OpenIntents(BTreeMap<Index, IntentGroup>);

/// The open intents that share a lower bound.
#[derive(Debug, Default)]
struct IntentGroup {
    count: usize,
    /// An exclusive upper bound on the indexes of their log entries, once all of them have been written.
    end: Option<Index>,
}

impl OpenIntents {
    pub(crate) fn insert(&mut self, index: Index) {
        let group = self.0.entry(index).or_default();
        group.count += 1;
        group.end = None;
    }

    pub(crate) fn remove(&mut self, index: Index) {
        if let Entry::Occupied(mut group) = self.0.entry(index) {
            group.get_mut().count -= 1;
            if group.get().count == 0 {
                group.remove();
            }
        }
    }

    /// Notes that a batch was written at the indexes in `batch`. An intent with a lower bound before `batch.start` was
    /// added before this batch was submitted, so it cannot be in a later one.
    pub(crate) fn on_batch_written(&mut self, batch: Range<Index>) {
        for (_, group) in self.0.range_mut(..batch.start) {
            group.end.get_or_insert(batch.end);
        }
    }

    /// Forgets the intents that are certain to precede `first`, the first index of the log.
    pub(crate) fn expire(&mut self, first: Index) {
        self.0.retain(|_, group| group.end.is_none_or(|end| end > first));
    }

    /// Returns a lower bound on the indexes of all open intents.
    pub(crate) fn oldest(&self) -> Option<Index> {
        self.0.keys().next().copied()
    }
}

/// Intents without a final record, keyed by request ID. Built by replaying the log.
#[derive(Clone, Default)]
pub(crate) struct PendingIntents(HashMap<String, Vec<u8>>);

impl PendingIntents {
    /// Applies intent frames, including withdrawals.
    pub(crate) fn read_frames(&mut self, intents: &[u8]) -> Result<(), Damaged> {
        for message in frames(intents).map(message) {
            let request = pb::RequestOfRecord::decode(message).map_err(|_| Damaged::Malformed)?;
            let is_withdrawn = request.kind() == pb::Kind::Unspecified;
            let id = decode_id(&request.request_uuid, request.request_id);
            if is_withdrawn {
                self.0.remove(&id);
            } else {
                self.0.insert(id, message.to_vec());
            }
        }
        Ok(())
    }

    /// Removes the intents whose final records are in `run`, which must be from the same node. Returns their request
    /// IDs.
    pub(crate) fn resolve_run(&mut self, run: &Run) -> Vec<String> {
        let mut ended = Vec::new();
        for (_, frame) in run.frames() {
            if self.0.is_empty() {
                break;
            }
            if let Ok(pb::RequestOfRecord { request_uuid, request_id, .. }) = Message::decode(message(frame)) {
                ended.extend(self.0.remove_entry(&decode_id(&request_uuid, request_id)).map(|(id, _)| id));
            }
        }
        ended
    }

    pub(crate) fn resolve(&mut self, request_id: &str) {
        // Every request calls this under the commit lock. Avoid hashing its ID, since the map is nearly always empty.
        if !self.0.is_empty() {
            self.0.remove(request_id);
        }
    }

    /// Removes and returns the intent of one request.
    pub(crate) fn split_off(&mut self, request_id: &str) -> Option<Self> {
        // As in `resolve`, avoid hashing the ID.
        if self.0.is_empty() {
            return None;
        }
        self.0.remove_entry(request_id).map(|intent| Self(HashMap::from([intent])))
    }

    pub(crate) fn extend(&mut self, other: Self) {
        self.0.extend(other.0);
    }

    /// Encodes the intents as frames.
    pub(crate) fn frames(&self) -> Vec<u8> {
        let mut frames = Vec::new();
        for message in self.0.values() {
            push_frame(&mut frames, |bytes| bytes.extend_from_slice(message));
        }
        frames
    }

    pub(crate) fn earliest(&self) -> Timestamp {
        self.0.values().map(|message| time(message)).min().unwrap_or_default()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Decodes the pending intents, oldest first. Also returns the intents, without those that cannot be decoded.
    pub(crate) fn into_records(mut self) -> (Vec<Record>, Self) {
        let decode = |message: &[u8]| decode_record(pb::Record::decode(message).ok()?).ok();
        let mut records = Vec::with_capacity(self.0.len());
        self.0.retain(|_, message| decode(message).map(|record| records.push(record)).is_some());
        records.sort_by_key(|record| record.time);
        (records, self)
    }
}

impl std::fmt::Debug for PendingIntents {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "PendingIntents({} requests)", self.0.len())
    }
}
