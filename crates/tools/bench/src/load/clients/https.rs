//! A persistent HTTP/1.1 connection over TLS.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use bytes::Bytes;
use http::header::HOST;
use http::{HeaderValue, Request, StatusCode};
use http_body_util::{BodyExt, Full};
use hyper::client::conn::http1::{self, SendRequest};
use hyper_util::rt::TokioIo;
use tokio_rustls::rustls::ClientConfig;

/// A response that does not report success.
#[derive(Debug)]
pub(crate) struct HttpError {
    pub(crate) status: StatusCode,
    pub(crate) body: String,
    /// The value of `x-amz-retry-after`, or zero.
    pub(crate) retry_after: Duration,
}

impl fmt::Display for HttpError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.status, self.body.trim())
    }
}

impl std::error::Error for HttpError {}

#[derive(Debug)]
pub(crate) struct HttpsConnection {
    address: HeaderValue,
    tls: Arc<ClientConfig>,
    /// `None` after a request that got no response. The next request reconnects.
    sender: Option<SendRequest<Full<Bytes>>>,
}

impl HttpsConnection {
    pub(crate) async fn open(address: &str, tls: &ClientConfig) -> Result<Self> {
        let mut tls = tls.clone();
        tls.alpn_protocols = vec![b"http/1.1".to_vec()];
        let mut connection = Self { address: address.parse()?, tls: Arc::new(tls), sender: None };
        connection.sender = Some(connection.handshake().await?);
        Ok(connection)
    }

    /// Returns the value of the `Host` header that [`Self::send`] adds.
    pub(super) fn host(&self) -> Result<&str> {
        Ok(self.address.to_str()?)
    }

    /// Sends a request and returns the response body. Fails unless the status reports success.
    pub(crate) async fn send(&mut self, mut request: Request<Full<Bytes>>) -> Result<Bytes> {
        request.headers_mut().insert(HOST, self.address.clone());
        let mut sender = match self.sender.take().filter(|sender| !sender.is_closed()) {
            Some(sender) => sender,
            // Boxed, because the handshake's state would make every request's future large.
            None => Box::pin(self.handshake()).await?,
        };
        sender.ready().await?;
        let (head, body) = sender.send_request(request).await?.into_parts();
        let body = body.collect().await?.to_bytes();
        self.sender = Some(sender);
        if head.status.is_success() {
            return Ok(body);
        }
        let millis = head.headers.get("x-amz-retry-after").and_then(|value| value.to_str().ok()?.parse().ok());
        let retry_after = Duration::from_millis(millis.unwrap_or(0));
        Err(HttpError { status: head.status, body: String::from_utf8_lossy(&body).into_owned(), retry_after }.into())
    }

    async fn handshake(&self) -> Result<SendRequest<Full<Bytes>>> {
        let stream = super::connect_tls(self.host()?, self.tls.clone()).await?;
        let (sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
        // A connection error also fails the request, which reports it.
        tokio::spawn(connection);
        Ok(sender)
    }
}
