//! The counts of requests, which are sums over the audit trail.
//!
//! A report names the last record of a node that was counted before it, and is refused unless the state agrees. So a
//! crash, a retry or a new leader neither loses a request nor counts it twice.

use std::sync::Arc;

use types::{Month, Namespace, NodeId};

use super::usage::{UsageAmounts, UsageGroup};
use super::{Datum, Monitoring};
use crate::outcome::{Applied, Outcome, Refusal};
use crate::state::State;
use crate::store::table::Stored;

/// The place in a node's audit trail up to which its records are counted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Meter {
    /// The node.
    pub node: NodeId,
    /// Number of the last record that is counted.
    pub through: u64,
}

/// The sums over some records of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CountRecords {
    /// The node.
    pub node: NodeId,
    /// [`Meter::through`] before these records.
    pub after: u64,
    /// Number of the last of these records.
    pub through: u64,
    /// Points for metrics; those of one account stand together.
    pub data: Vec<Datum>,
    /// Calls that are charged for.
    pub calls: Vec<CountedCalls>,
}

/// Calls for one row of usage.
#[derive(Clone, PartialEq, Eq)]
pub struct CountedCalls {
    /// Account and region of the caller.
    pub home: Namespace,
    /// The month.
    pub month: Month,
    /// The way of grouping that the row belongs to.
    pub group: UsageGroup,
    /// The name of the row there.
    pub name: Arc<str>,
    /// Number of the calls.
    pub calls: u64,
}

impl Monitoring {
    /// Number of the last record of a node that is counted; 0 before the first one.
    pub fn counted_through(&self, node: NodeId) -> u64 {
        self.meters.get(&node).map_or(0, |meter| meter.through)
    }
}

impl State {
    pub(crate) fn count_records(&mut self, command: CountRecords) -> Outcome {
        let CountRecords { node, after, through, data, calls } = command;
        if self.cluster.is_none() || self.monitoring.counted_through(node) != after || through <= after {
            return Err(Refusal::Conflict);
        }
        self.monitoring.meters.put(Meter { node, through });
        for of_account in data.chunk_by(|one, next| one.home.account == next.home.account) {
            self.take_counted_data(of_account[0].home.account, of_account.iter().cloned());
        }
        for CountedCalls { home, month, group, name, calls } in calls {
            // Names and tags of an account end with it.
            if group == UsageGroup::All || self.is_open(home.account) {
                self.add_usage(&home, month, group, name, UsageAmounts { calls, ..UsageAmounts::default() });
            }
        }
        Ok(Applied::Noted)
    }
}

impl Stored for Meter {
    type Key = NodeId;
    const IN_ORDER: bool = true;

    fn key(&self) -> NodeId {
        self.node
    }

    fn number(&self) -> u64 {
        self.node.0
    }
}

debug_as_name!(CountedCalls);
