//! Coalesces small responses on an HTTP/2 connection into one write.
//!
//! The `h2` crate checks at startup whether a stream supports vectored writes. If so, each frame of 256 bytes or more
//! gets its own system call and TLS record, which applies to nearly every response that contains a secret. Otherwise,
//! `h2` collects frames below 1 KiB in its buffer. It repeats the check before each write, so a larger frame is still
//! written together with its header.
//!
//! `h2` does not zeroize its buffer. Up to 1 KiB of each response stays there until later responses overwrite it.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// A stream for HTTP/2 that reports support for vectored writes only after its first write.
pub(crate) struct CoalescingStream<S> {
    stream: S,
    takes_slices: bool,
}

impl<S> CoalescingStream<S> {
    /// Wraps a stream. HTTP/1 is unaffected, since it sends one response at a time.
    pub(crate) const fn new(stream: S, is_http_2: bool) -> Self {
        Self { stream, takes_slices: !is_http_2 }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for CoalescingStream<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for CoalescingStream<S> {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.takes_slices = true;
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(context, bytes)
    }

    fn is_write_vectored(&self) -> bool {
        self.takes_slices && self.stream.is_write_vectored()
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use bytes::Bytes;
    use futures_util::future::join_all;
    use http::{Request, Response};
    use http_body_util::{BodyExt, Empty, Full};
    use hyper::service::service_fn;
    use hyper_util::rt::{TokioExecutor, TokioIo};
    use tokio::io::{DuplexStream, WriteHalf};
    use tokio::sync::Barrier;

    use super::*;

    const RESPONSES: usize = 8;
    /// A filler byte. Long runs of it occur only in response bodies.
    const FILL: u8 = b'#';

    /// Counts the writes that contain body data.
    struct Counted(WriteHalf<DuplexStream>, Arc<AtomicUsize>);

    impl AsyncWrite for Counted {
        fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
            self.1.fetch_add(bytes.windows(16).any(|part| part == [FILL; 16]).into(), Ordering::Relaxed);
            Pin::new(&mut self.0).poll_write(context, bytes)
        }

        fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
            Pin::new(&mut self.0).poll_flush(context)
        }

        fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
            Pin::new(&mut self.0).poll_shutdown(context)
        }

        fn poll_write_vectored(
            self: Pin<&mut Self>,
            context: &mut Context<'_>,
            bytes: &[IoSlice<'_>],
        ) -> Poll<io::Result<usize>> {
            self.poll_write(context, &bytes.iter().flat_map(|slice| slice.to_vec()).collect::<Vec<_>>())
        }

        fn is_write_vectored(&self) -> bool {
            true
        }
    }

    /// Returns the number of writes needed for responses that are all ready at once.
    async fn writes(response_bytes: usize, is_http_2: bool) -> usize {
        let (near, far) = tokio::io::duplex(1 << 20);
        let (read, write) = tokio::io::split(far);
        let writes = Arc::new(AtomicUsize::new(0));
        let stream = CoalescingStream::new(tokio::io::join(read, Counted(write, writes.clone())), is_http_2);
        let all_requested = Arc::new(Barrier::new(RESPONSES));
        let body = Bytes::from(vec![FILL; response_bytes]);
        let response = Full::new(body.clone());
        let service = service_fn(move |_| {
            let all_requested = all_requested.clone();
            let response = response.clone();
            async move {
                all_requested.wait().await;
                Ok::<_, Infallible>(Response::new(response))
            }
        });
        let server = hyper::server::conn::http2::Builder::new(TokioExecutor::new());
        tokio::spawn(server.serve_connection(TokioIo::new(stream), service));
        let (client, connection) =
            hyper::client::conn::http2::handshake(TokioExecutor::new(), TokioIo::new(near)).await.unwrap();
        tokio::spawn(connection);
        let request = || Request::get("https://node/").body(Empty::<Bytes>::new()).unwrap();
        for response in join_all((0..RESPONSES).map(|_| client.clone().send_request(request()))).await {
            assert_eq!(response.unwrap().collect().await.unwrap().to_bytes(), body);
        }
        writes.load(Ordering::Relaxed)
    }

    #[tokio::test]
    async fn small_responses_share_a_write() {
        assert_eq!(writes(500, false).await, RESPONSES, "if `h2` coalesces the writes itself, delete this file");
        assert_eq!(writes(500, true).await, 1);
    }

    #[tokio::test]
    async fn large_response_takes_one_write() {
        assert_eq!(writes(4_000, true).await, RESPONSES);
    }
}
