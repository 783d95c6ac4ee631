//! Delays append messages that only carry the commit index, so that the next entries can carry it instead.
//!
//! openraft sends such a message to every follower after each commit. With sequential writes, that doubles the number
//! of messages and of Raft task wake-ups. A follower needs the commit index urgently only if a read is waiting for it.
//! The leader knows when that is, because it issued the read index, and then sends the message immediately.
//!
//! # Correctness
//! A message without entries is only delayed, or replaced by the next message on its stream. That message continues
//! from the same log position, and openraft treats its acknowledgement as covering both. Followers receive nothing that
//! openraft did not produce, so they may run any release.

use std::collections::HashMap;
use std::pin::pin;
use std::time::Duration;

use futures_util::stream::Fuse;
use futures_util::{Stream, StreamExt, stream};
use parking_lot::Mutex;
use proto::raft::v1 as pb;
use tokio::sync::watch;
use types::NodeId;

/// How long a commit index waits for entries. This covers the gap between a client's sequential writes.
const COMMIT_DELAY: Duration = Duration::from_millis(2);

/// The highest read index that this node has issued to each follower.
#[derive(Default)]
pub(crate) struct CommitDelay(Mutex<HashMap<NodeId, watch::Sender<u64>>>);

impl CommitDelay {
    /// Stops delaying messages to `follower` until it has been told that `index` is committed.
    pub(crate) fn expedite(&self, follower: NodeId, index: u64) {
        self.0.lock().entry(follower).or_default().send_if_modified(|awaited| {
            let is_higher = index > *awaited;
            *awaited = index.max(*awaited);
            is_higher
        });
    }

    /// Applies the delay to the messages of one append stream.
    pub(crate) fn apply<S>(
        &self,
        follower: NodeId,
        requests: S,
    ) -> impl Stream<Item = pb::AppendRequest> + Send + use<S>
    where
        S: Stream<Item = pb::AppendRequest> + Send + Unpin,
    {
        let awaited = self.0.lock().entry(follower).or_default().subscribe();
        stream::unfold(Delayed { requests: requests.fuse(), awaited, sent: None }, Delayed::next)
    }
}

struct Delayed<S> {
    requests: Fuse<S>,
    awaited: watch::Receiver<u64>,
    /// The commit index in the last message. `None` before the first message, which may be a probe and is never delayed.
    sent: Option<u64>,
}

impl<S: Stream<Item = pb::AppendRequest> + Unpin> Delayed<S> {
    async fn next(mut self) -> Option<(pb::AppendRequest, Self)> {
        let mut request = self.requests.next().await?;
        if let Some(sent) = self.sent {
            let mut due = pin!(until_due(&mut self.awaited, sent));
            while request.entries.is_empty() {
                let next = tokio::select! {
                    biased;
                    next = self.requests.next() => next,
                    () = &mut due => None,
                };
                let Some(next) = next else { break };
                request = next;
            }
        }
        self.sent = Some(request.committed.map_or(0, |committed| committed.index));
        Some((request, self))
    }
}

/// Resolves after the delay, or as soon as a read waits for an index above `sent`.
async fn until_due(awaited: &mut watch::Receiver<u64>, sent: u64) {
    drop(tokio::time::timeout(COMMIT_DELAY, awaited.wait_for(|index| *index > sent)).await);
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    const FOLLOWER: NodeId = NodeId(2);

    fn request(entries: usize, committed: u64) -> pb::AppendRequest {
        let committed = Some(pb::LogId { term: 1, node: 1, index: committed });
        pb::AppendRequest { entries: vec![pb::Entry::default(); entries], committed, ..Default::default() }
    }

    /// Returns the delayed stream of messages with the given entry counts and commit indexes. The input stays open.
    fn delayed(delay: &CommitDelay, messages: &[(usize, u64)]) -> impl Stream<Item = (usize, u64)> + Unpin + use<> {
        let requests: Vec<_> = messages.iter().map(|(entries, committed)| request(*entries, *committed)).collect();
        let requests = delay.apply(FOLLOWER, stream::iter(requests).chain(stream::pending()));
        Box::pin(requests.map(|request| (request.entries.len(), request.committed.unwrap().index)))
    }

    #[tokio::test(start_paused = true)]
    async fn entries_replace_commit_only_messages() {
        let delay = CommitDelay::default();
        let mut sent = delayed(&delay, &[(0, 1), (0, 2), (0, 3), (1, 3), (2, 3), (0, 4), (0, 6)]);
        for expected in [(0, 1), (1, 3), (2, 3)] {
            assert_eq!(sent.next().now_or_never(), Some(Some(expected)));
        }
        assert_eq!(sent.next().now_or_never(), None);
        assert_eq!(sent.next().await, Some((0, 6)));
    }

    #[tokio::test(start_paused = true)]
    async fn waiting_read_ends_the_delay() {
        let delay = CommitDelay::default();
        let mut sent = delayed(&delay, &[(1, 4), (0, 5)]);
        assert_eq!(sent.next().await, Some((1, 4)));
        delay.expedite(FOLLOWER, 4);
        delay.expedite(NodeId(3), 5);
        assert_eq!(sent.next().now_or_never(), None);
        delay.expedite(FOLLOWER, 5);
        assert_eq!(sent.next().now_or_never(), Some(Some((0, 5))));

        // The read index may also be issued before openraft produces the message.
        let mut sent = delayed(&delay, &[(1, 4), (0, 5)]).skip(1);
        assert_eq!(sent.next().now_or_never(), Some(Some((0, 5))));
    }

    #[tokio::test(start_paused = true)]
    async fn last_message_is_sent_when_input_ends() {
        let delay = CommitDelay::default();
        let sent = delay.apply(FOLLOWER, stream::iter([request(1, 4), request(0, 5)]));
        assert_eq!(sent.count().now_or_never(), Some(2));
    }
}
