//! Opens connections to a server outside the cluster: directly or through a proxy, and within the egress rules.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};

use http::Uri;
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use super::error::FetchError;
use super::origin::Origin;
use super::proxy::{Proxies, Proxy, tunnel_target};
use super::trust::ClientTls;

/// Decides whether a connection to a host's resolved address is allowed. The connection goes to an address that was
/// checked, without a second lookup.
pub type EgressFilter = Arc<dyn Fn(&str, SocketAddr) -> bool + Send + Sync>;

/// A socket, possibly wrapped in TLS or a tunnel.
pub trait Stream: AsyncRead + AsyncWrite + Unpin + Send {}

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Stream for S {}

/// How a server may be reached. The default is directly, at any address.
#[derive(Clone, Default)]
pub struct Route {
    pub proxies: Proxies,
    /// Applies to the server, even if a proxy makes the connection.
    pub egress: Option<EgressFilter>,
    /// Timeout for TCP, a tunnel and TLS together. It does not include resolving the server's name.
    pub connect_timeout: Option<Duration>,
}

impl Route {
    /// Returns the route from a node to an identity provider, a webhook, an audit sink or a rotator, with the proxy
    /// settings of this process. See [`Proxies::remote_https_only`].
    pub fn for_service(egress: Option<EgressFilter>) -> Self {
        Self { proxies: Proxies::from_env().remote_https_only(), egress, connect_timeout: None }
    }

    /// Returns whether the rules allow a connection to an HTTPS server. Does not connect.
    pub async fn may_reach(&self, host: &str, port: u16) -> bool {
        let server = Origin { host: host.to_owned(), port, is_tls: true };
        let has_proxy = format!("https://{server}")
            .parse()
            .is_ok_and(|url| matches!(self.proxies.select(&url, &server), Ok(Some(_))));
        if has_proxy {
            return tunnel_target(&server, self).await.is_ok();
        }
        server.resolve().await.is_ok_and(|found| found.into_iter().any(|address| self.allows(host, address)))
    }

    pub(super) fn allows(&self, host: &str, address: SocketAddr) -> bool {
        self.egress.as_ref().is_none_or(|allows| allows(host, address))
    }
}

impl fmt::Debug for Route {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Route").field("proxies", &self.proxies).finish_non_exhaustive()
    }
}

/// Connects to one server.
#[derive(Debug)]
pub struct Connector {
    pub(super) origin: Origin,
    pub(super) proxy: Option<Proxy>,
    tls: Option<(Arc<ClientConfig>, ServerName<'static>)>,
    route: Route,
}

impl Connector {
    /// Prepares connections to the server in `url`, over TLS unless the scheme is `http`.
    ///
    /// # Errors
    /// Fails if the URL, the TLS settings or the proxy settings are invalid.
    pub fn new(url: &Uri, tls: ClientTls<'_>, route: Route) -> Result<Self, FetchError> {
        let origin = Origin::of(url)?;
        let configure = || {
            let mut config = Arc::unwrap_or_clone(tls.trust.client_config(tls.identity)?);
            config.alpn_protocols = vec![tls.protocol.to_vec()];
            Ok::<_, FetchError>((Arc::new(config), server_name(tls.server_name.unwrap_or(&origin.host))?))
        };
        let tls = origin.is_tls.then(configure).transpose()?;
        Ok(Self { proxy: route.proxies.select(url, &origin)?, origin, tls, route })
    }

    pub async fn connect(&self) -> Result<Box<dyn Stream>, FetchError> {
        match &self.proxy {
            None => self.connect_directly().await,
            Some(proxy) => self.connect_through(proxy).await,
        }
    }

    async fn connect_directly(&self) -> Result<Box<dyn Stream>, FetchError> {
        let mut addresses = self.origin.resolve().await.map_err(FetchError::Connection)?;
        addresses.retain(|address| self.route.allows(&self.origin.host, *address));
        if addresses.is_empty() {
            return Err(FetchError::Forbidden);
        }
        self.secure(async { Ok(Box::new(dial::connect(&addresses).await?) as Box<dyn Stream>) }).await
    }

    async fn connect_through(&self, proxy: &Proxy) -> Result<Box<dyn Stream>, FetchError> {
        let target = tunnel_target(&self.origin, &self.route).await?;
        self.secure(Box::pin(proxy.connect(&target))).await
    }

    /// Waits for a socket and starts TLS on it, within the connection timeout.
    async fn secure(
        &self,
        socket: impl Future<Output = io::Result<Box<dyn Stream>>>,
    ) -> Result<Box<dyn Stream>, FetchError> {
        let connect = Box::pin(async {
            let socket = socket.await?;
            let Some((config, name)) = self.tls.clone() else { return Ok(socket) };
            io::Result::<Box<dyn Stream>>::Ok(Box::new(TlsConnector::from(config).connect(name, socket).await?))
        });
        let connected = match self.route.connect_timeout {
            Some(limit) => timeout(limit, connect).await.unwrap_or_else(|elapsed| Err(elapsed.into())),
            None => connect.await,
        };
        connected.map_err(FetchError::Connection)
    }
}

/// Opens a direct TLS connection for a protocol other than HTTP.
pub async fn connect_tls(host: &str, port: u16, tls: Arc<ClientConfig>) -> Result<TlsStream<TcpStream>, FetchError> {
    let name = server_name(host)?;
    let connect = async {
        let socket = dial::connect(&dial::EXTERNAL.resolve(host, port).await?).await?;
        TlsConnector::from(tls).connect(name, socket).await
    };
    connect.await.map_err(FetchError::Connection)
}

fn server_name(host: &str) -> Result<ServerName<'static>, FetchError> {
    ServerName::try_from(host.to_owned()).map_err(|_| FetchError::Address)
}
