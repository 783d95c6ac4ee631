//! Detects a node that does not respond, without closing the connection to it.
//!
//! A busy node acknowledges pings ahead of waiting requests, so a late acknowledgement means that the node is probably
//! paused or unreachable. Its calls then also try another node, and later calls dial again. A watch moves once another
//! node responds, because a stall of all nodes would otherwise end every watch.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};
use tonic::Status;

use crate::preface::PREFACE;

/// How long a node may stay silent while it owes the acknowledgement of a ping.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(2);
const PING: u8 = 6;
const ACK: u8 = 1;

/// The time by which a channel's node must send something, if a ping is outstanding. Clones share it.
#[derive(Clone, Default)]
pub(crate) struct Liveness(watch::Sender<Option<Instant>>);

impl Liveness {
    pub(crate) fn is_silent(&self) -> bool {
        self.0.borrow().is_some_and(|deadline| deadline <= Instant::now())
    }

    /// Fails `call` once the node is silent. Its request may have been received.
    pub(crate) async fn unless_silent<T>(&self, call: impl Future<Output = Result<T, Status>>) -> Result<T, Status> {
        tokio::select! {
            biased;
            result = call => result,
            () = self.silence() => Err(no_response()),
        }
    }

    /// Waits until the node is silent.
    pub(crate) async fn silence(&self) {
        let mut changes = self.0.subscribe();
        loop {
            let deadline = *changes.borrow_and_update();
            if let Some(deadline) = deadline {
                if timeout_at(deadline, changes.changed()).await.is_err() {
                    return;
                }
            } else {
                // `self` holds the sender, so this cannot fail.
                let _changed = changes.changed().await;
            }
        }
    }
}

/// Returns the status of an attempt that the client has abandoned.
fn no_response() -> Status {
    let mut status = Status::unavailable("");
    status.set_source(Arc::new(io::Error::new(io::ErrorKind::TimedOut, "the node does not respond")));
    status
}

/// A client's HTTP/2 stream, whose pings are reported to a [`Liveness`].
pub(crate) struct MonitoredStream<S> {
    stream: S,
    liveness: Liveness,
    sent: Frames,
    received: Frames,
    awaits_ack: bool,
}

impl<S> MonitoredStream<S> {
    pub(crate) fn new(stream: S, liveness: Liveness) -> Self {
        let sent = Frames { remaining: PREFACE.len(), ..Frames::default() };
        Self { stream, liveness, sent, received: Frames::default(), awaits_ack: false }
    }

    fn set_awaits_ack(&mut self, awaits_ack: bool) {
        self.awaits_ack = awaits_ack;
        self.liveness.0.send_replace(awaits_ack.then(|| Instant::now() + SILENCE_TIMEOUT));
    }
}

impl<S> Drop for MonitoredStream<S> {
    fn drop(&mut self) {
        if self.awaits_ack {
            self.set_awaits_ack(false);
        }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for MonitoredStream<S> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let start = buffer.filled().len();
        ready!(Pin::new(&mut self.stream).poll_read(cx, buffer))?;
        let has_ack = self.received.find_ping(&buffer.filled()[start..], ACK);
        if self.awaits_ack {
            self.set_awaits_ack(!has_ack);
        }
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for MonitoredStream<S> {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(cx, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let written = ready!(Pin::new(&mut self.stream).poll_write_vectored(cx, slices))?;
        let mut left = written;
        for slice in slices {
            let length = left.min(slice.len());
            left -= length;
            if self.sent.find_ping(&slice[..length], 0) {
                self.set_awaits_ack(true);
            }
        }
        Poll::Ready(Ok(written))
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

/// Follows the frames in one direction, because hyper does not report its pings.
#[derive(Default)]
struct Frames {
    /// The start of the next frame's header.
    header: Vec<u8>,
    /// The number of bytes before that header.
    remaining: usize,
}

impl Frames {
    /// Advances over `bytes`. Returns whether they complete the header of a ping with these flags.
    fn find_ping(&mut self, mut bytes: &[u8], wanted_flags: u8) -> bool {
        let mut is_found = false;
        loop {
            let skipped = self.remaining.min(bytes.len());
            self.remaining -= skipped;
            let Some((byte, rest)) = bytes[skipped..].split_first() else { return is_found };
            bytes = rest;
            self.header.push(*byte);
            if let [high, middle, low, kind, flags, _, _, _, _] = self.header[..] {
                self.remaining = u32::from_be_bytes([0, high, middle, low]) as usize;
                is_found |= (kind, flags) == (PING, wanted_flags);
                self.header.clear();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};
    use tokio::time::{sleep, timeout};

    use super::*;

    const PING_FRAME: &[u8] = b"\0\0\x08\x06\0\0\0\0\0pingpong";
    const ACK_FRAME: &[u8] = b"\0\0\x08\x06\x01\0\0\0\0pingpong";
    /// A DATA frame whose payload looks like a ping.
    const DATA_FRAME: &[u8] = b"\0\0\x11\0\0\0\0\0\x01\0\0\x08\x06\0\0\0\0\0not ping";

    #[tokio::test(start_paused = true)]
    async fn only_a_node_that_owes_an_acknowledgement_is_silent() {
        let liveness = Liveness::default();
        let (near, mut node) = duplex(1 << 10);
        let mut stream = MonitoredStream::new(near, liveness.clone());
        stream.write_all(&[PREFACE, DATA_FRAME].concat()).await.unwrap();
        timeout(10 * SILENCE_TIMEOUT, liveness.silence()).await.unwrap_err();

        let (written, ()) = tokio::join!(stream.write_all(PING_FRAME), liveness.silence());
        written.unwrap();

        for (frame, is_silent_later) in [(DATA_FRAME, true), (ACK_FRAME, false)] {
            node.write_all(frame).await.unwrap();
            stream.read_exact(&mut frame.to_vec()).await.unwrap();
            assert!(!liveness.is_silent());
            sleep(SILENCE_TIMEOUT).await;
            assert_eq!(liveness.is_silent(), is_silent_later);
        }
    }
}
