//! Requests that have begun and not ended, as the log keeps them.
//!
//! A request whose answer may hold a secret is written down before it has one, while it waits for the cluster. So its
//! answer need not wait for a disk: the record of its end follows some milliseconds later. If the node stops between
//! the two, the beginning is found at the next start, and a record tells that the end is not known.
//!
//! Beginnings are entries of the log beside the runs. They belong to no chain, reach another node only as notes for a
//! witness, and do not go to the archive: by then their requests have ended, or have waited for the records of their
//! ends.

use std::collections::HashMap;

use key_service::{Barrier, SealedKind};
use prost::Message;
use storage::log::{LogEntry, LogId, Payload};
use types::{NodeId, Timestamp};

use crate::record::Record;
use crate::record::decode::{record_of, unpacked};
use crate::record::schema as pb;
use crate::store::catalog::Index;
use crate::store::run::{Damaged, Run, frames, message, place, push_frame, time};

/// Takes the place of the number of a run's first record, which is never zero.
const TERM: u64 = 0;

/// Tells whether an entry of the log holds beginnings.
pub(crate) const fn are_in(id: &LogId) -> bool {
    id.term == TERM
}

/// The entry for beginnings, which are frames.
pub(crate) fn entry(barrier: &Barrier, node: NodeId, index: Index, frames: &[u8]) -> LogEntry {
    let sealed = barrier.seal(SealedKind::AuditBeginnings, &place(node, index), frames);
    LogEntry { id: LogId { term: TERM, leader: node, index }, payload: Payload::Command(sealed.into()) }
}

/// The entry in the place of one that is lost. It has no beginnings.
pub(crate) const fn blank(node: NodeId, index: Index) -> LogEntry {
    LogEntry { id: LogId { term: TERM, leader: node, index }, payload: Payload::Blank }
}

/// The frames of beginnings, without those that end at these offsets.
pub(crate) fn without(beginnings: Vec<u8>, mut ends: Vec<usize>) -> Vec<u8> {
    if ends.is_empty() {
        return beginnings;
    }
    ends.sort_unstable();
    let (mut left, mut end) = (Vec::new(), 0);
    for frame in frames(&beginnings) {
        end += frame.len();
        if ends.binary_search(&end).is_err() {
            left.extend_from_slice(frame);
        }
    }
    left
}

/// Beginnings by the ids of their requests, as far as no end is known. A log is read into it from its oldest entry on.
#[derive(Default)]
pub(crate) struct Unfinished(HashMap<String, Vec<u8>>);

impl Unfinished {
    /// Reads an entry with beginnings.
    pub(crate) fn begin(&mut self, barrier: &Barrier, entry: &LogEntry) -> Result<(), Damaged> {
        if entry.payload == Payload::Blank {
            return Ok(());
        }
        let place = place(entry.id.leader, entry.id.index);
        self.read(&barrier.open(SealedKind::AuditBeginnings, &place, entry.payload.bytes())?)
    }

    /// Reads frames with beginnings.
    pub(crate) fn read(&mut self, beginnings: &[u8]) -> Result<(), Damaged> {
        for message in frames(beginnings).map(message) {
            let request = pb::RequestOfRecord::decode(message).map_err(|_| Damaged::Malformed)?;
            let is_withdrawn = request.kind() == pb::Kind::Unspecified;
            let id = unpacked(&request.request_uuid, request.request_id);
            if is_withdrawn {
                self.0.remove(&id);
            } else {
                self.0.insert(id, message.to_vec());
            }
        }
        Ok(())
    }

    /// Notes the ends in a run of the same node. Returns the ids of the requests that have ended.
    pub(crate) fn end(&mut self, run: &Run) -> Vec<String> {
        let mut ended = Vec::new();
        for (_, frame) in run.frames() {
            if self.0.is_empty() {
                break;
            }
            if let Ok(pb::RequestOfRecord { request_uuid, request_id, .. }) = Message::decode(message(frame)) {
                ended.extend(self.0.remove_entry(&unpacked(&request_uuid, request_id)).map(|(id, _)| id));
            }
        }
        ended
    }

    /// Notes the end of one request.
    pub(crate) fn end_of(&mut self, request_id: &str) {
        self.0.remove(request_id);
    }

    /// Adds other requests.
    pub(crate) fn extend(&mut self, other: Self) {
        self.0.extend(other.0);
    }

    /// The beginnings as frames.
    pub(crate) fn frames(&self) -> Vec<u8> {
        let mut frames = Vec::new();
        for message in self.0.values() {
            push_frame(&mut frames, |bytes| bytes.extend_from_slice(message));
        }
        frames
    }

    /// Time of the earliest beginning.
    pub(crate) fn earliest(&self) -> Timestamp {
        self.0.values().map(|message| time(message)).min().unwrap_or_default()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Beginnings of requests that the node has not ended, oldest first.
    pub(crate) fn into_records(self) -> Vec<Record> {
        let record = |message: Vec<u8>| record_of(pb::Record::decode(&*message).ok()?).ok();
        let mut records: Vec<Record> = self.0.into_values().filter_map(record).collect();
        records.sort_by_key(|record| record.time);
        records
    }
}

impl std::fmt::Debug for Unfinished {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Unfinished({} requests)", self.0.len())
    }
}
