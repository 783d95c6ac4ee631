//! Tests both ports over real sockets and TLS: which clients are accepted, and that every wait has a timeout.
#![allow(clippy::unwrap_used)] // Panicking is how a test fails.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant, SystemTime};

use axum::routing::{get, post};
use axum::{Extension, Router};
use bytes::Bytes;
use http::{Request, StatusCode, Version};
use http_body_util::{BodyExt, Empty};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use net::identity::{ClientIdentity, PeerIdentity};
use net::peer_handshake::{
    ClientExchange, EXCHANGE_MESSAGE_BYTES, ExchangeFuture, PeerAuthentication, PeerLink, ServerExchange,
};
use net::pki::{CertificateAndKey, CertificateAuthority};
use net::tls::{self, PeerDialer, Pins, ServerTls};
use net::{ConnectionInfo, ListenerLimits, Overflow, ServeHandle, connect, serve, serve_peers, serve_until_retired};
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Notify;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_util::sync::CancellationToken;
use tower::ServiceExt;
use types::{ClusterId, NodeId};

const CLUSTER: ClusterId = ClusterId([7; 16]);
const YEAR: Duration = Duration::from_secs(365 * 86_400);
/// Timeout for an event that must happen.
const EVENT_TIMEOUT: Duration = Duration::from_secs(60);

/// Larger than a connection's buffers.
const LARGE_BYTES: usize = 32 << 20;

type Anyhow = Box<dyn std::error::Error + Send + Sync>;

/// The two CAs of a cluster.
struct Pki {
    nodes: CertificateAuthority,
    clients: CertificateAuthority,
}

impl Pki {
    fn new() -> Self {
        Self { nodes: authority("nodes"), clients: authority("clients") }
    }

    fn node(&self, id: u64) -> CertificateAndKey {
        self.nodes.issue_node(CLUSTER, NodeId(id), &hosts(), SystemTime::now()).unwrap()
    }

    fn client(&self) -> CertificateAndKey {
        self.clients.issue_client("spiffe://corp/billing", "billing", SystemTime::now()).unwrap()
    }

    fn peer_port(&self, id: u64) -> ServerTls {
        let own = self.node(id);
        tls::peer_server_config(self.nodes.to_pem().0, &own.certificate, &own.key, CLUSTER).unwrap()
    }

    fn client_port(&self) -> ServerTls {
        let own = self.clients.issue_server(&hosts(), SystemTime::now()).unwrap();
        tls::client_port_server_config(self.clients.to_pem().0, &own.certificate, &own.key).unwrap()
    }

    fn dialer(&self, own: &CertificateAndKey) -> PeerDialer {
        PeerDialer::new(self.nodes.to_pem().0, &own.certificate, &own.key, CLUSTER).unwrap()
    }
}

fn authority(name: &str) -> CertificateAuthority {
    // Old enough to have issued certificates that have since expired.
    CertificateAuthority::create(name, SystemTime::now() - 3 * YEAR).unwrap()
}

fn hosts() -> [String; 2] {
    ["localhost".to_owned(), "127.0.0.1".to_owned()]
}

/// Returns a client configuration that trusts `ca` and verifies host names, with an optional client certificate.
fn dial(ca: &CertificateAuthority, own: Option<&CertificateAndKey>) -> Arc<ClientConfig> {
    tls::client_config(ca.to_pem().0, own.map(|own| (own.certificate.as_str(), &own.key))).unwrap()
}

/// A listener and the signals that its handlers wait for.
struct Server {
    address: SocketAddr,
    handle: ServeHandle,
    shutdown: CancellationToken,
    retired: CancellationToken,
    entered: Arc<Notify>,
    release: Arc<Notify>,
}

async fn start(tls: ServerTls, limits: ListenerLimits) -> Server {
    start_with_overflow(tls, limits, None).await
}

