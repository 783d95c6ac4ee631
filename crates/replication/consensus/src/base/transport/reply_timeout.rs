//! Ends an append stream whose follower has stopped replying.
//!
//! A follower whose disk hangs still answers pings, so its connection stays open. openraft purges no entry that an open
//! stream may need, and the leader's log would grow without bound.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures_util::{Stream, StreamExt, stream};
use tokio::time::timeout;
use tonic::Status;

/// A stream fails once a request has waited for between one and two such periods without any reply.
const PERIOD: Duration = Duration::from_secs(15);

/// The number of requests on one stream that await their reply.
#[derive(Clone, Default)]
pub(super) struct Unanswered(Arc<AtomicU64>);

impl Unanswered {
    pub(super) fn count<S: Stream>(self, requests: S) -> impl Stream<Item = S::Item> {
        requests.inspect(move |_| _ = self.0.fetch_add(1, Ordering::Relaxed))
    }

    /// Passes on `replies`, and yields an error if they stall. An idle stream stays open.
    pub(super) fn watch<T, S>(self, replies: S) -> impl Stream<Item = Result<T, Status>>
    where
        S: Stream<Item = Result<T, Status>> + Unpin,
    {
        stream::unfold((self, replies), |(this, mut replies)| async move {
            let reply = loop {
                let was_waiting = this.0.load(Ordering::Relaxed) > 0;
                match timeout(PERIOD, replies.next()).await {
                    Ok(reply) => break reply?,
                    Err(_) if was_waiting => {
                        tracing::debug!("closing an append stream that gets no replies");
                        break Err(Status::deadline_exceeded("the follower has stopped replying"));
                    }
                    Err(_) => {}
                }
            };
            this.0.fetch_sub(1, Ordering::Relaxed);
            Some((reply, (this, replies)))
        })
    }
}
