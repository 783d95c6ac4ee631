//! Certificates, a test server and clients.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use axum::routing::{get, post};
use axum::{Extension, Router};
use bytes::Bytes;
use http::{Request, StatusCode, Version};
use http_body_util::{BodyExt, Empty};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use net::connect;
use net::identity::PeerIdentity;
use net::pki::{CertificateAndKey, CertificateAuthority};
use net::tls::{PeerDialer, ServerTls};
use net::{ClientOptions, ConnectionInfo, ListenerLimits, ServeHandle, serve_clients, tls};
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Notify;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_util::sync::CancellationToken;
use tower::ServiceExt;
use types::{ClusterId, NodeId};

pub(crate) const CLUSTER: ClusterId = ClusterId([7; 16]);
pub(crate) const YEAR: Duration = Duration::from_secs(365 * 86_400);
/// Timeout for an event that must happen.
pub(crate) const EVENT_TIMEOUT: Duration = Duration::from_secs(60);

/// Larger than a connection's buffers.
pub(crate) const LARGE_BYTES: usize = 32 << 20;

type Anyhow = Box<dyn std::error::Error + Send + Sync>;

/// The two CAs of a cluster.
pub(crate) struct Pki {
    pub(crate) nodes: CertificateAuthority,
    pub(crate) clients: CertificateAuthority,
}

impl Pki {
    pub(crate) fn new() -> Self {
        Self { nodes: authority("nodes"), clients: authority("clients") }
    }

    pub(crate) fn node(&self, id: u64) -> CertificateAndKey {
        self.nodes.issue_node(CLUSTER, NodeId(id), &hosts(), SystemTime::now()).unwrap()
    }

    pub(crate) fn client(&self) -> CertificateAndKey {
        self.clients.issue_client("spiffe://corp/billing", "billing", SystemTime::now()).unwrap()
    }

    pub(crate) fn peer_port(&self, id: u64) -> ServerTls {
        let own = self.node(id);
        tls::peer_server_config(self.nodes.to_pem().0, &own.certificate, &own.key, CLUSTER).unwrap()
    }

    pub(crate) fn client_port(&self) -> ServerTls {
        let own = self.clients.issue_server(&hosts(), SystemTime::now()).unwrap();
        tls::client_port_server_config(self.clients.to_pem().0, &own.certificate, &own.key).unwrap()
    }

    pub(crate) fn dialer(&self, own: &CertificateAndKey) -> PeerDialer {
        PeerDialer::new(self.nodes.to_pem().0, &own.certificate, &own.key, CLUSTER).unwrap()
    }
}

pub(crate) fn authority(name: &str) -> CertificateAuthority {
    // Old enough to have issued certificates that have since expired.
    CertificateAuthority::create(name, SystemTime::now() - 3 * YEAR).unwrap()
}

pub(crate) fn hosts() -> [String; 2] {
    ["localhost".to_owned(), "127.0.0.1".to_owned()]
}

/// Returns a client configuration that trusts `ca` and verifies host names, with an optional client certificate.
pub(crate) fn dial(ca: &CertificateAuthority, own: Option<&CertificateAndKey>) -> Arc<ClientConfig> {
    tls::client_config(ca.to_pem().0, own.map(|own| (own.certificate.as_str(), &own.key))).unwrap()
}

/// A listener and the signals that its handlers wait for.
pub(crate) struct Server {
    pub(crate) address: SocketAddr,
    pub(crate) handle: ServeHandle,
    pub(crate) shutdown: CancellationToken,
    pub(crate) retired: CancellationToken,
    pub(crate) entered: Arc<Notify>,
    pub(crate) release: Arc<Notify>,
}

pub(crate) async fn start(tls: ServerTls, limits: ListenerLimits) -> Server {
    start_with(tls, limits, ClientOptions::default()).await
}

pub(crate) async fn start_with(tls: ServerTls, limits: ListenerLimits, options: ClientOptions) -> Server {
    let entered = Arc::new(Notify::new());
    let release = Arc::new(Notify::new());
    let wait = {
        let entered = entered.clone();
        let release = release.clone();
        move || async move {
            entered.notify_one();
            release.notified().await;
            "done"
        }
    };
    let app = Router::new()
        .route("/who", get(who))
        .route("/conclave.test.v1.Echo/Who", post(who))
        .route(
            "/panic",
            get(|| async {
                if true {
                    panic!("on purpose")
                }
            }),
        )
        .route("/thread", get(thread_name))
        .route("/conclave.test.v1.Echo/Thread", post(thread_name))
        .route("/address", get(async |info: Extension<ConnectionInfo>| info.peer_addr.ip().to_string()))
        .route(
            "/conclave.test.v1.Echo/Drain",
            post(async |info: Extension<ConnectionInfo>| info.leaving.start_draining()),
        )
        .route("/conclave.test.v1.Echo/Wait", post(wait.clone()))
        .route("/large", get(|| async { vec![b'x'; LARGE_BYTES] }))
        .route("/wait", get(wait));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let shutdown = CancellationToken::new();
    let retired = options.retired.clone();
    let handle = serve_clients(listener, &tls, app, limits, shutdown.clone(), options);
    Server { address, handle, shutdown, retired, entered, release }
}