async fn start_with_overflow(tls: ServerTls, limits: ListenerLimits, overflow: Option<Overflow>) -> Server {
    let (entered, release) = (Arc::new(Notify::new()), Arc::new(Notify::new()));
    let wait = {
        let (entered, release) = (entered.clone(), release.clone());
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
        .route("/large", get(|| async { vec![b'x'; LARGE_BYTES] }))
        .route("/wait", get(wait));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let [shutdown, retired] = [(), ()].map(|()| CancellationToken::new());
    let handle = serve_until_retired(listener, &tls, app, limits, shutdown.clone(), retired.clone(), overflow);
    Server { address, handle, shutdown, retired, entered, release }
}

async fn thread_name() -> String {
    std::thread::current().name().unwrap_or_default().to_owned()
}

/// Responds with the identity in the connection's certificate.
async fn who(Extension(info): Extension<ConnectionInfo>) -> String {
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

async fn tls_stream(address: SocketAddr, config: &Arc<ClientConfig>) -> Result<TlsStream<TcpStream>, Anyhow> {
    tls_stream_with(address, config, vec![b"http/1.1".to_vec()]).await
}

async fn tls_stream_with(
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

type Http1 = http1::SendRequest<Empty<Bytes>>;

async fn http1(address: SocketAddr, config: &Arc<ClientConfig>) -> Result<Http1, Anyhow> {
    let stream = tls_stream(address, config).await?;
    let (sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
    tokio::spawn(connection);
    Ok(sender)
}

async fn send(sender: &mut Http1, path: &str) -> Result<String, Anyhow> {
    let request = Request::get(path).header("host", "localhost").body(Empty::new()).unwrap();
    let response = timeout(EVENT_TIMEOUT, sender.send_request(request)).await??;
    assert_eq!((response.status(), response.version()), (StatusCode::OK, Version::HTTP_11));
    Ok(String::from_utf8(response.into_body().collect().await?.to_bytes().to_vec())?)
}

async fn send_once(address: SocketAddr, config: &Arc<ClientConfig>) -> Result<String, Anyhow> {
    send(&mut http1(address, config).await?, "/who").await
}

async fn call(channel: tonic::transport::Channel) -> Result<String, Anyhow> {
    call_method(channel, "Who").await
}

async fn call_method(channel: tonic::transport::Channel, method: &str) -> Result<String, Anyhow> {
    let request = Request::post(format!("/conclave.test.v1.Echo/{method}")).body(tonic::body::Body::empty()).unwrap();
    let response = timeout(EVENT_TIMEOUT, channel.oneshot(request)).await??;
    assert_eq!((response.status(), response.version()), (StatusCode::OK, Version::HTTP_2));
    Ok(String::from_utf8(response.into_body().collect().await?.to_bytes().to_vec())?)
}

async fn call_peer(server: &Server, dialer: &PeerDialer, expected: u64) -> Result<String, Anyhow> {
    let config = dialer.config_for(NodeId(expected)).unwrap();
    call(connect::peer_channel(&server.address.to_string(), config, Arc::new(())).unwrap()).await
}

/// Formats an error with its source chain.
fn causes(error: &Anyhow) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(error) = cause {
        text = format!("{text}: {error}");
        cause = error.source();
    }
    text
}

/// Waits until `holds` returns true, yielding to the server's tasks.
async fn eventually(holds: impl Fn() -> bool) {
    let wait = async {
        while !holds() {
            tokio::task::yield_now().await;
        }
    };
    timeout(EVENT_TIMEOUT, wait).await.expect("timed out waiting for the condition");
}

#[tokio::test]
async fn peer_is_identified_by_certificate() {
    let pki = Pki::new();
    let server = start(pki.peer_port(1), ListenerLimits::peer()).await;
    let said = call_peer(&server, &pki.dialer(&pki.node(2)), 1).await.unwrap();
    assert_eq!(said, "node 2 of 07070707-0707-0707-0707-070707070707");
}

#[tokio::test]
async fn dialer_ignores_peer_host_name() {
    let pki = Pki::new();
    let own = pki.nodes.issue_node(CLUSTER, NodeId(1), &["elsewhere.example".to_owned()], SystemTime::now()).unwrap();
    let tls = tls::peer_server_config(pki.nodes.to_pem().0, &own.certificate, &own.key, CLUSTER).unwrap();
    let server = start(tls, ListenerLimits::peer()).await;
    call_peer(&server, &pki.dialer(&pki.node(2)), 1).await.unwrap();
}

#[tokio::test]
async fn dialer_rejects_unexpected_node() {
    let pki = Pki::new();
    let server = start(pki.peer_port(1), ListenerLimits::peer()).await;
    let error = call_peer(&server, &pki.dialer(&pki.node(2)), 3).await.unwrap_err();
    assert!(causes(&error).contains("OtherNode"), "{}", causes(&error));
}

#[tokio::test]
async fn dialer_rejects_other_cluster_or_ca() {
    let pki = Pki::new();
    let own = pki.node(2);
    let other = ClusterId([8; 16]);
    let issued = pki.nodes.issue_node(other, NodeId(1), &hosts(), SystemTime::now()).unwrap();
    let tls = tls::peer_server_config(pki.nodes.to_pem().0, &issued.certificate, &issued.key, other).unwrap();
    let server = start(tls, ListenerLimits::peer()).await;
    let error = call_peer(&server, &pki.dialer(&own), 1).await.unwrap_err();
    assert!(causes(&error).contains("OtherCluster"), "{}", causes(&error));

    let foreign_pki = Pki::new();
    let server = start(foreign_pki.peer_port(1), ListenerLimits::peer()).await;
    let error = call_peer(&server, &pki.dialer(&own), 1).await.unwrap_err();
    assert!(causes(&error).contains("invalid peer certificate"), "{}", causes(&error));
}

#[tokio::test]
async fn dialer_rejects_expired_node() {
    let pki = Pki::new();
    let old = pki.nodes.issue_node(CLUSTER, NodeId(1), &hosts(), SystemTime::now() - 2 * YEAR).unwrap();
    let tls = tls::peer_server_config(pki.nodes.to_pem().0, &old.certificate, &old.key, CLUSTER).unwrap();
    let server = start(tls, ListenerLimits::peer()).await;
    let error = call_peer(&server, &pki.dialer(&pki.node(2)), 1).await.unwrap_err();
    assert!(causes(&error).contains("expired"), "{}", causes(&error));
}

#[tokio::test]
async fn pinned_key_allows_expired_peer_certificate() {
    let pki = Pki::new();
    let ended = |id| {
        let issued = pki.nodes.issue_node(CLUSTER, NodeId(id), &[], SystemTime::now() - 2 * YEAR).unwrap();
        pki.dialer(&issued)
    };
    let (one, two, thief) = (ended(1), ended(2), ended(2));
    let pins: Pins = [(1, &one), (2, &two)].map(|(id, node)| (NodeId(id), vec![node.own_key().unwrap()])).into();
    let ca = pki.nodes.to_pem().0;
    let server = start(one.server().unwrap(), ListenerLimits::peer()).await;
    for caller in [&two, &thief] {
        caller.trust(ca, pins.clone()).unwrap();
        call_peer(&server, caller, 1).await.unwrap_err();
    }
    one.trust(ca, pins.clone()).unwrap();
    assert!(call_peer(&server, &two, 1).await.unwrap().starts_with("node 2 of "));
    call_peer(&server, &thief, 1).await.expect_err("another key");
    // A pin overrides only the validity period.
    two.trust(Pki::new().nodes.to_pem().0, pins).unwrap();
    call_peer(&server, &two, 1).await.expect_err("another authority");
}

#[tokio::test]
async fn peers_switch_to_new_ca_and_certificates() {
    let (old, new) = (Pki::new(), Pki::new());
    let (one, two) = (old.dialer(&old.node(1)), old.dialer(&old.node(2)));
    let server = start(one.server().unwrap(), ListenerLimits::peer()).await;
    let config = two.config_for(NodeId(1)).unwrap();
    let channel = || connect::peer_channel(&server.address.to_string(), config.clone(), Arc::new(())).unwrap();
    let before = channel();
    call(before.clone()).await.unwrap();
    for (id, node) in [(1, &one), (2, &two)] {
        let renewed = new.node(id);
        node.renew(&renewed.certificate, &renewed.key).unwrap();
        node.trust(new.nodes.to_pem().0, Pins::new()).unwrap();
        let other = new.node(3);
        assert!(node.renew(&other.certificate, &other.key).is_err(), "another node");
    }
    // The open connection survives, and a new one uses the current certificates.
    call(before).await.unwrap();
    call(channel()).await.unwrap();
    call_peer(&server, &old.dialer(&old.node(2)), 1).await.unwrap_err();
}

#[tokio::test]
async fn client_port_renewal_disconnects_distrusted_clients() {
    let (old, new) = (Pki::new(), Pki::new());
    let tls = old.client_port();
    let server = start(tls.clone(), ListenerLimits::client()).await;
    let mut anonymous = http1(server.address, &dial(&old.clients, None)).await.unwrap();
    let mut known = http1(server.address, &dial(&old.clients, Some(&old.client()))).await.unwrap();
    for client in [&mut anonymous, &mut known] {
        send(client, "/who").await.unwrap();
    }
    tls.renew(&new.client_port());
    eventually(|| known.is_closed()).await;
    assert_eq!(send(&mut anonymous, "/who").await.unwrap(), "nobody");
    send_once(server.address, &dial(&old.clients, None)).await.unwrap_err();
    let renewed = dial(&new.clients, Some(&new.client()));
    assert_eq!(send_once(server.address, &renewed).await.unwrap(), "client spiffe://corp/billing");
}

#[tokio::test]
async fn peer_port_accepts_only_cluster_nodes() {
    let pki = Pki::new();
    let server = start(pki.peer_port(1), ListenerLimits::peer()).await;
    let stats = server.handle.stats().clone();

    let now = SystemTime::now();
    let nodes = &pki.nodes;
    let rejected = [
        ("no certificate", None),
        ("a client", Some(pki.client())),
        ("a node of another authority", Some(Pki::new().node(2))),
        ("a node of another cluster", Some(nodes.issue_node(ClusterId([8; 16]), NodeId(2), &[], now).unwrap())),
        ("a client signed by the node CA", Some(nodes.issue_client("spiffe://corp/x", "x", now).unwrap())),
        ("a server signed by the node CA", Some(nodes.issue_server(&hosts(), now).unwrap())),
        ("an expired node", Some(nodes.issue_node(CLUSTER, NodeId(2), &[], now - 2 * YEAR).unwrap())),
        ("a node of next year", Some(nodes.issue_node(CLUSTER, NodeId(2), &[], now + YEAR).unwrap())),
    ];
    for (count, (what, certificate)) in (1..).zip(&rejected) {
        let mut config = (*dial(nodes, certificate.as_ref())).clone();
        config.alpn_protocols = vec![b"h2".to_vec()];
        let channel = connect::client_channel(&format!("localhost:{}", server.address.port()), Arc::new(config));
        call(channel.unwrap()).await.expect_err(what);
        eventually(|| stats.failed_handshakes() >= count).await;
    }
    // The same client succeeds with a node certificate, so the certificate caused the rejection.
    let channel = connect::client_channel(&server.address.to_string(), dial(nodes, Some(&pki.node(2)))).unwrap();
    assert_eq!(call(channel).await.unwrap(), "node 2 of 07070707-0707-0707-0707-070707070707");
}

#[tokio::test]
async fn client_without_certificate_is_anonymous() {
    let pki = Pki::new();
    let server = start(pki.client_port(), ListenerLimits::client()).await;
    let config = dial(&pki.clients, None);
    assert_eq!(send_once(server.address, &config).await.unwrap(), "nobody");
    // A second connection resumes the first one's session.
    assert_eq!(send_once(server.address, &config).await.unwrap(), "nobody");
}

#[tokio::test]
async fn client_is_identified_on_http1_and_http2() {
    let pki = Pki::new();
    let server = start(pki.client_port(), ListenerLimits::client()).await;
    let account = "123456789012".parse().unwrap();
    let root = ClientIdentity::root(CLUSTER, account);
    let own = pki.clients.issue_client(root.uri(), "root", SystemTime::now()).unwrap();
    let config = dial(&pki.clients, Some(&own));
    let expected = format!("client conclave://{CLUSTER}/account/123456789012/root");
    assert_eq!(send_once(server.address, &config).await.unwrap(), expected);
    assert_eq!(send_once(server.address, &config).await.unwrap(), expected);
    let channel = connect::client_channel(&format!("localhost:{}", server.address.port()), config).unwrap();
    assert_eq!(call(channel.clone()).await.unwrap(), expected);
    assert_eq!(call(channel).await.unwrap(), expected);
}

#[tokio::test]
async fn client_port_rejects_non_client_certificates() {
    let pki = Pki::new();
    let server = start(pki.client_port(), ListenerLimits::client()).await;
    let stats = server.handle.stats().clone();
    let now = SystemTime::now();
    let clients = &pki.clients;
    let rejected = [
        ("a node", pki.node(2)),
        ("a client of another authority", Pki::new().client()),
        ("a server", clients.issue_server(&hosts(), now).unwrap()),
    ];
    for (count, (what, certificate)) in (1..).zip(&rejected) {
        send_once(server.address, &dial(clients, Some(certificate))).await.expect_err(what);
        eventually(|| stats.failed_handshakes() >= count).await;
    }
    assert_eq!((stats.failed_handshakes(), stats.refused_certificates()), (3, 0));
    assert_eq!(
        send_once(server.address, &dial(clients, Some(&pki.client()))).await.unwrap(),
        "client spiffe://corp/billing"
    );
}

#[tokio::test]
async fn cross_signed_ca_is_trusted_for_servers_only() {
    let (pki, now) = (Pki::new(), SystemTime::now());
    let servers = authority("servers").cross_signed_by(&pki.clients, now).unwrap();
    let own = servers.issue_server(&hosts(), now).unwrap();
    let tls = tls::client_port_server_config(pki.clients.to_pem().0, &own.certificate, &own.key).unwrap();
    let server = start(tls, ListenerLimits::client()).await;
    assert_eq!(send_once(server.address, &dial(&pki.clients, None)).await.unwrap(), "nobody");
    let forged = servers.issue_client("spiffe://corp/billing", "billing", now).unwrap();
    send_once(server.address, &dial(&pki.clients, Some(&forged))).await.unwrap_err();
    eventually(|| server.handle.stats().failed_handshakes() == 1).await;
}

#[tokio::test]
async fn unusable_certificate_gets_reason_and_disconnect() {
    let pki = Pki::new();
    let server = start(pki.client_port(), ListenerLimits::client()).await;
    let (clients, now) = (&pki.clients, SystemTime::now());
    for (certificate, why) in [
        (
            clients.issue_client("spiffe://corp/x", "x", now - 2 * YEAR).unwrap(),
            "spiffe://corp/x cannot be used: it expired",
        ),
        (clients.issue_client("spiffe://corp/x", "x", now + YEAR / 2).unwrap(), "it is not valid before"),
        (clients.issue_node(CLUSTER, NodeId(2), &[], now).unwrap(), "expected a client certificate, but found a node"),
    ] {
        let config = dial(clients, Some(&certificate));
        let mut sender = http1(server.address, &config).await.unwrap();
        let request = Request::get("/who").header("host", "localhost").body(Empty::new()).unwrap();
        let response = timeout(EVENT_TIMEOUT, sender.send_request(request)).await.unwrap().unwrap();
        assert_eq!(response.status(), StatusCode::UNAUTHORIZED);
        let text = response.into_body().collect().await.unwrap().to_bytes();
        assert!(str::from_utf8(&text).unwrap().contains(why), "{text:?}");
        // The connection closes so that the client can present a renewed certificate.
        eventually(|| sender.is_closed()).await;

        let channel = connect::client_channel(&format!("localhost:{}", server.address.port()), config).unwrap();
        let call = Request::post("/conclave.test.v1.Echo/Who").header("content-type", "application/grpc");
        let answer = timeout(EVENT_TIMEOUT, channel.oneshot(call.body(tonic::body::Body::empty()).unwrap())).await;
        let status = tonic::Status::from_header_map(answer.unwrap().unwrap().headers()).unwrap();
        assert!(status.code() == tonic::Code::Unauthenticated && status.message().contains(why), "{status:?}");
    }
    let stats = server.handle.stats();
    assert_eq!((stats.failed_handshakes(), stats.refused_certificates()), (0, 6));
}

#[tokio::test]
async fn client_rejects_wrong_server_name_or_ca() {
    let pki = Pki::new();
    let server = start(pki.client_port(), ListenerLimits::client()).await;
    send_once(server.address, &dial(&Pki::new().clients, None)).await.unwrap_err();

    let own = pki.clients.issue_server(&["elsewhere.example".to_owned()], SystemTime::now()).unwrap();
    let tls = tls::client_port_server_config(pki.clients.to_pem().0, &own.certificate, &own.key).unwrap();
    let server = start(tls, ListenerLimits::client()).await;
    send_once(server.address, &dial(&pki.clients, None)).await.unwrap_err();
}

#[tokio::test]
async fn only_client_port_accepts_tls_1_2() {
    let pki = Pki::new();
    let own = pki.node(2);
    let old = |config: Arc<ClientConfig>, ca: &CertificateAuthority, own: Option<&CertificateAndKey>| {
        let provider = config.crypto_provider().clone();
        let mut roots = rustls::RootCertStore::empty();
        let pem = |text: &str| rustls::pki_types::pem::PemObject::from_pem_slice(text.as_bytes()).unwrap();
        roots.add(pem(ca.to_pem().0)).unwrap();
        let builder = ClientConfig::builder_with_provider(provider)
            .with_protocol_versions(&[&rustls::version::TLS12])
            .unwrap()
            .with_root_certificates(roots);
        Arc::new(match own {
            Some(own) => {
                let key = rustls::pki_types::pem::PemObject::from_pem_slice(own.key.expose_secret().as_bytes());
                builder.with_client_auth_cert(vec![pem(&own.certificate)], key.unwrap()).unwrap()
            }
            None => builder.with_no_client_auth(),
        })
    };
    let client_port = start(pki.client_port(), ListenerLimits::client()).await;
    let config = old(dial(&pki.clients, None), &pki.clients, None);
    assert_eq!(send_once(client_port.address, &config).await.unwrap(), "nobody");

    let peer_port = start(pki.peer_port(1), ListenerLimits::peer()).await;
    let config = old(dial(&pki.nodes, None), &pki.nodes, Some(&own));
    let error = send_once(peer_port.address, &config).await.unwrap_err();
    assert!(causes(&error).contains("ProtocolVersion"), "{}", causes(&error));
}

#[tokio::test]
async fn peers_are_verified_on_each_connection() {
    async fn second_handshake(server: &Server, config: &Arc<ClientConfig>) -> rustls::HandshakeKind {
        let mut kind = None;
        for _ in 0..2 {
            let stream = tls_stream_with(server.address, config, Vec::new()).await.unwrap();
            kind = stream.get_ref().1.handshake_kind();
            // Any session tickets arrive before the response.
            let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await.unwrap();
            tokio::spawn(connection);
            send(&mut sender, "/who").await.unwrap();
        }
        kind.unwrap()
    }
    let pki = Pki::new();
    let client_port = start(pki.client_port(), ListenerLimits::client()).await;
    let kind = second_handshake(&client_port, &dial(&pki.clients, Some(&pki.client()))).await;
    assert_eq!(kind, rustls::HandshakeKind::Resumed);

    // The handshake is a full one even if the client attempts resumption.
    let peer_port = start(pki.peer_port(1), ListenerLimits::peer()).await;
    let kind = second_handshake(&peer_port, &dial(&pki.nodes, Some(&pki.node(2)))).await;
    assert_ne!(kind, rustls::HandshakeKind::Resumed);
}

#[tokio::test]
async fn connections_over_limit_are_dropped() {
    const BOUND: usize = 10;
    let pki = Pki::new();
    let limits = ListenerLimits { connections: BOUND, source_share_percent: 100, ..ListenerLimits::client() };
    let server = start(pki.client_port(), limits).await;
    let stats = server.handle.stats().clone();
    let config = dial(&pki.clients, None);

    let mut held = Vec::new();
    for _ in 0..BOUND {
        let mut sender = http1(server.address, &config).await.unwrap();
        send(&mut sender, "/who").await.unwrap();
        held.push(sender);
    }
    assert_eq!((stats.connections(), stats.refused()), (BOUND, 0));

    for _ in 0..50 {
        let mut socket = TcpStream::connect(server.address).await.unwrap();
        // The connection is closed or reset, not served or held open.
        let read = timeout(EVENT_TIMEOUT, socket.read(&mut [0; 1])).await.expect("it was kept open");
        assert!(matches!(read, Ok(0) | Err(_)));
    }
    assert_eq!((stats.connections(), stats.refused()), (BOUND, 50));

    held.pop();
    eventually(|| stats.connections() < BOUND).await;
    assert_eq!(send_once(server.address, &config).await.unwrap(), "nobody");
    for sender in &mut held {
        assert_eq!(send(sender, "/who").await.unwrap(), "nobody");
    }
}

#[cfg(target_os = "linux")] // Other systems have only one loopback address.
#[tokio::test]
async fn one_source_cannot_exhaust_connections() {
    const BOUND: usize = 10;
    let pki = Pki::new();
    let limits = ListenerLimits { connections: BOUND, handshake_timeout: EVENT_TIMEOUT, ..ListenerLimits::client() };
    let server = start(pki.client_port(), limits).await;
    let mut idle = Vec::new();
    for _ in 0..2 * BOUND {
        let socket = tokio::net::TcpSocket::new_v4().unwrap();
        socket.bind("127.0.0.2:0".parse().unwrap()).unwrap();
        idle.push(socket.connect(server.address).await.unwrap());
    }
    let stats = server.handle.stats();
    eventually(|| stats.refused() == 11).await;
    assert_eq!(send_once(server.address, &dial(&pki.clients, None)).await.unwrap(), "nobody");
}

#[tokio::test]
async fn silent_or_stalled_client_is_disconnected() {
    let pki = Pki::new();
    let brief = Duration::from_millis(150);
    // Keep the two timeouts far apart, so that they can be distinguished on a slow machine.
    let idle_timeout = 8 * brief;
    let limits =
        ListenerLimits { header_timeout: brief, idle_timeout, drain_timeout: brief, ..ListenerLimits::client() };
    let server = start(pki.client_port(), limits).await;
    let stats = server.handle.stats().clone();
    let config = dial(&pki.clients, None);

    let silences: [&[u8]; 6] =
        [b"", b"G", b"GET /who HTTP/1.1\r\nhost: local", b"PRI * HT", b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", b"\r\n"];
    for half in silences {
        let mut stream = tls_stream(server.address, &config).await.unwrap();
        stream.write_all(half).await.unwrap();
        let mut said = Vec::new();
        let ended = timeout(EVENT_TIMEOUT, stream.read_to_end(&mut said)).await;
        assert!(ended.is_ok(), "kept open after {:?}", String::from_utf8_lossy(half));
        assert!(!String::from_utf8_lossy(&said).contains("nobody"));
        eventually(|| stats.connections() == 0).await;
    }

    // The idle timeout between requests is longer, but finite. Give a slow machine enough time for the first request.
    let limits =
        ListenerLimits { header_timeout: 10 * brief, idle_timeout, drain_timeout: brief, ..ListenerLimits::client() };
    let server = start(pki.client_port(), limits).await;
    let mut stream = tls_stream(server.address, &config).await.unwrap();
    let asked = Instant::now();
    stream.write_all(b"GET /who HTTP/1.1\r\nhost: localhost\r\n\r\n").await.unwrap();
    let mut said = Vec::new();
    // hyper sends no TLS close_notify when it times out a client, which rustls reports as an error.
    let _ = timeout(EVENT_TIMEOUT, stream.read_to_end(&mut said)).await.expect("it was kept open");
    assert!(String::from_utf8_lossy(&said).ends_with("nobody"));
    assert!(asked.elapsed() >= idle_timeout, "closed after {:?}", asked.elapsed());
}

#[tokio::test]
async fn slow_reader_is_disconnected_and_budget_freed() {
    let pki = Pki::new();
    let limits = ListenerLimits {
        unsent_bytes: LARGE_BYTES + (1 << 20),
        source_share_percent: 100,
        // The other clients send their requests within this time.
        send_timeout: Duration::from_secs(3),
        ..ListenerLimits::client()
    };
    let server = start(pki.client_port(), limits).await;
    let config = dial(&pki.clients, None);
    let mut unread = tls_stream(server.address, &config).await.unwrap();
    unread.write_all(b"GET /large HTTP/1.1\r\nhost: localhost\r\n\r\n").await.unwrap();
    // The budget fits one large response. While it is unread, other large responses fail and small ones succeed.
    let mut first = [0; 1];
    unread.read_exact(&mut first).await.unwrap();
    assert_eq!(send_once(server.address, &config).await.unwrap(), "nobody");
    let mut other = http1(server.address, &config).await.unwrap();
    assert!(send(&mut other, "/large").await.is_err());
    timeout(EVENT_TIMEOUT, eventually(|| server.handle.stats().connections() == 0)).await.unwrap();
    let mut other = http1(server.address, &config).await.unwrap();
    assert_eq!(send(&mut other, "/large").await.unwrap().len(), LARGE_BYTES);
}

#[tokio::test]
async fn handshake_timeout_disconnects_client() {
    let pki = Pki::new();
    let limits = ListenerLimits { handshake_timeout: Duration::from_millis(100), ..ListenerLimits::client() };
    let server = start(pki.client_port(), limits).await;
    let mut socket = TcpStream::connect(server.address).await.unwrap();
    let read = timeout(EVENT_TIMEOUT, socket.read(&mut [0; 1])).await.unwrap();
    assert!(matches!(read, Ok(0) | Err(_)));
    eventually(|| server.handle.stats().failed_handshakes() == 1).await;
}

#[tokio::test]
async fn oversized_headers_are_rejected() {
    let pki = Pki::new();
    let server = start(pki.client_port(), ListenerLimits::client()).await;
    let config = dial(&pki.clients, None);
    let request = |version| {
        let builder = Request::post("/conclave.test.v1.Echo/Who").version(version);
        builder.header("host", "localhost").header("x-long", "x".repeat(types::limits::REQUEST_HEADER_BYTES))
    };
    let mut sender = http1(server.address, &config).await.unwrap();
    let response = sender.send_request(request(Version::HTTP_11).body(Empty::new()).unwrap()).await.unwrap();
    assert_eq!(response.status(), StatusCode::REQUEST_HEADER_FIELDS_TOO_LARGE);

    let channel = connect::client_channel(&format!("localhost:{}", server.address.port()), config).unwrap();
    let request = request(Version::HTTP_2).body(tonic::body::Body::empty()).unwrap();
    let served = timeout(EVENT_TIMEOUT, channel.oneshot(request)).await.unwrap();
    assert!(served.map_or(true, |response| response.status() == StatusCode::REQUEST_HEADER_FIELDS_TOO_LARGE));
}

/// Sends a whole request before reading anything, as many clients do, and returns the response.
async fn send_whole(server: SocketAddr, config: &ClientConfig, head: &str, rest: usize) -> String {
    let socket = TcpStream::connect(server).await.unwrap();
    let name = ServerName::try_from("localhost").unwrap();
    let mut stream = TlsConnector::from(Arc::new(config.clone())).connect(name, socket).await.unwrap();
    stream.write_all(head.as_bytes()).await.unwrap();
    let piece = vec![b'x'; 64 << 10];
    for _ in 0..rest / piece.len() {
        stream.write_all(&piece).await.unwrap();
    }
    let mut response = vec![0; 64];
    let length = timeout(EVENT_TIMEOUT, stream.read(&mut response)).await.unwrap().unwrap();
    String::from_utf8_lossy(&response[..length]).into_owned()
}

#[tokio::test]
async fn oversized_request_still_gets_response() {
    let pki = Pki::new();
    let server = start(pki.client_port(), ListenerLimits::client()).await;
    let config = dial(&pki.clients, None);
    let headers = "POST /who HTTP/1.1\r\nhost: localhost\r\nx-long: ";
    let response = send_whole(server.address, &config, headers, LARGE_BYTES).await;
    assert!(response.starts_with("HTTP/1.1 431 "), "{response}");
    // The server neither reads this body nor waits for it to finish.
    let body = format!("GET /who HTTP/1.1\r\nhost: localhost\r\ncontent-length: {}\r\n\r\n", 2 * LARGE_BYTES);
    let response = send_whole(server.address, &config, &body, LARGE_BYTES).await;
    assert!(response.starts_with("HTTP/1.1 200 "), "{response}");
    timeout(EVENT_TIMEOUT, eventually(|| server.handle.stats().connections() == 0)).await.unwrap();
}

#[tokio::test]
async fn http1_header_names_are_title_case() {
    let pki = Pki::new();
    let server = start(pki.client_port(), ListenerLimits::client()).await;
    let mut stream = tls_stream(server.address, &dial(&pki.clients, None)).await.unwrap();
    stream.write_all(b"GET /who HTTP/1.1\r\nhost: localhost\r\n\r\n").await.unwrap();
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        head.push(timeout(EVENT_TIMEOUT, stream.read_u8()).await.unwrap().unwrap().into());
    }
    assert!(head.contains("\r\nContent-Length: "), "{head}");
}

#[tokio::test]
async fn panic_closes_only_its_connection() {
    let pki = Pki::new();
    let server = start(pki.client_port(), ListenerLimits::client()).await;
    let config = dial(&pki.clients, None);
    let mut bystander = http1(server.address, &config).await.unwrap();
    send(&mut bystander, "/who").await.unwrap();

    let mut sender = http1(server.address, &config).await.unwrap();
    send(&mut sender, "/panic").await.unwrap_err();
    assert_eq!(send(&mut bystander, "/who").await.unwrap(), "nobody");
    assert_eq!(send_once(server.address, &config).await.unwrap(), "nobody");
}

#[tokio::test]
async fn retired_node_refuses_standard_grpc_clients() {
    let pki = Pki::new();
    let server = start(pki.client_port(), ListenerLimits::client()).await;
    let ours = dial(&pki.clients, None);
    let mut of_others = (*ours).clone();
    of_others.alpn_protocols = vec![b"h2".to_vec()];
    let channel = |config| connect::client_channel(&format!("localhost:{}", server.address.port()), config).unwrap();
    let (others, own) = (channel(Arc::new(of_others)), channel(ours.clone()));
    for channel in [&others, &own] {
        assert_eq!(call(channel.clone()).await.unwrap(), "nobody");
    }
    server.retired.cancel();
    let leave = async { while call(others.clone()).await.is_ok() {} };
    timeout(EVENT_TIMEOUT, leave).await.expect("the connection stays open");
    let rejected = call(others).await.unwrap_err();
    assert!(causes(&rejected).contains("NoApplicationProtocol"), "{}", causes(&rejected));
    // The first call may race with the old connection closing.
    let _ended = call(own.clone()).await;
    for _ in 0..2 {
        assert_eq!(call(own.clone()).await.unwrap(), "nobody");
    }
    assert_eq!(send_once(server.address, &ours).await.unwrap(), "nobody");
}

#[tokio::test]
async fn shutdown_drains_in_flight_requests() {
    let pki = Pki::new();
    let server = start(pki.client_port(), ListenerLimits::client()).await;
    let config = dial(&pki.clients, None);
    let mut idle = http1(server.address, &config).await.unwrap();
    send(&mut idle, "/who").await.unwrap();

    let mut sender = http1(server.address, &config).await.unwrap();
    let request = tokio::spawn(async move { send(&mut sender, "/wait").await });
    timeout(EVENT_TIMEOUT, server.entered.notified()).await.unwrap();
    server.shutdown.cancel();
    // The idle connection and the listening socket close while the request is still in flight.
    eventually(|| server.handle.stats().connections() == 1).await;
    assert!(TcpStream::connect(server.address).await.is_err());
    server.release.notify_one();
    assert_eq!(request.await.unwrap().unwrap(), "done");
    timeout(EVENT_TIMEOUT, server.handle.stopped()).await.unwrap().unwrap();
}

#[tokio::test]
async fn shutdown_aborts_requests_after_drain_timeout() {
    let pki = Pki::new();
    let limits = ListenerLimits { drain_timeout: Duration::from_millis(100), ..ListenerLimits::client() };
    let server = start(pki.client_port(), limits).await;
    let mut sender = http1(server.address, &dial(&pki.clients, None)).await.unwrap();
    let request = tokio::spawn(async move { send(&mut sender, "/wait").await });
    timeout(EVENT_TIMEOUT, server.entered.notified()).await.unwrap();
    server.shutdown.cancel();
    timeout(EVENT_TIMEOUT, server.handle.stopped()).await.unwrap().unwrap();
    request.await.unwrap().unwrap_err();
}

#[tokio::test]
async fn channel_reconnects_to_restarted_server() {
    let pki = Pki::new();
    let server = start(pki.peer_port(1), ListenerLimits::peer()).await;
    let address = server.address;
    let config = pki.dialer(&pki.node(2)).config_for(NodeId(1)).unwrap();
    let channel = connect::peer_channel(&address.to_string(), config, Arc::new(())).unwrap();
    call(channel.clone()).await.unwrap();
    server.shutdown.cancel();
    timeout(EVENT_TIMEOUT, server.handle.stopped()).await.unwrap().unwrap();
    call(channel.clone()).await.unwrap_err();

    let bound = async {
        loop {
            // Another test may hold the port temporarily.
            match TcpListener::bind(address).await {
                Ok(listener) => return listener,
                Err(_) => tokio::task::yield_now().await,
            }
        }
    };
    let listener = timeout(EVENT_TIMEOUT, bound).await.unwrap();
    let app = Router::new().route("/conclave.test.v1.Echo/Who", post(who));
    let tls = Arc::new(pki.peer_port(1));
    let _again = serve(listener, tls, app, ListenerLimits::peer(), CancellationToken::new());
    let found = async {
        while call(channel.clone()).await.is_err() {
            tokio::task::yield_now().await;
        }
    };
    timeout(EVENT_TIMEOUT, found).await.unwrap();
}

/// Starts a proxy to `target` that stops forwarding, without closing the connection, when `cut` is notified.
async fn link(target: SocketAddr, cut: Arc<Notify>) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        let (mut near, _) = listener.accept().await.unwrap();
        let mut far = TcpStream::connect(target).await.unwrap();
        tokio::select! {
            _ = tokio::io::copy_bidirectional(&mut near, &mut far) => {}
            () = cut.notified() => {}
        }
        std::future::pending::<()>().await;
    });
    address
}

