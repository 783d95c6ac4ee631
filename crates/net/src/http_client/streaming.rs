//! Single outbound HTTP requests with a streamed response body. Redirects are not followed.

use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use std::{fmt, io};

use http::header::{CONTENT_LENGTH, HOST, PROXY_AUTHORIZATION};
use http::uri::{PathAndQuery, Scheme};
use http::{Method, Request, Response, StatusCode, Uri};
use http_body_util::{BodyExt, Full};
use hyper::body::{Bytes, Incoming};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::Notify;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_util::task::AbortOnDropHandle;

use crate::http_client::buffered::{FetchError, HTTPS_PORT, Trust, connect_allowed, http_tls_config};
use crate::http_client::proxy::{Proxies, check_target};

const HTTP_PORT: u16 = 80;

/// An HTTP response with a streamed body. Dropping it closes the connection.
pub struct StreamingResponse {
    response: Response<Incoming>,
    _connection: AbortOnDropHandle<Result<(), hyper::Error>>,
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
            if let Ok(piece) = frame.map_err(FetchError::Http)?.into_data() {
                return Ok(Some(piece));
            }
        }
        Ok(None)
    }

    /// Reads the entire body.
    ///
    /// # Errors
    /// [`FetchError`] if the body is longer than `most` bytes or is truncated.
    pub async fn read_to_end(mut self, most: usize) -> Result<Vec<u8>, FetchError> {
        let mut body = Vec::new();
        while let Some(piece) = self.next().await? {
            if body.len() + piece.len() > most {
                return Err(FetchError::Body);
            }
            body.extend_from_slice(&piece);
        }
        Ok(body)
    }
}

/// Sends a request to the server in its URI, over TLS unless the scheme is `http`. `may_reach` filters the server's
/// resolved addresses. The caller must apply a timeout.
///
/// # Errors
/// [`FetchError`] if there is no response. An error status counts as a response.
pub async fn send_request(
    request: Request<Bytes>,
    trust: Trust<'_>,
    may_reach: impl Fn(&str, SocketAddr) -> bool,
) -> Result<StreamingResponse, FetchError> {
    send_request_via(request, Route { trust, proxies: &Proxies::default(), stall_timeout: Duration::MAX }, may_reach)
        .await
}

/// Connection settings for [`send_request_via`].
#[derive(Clone, Copy, Debug)]
pub struct Route<'a> {
    /// The CAs to trust for the server.
    pub trust: Trust<'a>,
    /// The proxies to choose from.
    pub proxies: &'a Proxies,
    /// A request fails if it has not received a response and no write has succeeded for this long. A slow upload that
    /// makes progress never times out.
    pub stall_timeout: Duration,
}

/// Like [`send_request`], but uses a proxy if `route` specifies one for this request. `may_reach` always applies to the
/// target server.
///
/// # Errors
/// [`FetchError`] if there is no response.
pub async fn send_request_via(
    request: Request<Bytes>,
    route: Route<'_>,
    may_reach: impl Fn(&str, SocketAddr) -> bool,
) -> Result<StreamingResponse, FetchError> {
    let progress = Arc::new(Notify::new());
    let stalled = async { while timeout(route.stall_timeout, progress.notified()).await.is_ok() {} };
    tokio::select! {
        response = Box::pin(send(request, route, may_reach, progress.clone())) => response,
        () = stalled => Err(FetchError::Timeout),
    }
}

async fn send(
    request: Request<Bytes>,
    route: Route<'_>,
    may_reach: impl Fn(&str, SocketAddr) -> bool,
    progress: Arc<Notify>,
) -> Result<StreamingResponse, FetchError> {
    let uri = request.uri().clone();
    let origin = Origin::of(&uri)?;
    let mut request = in_origin_form(request)?;
    let stream: Box<dyn Stream> = match route.proxies.select(&uri, &origin)? {
        None => {
            Box::new(ProgressStream { stream: connect_allowed(&origin.host, origin.port, may_reach).await?, progress })
        }
        Some(proxy) => {
            check_target(&origin, may_reach).await?;
            let stream = Box::new(ProgressStream { stream: proxy.connect().await?, progress });
            if origin.is_tls {
                proxy.tunnel(stream, &origin).await?
            } else {
                *request.uri_mut() = uri;
                request.headers_mut().extend(proxy.authorization.map(|value| (PROXY_AUTHORIZATION, value)));
                stream
            }
        }
    };
    let stream = origin.secure(stream, route.trust).await?;
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await.map_err(FetchError::Http)?;
    let connection = AbortOnDropHandle::new(tokio::spawn(connection));
    let response = sender.send_request(request).await.map_err(FetchError::Http)?;
    Ok(StreamingResponse { response, _connection: connection })
}

