//! Lingering close for connections whose client may still be sending.
//!
//! Closing a socket with unread data resets the connection. A client that sent an oversized request would see the reset
//! instead of the response, so remaining input is read and discarded for a limited time.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, ReadBuf};
use tokio::sync::oneshot;
use types::limits;

use crate::client_clock::ClientClock;
use crate::transport::Socket;

/// How long to wait for more data or EOF from the client.
const LINGER_TIMEOUT: Duration = Duration::from_secs(2);
const BUFFER_BYTES: usize = 16 << 10;

/// A stream that is returned to its owner when dropped.
pub(crate) struct ReturnOnDrop<S> {
    stream: Option<S>,
    owner: Option<oneshot::Sender<S>>,
}

impl<S> ReturnOnDrop<S> {
    /// Wraps `stream`. The receiver yields it once the wrapper is dropped.
    pub(crate) fn new(stream: S) -> (Self, oneshot::Receiver<S>) {
        let (owner, back) = oneshot::channel();
        (Self { stream: Some(stream), owner: Some(owner) }, back)
    }
}

impl<S: Unpin> ReturnOnDrop<S> {
    fn stream(self: Pin<&mut Self>) -> io::Result<Pin<&mut S>> {
        // The stream is only taken in `drop`.
        self.get_mut().stream.as_mut().map(Pin::new).ok_or_else(|| io::ErrorKind::NotConnected.into())
    }
}

impl<S> Drop for ReturnOnDrop<S> {
    fn drop(&mut self) {
        if let (Some(stream), Some(owner)) = (self.stream.take(), self.owner.take()) {
            // Sending fails only if the owner no longer wants the stream.
            drop(owner.send(stream));
        }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for ReturnOnDrop<S> {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        self.stream()?.poll_read(context, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for ReturnOnDrop<S> {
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

/// Shuts down the write half, then discards input until the client closes the connection.
pub(crate) async fn lingering_close(mut socket: Socket) {
    let clock = ClientClock::default();
    let end = async {
        socket.shutdown().await?;
        let mut buffer = vec![0; BUFFER_BYTES];
        while clock.timeout(LINGER_TIMEOUT, socket.read(&mut buffer)).await.map_err(io::Error::other)?? > 0 {}
        io::Result::Ok(())
    };
    // Errors and timeouts are ignored, because there is nothing left to send to the client.
    let _ended = clock.timeout(limits::BODY_TIMEOUT, end).await;
}
