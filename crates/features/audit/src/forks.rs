//! Forks: the points at which a recovery or a restore left a history behind.
//!
//! The records of that history stay in the trail, or return with an old disk. Those that describe a change after the fork
//! are *abandoned*: the request succeeded, but its effect is gone. Searches mark them, and nothing stored changes.

use std::time::Duration;

use audit_event::ABANDONED_DETAIL;
use types::{NodeId, Timestamp};

use crate::gaps::declaration::{RECOVERY_ACTION, RESTORE_ACTION, list, number, unsigned};
use crate::record::{Record, Value};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Fork {
    /// The first node of the new history.
    pub(crate) author: NodeId,
    pub(crate) at: Timestamp,
    /// The last log entry that both histories have.
    pub(crate) last_index: u64,
    /// The nodes that were left behind. `None` after a restore, whose node has a higher ID than all earlier ones.
    former: Option<Vec<NodeId>>,
    /// A point-in-time restore keeps the revocations up to its newest backup.
    kept_until: Option<Timestamp>,
}

impl Fork {
    /// Returns the fork that a service record in the chain of `author` announces.
    pub(crate) fn of_record(author: NodeId, record: &Record) -> Option<Self> {
        let details = &record.details;
        let (last_index, former, kept_until) = match record.action.as_str() {
            RECOVERY_ACTION => {
                let former = list(details, "formerNodes").iter().filter_map(unsigned).map(NodeId);
                (number(details, "lastLogIndex")?, Some(former.collect()), None)
            }
            RESTORE_ACTION => {
                let newest = record.text_detail("credentialsTime");
                let newest = newest.filter(|_| newest != record.text_detail("backupTime"));
                (number(details, "backupIndex")?, None, newest.and_then(end_of_second))
            }
            _ => return None,
        };
        Some(Self { author, at: record.time, last_index, former, kept_until })
    }

    pub(crate) fn left_behind(&self, node: NodeId) -> bool {
        node != self.author && self.former.as_ref().map_or(node < self.author, |former| former.contains(&node))
    }

    /// Returns whether the record of a node that was left behind describes a change that this fork discarded.
    pub(crate) fn discarded(&self, record: &Record) -> bool {
        let is_change = !record.read_only && record.outcome().may_have_succeeded();
        is_change
            && record.applied_index.is_some_and(|index| index > self.last_index)
            && self.kept_until.is_none_or(|kept| record.time > kept)
    }
}

/// The forks that lead to the running history, oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Forks(pub(crate) Vec<Fork>);

impl Forks {
    /// Returns the fork that ended a node's history. Later ones name the node again.
    pub(crate) fn of(&self, node: NodeId) -> Option<&Fork> {
        self.0.iter().find(|fork| fork.left_behind(node))
    }

    pub(crate) fn mark(&self, node: NodeId, record: &mut Record) {
        if self.of(node).is_some_and(|fork| fork.discarded(record)) {
            record.details.push((ABANDONED_DETAIL.to_owned(), Value::Bool(true)));
        }
    }
}

impl Record {
    /// Returns whether a search has marked the record as abandoned.
    pub(crate) fn is_abandoned(&self) -> bool {
        self.details.iter().any(|(name, _)| name == ABANDONED_DETAIL)
    }
}

fn end_of_second(date: &str) -> Option<Timestamp> {
    let millis = date.parse::<jiff::Timestamp>().ok()?.as_millisecond();
    Some(Timestamp::from_millis(millis.try_into().ok()?).plus(Duration::from_millis(999)))
}
