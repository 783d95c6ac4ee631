//! An HTTP/1.1 client: hyper-util's connection pool on top of a [`Connector`]. Redirects are not followed.

use std::error::Error;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use std::{fmt, io};

use futures_util::future::BoxFuture;
use http::header::{CONTENT_LENGTH, HOST, PROXY_AUTHORIZATION, USER_AGENT};
use http::{HeaderValue, Method, Request, Response, StatusCode, Uri};
use http_body_util::{BodyExt, Full};
use hyper::body::{Bytes, Incoming};
use hyper_util::client::legacy::connect::{Connected, Connection};
use hyper_util::client::legacy::{self, Client};
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::Notify;
use tokio::time::timeout;
use tokio_util::sync::{CancellationToken, DropGuard};

use super::connector::{Connector, Route, Stream};
use super::error::FetchError;
use super::origin::Origin;
use super::trust::{ClientTls, Trust};

/// Web application firewalls reject requests without a `User-Agent`.
pub(super) const PRODUCT: &str = concat!("conclave/", env!("CARGO_PKG_VERSION"));
const MAX_IDLE_CONNECTIONS: usize = 64;

/// A client for one server. Its connections close once all clones and responses have been dropped.
#[derive(Clone, Debug)]
pub struct HttpClient {
    pool: Client<Dialer, Full<Bytes>>,
    dialer: Dialer,
    connections: Arc<DropGuard>,
}

impl HttpClient {
    /// Takes the arguments of [`Connector::new`]. The client connects on demand.
    pub fn new(url: &Uri, tls: ClientTls<'_>, route: Route) -> Result<Self, FetchError> {
        let dialer = Dialer { connector: Arc::new(Connector::new(url, tls, route)?), progress: Arc::default() };
        let closed = CancellationToken::new();
        let pool = Client::builder(Executor(closed.clone()))
            .pool_max_idle_per_host(MAX_IDLE_CONNECTIONS)
            .build(dialer.clone());
        Ok(Self { pool, dialer, connections: Arc::new(closed.drop_guard()) })
    }

    /// Sends a request with an absolute URI, at most once. The caller must apply a timeout.
    ///
    /// # Errors
    /// An error status counts as a response. Only after [`FetchError::Http`] may the server have received the request.
    pub async fn send(&self, request: Request<Bytes>) -> Result<StreamingResponse, FetchError> {
        let (mut head, body) = request.into_parts();
        let connector = &self.dialer.connector;
        if Origin::of(&head.uri)? != connector.origin {
            return Err(FetchError::Address);
        }
        // Hyper would omit an explicit default port, which may be part of a signature.
        let host = head.uri.authority().and_then(|authority| authority.as_str().parse().ok());
        head.headers.entry(HOST).or_insert(host.ok_or(FetchError::Address)?);
        head.headers.entry(USER_AGENT).or_insert(HeaderValue::from_static(PRODUCT));
        if [Method::POST, Method::PUT].contains(&head.method) {
            // Hyper omits the header if the body is empty, and some servers then respond with 411.
            head.headers.insert(CONTENT_LENGTH, body.len().into());
        }
        if let Some(proxy) = connector.proxy.as_ref().filter(|_| !connector.origin.is_tls) {
            head.headers.extend(proxy.authorization.clone().map(|value| (PROXY_AUTHORIZATION, value)));
        }
        let response = self.pool.request(Request::from_parts(head, Full::new(body))).await.map_err(fetch_error)?;
        Ok(StreamingResponse { response, _connections: self.connections.clone() })
    }

    /// Like [`Self::send`], but also reads a body of up to `max_bytes`.
    pub async fn read(&self, request: Request<Bytes>, max_bytes: usize) -> Result<Response<Bytes>, FetchError> {
        let mut streaming = self.send(request).await?;
        let mut response = Response::default();
        *response.status_mut() = streaming.status();
        *response.headers_mut() = std::mem::take(streaming.response.headers_mut());
        *response.body_mut() = streaming.read_to_end(max_bytes).await?.into();
        Ok(response)
    }

    /// Like [`Self::send`], but fails if there is no response and no write has succeeded for `limit`. A slow upload that
    /// makes progress never times out.
    pub async fn send_unless_stalled(
        self,
        request: Request<Bytes>,
        limit: Duration,
    ) -> Result<StreamingResponse, FetchError> {
        let stalled = async { while timeout(limit, self.dialer.progress.notified()).await.is_ok() {} };
        tokio::select! {
            response = self.send(request) => response,
            () = stalled => Err(FetchError::Timeout),
        }
    }

    /// Resolves the server's name in advance, so that a dead name server does not use up the timeout of a request.
    pub(super) async fn resolve(&self) -> Result<(), FetchError> {
        // Where a proxy is needed, queries for outside names may never be answered.
        if self.dialer.connector.proxy.is_none() {
            self.dialer.connector.origin.resolve().await.map_err(FetchError::Connection)?;
        }
        Ok(())
    }
}

/// Sends one request on a connection of its own. See [`HttpClient::send`].
pub async fn send_request(
    request: Request<Bytes>,
    trust: Trust<'_>,
    route: Route,
) -> Result<StreamingResponse, FetchError> {
    HttpClient::new(request.uri(), trust.into(), route)?.send(request).await
}

/// An HTTP response with a streamed body.
pub struct StreamingResponse {
    response: Response<Incoming>,
    _connections: Arc<DropGuard>,
}

impl fmt::Debug for StreamingResponse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "StreamingResponse({})", self.status())
    }
}

