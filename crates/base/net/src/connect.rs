//! HTTP/2 channels to peer ports and client ports.
//!
//! A channel connects lazily and reconnects after a lost connection, resolving the address each time. A connection that
//! stays silent despite pings is dropped within the keep-alive interval plus timeout, so that calls over a broken link
//! fail fast instead of waiting for TCP. Channels must be created inside a Tokio runtime.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use http::Uri;
use http::uri::Authority;
use hyper_util::rt::TokioIo;
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tonic::transport::{Channel, Endpoint};

use crate::liveness::{self, Monitor, MonitoredStream};
use crate::peer_handshake::{self, ClientExchange, ExchangeError, PeerLink};
use crate::tls::{CONCLAVE_H2, H2, TlsError};
use crate::transport::{Executor, Socket};

/// Timeout for each of the two phases of connecting to a peer: TCP, then TLS. Each phase needs a round trip,
/// which may take more than a second.
pub const PEER_CONNECT_TIMEOUT: Duration = Duration::from_millis(1_500);
/// Timeout for the authentication exchange on a new peer connection, which takes two round trips.
pub const PEER_EXCHANGE_TIMEOUT: Duration = Duration::from_secs(3);
/// Interval between pings to a peer, even on an idle connection.
pub const PEER_KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(1);
pub const PEER_KEEP_ALIVE_TIMEOUT: Duration = Duration::from_secs(2);
/// Timeout for each of the two phases of connecting to a client port: TCP, then TLS.
pub const CLIENT_CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// Interval between pings to a client port while calls are in flight.
pub const CLIENT_KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(10);
pub const CLIENT_KEEP_ALIVE_TIMEOUT: Duration = Duration::from_secs(5);

/// An error creating a channel. Connection failures are reported by calls on the channel instead.
#[derive(Debug, thiserror::Error)]
pub enum ConnectError {
    #[error("{0:?} is not host:port")]
    Address(String),
    #[error("invalid TLS configuration")]
    Tls(#[from] TlsError),
}

/// Creates a channel to the peer port at `address` (`host:port`). `tls` comes from
/// [`PeerDialer::config_for`](crate::tls::PeerDialer::config_for).
///
/// Each new connection first runs `exchange`. If that fails, its error appears in the source chain of the call's error.
pub fn peer_channel(
    address: &str,
    tls: Arc<ClientConfig>,
    exchange: Arc<dyn ClientExchange>,
) -> Result<Channel, ConnectError> {
    let target = Target::parse(address)?;
    let endpoint = target
        .endpoint()
        .http2_keep_alive_interval(PEER_KEEP_ALIVE_INTERVAL)
        .keep_alive_timeout(liveness::PING_TIMEOUT)
        .keep_alive_while_idle(true);
    Ok(target.channel(&endpoint, tls, PEER_CONNECT_TIMEOUT, Some(exchange)))
}

/// Creates a channel to the client port at `address` (`host:port`). The server certificate must be valid for that host.
/// `tls` comes from [`client_config`](crate::tls::client_config).
pub fn client_channel(address: &str, tls: Arc<ClientConfig>) -> Result<Channel, ConnectError> {
    let target = Target::parse(address)?;
    let endpoint = target
        .endpoint()
        .http2_keep_alive_interval(CLIENT_KEEP_ALIVE_INTERVAL)
        .keep_alive_timeout(CLIENT_KEEP_ALIVE_TIMEOUT);
    Ok(target.channel(&endpoint, tls, CLIENT_CONNECT_TIMEOUT, None))
}

struct Target {
    address: Arc<str>,
    server_name: ServerName<'static>,
    /// The scheme and authority sent in requests.
    origin: Uri,
    /// The URI passed to tonic. It uses `http` because tonic rejects `https` unless its own TLS support is in use.
    dialled: Uri,
}

impl Target {
    fn parse(address: &str) -> Result<Self, ConnectError> {
        Self::read(address).ok_or_else(|| ConnectError::Address(address.to_owned()))
    }

    fn read(address: &str) -> Option<Self> {
        let authority: Authority = address.parse().ok()?;
        authority.port_u16()?;
        if authority.as_str().contains('@') {
            return None;
        }
        let host = authority.host();
        let bare = host.strip_prefix('[').and_then(|h| h.strip_suffix(']')).unwrap_or(host);
        let server_name = ServerName::try_from(bare.to_owned()).ok()?;
        let uri = |scheme| Uri::builder().scheme(scheme).authority(authority.clone()).path_and_query("/").build().ok();
        Some(Self { address: address.into(), server_name, origin: uri("https")?, dialled: uri("http")? })
    }

    fn endpoint(&self) -> Endpoint {
        Endpoint::from(self.dialled.clone()).origin(self.origin.clone()).executor(Executor)
    }

    fn channel(
        self,
        endpoint: &Endpoint,
        tls: Arc<ClientConfig>,
        limit: Duration,
        exchange: Option<Arc<dyn ClientExchange>>,
    ) -> Channel {
        let tls = TlsConnector::from(tls);
        let Self { address, server_name, .. } = self;
        endpoint.connect_with_connector_lazy(tower::service_fn(move |_: Uri| {
            let address = address.clone();
            let name = server_name.clone();
            let tls = tls.clone();
            let exchange = exchange.clone();
            async move {
                let mut stream = connect(&address, name, tls, limit).await?;
                let mut monitor = None;
                if let Some(exchange) = exchange {
                    let link =
                        peer_handshake::binding(stream.get_ref().1).map(|binding| PeerLink::new(&mut stream, binding));
                    timeout(PEER_EXCHANGE_TIMEOUT, exchange.run(link?)).await.map_err(|_| timed_out())??;
                    monitor = Some(Monitor::client(PEER_KEEP_ALIVE_INTERVAL + PEER_KEEP_ALIVE_TIMEOUT));
                }
                Ok::<_, ExchangeError>(TokioIo::new(MonitoredStream::new(stream, monitor)))
            }
        }))
    }
}

fn timed_out() -> io::Error {
    io::ErrorKind::TimedOut.into()
}

async fn connect(
    address: &str,
    name: ServerName<'static>,
    tls: TlsConnector,
    limit: Duration,
) -> io::Result<TlsStream<Socket>> {
    let socket = Socket::connect(address, limit).await?;
    let stream = timeout(limit, tls.connect(name, socket)).await.map_err(|_| timed_out())??;
    if !stream.get_ref().1.alpn_protocol().is_some_and(|protocol| [H2, CONCLAVE_H2].contains(&protocol)) {
        return Err(io::Error::new(io::ErrorKind::Unsupported, "the server does not support HTTP/2"));
    }
    Ok(stream)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn address_requires_host_and_port() {
        for valid in ["127.0.0.1:7401", "[::1]:7401", "node-1.internal:7401", "localhost:1"] {
            let target = Target::parse(valid).unwrap();
            assert_eq!(target.origin.to_string(), format!("https://{valid}/"));
        }
        for bad in ["", "localhost", "localhost:", ":7401", "a@localhost:1", "https://localhost:1", "localhost:99999"] {
            assert!(Target::parse(bad).is_err(), "{bad}");
        }
    }
}
