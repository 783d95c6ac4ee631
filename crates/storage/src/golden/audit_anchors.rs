//! Golden fixtures for audit trail anchors.

use std::sync::Arc;

use state::{AnchorTrail, Command, Record, RecordKey, RecordKind, TrailAnchor, TrailAnchors};
use types::NodeId;

use super::at;

const HASH: [u8; 32] = *b"a digest of thirty-two bytes is.";

pub(super) fn command() -> (&'static str, Command) {
    ("anchor-trail", Command::AnchorTrail(AnchorTrail { node: NodeId(3), sequence: 300, hash: HASH }))
}

pub(super) fn record() -> (&'static str, RecordKey, Record) {
    let anchor = |sequence, at| TrailAnchor { sequence, hash: HASH, at };
    let anchors = TrailAnchors { node: NodeId(3), anchors: vec![anchor(300, at(1)), anchor(301, at(2))] };
    let key = RecordKey { kind: RecordKind::TrailAnchors, id: 3, part: 0 };
    ("trail-anchors", key, Record::TrailAnchors(Arc::new(anchors)))
}