impl StreamingResponse {
    /// Returns the status code, which may indicate an error.
    pub fn status(&self) -> StatusCode {
        self.response.status()
    }

    /// Returns the value of a header, or `None` if it is absent or not visible ASCII.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.response.headers().get(name)?.to_str().ok()
    }

    /// Returns the next chunk of the body, or `None` at its end.
    ///
    /// # Errors
    /// [`FetchError::Http`] if the body is truncated.
    pub async fn next(&mut self) -> Result<Option<Bytes>, FetchError> {
        while let Some(frame) = self.response.body_mut().frame().await {
            if let Ok(chunk) = frame.map_err(|error| FetchError::Http(error.into()))?.into_data() {
                return Ok(Some(chunk));
            }
        }
        Ok(None)
    }

    /// Reads the entire body.
    ///
    /// # Errors
    /// [`FetchError`] if the body is longer than `max_bytes` bytes or is truncated.
    pub async fn read_to_end(mut self, max_bytes: usize) -> Result<Vec<u8>, FetchError> {
        let mut body = Vec::new();
        while let Some(chunk) = self.next().await? {
            if body.len() + chunk.len() > max_bytes {
                return Err(FetchError::Body);
            }
            body.extend_from_slice(&chunk);
        }
        Ok(body)
    }
}

/// Runs connections until the token is cancelled. Otherwise a server that stops reading could keep one open.
#[derive(Clone)]
struct Executor(CancellationToken);

impl<F: Future<Output = ()> + Send + 'static> hyper::rt::Executor<F> for Executor {
    fn execute(&self, task: F) {
        tokio::spawn(self.0.clone().run_until_cancelled_owned(task));
    }
}

/// Adapts a [`Connector`] to the pool.
#[derive(Clone, Debug)]
struct Dialer {
    connector: Arc<Connector>,
    progress: Arc<Notify>,
}

impl tower::Service<Uri> for Dialer {
    type Error = DialError;
    type Future = BoxFuture<'static, Result<Self::Response, DialError>>;
    type Response = TokioIo<PooledStream>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), DialError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, _: Uri) -> Self::Future {
        let Self { connector, progress } = self.clone();
        Box::pin(async move {
            let stream = connector.connect().await.map_err(|error| DialError(Mutex::new(Some(error))))?;
            let is_proxy = connector.proxy.is_some() && !connector.origin.is_tls;
            Ok(TokioIo::new(PooledStream { stream, progress, is_proxy }))
        })
    }
}

/// Carries an error through the pool, which only lends out its causes.
#[derive(Debug, thiserror::Error)]
#[error("the connection failed")]
struct DialError(Mutex<Option<FetchError>>);

fn fetch_error(error: legacy::Error) -> FetchError {
    let cause = error.source().and_then(|cause| cause.downcast_ref::<DialError>()?.0.lock().take());
    cause.unwrap_or_else(|| FetchError::Http(error.into()))
}

/// A connection that reports each successful write.
struct PooledStream {
    stream: Box<dyn Stream>,
    progress: Arc<Notify>,
    /// True if requests go to a proxy rather than through a tunnel.
    is_proxy: bool,
}

impl Connection for PooledStream {
    fn connected(&self) -> Connected {
        Connected::new().proxy(self.is_proxy)
    }
}

impl AsyncRead for PooledStream {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, into: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(context, into)
    }
}

impl AsyncWrite for PooledStream {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let written = std::task::ready!(Pin::new(&mut self.stream).poll_write(context, bytes))?;
        self.progress.notify_one();
        Poll::Ready(Ok(written))
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn any_status_is_returned_and_body_is_bounded() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        tokio::spawn(async move {
            while let Ok((mut socket, _)) = listener.accept().await {
                let mut request = Vec::new();
                while !request.ends_with(b"\r\n\r\nbody") {
                    request.push(socket.read_u8().await.unwrap());
                }
                let request = String::from_utf8(request).unwrap();
                assert!(request.starts_with("PUT /a?b=c HTTP/1.1\r\n"), "{request}");
                assert!(request.contains(&format!("host: {address}\r\n")), "{request}");
                assert!(request.contains("user-agent: conclave/"), "{request}");
                socket.write_all(b"HTTP/1.1 409 Conflict\r\ncontent-length: 3\r\netag: x\r\n\r\nwhy").await.unwrap();
            }
        });
        let send = async |may_reach: bool| {
            let request = Request::put(format!("http://{address}/a?b=c")).body(Bytes::from_static(b"body")).unwrap();
            let route = Route { egress: Some(Arc::new(move |_, _| may_reach)), ..Route::default() };
            send_request(request, Trust::of(None), route).await
        };
        let response = send(true).await.unwrap();
        assert_eq!((response.status(), response.header("etag")), (StatusCode::CONFLICT, Some("x")));
        assert_eq!(response.read_to_end(3).await.unwrap(), b"why");
        assert!(matches!(send(true).await.unwrap().read_to_end(2).await, Err(FetchError::Body)));
        assert!(matches!(send(false).await, Err(FetchError::Forbidden)));
    }

    #[tokio::test(start_paused = true)]
    async fn stalled_request_times_out() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let request = Request::get(format!("http://{}/", listener.local_addr().unwrap())).body(Bytes::new()).unwrap();
        let client = HttpClient::new(request.uri(), Trust::of(None).into(), Route::default()).unwrap();
        let response = client.send_unless_stalled(request, Duration::from_mins(1));
        assert!(matches!(response.await, Err(FetchError::Timeout)));
    }
}