pub(crate) async fn thread_name() -> String {
    std::thread::current().name().unwrap_or_default().to_owned()
}

/// Responds with the identity in the connection's certificate.
pub(crate) async fn who(Extension(info): Extension<ConnectionInfo>) -> String {
    assert!(info.peer_addr.ip().is_loopback());
    let names = (info.peer_identity, info.client_identity);
    assert_eq!(info.leaf.is_some(), names.0.is_some() || names.1.is_some());
    match names {
        (Some(PeerIdentity { cluster, node }), None) => format!("node {node} of {cluster}"),
        (None, Some(client)) => format!("client {}", client.uri()),
        (None, None) => "nobody".to_owned(),
        (Some(_), Some(_)) => "both".to_owned(),
    }
}

pub(crate) async fn tls_stream(
    address: SocketAddr,
    config: &Arc<ClientConfig>,
) -> Result<TlsStream<TcpStream>, Anyhow> {
    tls_stream_with(address, config, vec![b"http/1.1".to_vec()]).await
}

pub(crate) async fn tls_stream_with(
    address: SocketAddr,
    config: &Arc<ClientConfig>,
    alpn: Vec<Vec<u8>>,
) -> Result<TlsStream<TcpStream>, Anyhow> {
    let mut config = (**config).clone();
    config.alpn_protocols = alpn;
    let socket = TcpStream::connect(address).await?;
    let name = ServerName::try_from("localhost").unwrap();
    Ok(timeout(EVENT_TIMEOUT, TlsConnector::from(Arc::new(config)).connect(name, socket)).await??)
}

pub(crate) type Http1 = http1::SendRequest<Empty<Bytes>>;

pub(crate) async fn http1(address: SocketAddr, config: &Arc<ClientConfig>) -> Result<Http1, Anyhow> {
    let stream = tls_stream(address, config).await?;
    let (sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
    tokio::spawn(connection);
    Ok(sender)
}

pub(crate) async fn send(sender: &mut Http1, path: &str) -> Result<String, Anyhow> {
    let request = Request::get(path).header("host", "localhost").body(Empty::new()).unwrap();
    let response = timeout(EVENT_TIMEOUT, sender.send_request(request)).await??;
    assert_eq!((response.status(), response.version()), (StatusCode::OK, Version::HTTP_11));
    Ok(String::from_utf8(response.into_body().collect().await?.to_bytes().to_vec())?)
}

pub(crate) async fn send_once(address: SocketAddr, config: &Arc<ClientConfig>) -> Result<String, Anyhow> {
    send(&mut http1(address, config).await?, "/who").await
}

pub(crate) async fn call(channel: tonic::transport::Channel) -> Result<String, Anyhow> {
    call_method(channel, "Who").await
}

pub(crate) async fn call_method(channel: tonic::transport::Channel, method: &str) -> Result<String, Anyhow> {
    let request = Request::post(format!("/conclave.test.v1.Echo/{method}")).body(tonic::body::Body::empty()).unwrap();
    let response = timeout(EVENT_TIMEOUT, channel.oneshot(request)).await??;
    assert_eq!((response.status(), response.version()), (StatusCode::OK, Version::HTTP_2));
    Ok(String::from_utf8(response.into_body().collect().await?.to_bytes().to_vec())?)
}

pub(crate) async fn call_peer(server: &Server, dialer: &PeerDialer, expected: u64) -> Result<String, Anyhow> {
    let config = dialer.config_for(NodeId(expected)).unwrap();
    call(connect::peer_channel(&server.address.to_string(), config, Arc::new(())).unwrap()).await
}

/// Formats an error with its source chain.
pub(crate) fn causes(error: &Anyhow) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(error) = cause {
        text = format!("{text}: {error}");
        cause = error.source();
    }
    text
}

/// Waits until `holds` returns true, yielding to the server's tasks.
pub(crate) async fn eventually(holds: impl Fn() -> bool) {
    let wait = async {
        while !holds() {
            tokio::task::yield_now().await;
        }
    };
    timeout(EVENT_TIMEOUT, wait).await.expect("timed out waiting for the condition");
}