#[tokio::test]
async fn keep_alive_fails_call_on_dead_link() {
    let pki = Pki::new();
    let server = start(pki.peer_port(1), ListenerLimits::peer()).await;
    let cut = Arc::new(Notify::new());
    let address = link(server.address, cut.clone()).await;
    let config = pki.dialer(&pki.node(2)).config_for(NodeId(1)).unwrap();
    let channel = connect::peer_channel(&address.to_string(), config, Arc::new(())).unwrap();
    let request = Request::get("/wait").body(tonic::body::Body::empty()).unwrap();
    let call = tokio::spawn(channel.oneshot(request));
    timeout(EVENT_TIMEOUT, server.entered.notified()).await.unwrap();
    cut.notify_one();
    let bound = connect::PEER_KEEP_ALIVE_INTERVAL + connect::PEER_KEEP_ALIVE_TIMEOUT + Duration::from_secs(3);
    let response = timeout(bound, call).await.expect("the call outlived the keep-alive");
    response.unwrap().unwrap_err();
}

/// Sends the channel binding, and accepts a peer that has the same binding.
struct BindingServer {
    lasts: AtomicBool,
}

impl ServerExchange for BindingServer {
    fn run<'a>(&'a self, caller: &'a PeerIdentity, mut link: PeerLink<'a>) -> ExchangeFuture<'a, PeerAuthentication> {
        Box::pin(async move {
            assert_eq!(caller.node, NodeId(2));
            let said = link.receive().await?;
            if said == link.binding() { Ok(PeerAuthentication::Term(7)) } else { Err("another connection's".into()) }
        })
    }

    fn may_stay_open(&self, proven: PeerAuthentication, _: Duration) -> bool {
        assert_eq!(proven, PeerAuthentication::Term(7));
        self.lasts.load(Ordering::Relaxed)
    }
}

