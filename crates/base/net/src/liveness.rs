//! Tells a dead peer connection from a slow one.
//!
//! A ping cannot: on a narrow link it waits behind the transfer, and its timeout would abort that transfer on every
//! attempt. A peer connection therefore fails only when *nothing* has arrived for some time. The receiver of a transfer
//! may have nothing to say, so a quiet side sends a filler frame, which HTTP/2 ignores (RFC 9113, section 5.5).

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Instant, Sleep, sleep};

/// The ping timeout of a monitored connection. It allows for a whole flow-control window ahead of the ping.
pub(crate) const PING_TIMEOUT: Duration = Duration::from_mins(10);
/// Time is counted in ticks, so that a pause of this process is not taken for the peer's silence.
const TICK: Duration = Duration::from_millis(500);
/// A filler is due after this long without a write.
const FILLER_INTERVAL: Duration = Duration::from_secs(1);
const FRAME_HEADER_BYTES: usize = 9;
/// An empty frame of an unassigned type.
const FILLER: [u8; FRAME_HEADER_BYTES] = [0, 0, 0, 0xf7, 0, 0, 0, 0, 0];
const CLIENT_PREFACE_BYTES: usize = 24;
const MAX_READ_AHEAD_BYTES: usize = 64 << 10;

/// A stream that carries HTTP/2. Without a monitor, it passes everything through.
pub(crate) struct MonitoredStream<S> {
    stream: S,
    monitor: Option<Monitor>,
}

pub(crate) struct Monitor {
    silence_limit: Duration,
    tick: Pin<Box<Sleep>>,
    since_read: Duration,
    since_write: Duration,
    position: FramePosition,
    /// The rest of a filler, which must precede any other write.
    filler: &'static [u8],
    /// `h2` may stop reading while it cannot write, so the monitor then reads in its place.
    read_ahead: Vec<u8>,
}

impl Monitor {
    pub(crate) fn client(silence_limit: Duration) -> Self {
        Self { position: FramePosition::of_client(), ..Self::server(silence_limit) }
    }

    pub(crate) fn server(silence_limit: Duration) -> Self {
        Self {
            silence_limit,
            tick: Box::pin(sleep(TICK)),
            since_read: Duration::ZERO,
            since_write: Duration::ZERO,
            position: FramePosition::default(),
            filler: &[],
            read_ahead: Vec::new(),
        }
    }

    /// Fails once the peer has been silent for too long.
    fn check(&mut self, stream: &mut (impl AsyncRead + Unpin), cx: &mut Context<'_>) -> io::Result<()> {
        while self.tick.as_mut().poll(cx).is_ready() {
            self.tick.as_mut().reset(Instant::now() + TICK);
            self.since_read += TICK;
            self.since_write += TICK;
            self.read_available(stream, cx)?;
        }
        if self.since_read > self.silence_limit {
            return Err(io::Error::new(io::ErrorKind::TimedOut, "the peer has stopped responding"));
        }
        Ok(())
    }

    fn read_available(&mut self, stream: &mut (impl AsyncRead + Unpin), cx: &mut Context<'_>) -> io::Result<()> {
        let mut bytes = [0; 1_024];
        while self.read_ahead.len() < MAX_READ_AHEAD_BYTES {
            let mut buffer = ReadBuf::new(&mut bytes);
            if Pin::new(&mut *stream).poll_read(cx, &mut buffer)?.is_pending() || buffer.filled().is_empty() {
                break;
            }
            self.read_ahead.extend_from_slice(buffer.filled());
            self.since_read = Duration::ZERO;
            cx.waker().wake_by_ref();
        }
        Ok(())
    }

