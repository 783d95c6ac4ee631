//! The sink cursors that accompany audit trail anchors.

use state::{AnchorTrail, Command, Level, SetLevel, SinkCursor};
use types::NodeId;

use crate::support::node::Node;

fn cursors(sinks: &[(&str, u64)]) -> Vec<SinkCursor> {
    sinks.iter().map(|&(sink, sequence)| SinkCursor { sink: sink.into(), sequence }).collect()
}

fn report(sequence: u64, sinks: &[(&str, u64)]) -> Command {
    Command::AnchorTrail(AnchorTrail { node: NodeId(2), sequence, hash: [1; 32], sinks: cursors(sinks) })
}

#[test]
fn cursors_advance_independently_of_the_head() {
    let mut node = Node::at_level(Level(5));
    node.run(report(9, &[("file", 8), ("https", 2)])).unwrap();
    node.run(report(7, &[("https", 5)])).unwrap();
    let chain = node.state.trail_anchors().next().unwrap();
    assert_eq!(chain.anchors.iter().map(|anchor| anchor.sequence).collect::<Vec<_>>(), [9]);
    assert_eq!(chain.sinks, cursors(&[("file", 8), ("https", 5)]));
}

#[test]
fn downgrade_drops_cursors_and_keeps_anchors() {
    let mut node = Node::at_level(Level(5));
    node.run(report(9, &[("file", 8)])).unwrap();
    node.run(Command::SetLevel(SetLevel { from: Level(5), to: Level(4), held: true })).unwrap();
    assert!(node.run(report(10, &[("file", 9)])).is_err());
    let chain = node.state.trail_anchors().next().unwrap();
    assert_eq!((chain.anchors[0].sequence, chain.sinks.len()), (9, 0));
    node.run(report(10, &[])).unwrap();
}
