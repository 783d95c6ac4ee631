//! Known gaps: ranges of records that were lost before a restore or a recovery.
//!
//! They are listed in `AuditGap` records in the chain of the new epoch's first node. They are therefore anchored and
//! replicated like any other record, and verification on every node can distinguish them from tampering.

use std::collections::BTreeMap;

use prost::Message;
use types::{NodeId, Timestamp};

use crate::record::decode::decode_record;
use crate::record::schema as pb;
use crate::record::{Kind, Record, Value};
use crate::store::run::{Run, message};

/// Prefix of verification faults that describe a gap recorded by a restore.
pub const KNOWN_GAP: &str = "known gap: ";
pub(crate) const GAP_ACTION: &str = "conclave:AuditGap";
/// The `reason` field of the gap records that a recovery from quorum loss writes.
pub const RECOVERY_REASON: &str = "recovery";
const RANGES: &str = "missingRecords";
/// Maximum ranges per record, to stay within the record size limit.
const RANGES_PER_RECORD: usize = 256;

/// Consecutive records of one node that are lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct MissingRange {
    /// The node that wrote the records.
    pub node: NodeId,
    /// The first sequence number; 1 if the range includes the start of the chain.
    pub first: u64,
    /// The last sequence number, or `None` for all later records.
    pub last: Option<u64>,
}

impl MissingRange {
    /// Returns the `AuditGap` records that list `ranges`. All other fields are copied from `template`.
    pub fn records(ranges: &[Self], template: &Record) -> Vec<Record> {
        let record = |ranges: &[Self]| {
            let mut record = Record { action: GAP_ACTION.to_owned(), ..template.clone() };
            record.details.push((RANGES.to_owned(), Value::List(ranges.iter().map(Self::value).collect())));
            record
        };
        ranges.chunks(RANGES_PER_RECORD).map(record).collect()
    }

    fn value(&self) -> Value {
        let fields = [("node", Some(self.node.0)), ("first", Some(self.first)), ("last", self.last)];
        let field =
            |(name, number): (&str, Option<u64>)| Some((name.to_owned(), Value::Integer(number?.cast_signed())));
        Value::Map(fields.into_iter().filter_map(field).collect())
    }

    fn of_value(value: &Value) -> Option<Self> {
        let Value::Map(fields) = value else { return None };
        let number = |wanted: &str| match fields.iter().find(|(name, _)| name == wanted)? {
            (_, Value::Integer(number)) => Some(number.cast_unsigned()),
            _ => None,
        };
        Some(Self { node: NodeId(number("node")?), first: number("first")?, last: number("last") })
    }
}

/// A missing range with the time of the restore that recorded it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct KnownGap {
    pub(crate) range: MissingRange,
    pub(crate) recorded: Timestamp,
}

/// The known gaps by node.
#[derive(Debug, Default)]
pub(crate) struct KnownGaps(BTreeMap<NodeId, Vec<KnownGap>>);

impl KnownGaps {
    /// Collects the gaps listed by the `AuditGap` records in a run. Returns the nodes whose chains have these gaps.
    pub(crate) fn read(&mut self, run: &Run) -> Vec<NodeId> {
        let mut nodes = Vec::new();
        let finder = memchr::memmem::Finder::new(GAP_ACTION);
        let candidates = run.frames().map(|(_, frame)| message(frame)).filter(|message| finder.find(message).is_some());
        let records = candidates.filter_map(|message| decode_record(pb::Record::decode(message).ok()?).ok());
        for record in records.filter(|record| record.kind == Kind::Service && record.action == GAP_ACTION) {
            let Some((_, Value::List(ranges))) = record.details.iter().find(|(name, _)| name == RANGES) else {
                continue;
            };
            // A restored node has a higher ID than all earlier nodes, and may declare gaps only in their chains. A recovered
            // node keeps its ID, and may declare gaps in any chain but its own.
            let is_recovery = record.details.iter().any(|(name, value)| {
                name == "reason" && matches!(value, Value::Text(reason) if reason == RECOVERY_REASON)
            });
            let is_allowed =
                |range: &MissingRange| range.node < run.facts.node || is_recovery && range.node != run.facts.node;
            for range in ranges.iter().filter_map(MissingRange::of_value).filter(is_allowed) {
                self.0.entry(range.node).or_default().push(KnownGap { range, recorded: record.time });
                nodes.push(range.node);
            }
        }
        nodes
    }

    pub(crate) fn of(&self, node: NodeId) -> Vec<KnownGap> {
        self.0.get(&node).cloned().unwrap_or_default()
    }
}
