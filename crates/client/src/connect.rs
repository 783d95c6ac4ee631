//! HTTP/2 channels to nodes.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use http::Uri;
use http::uri::Authority;
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use rustls::pki_types::ServerName;
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout_at};
use tokio_rustls::client::TlsStream;
use tonic::transport::{Channel, Endpoint};

use crate::builder::ConfigError;
use crate::handshake::Handshake;
use crate::liveness::{Liveness, MonitoredStream};
use crate::preface::{PrefacedStream, exchange_preface};
use crate::tls::{ALPN_PROTOCOLS, Tls};

/// How long one attempt waits for a connection after the DNS lookup: TCP, TLS and the node's first bytes.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// Ping interval while requests are in flight. If the connection has been idle for longer than this, a new request
/// triggers a ping immediately.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(3);
/// The connection is closed if a ping is not acknowledged within this time. Calls leave it much earlier: see [`Liveness`].
const KEEP_ALIVE_TIMEOUT: Duration = Duration::from_secs(30);

type Connection = PrefacedStream<TlsStream<TcpStream>>;

/// A failure to connect. No request was sent.
#[derive(Debug, thiserror::Error)]
pub(crate) enum DialError {
    /// A failure of the network, the node or the server certificate.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// The node rejected the client certificate for this reason.
    #[error("{0}")]
    Certificate(String),
}

/// The channel to one node's client port. It connects lazily and reconnects after a lost connection.
pub(crate) struct NodeChannel {
    endpoint: Endpoint,
    dialer: Arc<Dialer>,
    current: Mutex<(Channel, Liveness)>,
}

impl NodeChannel {
    /// The server certificate must match the host in `address`.
    pub(crate) fn new(address: &str, tls: &Arc<Tls>) -> Result<Self, ConfigError> {
        let Target { address, server_name, origin, dialled } =
            Target::parse(address).ok_or_else(|| ConfigError::Endpoint(types::redact::setting(address).to_owned()))?;
        let dialer = Arc::new(Dialer { address, server_name, tls: tls.clone(), handshake: Handshake::new() });
        let endpoint = Endpoint::from(dialled)
            .origin(origin)
            .http2_keep_alive_interval(KEEP_ALIVE_INTERVAL)
            .keep_alive_timeout(KEEP_ALIVE_TIMEOUT);
        let current = Mutex::new(lazy_channel(&endpoint, dialer.clone()));
        Ok(Self { endpoint, dialer, current })
    }

    pub(crate) fn is_silent(&self) -> bool {
        self.current.lock().1.is_silent()
    }

    /// Returns the channel for a new call. It never has a silent connection, on which a write's outcome would be unknown.
    pub(crate) fn current(&self) -> (Channel, Liveness) {
        let mut current = self.current.lock();
        if current.1.is_silent() {
            *current = lazy_channel(&self.endpoint, self.dialer.clone());
        }
        current.clone()
    }
}

fn lazy_channel(endpoint: &Endpoint, dialer: Arc<Dialer>) -> (Channel, Liveness) {
    let liveness = Liveness::default();
    let connector = tower::service_fn({
        let liveness = liveness.clone();
        move |_: Uri| {
            let dialer = dialer.clone();
            let liveness = liveness.clone();
            async move { dialer.connect().await.map(|stream| TokioIo::new(MonitoredStream::new(stream, liveness))) }
        }
    });
    (endpoint.connect_with_connector_lazy(connector), liveness)
}

struct Dialer {
    address: Arc<str>,
    server_name: ServerName<'static>,
    tls: Arc<Tls>,
    handshake: Handshake<Connection, DialError>,
}

impl Dialer {
    async fn connect(&self) -> Result<Connection, DialError> {
        let timed_out = || io::Error::from(io::ErrorKind::TimedOut);
        let (connection, deadline) = match self.handshake.resume() {
            Some(connection) => (connection, Instant::now() + CONNECT_TIMEOUT),
            None => {
                let addresses = dial::CLUSTER.resolve_address(&self.address).await?;
                let deadline = Instant::now() + CONNECT_TIMEOUT;
                let socket = timeout_at(deadline, dial::connect(&addresses)).await.map_err(|_| timed_out())??;
                let handshake = Box::pin(negotiate(socket, self.server_name.clone(), self.tls.clone()));
                (self.handshake.start(handshake), deadline)
            }
        };
        timeout_at(deadline, connection).await.ok().and_then(Result::ok).ok_or_else(timed_out)?
    }
}

struct Target {
    address: Arc<str>,
    server_name: ServerName<'static>,
    /// The scheme and authority that requests carry.
    origin: Uri,
    /// The URI passed to tonic, which rejects `https` unless its own TLS is enabled.
    dialled: Uri,
}

impl Target {
    fn parse(address: &str) -> Option<Self> {
        let authority: Authority = address.parse().ok()?;
        if authority.port_u16()? == 0 || authority.as_str().contains('@') {
            return None;
        }
        let host = authority.host();
        let bare = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host);
        let server_name = ServerName::try_from(bare.to_owned()).ok()?;
        let uri = |scheme| Uri::builder().scheme(scheme).authority(authority.clone()).path_and_query("/").build().ok();
        Some(Self { address: address.into(), server_name, origin: uri("https")?, dialled: uri("http")? })
    }
}

async fn negotiate(socket: TcpStream, name: ServerName<'static>, tls: Arc<Tls>) -> Result<Connection, DialError> {
    let identity = tls.current().await;
    let stream = identity.connector.connect(name, socket).await?;
    if !stream.get_ref().1.alpn_protocol().is_some_and(|protocol| ALPN_PROTOCOLS.contains(&protocol)) {
        return Err(io::Error::new(io::ErrorKind::Unsupported, "the server does not support HTTP/2").into());
    }
    exchange_preface(stream).await.map_err(|rejection| match identity.rejection_reason() {
        Some(fault) => DialError::Certificate(fault),
        None if is_certificate_alert(&rejection) => DialError::Certificate(rejection.to_string()),
        None => rejection.into(),
    })
}

/// Returns whether the node said that it does not trust the client certificate, for example because its CA was removed.
fn is_certificate_alert(error: &io::Error) -> bool {
    use rustls::AlertDescription::{BadCertificate, CertificateExpired, CertificateRevoked, DecryptError, UnknownCA};
    matches!(
        error.get_ref().and_then(|cause| cause.downcast_ref()),
        Some(rustls::Error::AlertReceived(
            BadCertificate | CertificateExpired | CertificateRevoked | DecryptError | UnknownCA
        ))
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn endpoint_must_be_host_and_port() {
        for valid in ["127.0.0.1:7400", "[::1]:7400", "node-1.internal:7400", "localhost:1"] {
            let target = Target::parse(valid).unwrap();
            assert_eq!(target.origin.to_string(), format!("https://{valid}/"));
        }
        for bad in
            ["", "localhost", "localhost:", ":7400", "a@b:1", "https://localhost:1", "localhost:99999", "localhost:0"]
        {
            assert!(Target::parse(bad).is_none(), "{bad}");
        }
    }
}
