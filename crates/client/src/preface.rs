//! Exchanges the HTTP/2 connection preface before any request is sent.
//!
//! In TLS 1.3, the client completes its handshake before the server has verified the client certificate. A request that
//! is sent immediately may be lost with the connection, which leaves its outcome unknown. The client therefore sends
//! only the HTTP/2 preface and waits for the node's first bytes, which prove that the node has accepted the connection.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll};

use proto::prost::bytes::Bytes;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, ReadBuf};

/// The HTTP/2 client connection preface (RFC 9113, section 3.4).
pub(crate) const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
/// Maximum number of bytes that are read ahead of the HTTP/2 layer.
const READ_AHEAD_BYTES: usize = 64;

/// A stream on which the preface has been sent and the server has responded.
pub(crate) struct PrefacedStream<S> {
    stream: S,
    /// Number of preface bytes that the HTTP/2 layer has yet to write. They are discarded, because they were already
    /// sent.
    unwritten: usize,
    /// Bytes that were read ahead and that the HTTP/2 layer has yet to consume.
    unread: Bytes,
}

/// Sends the preface and waits for the node's first bytes.
///
/// # Errors
/// Fails with the node's TLS alert, if it arrived, or with an unexpected EOF. No request has been sent in either case.
pub(crate) async fn exchange_preface<S: AsyncRead + AsyncWrite + Unpin>(
    mut stream: S,
) -> io::Result<PrefacedStream<S>> {
    let sent = send(&mut stream).await;
    let mut first = [0; READ_AHEAD_BYTES];
    // A TLS alert may be readable even if the write failed.
    let read = stream.read(&mut first).await?;
    sent?;
    match first.get(..read) {
        Some(unread) if !unread.is_empty() => {
            Ok(PrefacedStream { stream, unwritten: PREFACE.len(), unread: Bytes::copy_from_slice(unread) })
        }
        _ => Err(io::Error::new(
            io::ErrorKind::UnexpectedEof,
            "the node closed the connection right after the handshake",
        )),
    }
}

async fn send<S: AsyncWrite + Unpin>(stream: &mut S) -> io::Result<()> {
    stream.write_all(PREFACE).await?;
    stream.flush().await
}

impl<S: AsyncRead + Unpin> AsyncRead for PrefacedStream<S> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        if self.unread.is_empty() {
            return Pin::new(&mut self.stream).poll_read(cx, buffer);
        }
        let taken = self.unread.len().min(buffer.remaining());
        buffer.put_slice(&self.unread.split_to(taken));
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for PrefacedStream<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        if self.unwritten == 0 {
            return Pin::new(&mut self.stream).poll_write(cx, bytes);
        }
        let taken = self.unwritten.min(bytes.len());
        self.unwritten -= taken;
        Poll::Ready(Ok(taken))
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        if self.unwritten == 0 {
            return Pin::new(&mut self.stream).poll_write_vectored(cx, slices);
        }
        let first = slices.iter().find(|slice| !slice.is_empty());
        self.poll_write(cx, first.map_or(&[], |slice| &**slice))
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

#[cfg(test)]
mod tests {
    use tokio::io::duplex;

    use super::*;

    #[tokio::test]
    async fn preface_exchange_is_transparent_to_http2() {
        let (near, mut far) = duplex(1 << 10);
        let node = tokio::spawn(async move {
            let mut preface = [0; 24];
            far.read_exact(&mut preface).await.unwrap();
            assert_eq!(preface, PREFACE);
            far.write_all(&[7; 100]).await.unwrap();
            let mut rest = Vec::new();
            far.read_to_end(&mut rest).await.unwrap();
            rest
        });
        let mut greeted = exchange_preface(near).await.unwrap();
        greeted.write_all(&PREFACE[..10]).await.unwrap();
        greeted.write_all(&[&PREFACE[10..], b"request"].concat()).await.unwrap();
        let mut response = [0; 100];
        greeted.read_exact(&mut response).await.unwrap();
        assert_eq!(response, [7; 100]);
        greeted.shutdown().await.unwrap();
        assert_eq!(node.await.unwrap(), b"request");
    }

    #[tokio::test]
    async fn closed_connection_is_an_error() {
        let (near, far) = duplex(1 << 10);
        drop(far);
        assert!(exchange_preface(near).await.is_err());
    }
}
