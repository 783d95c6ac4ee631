//! Strategies for audit trail anchors.

use std::sync::Arc;

use proptest::collection::vec;
use proptest::prelude::*;
use state::{AnchorTrail, Command, Record, RecordKey, RecordKind, SinkCursor, TrailAnchor, TrailAnchors};
use types::NodeId;

use super::timestamp;

pub(super) fn command() -> impl Strategy<Value = Command> {
    (any::<(u64, u64, [u8; 32])>(), sinks()).prop_map(|((node, sequence, hash), sinks)| {
        Command::AnchorTrail(AnchorTrail { node: NodeId(node), sequence, hash, sinks })
    })
}

pub(super) fn records() -> impl Strategy<Value = (RecordKey, Record)> {
    let anchor = (any::<u64>(), any::<[u8; 32]>(), timestamp()).prop_map(|(sequence, hash, at)| TrailAnchor {
        sequence,
        hash,
        at,
    });
    (any::<u64>(), vec(anchor, 0..4), sinks()).prop_map(|(node, anchors, sinks)| {
        let key = RecordKey { kind: RecordKind::TrailAnchors, id: node, part: 0 };
        (key, Record::TrailAnchors(Arc::new(TrailAnchors { node: NodeId(node), anchors, sinks })))
    })
}

fn sinks() -> impl Strategy<Value = Vec<SinkCursor>> {
    vec(("[a-z]{1,6}", any::<u64>()).prop_map(|(sink, sequence)| SinkCursor { sink: sink.into(), sequence }), 0..3)
}