/// Moves the authority of the URI into `Host`, and adds `Content-Length`.
pub(crate) fn in_origin_form(request: Request<Bytes>) -> Result<Request<Full<Bytes>>, FetchError> {
    let (mut head, body) = request.into_parts();
    let host = head.uri.authority().and_then(|authority| authority.as_str().parse().ok());
    head.headers.entry(HOST).or_insert(host.ok_or(FetchError::Address)?);
    if [Method::POST, Method::PUT].contains(&head.method) {
        // Hyper omits the header if the body is empty, and some servers then respond with 411.
        head.headers.insert(CONTENT_LENGTH, body.len().into());
    }
    head.uri = Uri::from(head.uri.path_and_query().cloned().unwrap_or_else(|| PathAndQuery::from_static("/")));
    Ok(Request::from_parts(head, Full::new(body)))
}

/// A socket, possibly wrapped in TLS or a tunnel.
pub(crate) trait Stream: AsyncRead + AsyncWrite + Unpin + Send {}

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Stream for S {}

/// The host and port of a URI, displayed as `host:port`.
#[derive(PartialEq, Eq)]
pub(crate) struct Origin {
    /// IPv6 addresses are stored without brackets.
    pub(crate) host: String,
    pub(crate) port: u16,
    pub(crate) is_tls: bool,
}

impl Origin {
    pub(crate) fn of(uri: &Uri) -> Result<Self, FetchError> {
        let authority = uri.authority().filter(|authority| !authority.as_str().contains('@'));
        let authority = authority.ok_or(FetchError::Address)?;
        let is_tls = uri.scheme() != Some(&Scheme::HTTP);
        let port = authority.port_u16().unwrap_or(if is_tls { HTTPS_PORT } else { HTTP_PORT });
        Ok(Self { host: authority.host().trim_matches(['[', ']']).to_owned(), port, is_tls })
    }

    /// Starts TLS on a connection to this server, if its scheme requires it.
    pub(crate) async fn secure(
        &self,
        stream: Box<dyn Stream>,
        trust: Trust<'_>,
    ) -> Result<Box<dyn Stream>, FetchError> {
        if !self.is_tls {
            return Ok(stream);
        }
        let name = ServerName::try_from(self.host.clone()).map_err(|_| FetchError::Address)?;
        let handshake = Box::pin(TlsConnector::from(http_tls_config(trust)?).connect(name, stream));
        Ok(Box::new(handshake.await.map_err(FetchError::Connection)?))
    }
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { host, port, .. } = self;
        if host.contains(':') { write!(f, "[{host}]:{port}") } else { write!(f, "{host}:{port}") }
    }
}

/// A stream that reports each successful write.
struct ProgressStream<S> {
    stream: S,
    progress: Arc<Notify>,
}

impl<S: Stream> AsyncRead for ProgressStream<S> {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, into: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(context, into)
    }
}

impl<S: Stream> AsyncWrite for ProgressStream<S> {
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
                socket.write_all(b"HTTP/1.1 409 Conflict\r\ncontent-length: 3\r\netag: x\r\n\r\nwhy").await.unwrap();
            }
        });
        let asked = async |may_reach: bool| {
            let request = Request::put(format!("http://{address}/a?b=c")).body(Bytes::from_static(b"body")).unwrap();
            send_request(request, Trust::System { thumbprints: &[] }, |_, _| may_reach).await
        };
        let answered = asked(true).await.unwrap();
        assert_eq!((answered.status(), answered.header("etag")), (StatusCode::CONFLICT, Some("x")));
        assert_eq!(answered.read_to_end(3).await.unwrap(), b"why");
        assert!(matches!(asked(true).await.unwrap().read_to_end(2).await, Err(FetchError::Body)));
        assert!(matches!(asked(false).await, Err(FetchError::Forbidden)));
    }

    #[tokio::test(start_paused = true)]
    async fn stalled_request_times_out() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let request = Request::get(format!("http://{}/", listener.local_addr().unwrap())).body(Bytes::new()).unwrap();
        let (trust, proxies) = (Trust::System { thumbprints: &[] }, &Proxies::default());
        let response =
            send_request_via(request, Route { trust, proxies, stall_timeout: Duration::from_mins(1) }, |_, _| true);
        assert!(matches!(response.await, Err(FetchError::Timeout)));
    }
}