/// Sends the given message, or the channel binding if there is none.
struct BindingClient(Option<Vec<u8>>, Arc<Mutex<Vec<u8>>>);

impl ClientExchange for BindingClient {
    fn run<'a>(&'a self, mut link: PeerLink<'a>) -> ExchangeFuture<'a, ()> {
        Box::pin(async move {
            *self.1.lock().unwrap() = link.binding().to_vec();
            let said = self.0.clone().unwrap_or_else(|| link.binding().to_vec());
            Ok(link.send(&said).await?)
        })
    }
}

#[tokio::test]
async fn peer_exchange_is_bound_to_its_connection() {
    let pki = Pki::new();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let app = Router::new().route(
        "/conclave.test.v1.Echo/Who",
        post(async |Extension(proven): Extension<PeerAuthentication>| format!("{proven:?}")),
    );
    let limits = ListenerLimits { handshake_timeout: Duration::from_secs(2), ..ListenerLimits::peer() };
    let exchange = Arc::new(BindingServer { lasts: AtomicBool::new(true) });
    let tls = Arc::new(pki.peer_port(1));
    let server = serve_peers(listener, tls, app, exchange.clone(), limits, CancellationToken::new());
    let config = pki.dialer(&pki.node(2)).config_for(NodeId(1)).unwrap();
    let binding = Arc::new(Mutex::default());
    let channel = |says: Option<Vec<u8>>| {
        connect::peer_channel(&address, config.clone(), Arc::new(BindingClient(says, binding.clone()))).unwrap()
    };

    let good = channel(None);
    assert_eq!(call(good.clone()).await.unwrap(), "Term(7)");
    let of_another = binding.lock().unwrap().clone();
    for rejected in [of_another, Vec::new(), vec![0; EXCHANGE_MESSAGE_BYTES + 1]] {
        call(channel(Some(rejected))).await.unwrap_err();
    }
    // One client sends nothing, and another starts HTTP/2 immediately.
    let silent = tls_stream_with(address.parse().unwrap(), &config, vec![b"h2".to_vec()]).await.unwrap();
    call(connect::client_channel(&address, config.clone()).unwrap()).await.unwrap_err();
    eventually(|| server.stats().connections() == 1).await;
    drop(silent);

    // The connection closes once the peer's authentication is no longer accepted.
    exchange.lasts.store(false, Ordering::Relaxed);
    eventually(|| server.stats().connections() == 0).await;
}

