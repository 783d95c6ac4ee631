//! The audit records that declare what is missing from a former member's chain.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use memchr::memmem::Finder;
use prost::Message;
use types::{NodeId, Timestamp};

use super::GapCause;
use crate::SystemEvent;
use crate::record::decode::decode_record;
use crate::record::schema as pb;
use crate::record::{Kind, Record, Value};

pub(crate) const GAP_ACTION: &str = SystemEvent::AuditGap.action();
const END_ACTION: &str = SystemEvent::AuditChainEnd.action();
pub(crate) const RECOVERY_ACTION: &str = SystemEvent::RecoverCluster.action();
/// The action of the first record in a restored node's chain.
pub const RESTORE_ACTION: &str = SystemEvent::RestoreCluster.action();
pub(crate) const ACTIONS: [&str; 4] = [GAP_ACTION, END_ACTION, RECOVERY_ACTION, RESTORE_ACTION];
pub(crate) const ACTION_PREFIX: &str = "conclave:";
const RANGES: &str = "missingRecords";
const REASON: &str = "reason";
/// The reason of a declaration that follows the arrival of some missing records.
const NARROWED: &str = "narrowed";
const CHAIN: &str = "formerNode";
const LAST_RECORD: &str = "lastRecord";
const COPIED_UNTIL: &str = "copiedUntilMs";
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
        Value::Map(numbers([("node", Some(self.node.0)), ("first", Some(self.first)), ("last", self.last)]))
    }

    fn of_value(value: &Value) -> Option<Self> {
        let Value::Map(fields) = value else { return None };
        Some(Self {
            node: NodeId(number(fields, "node")?),
            first: number(fields, "first")?,
            last: number(fields, "last"),
        })
    }
}

/// What one record says about one chain.
#[derive(Clone, Debug)]
pub(crate) struct Declaration {
    pub(crate) node: NodeId,
    pub(crate) time: Timestamp,
    pub(crate) claim: Claim,
    pub(crate) ranges: Vec<MissingRange>,
    /// The node had written nothing more by this time.
    pub(crate) copied_until: Option<Timestamp>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Claim {
    /// The ranges are lost.
    Lost(GapCause),
    /// Only the ranges are still missing.
    Narrowed,
    /// The chain ends with this record, and only the ranges are still missing.
    Ended(u64),
    /// A recovery left the node behind. Release 0.5.0 listed no range if the chain reached its anchors.
    LeftBehind,
}

impl Declaration {
    /// Returns the declarations in an encoded record from the chain of `author`.
    pub(crate) fn all_in(author: NodeId, message: &[u8]) -> Vec<Self> {
        service_record(message).map(|record| Self::of_record(author, &record)).unwrap_or_default()
    }

    pub(crate) fn of_record(author: NodeId, record: &Record) -> Vec<Self> {
        let mut found = Self::parse(record).unwrap_or_default();
        // No node may excuse its own losses, and a restored node has a higher ID than all earlier ones.
        found.retain(|it| it.node < author || it.node > author && it.claim != Claim::Lost(GapCause::Restore));
        found
    }

    /// Returns the last record that the author held, if it made a statement about the end of the chain.
    pub(crate) fn held(&self) -> Option<u64> {
        match self.claim {
            Claim::Ended(last) => Some(last),
            _ => self.ranges.iter().find(|range| range.last.is_none()).map(|open| open.first.saturating_sub(1)),
        }
    }

    /// Fills in the action and the details of `template`.
    pub(crate) fn to_record(&self, template: Record) -> Record {
        let reason = |name: &str| vec![(REASON.to_owned(), Value::Text(name.to_owned()))];
        let (action, mut details) = match self.claim {
            Claim::Lost(cause) => (GAP_ACTION, reason(cause.name())),
            Claim::LeftBehind => (GAP_ACTION, reason(GapCause::Recovery.name())),
            Claim::Narrowed => (GAP_ACTION, reason(NARROWED)),
            Claim::Ended(last) => (END_ACTION, numbers([(CHAIN, Some(self.node.0)), (LAST_RECORD, Some(last))])),
        };
        details.extend(numbers([(COPIED_UNTIL, self.copied_until.map(Timestamp::as_millis))]));
        let newest = &self.ranges[self.ranges.len().saturating_sub(RANGES_PER_RECORD)..];
        details.push((RANGES.to_owned(), Value::List(newest.iter().map(MissingRange::value).collect())));
        Record { action: action.to_owned(), time: self.time, details, ..template }
    }

    fn parse(record: &Record) -> Option<Vec<Self>> {
        let details = &record.details;
        let mut chains = BTreeMap::<NodeId, Vec<MissingRange>>::new();
        for range in list(details, RANGES).iter().filter_map(MissingRange::of_value) {
            chains.entry(range.node).or_default().push(range);
        }
        let claim = match (record.action.as_str(), record.text_detail(REASON)) {
            (GAP_ACTION, Some(NARROWED)) => Claim::Narrowed,
            (GAP_ACTION, Some(reason)) => {
                Claim::Lost(*GapCause::ALL.iter().find(|cause| cause.is_declared() && cause.name() == reason)?)
            }
            (GAP_ACTION, None) => Claim::Lost(GapCause::Restore),
            (END_ACTION, _) => {
                let node = NodeId(number(details, CHAIN)?);
                chains = [(node, chains.remove(&node).unwrap_or_default())].into();
                Claim::Ended(number(details, LAST_RECORD)?)
            }
            (RECOVERY_ACTION, _) => {
                let former = list(details, "formerNodes").iter().filter_map(unsigned);
                chains = former.map(|node| (NodeId(node), Vec::new())).collect();
                Claim::LeftBehind
            }
            _ => return None,
        };
        let copied_until = number(details, COPIED_UNTIL).map(Timestamp::from_millis);
        Some(
            chains
                .into_iter()
                .map(|(node, ranges)| Self { node, time: record.time, claim, ranges, copied_until })
                .collect(),
        )
    }
}

/// Decodes a record if the cluster wrote it about itself.
pub(crate) fn service_record(message: &[u8]) -> Option<Record> {
    static PREFIX: LazyLock<Finder<'_>> = LazyLock::new(|| Finder::new(ACTION_PREFIX));
    PREFIX.find(message)?;
    let record = decode_record(pb::Record::decode(message).ok()?).ok()?;
    (record.kind == Kind::Service).then_some(record)
}

fn numbers<const N: usize>(fields: [(&str, Option<u64>); N]) -> Vec<(String, Value)> {
    let field = |(name, number): (&str, Option<u64>)| Some((name.to_owned(), Value::Integer(number?.cast_signed())));
    fields.into_iter().filter_map(field).collect()
}

pub(crate) fn number(fields: &[(String, Value)], wanted: &str) -> Option<u64> {
    fields.iter().find(|(name, _)| name == wanted).and_then(|(_, value)| unsigned(value))
}

pub(crate) const fn unsigned(value: &Value) -> Option<u64> {
    match value {
        Value::Integer(number) => Some(number.cast_unsigned()),
        _ => None,
    }
}

pub(crate) fn list<'a>(fields: &'a [(String, Value)], wanted: &str) -> &'a [Value] {
    match fields.iter().find(|(name, _)| name == wanted) {
        Some((_, Value::List(values))) => values,
        _ => &[],
    }
}
