//! Audit trail anchors: the head of each node's hash chain, recorded in the replicated state.
//!
//! Each node reports its chain head once a second if it has advanced. Later tampering with a node's audit records
//! contradicts the anchors, even if the attacker has all of that node's keys. The last report of each day is retained.
//!
//! A report also says how much of the chain the sinks have received, so that the rest can be sent if the node is lost.

use std::sync::Arc;

use types::{NodeId, Timestamp, limits};

use crate::cluster::level::Level;
use crate::outcome::{Applied, Outcome, Refusal};
use crate::state::State;
use crate::store::table::{Check, Stored, ensure};

/// The head of a hash chain at a point in time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TrailAnchor {
    /// The sequence number of the last audit record.
    pub sequence: u64,
    /// SHA-256 of that record. It covers all earlier records through the previous hash.
    pub hash: [u8; 32],
    /// When the node reported it.
    pub at: Timestamp,
}

/// How much of a chain one kind of audit sink has delivered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SinkCursor {
    /// The kind of sink, such as `syslog`.
    pub sink: Arc<str>,
    /// The sequence number of the last record that the receiver has confirmed.
    pub sequence: u64,
}

impl SinkCursor {
    /// The first level that stores cursors. A downgrade drops them.
    pub const SINCE: Level = Level(5);
}

/// Anchors of one node's chain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TrailAnchors {
    pub node: NodeId,
    /// The last anchor of each day, oldest first. Includes the most recent anchor.
    pub anchors: Vec<TrailAnchor>,
    /// The latest cursor of each kind of sink that the node has used.
    pub sinks: Vec<SinkCursor>,
}

/// Reports the head of a node's hash chain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AnchorTrail {
    pub node: NodeId,
    /// See [`TrailAnchor::sequence`].
    pub sequence: u64,
    /// See [`TrailAnchor::hash`].
    pub hash: [u8; 32],
    /// Replaces the cursors of these sinks.
    pub sinks: Vec<SinkCursor>,
}

impl AnchorTrail {
    pub(crate) const fn level(&self) -> Level {
        if self.sinks.is_empty() { Level::FIRST } else { SinkCursor::SINCE }
    }
}

impl State {
    /// Returns the anchors of every node that has reported any, ordered by node ID.
    pub fn trail_anchors(&self) -> impl Iterator<Item = &Arc<TrailAnchors>> {
        self.trails.values()
    }

    /// Records a chain head and its cursors. A head that does not advance the chain, as in a retry, is ignored.
    pub(crate) fn anchor_trail(&mut self, command: AnchorTrail) -> Outcome {
        let AnchorTrail { node, sequence, hash, sinks: reported } = command;
        if self.cluster.is_none() {
            return Err(Refusal::Conflict);
        }
        let known = self.trails.get(&node).map(|known| (known.anchors.clone(), known.sinks.clone()));
        let (mut anchors, mut sinks) = known.unwrap_or_default();
        let anchor = TrailAnchor { sequence, hash, at: self.time };
        match anchors.last_mut() {
            Some(last) if last.sequence >= sequence && reported.is_empty() => return Ok(Applied::BootNoted),
            Some(last) if last.sequence >= sequence => {}
            Some(last) if last.at.start_of_day() == anchor.at.start_of_day() => *last = anchor,
            _ => anchors.push(anchor),
        }
        if anchors.len() > limits::TRAIL_ANCHORS {
            anchors.remove(0);
        }
        sinks.retain(|old| reported.iter().all(|new| new.sink != old.sink));
        sinks.extend(reported);
        self.trails.put(TrailAnchors { node, anchors, sinks });
        Ok(Applied::BootNoted)
    }

    pub(crate) fn downgrade_sink_cursors(&mut self, level: Level) {
        if level >= SinkCursor::SINCE {
            return;
        }
        for chain in self.trails.clone().values().filter(|chain| !chain.sinks.is_empty()) {
            self.trails.put(TrailAnchors { sinks: Vec::new(), ..chain.as_ref().clone() });
        }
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

    fn level(&self) -> Level {
        Level::FIRST
    }

    fn check(&self, state: &State) -> Check {
        ensure(self.anchors.iter().all(|anchor| anchor.at <= state.time), "has a timestamp in the future")?;
        ensure(
            self.anchors.is_sorted_by(|one, next| one.sequence < next.sequence),
            "has sequence numbers that do not increase",
        )
    }
}
