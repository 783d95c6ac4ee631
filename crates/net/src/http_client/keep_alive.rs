//! An HTTP/1.1 client that reuses its connections, for many small requests to one server. Redirects are not followed.

use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};

use http::header::PROXY_AUTHORIZATION;
use http::{Request, Response, Uri};
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Bytes;
use hyper::client::conn::http1::{self, SendRequest};
use hyper_util::rt::TokioIo;
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio_rustls::TlsConnector;
use tokio_util::task::AbortOnDropHandle;

use crate::http_client::buffered::{FetchError, Trust, connect_allowed};
use crate::http_client::proxy::{Proxies, Proxy};
use crate::http_client::streaming::{Origin, Stream, in_origin_form};
use crate::pki::PrivateKeyPem;

/// Maximum number of idle connections.
const MAX_IDLE: usize = 64;

/// The TLS settings of a [`KeepAliveClient`].
#[derive(Clone, Copy, Debug)]
pub struct ClientTls<'a> {
    /// The CAs to trust for the server.
    pub trust: Trust<'a>,
    /// A client certificate chain and its key, in PEM.
    pub identity: Option<(&'a str, &'a PrivateKeyPem)>,
    /// The name to verify instead of the server's host.
    pub server_name: Option<&'a str>,
}

/// A client that only ever connects to the server for which it was created. It applies no egress rules, so it is not
/// for addresses that a node receives in requests.
pub struct KeepAliveClient {
    origin: Origin,
    tls: Option<(Arc<ClientConfig>, ServerName<'static>)>,
    proxy: Option<Proxy>,
    idle: Mutex<Vec<Connection>>,
}

struct Connection {
    sender: SendRequest<Full<Bytes>>,
    _task: AbortOnDropHandle<Result<(), hyper::Error>>,
}

impl KeepAliveClient {
    /// Creates a client for the server in `url`. It connects on demand, over TLS unless the scheme is `http`.
    ///
    /// # Errors
    /// [`FetchError`] if the URL, the TLS settings or the proxy settings are invalid.
    pub fn new(url: &Uri, tls: ClientTls<'_>, proxies: &Proxies) -> Result<Self, FetchError> {
        let origin = Origin::of(url)?;
        let name = tls.server_name.unwrap_or(&origin.host).to_owned();
        let name = ServerName::try_from(name).map_err(|_| FetchError::Address)?;
        let tls = if origin.is_tls { Some((tls.trust.client_config(tls.identity)?, name)) } else { None };
        Ok(Self { proxy: proxies.select(url, &origin)?, origin, tls, idle: Mutex::default() })
    }

    /// Sends a request with an absolute URI, and reads a response of up to `max_bytes`. The caller must apply a
    /// timeout, and should retry, because the server may close an idle connection at any time.
    ///
    /// # Errors
    /// [`FetchError::Address`] if the URI names another server, and [`FetchError::Body`] if the response is too large.
    /// An error status counts as a response.
    pub async fn send(&self, request: Request<Bytes>, max_bytes: usize) -> Result<Response<Bytes>, FetchError> {
        let uri = request.uri().clone();
        if Origin::of(&uri)? != self.origin {
            return Err(FetchError::Address);
        }
        let mut request = in_origin_form(request)?;
        if let Some(proxy) = self.proxy.as_ref().filter(|_| !self.origin.is_tls) {
            *request.uri_mut() = uri;
            request.headers_mut().extend(proxy.authorization.clone().map(|value| (PROXY_AUTHORIZATION, value)));
        }
        let mut connection = self.connection().await?;
        let (head, body) = connection.sender.send_request(request).await.map_err(FetchError::Http)?.into_parts();
        let body = Limited::new(body, max_bytes).collect().await;
        let body = body.map_err(|error| {
            error.downcast::<hyper::Error>().map_or(FetchError::Body, |error| FetchError::Http(*error))
        })?;
        self.release(connection);
        Ok(Response::from_parts(head, body.to_bytes()))
    }

    async fn connection(&self) -> Result<Connection, FetchError> {
        while let Some(mut connection) = self.take_idle() {
            if connection.sender.ready().await.is_ok() {
                return Ok(connection);
            }
        }
        let stream = TokioIo::new(Box::pin(self.connect()).await?);
        let (sender, task) = http1::handshake(stream).await.map_err(FetchError::Http)?;
        Ok(Connection { sender, _task: AbortOnDropHandle::new(tokio::spawn(task)) })
    }

    async fn connect(&self) -> Result<Box<dyn Stream>, FetchError> {
        let stream: Box<dyn Stream> = match &self.proxy {
            None => Box::new(connect_allowed(&self.origin.host, self.origin.port, |_, _| true).await?),
            Some(proxy) if self.origin.is_tls => proxy.tunnel(proxy.connect().await?, &self.origin).await?,
            Some(proxy) => proxy.connect().await?,
        };
        let Some((config, name)) = self.tls.clone() else { return Ok(stream) };
        Ok(Box::new(TlsConnector::from(config).connect(name, stream).await.map_err(FetchError::Connection)?))
    }

    fn take_idle(&self) -> Option<Connection> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner).pop()
    }

    fn release(&self, connection: Connection) {
        let mut idle = self.idle.lock().unwrap_or_else(PoisonError::into_inner);
        if idle.len() < MAX_IDLE {
            idle.push(connection);
        }
    }
}

impl fmt::Debug for KeepAliveClient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "KeepAliveClient({})", self.origin)
    }
}
