//! The input of an HTTP/2 connection that the node has left unread for a while.
//!
//! Clients close a connection whose pings are not acknowledged within a few seconds, and their new handshakes would
//! prolong an overload. While a connection waits for its turn, its input is therefore held here unparsed, and only the
//! pings are passed on.
//!
//! Calls that time out in the meantime leave resets behind. `h2` parses all available input before it accepts a stream,
//! and would take so many resets for a flood. After a delay, it therefore gets the input in small portions.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, ReadBuf};

use crate::liveness::FramePosition;

/// Pings behind more input than this wait for the connection's turn.
const MAX_HELD_BYTES: usize = 64 << 10;
/// A request and its reset take at least 22 bytes, so a portion has fewer resets than a connection may have streams.
const PORTION_BYTES: usize = 4 << 10;
/// How much input each millisecond of delay excuses: about 1 KiB per stream and second.
const EXCUSED_BYTES_PER_MS: usize = 256;
/// No call times out within a shorter delay.
const MIN_EXCUSING_DELAY: Duration = Duration::from_millis(500);
const FRAME_HEADER_BYTES: usize = 9;
const PING_HEADER: [u8; FRAME_HEADER_BYTES] = [0, 0, 8, 6, 0, 0, 0, 0, 0];
const PING_BYTES: usize = FRAME_HEADER_BYTES + 8;

pub(super) struct Inbox {
    held: Vec<u8>,
    /// The number of bytes at the start of `held` that belong to a ping.
    ping_bytes: usize,
    /// Where in `held` the search for a ping resumes. Starting over at each arrival would take quadratic time.
    searched: usize,
    /// Follows the bytes that have been passed on.
    position: FramePosition,
    /// How much more input is passed on in portions.
    excused_bytes: usize,
    portion: Portion,
}

/// How many bytes of the current portion have been passed on. Clones share the count.
#[derive(Clone, Default)]
pub(super) struct Portion(Arc<AtomicUsize>);

impl Portion {
    /// Must be called before each poll of the connection. The previous poll has accepted all streams that it parsed.
    pub(super) fn start_next(&self) {
        self.0.store(0, Ordering::Relaxed);
    }

    fn remaining(&self) -> usize {
        PORTION_BYTES - self.0.load(Ordering::Relaxed)
    }
}

impl Inbox {
    pub(super) fn new(portion: Portion) -> Self {
        let position = FramePosition::of_client();
        Self { held: Vec::new(), ping_bytes: 0, searched: 0, position, excused_bytes: 0, portion }
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.held.is_empty()
    }

    /// Accounts for a delay that the node has caused. What it excuses may arrive over several turns.
    pub(super) fn excuse(&mut self, delay: Duration) {
        if delay < MIN_EXCUSING_DELAY {
            return;
        }
        let millis = usize::try_from(delay.as_millis()).unwrap_or(usize::MAX);
        self.excused_bytes = self.excused_bytes.max(millis.saturating_mul(EXCUSED_BYTES_PER_MS));
    }

    /// Reads only pings and the end of the stream, and holds back all other input.
    pub(super) fn poll_ping(
        &mut self,
        stream: &mut (impl AsyncRead + Unpin),
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        while self.ping_bytes == 0 && !self.move_ping_to_front() {
            if self.held.len() >= MAX_HELD_BYTES {
                return Poll::Pending;
            }
            let mut bytes = [0; PORTION_BYTES];
            let mut received = ReadBuf::new(&mut bytes);
            ready!(Pin::new(&mut *stream).poll_read(context, &mut received))?;
            if received.filled().is_empty() {
                return Poll::Ready(Ok(()));
            }
            self.held.extend_from_slice(received.filled());
        }
        let ping = buffer.initialize_unfilled_to(self.ping_bytes.min(buffer.remaining()));
        let length = self.take_held(ping);
        self.position.advance(ping);
        buffer.advance(length);
        Poll::Ready(Ok(()))
    }

    /// Returns `Pending` between two portions, which lets `h2` accept the streams that it has parsed.
    pub(super) fn poll_next_portion(&self, context: &Context<'_>) -> Poll<()> {
        if self.portion.remaining() > 0 {
            return Poll::Ready(());
        }
        context.waker().wake_by_ref();
        Poll::Pending
    }

    /// Reads the held input, and then `stream`. [`Self::poll_next_portion`] must have returned `Ready`.
    pub(super) fn poll_read(
        &mut self,
        stream: &mut (impl AsyncRead + Unpin),
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let start = buffer.filled().len();
        if self.held.is_empty() && self.excused_bytes == 0 {
            ready!(Pin::new(stream).poll_read(context, buffer))?;
        } else {
            let portion = buffer.initialize_unfilled_to(self.portion.remaining().min(buffer.remaining()));
            let mut length = self.take_held(portion);
            if length == 0 {
                let mut received = ReadBuf::new(portion);
                ready!(Pin::new(stream).poll_read(context, &mut received))?;
                length = received.filled().len();
            }
            buffer.advance(length);
            self.portion.0.fetch_add(length.min(self.excused_bytes), Ordering::Relaxed);
            self.excused_bytes = self.excused_bytes.saturating_sub(length);
        }
        self.position.advance(&buffer.filled()[start..]);
        Poll::Ready(Ok(()))
    }

