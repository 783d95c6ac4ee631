//! The end of a connection whose client may still be sending.
//!
//! A socket that is closed while bytes wait in it resets the connection. The client of a request that is too large
//! would then see that, and not the answer. So the bytes that still come are read and thrown away for a while.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, ReadBuf};
use tokio::net::TcpStream;
use tokio::sync::oneshot;
use tokio::time::timeout;
use types::limits;

/// Time for more bytes of a client, or for its end of the connection.
const PATIENCE: Duration = Duration::from_secs(2);
const BUFFER_BYTES: usize = 16 << 10;

/// A stream that comes back when its user drops it.
pub(crate) struct Lent<S> {
    stream: Option<S>,
    owner: Option<oneshot::Sender<S>>,
}

impl<S> Lent<S> {
    /// Lends a stream; it comes back through the receiver.
    pub(crate) fn new(stream: S) -> (Self, oneshot::Receiver<S>) {
        let (owner, back) = oneshot::channel();
        (Self { stream: Some(stream), owner: Some(owner) }, back)
    }
}

impl<S: Unpin> Lent<S> {
    fn stream(self: Pin<&mut Self>) -> io::Result<Pin<&mut S>> {
        // The stream is there until it is dropped.
        self.get_mut().stream.as_mut().map(Pin::new).ok_or_else(|| io::ErrorKind::NotConnected.into())
    }
}

impl<S> Drop for Lent<S> {
    fn drop(&mut self) {
        if let (Some(stream), Some(owner)) = (self.stream.take(), self.owner.take()) {
            // An owner that does not wait has no use for the stream.
            drop(owner.send(stream));
        }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Lent<S> {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        self.stream()?.poll_read(context, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Lent<S> {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.stream()?.poll_write(context, bytes)
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.stream()?.poll_flush(context)
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.stream()?.poll_shutdown(context)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.stream()?.poll_write_vectored(context, bytes)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.as_ref().is_some_and(AsyncWrite::is_write_vectored)
    }
}

/// Waits for the client's end of a connection on which everything was said, and throws away what it still sends.
pub(crate) async fn take_leave(mut socket: TcpStream) {
    let end = async {
        socket.shutdown().await?;
        let mut buffer = vec![0; BUFFER_BYTES];
        while timeout(PATIENCE, socket.read(&mut buffer)).await?? > 0 {}
        io::Result::Ok(())
    };
    // A client that never ends, or that is gone, has no use for more.
    let _ended = timeout(limits::BODY_TIMEOUT, end).await;
}
