//! A stream wrapper that records whether the peer has sent any data.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// A shared flag that is set once a byte has been received.
#[derive(Clone, Debug, Default)]
pub(crate) struct ReceivedFlag(Arc<AtomicBool>);

impl ReceivedFlag {
    pub(crate) fn track<S>(&self, socket: S) -> TrackedStream<S> {
        TrackedStream { socket, received: self.clone() }
    }

    /// Returns whether the peer closed the connection without sending anything.
    pub(crate) fn closed_without_data(&self, error: &io::Error) -> bool {
        use io::ErrorKind::{BrokenPipe, ConnectionReset, UnexpectedEof};
        !self.0.load(Ordering::Relaxed) && matches!(error.kind(), UnexpectedEof | ConnectionReset | BrokenPipe)
    }
}

/// A stream that sets its [`ReceivedFlag`] when the first byte is read.
pub(crate) struct TrackedStream<S> {
    socket: S,
    received: ReceivedFlag,
}

impl<S: AsyncRead + Unpin> AsyncRead for TrackedStream<S> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let before = buf.filled().len();
        ready!(Pin::new(&mut self.socket).poll_read(cx, buf))?;
        if buf.filled().len() > before {
            self.received.0.store(true, Ordering::Relaxed);
        }
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for TrackedStream<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.socket).poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_shutdown(cx)
    }
}