/// Runs `test` against a client port whose overflow runtime has a thread named `overflow`.
fn with_overflow(test: impl AsyncFnOnce(Server, Arc<ClientConfig>, Overflow)) {
    use tokio::runtime::Builder;
    let pool = Builder::new_multi_thread().worker_threads(1).thread_name("overflow").enable_all().build().unwrap();
    let (pki, overflow) = (Pki::new(), Overflow::new(pool.handle().clone()));
    Builder::new_current_thread().enable_all().build().unwrap().block_on(Box::pin(async {
        let server = start_with_overflow(pki.client_port(), ListenerLimits::client(), Some(overflow.clone())).await;
        test(server, dial(&pki.clients, None), overflow).await;
    }));
}

#[test]
fn open_connections_move_between_runtimes() {
    with_overflow(async |server, config, overflow| {
        let mut sender = http1(server.address, &config).await.unwrap();
        let channel = connect::client_channel(&format!("localhost:{}", server.address.port()), config).unwrap();
        // The HTTP/1 connection is in the first group, and the HTTP/2 connection in the second.
        for groups in [0, 1, 2, 0, 2, 1, 0] {
            overflow.set_moved_groups(groups);
            assert_eq!(send(&mut sender, "/thread").await.unwrap() == "overflow", groups >= 1);
            assert_eq!(call_method(channel.clone(), "Thread").await.unwrap() == "overflow", groups >= 2);
        }
        assert_eq!(server.handle.stats().connections(), 2);
    });
}