    fn record_write(&mut self, slices: &[IoSlice<'_>], mut written: usize) {
        self.since_write = Duration::ZERO;
        for slice in slices {
            let length = written.min(slice.len());
            self.position.advance(&slice[..length]);
            written -= length;
        }
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> MonitoredStream<S> {
    pub(crate) const fn new(stream: S, monitor: Option<Monitor>) -> Self {
        Self { stream, monitor }
    }

    /// Limits the wait of a pending operation.
    fn unless_silent<T>(&mut self, polled: Poll<io::Result<T>>, cx: &mut Context<'_>) -> Poll<io::Result<T>> {
        if polled.is_pending()
            && let Some(monitor) = &mut self.monitor
        {
            monitor.check(&mut self.stream, cx)?;
        }
        polled
    }

    fn poll_filler(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while let Some(monitor) = self.monitor.as_mut().filter(|monitor| !monitor.filler.is_empty()) {
            match Pin::new(&mut self.stream).poll_write(cx, monitor.filler)? {
                Poll::Ready(0) => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                Poll::Ready(written) => monitor.filler = &monitor.filler[written..],
                Poll::Pending => return self.unless_silent(Poll::Pending, cx),
            }
        }
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncRead for MonitoredStream<S> {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        let Some(monitor) = &mut this.monitor else { return Pin::new(&mut this.stream).poll_read(cx, buffer) };
        if !monitor.read_ahead.is_empty() {
            let length = monitor.read_ahead.len().min(buffer.remaining());
            buffer.put_slice(monitor.read_ahead.drain(..length).as_slice());
            return Poll::Ready(Ok(()));
        }
        let polled = Pin::new(&mut this.stream).poll_read(cx, buffer);
        if polled.is_ready() {
            monitor.since_read = Duration::ZERO;
        }
        this.unless_silent(polled, cx)
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncWrite for MonitoredStream<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        if self.monitor.is_none() {
            return Pin::new(&mut self.stream).poll_write(cx, bytes);
        }
        self.poll_write_vectored(cx, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_filler(cx))?;
        let polled = Pin::new(&mut self.stream).poll_write_vectored(cx, slices);
        let written = ready!(self.unless_silent(polled, cx))?;
        if let Some(monitor) = &mut self.monitor {
            monitor.record_write(slices, written);
        }
        Poll::Ready(Ok(written))
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    /// `h2` flushes whenever its task wakes, which every tick causes.
    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if let Some(monitor) = &mut self.monitor
            && monitor.since_write > FILLER_INTERVAL
            && monitor.filler.is_empty()
            && monitor.position.is_between_frames()
        {
            monitor.filler = &FILLER;
            monitor.since_write = TICK;
        }
        ready!(self.poll_filler(cx))?;
        let polled = Pin::new(&mut self.stream).poll_flush(cx);
        self.unless_silent(polled, cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let polled = Pin::new(&mut self.stream).poll_shutdown(cx);
        self.unless_silent(polled, cx)
    }
}

/// Follows the frames in one direction of a connection.
#[derive(Default)]
pub(crate) struct FramePosition {
    /// The start of the next frame's header.
    header: Vec<u8>,
    /// The number of bytes before that header.
    remaining: usize,
    /// False before the first frame, which must be SETTINGS, and within a header block.
    may_insert: bool,
}

impl FramePosition {
    /// Returns the position before a client's preface.
    pub(crate) fn of_client() -> Self {
        Self { remaining: CLIENT_PREFACE_BYTES, ..Self::default() }
    }

    pub(crate) fn advance(&mut self, mut bytes: &[u8]) {
        const HEADERS: u8 = 1;
        const CONTINUATION: u8 = 9;
        const END_HEADERS: u8 = 4;
        loop {
            let skipped = self.remaining.min(bytes.len());
            self.remaining -= skipped;
            let Some((byte, rest)) = bytes[skipped..].split_first() else { return };
            bytes = rest;
            self.header.push(*byte);
            if let [high, middle, low, kind, flags, _, _, _, _] = self.header[..] {
                self.remaining = u32::from_be_bytes([0, high, middle, low]) as usize;
                self.may_insert = !matches!(kind, HEADERS | CONTINUATION) || flags & END_HEADERS != 0;
                self.header.clear();
            }
        }
    }

    pub(crate) fn is_between_frames(&self) -> bool {
        self.may_insert && self.remaining == 0 && self.header.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncWriteExt, duplex};

    use super::*;

    #[test]
    fn filler_never_splits_a_frame_or_a_header_block() {
        let frames = [(4, 0), (1, 0), (9, 4), (0, 0)].map(|(kind, flags)| [0, 0, 1, kind, flags, 0, 0, 0, 1, 0xff]);
        let bytes = frames.as_flattened();
        for end in 0..=bytes.len() {
            for size in [1, 7, 40] {
                let mut position = FramePosition::default();
                bytes[..end].chunks(size).for_each(|chunk| position.advance(chunk));
                assert_eq!(position.is_between_frames(), [10, 30, 40].contains(&end), "{end}");
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn blocked_write_fails_only_once_the_peer_is_silent() {
        let (near, mut far) = duplex(16);
        let mut near = MonitoredStream::new(near, Some(Monitor::server(Duration::from_secs(3))));
        let write = tokio::spawn(async move { near.write_all(&[0; 100]).await });
        for _ in 0..20 {
            far.write_all(&FILLER).await.unwrap();
            sleep(FILLER_INTERVAL).await;
        }
        assert!(!write.is_finished());
        assert_eq!(write.await.unwrap().unwrap_err().kind(), io::ErrorKind::TimedOut);
    }
}
