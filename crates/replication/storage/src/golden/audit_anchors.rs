//! Golden fixtures for audit trail anchors.

use std::sync::Arc;

use state::{AnchorTrail, Command, Record, RecordKey, RecordKind, SinkCursor, TrailAnchor, TrailAnchors};
use types::NodeId;

use super::at;

const HASH: [u8; 32] = *b"a digest of thirty-two bytes is.";

pub(super) fn commands() -> [(&'static str, Command); 2] {
    let report = |sinks| Command::AnchorTrail(AnchorTrail { node: NodeId(3), sequence: 300, hash: HASH, sinks });
    [("anchor-trail", report(Vec::new())), ("anchor-trail-with-sink", report(file_sink()))]
}

pub(super) fn records() -> [(&'static str, RecordKey, Record); 2] {
    let anchor = |sequence, at| TrailAnchor { sequence, hash: HASH, at };
    let record = |sinks| {
        let anchors = vec![anchor(300, at(1)), anchor(301, at(2))];
        Record::TrailAnchors(Arc::new(TrailAnchors { node: NodeId(3), anchors, sinks }))
    };
    let key = RecordKey { kind: RecordKind::TrailAnchors, id: 3, part: 0 };
    [("trail-anchors", key, record(Vec::new())), ("trail-anchors-with-sink", key, record(file_sink()))]
}

fn file_sink() -> Vec<SinkCursor> {
    vec![SinkCursor { sink: "file".into(), sequence: 300 }]
}