    /// Returns false if no ping is held, or if it would interrupt a frame or a header block.
    fn move_ping_to_front(&mut self) -> bool {
        while self.position.is_between_frames()
            && let Some(frame @ [high, middle, low, ..]) = self.held.get(self.searched..self.searched + PING_BYTES)
        {
            self.searched += FRAME_HEADER_BYTES + u32::from_be_bytes([0, *high, *middle, *low]) as usize;
            if frame.starts_with(&PING_HEADER) {
                self.held[..self.searched].rotate_right(PING_BYTES);
                self.ping_bytes = PING_BYTES;
                return true;
            }
        }
        false
    }

    /// Moves held bytes to `target`, and returns their number.
    fn take_held(&mut self, target: &mut [u8]) -> usize {
        let length = target.len().min(self.held.len());
        target[..length].copy_from_slice(self.held.drain(..length).as_slice());
        self.ping_bytes = self.ping_bytes.saturating_sub(length);
        self.searched = self.searched.saturating_sub(length);
        if self.held.is_empty() {
            self.held = Vec::new();
            self.searched = 0;
        }
        length
    }
}

#[cfg(test)]
mod tests {
    use std::task::Waker;

    use tokio::io::{AsyncWriteExt, DuplexStream, duplex};

    use super::*;

    const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";
    const PING: &[u8] = b"\0\0\x08\x06\0\0\0\0\0pingpong";
    /// A DATA frame whose payload looks like a ping.
    const DATA: &[u8] = b"\0\0\x11\0\0\0\0\0\x01\0\0\x08\x06\0\0\0\0\0not ping";

    /// Returns what `h2` would get before the first `Pending`, through a buffer that is smaller than a ping.
    fn read(inbox: &mut Inbox, stream: &mut DuplexStream, has_turn: bool) -> Vec<u8> {
        let context = &mut Context::from_waker(Waker::noop());
        let mut received = Vec::new();
        while inbox.poll_next_portion(context).is_ready() {
            let mut bytes = [0; 10];
            let buffer = &mut ReadBuf::new(&mut bytes);
            let polled = match has_turn {
                true => inbox.poll_read(stream, context, buffer),
                false => inbox.poll_ping(stream, context, buffer),
            };
            if polled.is_pending() {
                break;
            }
            received.extend_from_slice(buffer.filled());
        }
        received
    }

    async fn after(input: &[u8]) -> (Inbox, DuplexStream, DuplexStream) {
        let (mut client, mut stream) = duplex(1 << 20);
        let mut inbox = Inbox::new(Portion::default());
        client.write_all(input).await.unwrap();
        assert_eq!(read(&mut inbox, &mut stream, true), input);
        (inbox, client, stream)
    }

    #[tokio::test]
    async fn only_pings_overtake() {
        let (mut inbox, mut client, mut stream) = after(PREFACE).await;
        client.write_all(&[DATA, PING, DATA, PING].concat()).await.unwrap();
        assert_eq!(read(&mut inbox, &mut stream, false), PING.repeat(2));
        assert_eq!(read(&mut inbox, &mut stream, true), DATA.repeat(2));
    }

    #[tokio::test]
    async fn ping_does_not_interrupt_a_frame() {
        let (start, rest) = DATA.split_at(FRAME_HEADER_BYTES);
        let (mut inbox, mut client, mut stream) = after(&[PREFACE, start].concat()).await;
        client.write_all(&[rest, PING].concat()).await.unwrap();
        assert_eq!(read(&mut inbox, &mut stream, false), b"");
        assert_eq!(read(&mut inbox, &mut stream, true), [rest, PING].concat());
    }

    #[tokio::test]
    async fn search_for_pings_resumes_at_a_frame_boundary() {
        for split in 0..=DATA.len() {
            for has_turn in [false, true] {
                // Tokio makes every read return `Pending` once a task has run for too long.
                tokio::task::yield_now().await;
                let (start, rest) = DATA.split_at(split);
                let (mut inbox, mut client, mut stream) = after(PREFACE).await;
                let mut received = Vec::new();
                for part in [start, rest] {
                    client.write_all(part).await.unwrap();
                    assert_eq!(read(&mut inbox, &mut stream, false), b"");
                    received.extend(read(&mut inbox, &mut stream, has_turn));
                }

                client.write_all(&[DATA, PING].concat()).await.unwrap();
                assert_eq!(read(&mut inbox, &mut stream, false), PING, "split at {split}");
                received.extend(read(&mut inbox, &mut stream, true));
                assert_eq!(received, DATA.repeat(2));
            }
        }
    }

    #[tokio::test]
    async fn held_input_is_bounded() {
        let (mut inbox, mut client, mut stream) = after(PREFACE).await;
        client.write_all(&DATA.repeat(10_000)).await.unwrap();
        assert_eq!(read(&mut inbox, &mut stream, false), b"");
        assert_eq!(inbox.held.len(), MAX_HELD_BYTES);
    }
}
