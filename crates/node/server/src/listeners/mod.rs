//! The node's TCP ports: binding, serving, and the routes of the client and console ports.

pub(crate) mod client;
pub(crate) mod console;
pub(crate) mod metrics;
pub(crate) mod non_member;
pub(crate) mod peer;
pub(crate) mod probes;
pub(crate) mod shedding;
pub(crate) mod unavailable;

use std::net::SocketAddr;
use std::sync::Arc;

use anyhow::Context;
use axum::Router;
use net::peer_handshake::ServerExchange;
use net::tls::ServerTls;
use net::{ClientOptions, ListenerLimits, ServeHandle};
use tasks::Spawner;
use tokio::net::{TcpListener, TcpSocket};
use tokio_util::sync::CancellationToken;

use crate::config::Config;
use crate::hardening;

pub(crate) const LISTEN_BACKLOG: u32 = 4_096;

/// Port names for error messages.
pub(crate) const CLIENT_PORT: &str = "the client port";
pub(crate) const PEER_PORT: &str = "the peer port";
pub(crate) const METRICS_PORT: &str = "the metrics port";

pub(crate) enum Port {
    /// Bound but not listening, so clients cannot connect yet.
    Bound(TcpSocket),
    /// Listening. Pending connections survive the transition from sealed to unsealed.
    Listening(std::net::TcpListener),
}

impl Port {
    pub(crate) fn listen(self) -> anyhow::Result<Self> {
        Ok(match self {
            Self::Bound(socket) => Self::Listening(listen(socket)?.into_std()?),
            listening @ Self::Listening(_) => listening,
        })
    }

    /// Returns a duplicate of the listening socket, leaving this one open.
    pub(crate) fn listener(&self) -> anyhow::Result<TcpListener> {
        match self {
            Self::Bound(_) => anyhow::bail!("the port is not listening yet"),
            Self::Listening(listener) => Ok(TcpListener::from_std(listener.try_clone()?)?),
        }
    }

    pub(crate) fn into_listener(self) -> anyhow::Result<TcpListener> {
        Ok(match self {
            Self::Bound(socket) => listen(socket)?,
            Self::Listening(listener) => TcpListener::from_std(listener)?,
        })
    }
}

fn listen(socket: TcpSocket) -> anyhow::Result<TcpListener> {
    let address = socket.local_addr()?;
    socket.listen(LISTEN_BACKLOG).with_context(|| format!("cannot listen on {address}"))
}

/// Binds the address without listening on it.
pub(crate) fn bind(address: SocketAddr) -> anyhow::Result<TcpSocket> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4()? } else { TcpSocket::new_v6()? };
    // Connections of a previous process may still be in `TIME_WAIT`.
    socket.set_reuseaddr(true)?;
    socket.bind(address).with_context(|| format!("cannot bind {address}"))?;
    Ok(socket)
}

pub(crate) fn serve_peers_on(
    listener: TcpListener,
    tls: Arc<ServerTls>,
    app: Router,
    exchange: impl ServerExchange + 'static,
    stop: &CancellationToken,
    spawner: &Spawner,
) -> ServeHandle {
    net::serve_peers(listener, tls, app, Arc::new(exchange), ListenerLimits::peer(), stop.clone())
        .supervised(spawner, "peer listener")
}

pub(crate) fn client_limits() -> ListenerLimits {
    ListenerLimits { connections: hardening::client_connections(), ..ListenerLimits::client() }
}

pub(crate) fn client_options(config: &Config) -> ClientOptions {
    ClientOptions { trusted_proxies: config.client.trusted_proxies.clone(), ..ClientOptions::default() }
}

pub(crate) async fn stop_serving(stop: &CancellationToken, listener: ServeHandle) {
    stop.cancel();
    if let Err(error) = listener.stopped().await {
        tracing::warn!(%error, "a listener did not stop cleanly");
    }
}
