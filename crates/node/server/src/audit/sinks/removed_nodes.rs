//! Delivery of the records that a node had not delivered when it was removed.
//!
//! Each node reports its cursors with its anchors. Once it is no longer a member, the leader's sinks continue from those
//! cursors, using the leader's copy of the chain, and the leader reports their progress in the same way. A cursor that
//! is out of date only causes duplicates.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use state::{SinkCursor, TrailAnchors};
use types::NodeId;

use super::feed::Feed;
use super::{Sink, SinksHandle};

/// How long a sink sends a removed node's records before it returns to its own.
const TURN_TIME: Duration = Duration::from_secs(2);

impl SinksHandle {
    /// Returns how much of a node's chain each sink on this node has delivered.
    pub(crate) fn cursors(&self, node: NodeId) -> Vec<SinkCursor> {
        let sinks = self.progress().into_iter();
        sinks
            .filter_map(|progress| {
                let sequence = *progress.cursors.lock().get(&node)?;
                Some(SinkCursor { sink: progress.sink.into(), sequence })
            })
            .collect()
    }

    /// Makes the sinks responsible for these chains, in place of those that they inherited before.
    pub(crate) fn inherit(&self, chains: &[&TrailAnchors]) {
        for progress in self.progress() {
            let cursors = chains.iter().filter_map(|chain| {
                let cursor = chain.sinks.iter().find(|cursor| &*cursor.sink == progress.sink)?;
                Some((chain.node, cursor.sequence))
            });
            *progress.inherited.lock() = cursors.collect();
        }
    }
}

/// One sink's feeds of the chains that it has inherited.
#[derive(Default)]
pub(super) struct InheritedFeeds(BTreeMap<NodeId, Feed>);

impl InheritedFeeds {
    /// Gives one turn to the first chain that has undelivered records. `own` is the feed of this node's records.
    pub(super) async fn deliver(&mut self, sink: &mut Sink, own: &mut Feed) -> anyhow::Result<()> {
        let inherited = own.progress().inherited.lock().clone();
        self.0.retain(|node, _| inherited.contains_key(node));
        for (node, cursor) in inherited {
            let feed = self.0.entry(node).or_insert_with(|| own.of_removed_node(node, cursor));
            if !feed.peek(1)?.is_empty() {
                sink.finish(own).await?;
                return take_turn(sink, feed).await.inspect_err(|_| feed.rewind());
            }
        }
        Ok(())
    }
}

async fn take_turn(sink: &mut Sink, feed: &mut Feed) -> anyhow::Result<()> {
    let deadline = Instant::now() + TURN_TIME;
    while feed.has_backlog() && Instant::now() < deadline {
        Box::pin(sink.step(feed, false)).await?;
    }
    sink.finish(feed).await
}
