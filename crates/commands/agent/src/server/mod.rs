//! The local HTTP server: its socket, and the limits on connections.

mod connections;
mod guard;
mod json;
mod metrics;
mod query;
mod routes;
mod sdk;
mod signature;
#[cfg(test)]
mod tests;

use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use ipnet::IpNet;
use net::ClientClock;
use socket2::SockRef;
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::time::sleep;

pub(crate) use self::routes::Routes;
pub use self::routes::routes;

use self::connections::{Connections, Slot};

/// If this many have authenticated, further connections wait in the kernel's backlog.
const MAX_CONNECTIONS: usize = 1_024;
const BACKLOG: u32 = 1_024;
/// Maximum size of a request's line and headers.
const MAX_HEAD_BYTES: usize = 16 << 10;
/// Timeout for receiving a request's headers. It also closes idle connections.
const HEAD_TIMEOUT: Duration = Duration::from_secs(30);
/// Connections are closed at this age, so that a caller that stops reading cannot hold one indefinitely.
const MAX_CONNECTION_AGE: Duration = Duration::from_mins(5);
/// Time for the last request of a connection to complete.
const DRAIN_TIMEOUT: Duration = Duration::from_mins(1);
/// Delay after a failed `accept`, which usually means that no file descriptor is free.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);

#[derive(Debug)]
pub(crate) struct Listener {
    socket: TcpListener,
    address: SocketAddr,
    /// The networks that may connect, besides loopback.
    networks: Vec<IpNet>,
    max_connections: usize,
}

impl Listener {
    pub(crate) fn bind(address: SocketAddr, networks: Vec<IpNet>) -> anyhow::Result<Self> {
        let socket = listen(address).with_context(|| format!("cannot listen on {address}"))?;
        Ok(Self { address: socket.local_addr()?, socket, networks, max_connections: MAX_CONNECTIONS })
    }

    pub(crate) const fn address(&self) -> SocketAddr {
        self.address
    }

    pub(crate) async fn serve(self, routes: Arc<Routes>) -> Infallible {
        let mut connections = Connections::new(self.max_connections);
        loop {
            match self.socket.accept().await {
                Ok((stream, peer)) if guard::admits_peer(peer.ip(), &self.networks) => {
                    let routes = routes.clone();
                    let slot = connections.admit().await;
                    tasks::spawn(async move {
                        tokio::select! {
                            () = serve_connection(stream, &routes, &slot) => {}
                            () = slot.evicted() => routes.count_rejection(),
                        }
                    });
                }
                Ok(_) => routes.count_rejection(),
                Err(_) => {
                    // The limit on file descriptors can be lower than the limit on connections.
                    if !connections.evict().await {
                        sleep(ACCEPT_RETRY_DELAY).await;
                    }
                }
            }
        }
    }
}

/// Connections inherit a hop limit of 1, so no response crosses a router.
fn listen(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4()? } else { TcpSocket::new_v6()? };
    let options = SockRef::from(&socket);
    if address.is_ipv4() {
        options.set_ttl_v4(1)?;
    } else {
        options.set_only_v6(true)?;
        options.set_unicast_hops_v6(1)?;
    }
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    socket.listen(BACKLOG)
}

/// Errors are not logged: they are the caller's, and any local user could fill the log with them.
async fn serve_connection(stream: TcpStream, routes: &Routes, slot: &Slot) {
    let Ok(local) = stream.set_nodelay(true).and_then(|()| stream.local_addr()) else { return };
    let service =
        service_fn(move |request| async move { Ok::<_, Infallible>(routes.respond(request, local, slot).await) });
    let clock = ClientClock::default();
    let mut builder = http1::Builder::new();
    // With vectored writes, hyper does not copy a response into a buffer that is never zeroized.
    builder.timer(clock.clone()).header_read_timeout(HEAD_TIMEOUT).max_buf_size(MAX_HEAD_BYTES).writev(true);
    let mut connection = pin!(builder.serve_connection(TokioIo::new(stream), service));
    if clock.timeout(MAX_CONNECTION_AGE, connection.as_mut()).await.is_err() {
        connection.as_mut().graceful_shutdown();
        let _closed = clock.timeout(DRAIN_TIMEOUT, connection).await;
    }
}
