//! Anchors of the audit trail: the ends of the nodes' chains of records, as the cluster remembers them.
//!
//! Each node reports the end of its chain every second, if there is news. Whoever changes the records of a node later,
//! with all of its keys, contradicts what the log says here. The last report of each day stays.

use std::sync::Arc;

use types::{NodeId, Timestamp, limits};

use crate::outcome::{Applied, Outcome, Refusal};
use crate::state::State;
use crate::store::table::{Check, Stored, ensure};

/// End of a chain at a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TrailAnchor {
    /// Number of the last record.
    pub sequence: u64,
    /// SHA-256 over that record and, by the hash before it, over all earlier ones.
    pub hash: [u8; 32],
    /// Time when the node reported it.
    pub at: Timestamp,
}

/// Anchors of one node's chain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TrailAnchors {
    /// The node.
    pub node: NodeId,
    /// The last one of each day, and the newest; oldest first.
    pub anchors: Vec<TrailAnchor>,
}

/// The report of the end of a node's chain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AnchorTrail {
    /// The node.
    pub node: NodeId,
    /// See [`TrailAnchor::sequence`].
    pub sequence: u64,
    /// See [`TrailAnchor::hash`].
    pub hash: [u8; 32],
}

impl State {
    /// The anchors of all nodes that have reported any, by node.
    pub fn trail_anchors(&self) -> impl Iterator<Item = &Arc<TrailAnchors>> {
        self.trails.values()
    }

    /// Takes a report. One of an earlier record, as a retry brings it, changes nothing.
    pub(crate) fn anchor_trail(&mut self, command: &AnchorTrail) -> Outcome {
        let AnchorTrail { node, sequence, hash } = *command;
        if self.cluster.is_none() {
            return Err(Refusal::Conflict);
        }
        let mut anchors = self.trails.get(&node).map(|known| known.anchors.clone()).unwrap_or_default();
        let anchor = TrailAnchor { sequence, hash, at: self.time };
        match anchors.last_mut() {
            Some(last) if last.sequence >= sequence => return Ok(Applied::BootNoted),
            Some(last) if last.at.start_of_day() == anchor.at.start_of_day() => *last = anchor,
            _ => anchors.push(anchor),
        }
        if anchors.len() > limits::TRAIL_ANCHORS {
            anchors.remove(0);
        }
        self.trails.put(TrailAnchors { node, anchors });
        Ok(Applied::BootNoted)
    }
}

impl Stored for TrailAnchors {
    type Key = NodeId;
    const IN_ORDER: bool = true;

    fn key(&self) -> NodeId {
        self.node
    }

    fn number(&self) -> u64 {
        self.node.0
    }

    fn check(&self, state: &State) -> Check {
        ensure(self.anchors.iter().all(|anchor| anchor.at <= state.time), "is of the future")?;
        ensure(self.anchors.is_sorted_by(|one, next| one.sequence < next.sequence), "goes back")
    }
}