#[test]
fn response_survives_moves_while_it_is_sent() {
    with_overflow(async |server, config, overflow| {
        let mut sender = http1(server.address, &config).await.unwrap();
        let request = Request::get("/large").header("host", "localhost").body(Empty::new()).unwrap();
        let mut body = sender.send_request(request).await.unwrap().into_body();
        let mut received = 0;
        while let Some(frame) = timeout(EVENT_TIMEOUT, body.frame()).await.unwrap() {
            received += frame.unwrap().into_data().unwrap().len();
            overflow.set_moved_groups(u8::from(received >> 20 & 1 == 1));
        }
        assert_eq!(received, LARGE_BYTES);
    });
}

#[test]
fn moved_connections_release_their_slots() {
    with_overflow(async |server, config, overflow| {
        overflow.set_moved_groups(Overflow::GROUPS);
        assert!(send(&mut http1(server.address, &config).await.unwrap(), "/panic").await.is_err());
        let mut sender = http1(server.address, &config).await.unwrap();
        assert_eq!(send(&mut sender, "/thread").await.unwrap(), "overflow");
        let stats = server.handle.stats().clone();
        server.shutdown.cancel();
        timeout(EVENT_TIMEOUT, server.handle.stopped()).await.unwrap().unwrap();
        eventually(|| stats.connections() == 0).await;
    });
}
