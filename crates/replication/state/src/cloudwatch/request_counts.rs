//! Request metering, aggregated from the audit trail.
//!
//! Each report specifies the last of the node's audit records that has already been counted, and is rejected if that
//! does not match the state. A crash, retry or leader change therefore neither loses a request nor counts it twice.

use std::sync::Arc;

use types::{Month, Namespace, NodeId};

use super::usage::{UsageAmounts, UsageGroup};
use super::{Datum, Monitoring};
use crate::cluster::level::Level;
use crate::outcome::{Applied, Outcome, Refusal};
use crate::state::State;
use crate::store::table::Stored;

/// The position up to which a node's audit trail has been counted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Meter {
    pub node: NodeId,
    /// The sequence number of the last audit record counted.
    pub through: u64,
}

/// Adds the totals from a range of one node's audit records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CountRecords {
    pub node: NodeId,
    /// The expected [`Meter::through`] before this range.
    pub after: u64,
    /// The sequence number of the last audit record in the range.
    pub through: u64,
    /// Metric data points, grouped by account.
    pub data: Vec<Datum>,
    /// Billable API calls.
    pub calls: Vec<CountedCalls>,
}

/// A call count for one usage row.
#[derive(Clone, PartialEq, Eq)]
pub struct CountedCalls {
    /// The caller's account and region.
    pub home: Namespace,
    pub month: Month,
    /// The grouping that the row belongs to.
    pub group: UsageGroup,
    /// The row's name within the grouping.
    pub name: Arc<str>,
    pub calls: u64,
}

impl Monitoring {
    /// Returns the sequence number of the node's last counted audit record, or 0 if none has been counted.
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
            self.store_metered_data(of_account[0].home.account, of_account.iter().cloned());
        }
        for CountedCalls { home, month, group, name, calls } in calls {
            // Principal names and tags are not retained for a closed account.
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

    fn level(&self) -> Level {
        Level::FIRST
    }
}

debug_as_name!(CountedCalls);
