use std::net::SocketAddr;

use axum::routing::post;
use axum::{Extension, Router};
use http_body_util::BodyExt;
use parking_lot::Mutex;
use rustls::client::ResolvesClientCert;
use rustls::pki_types::ServerName;
use rustls::pki_types::pem::PemObject;
use rustls::server::ServerSessionMemoryCache;
use rustls::sign::CertifiedKey;
use rustls::{ClientConfig, HandshakeKind, SignatureScheme};
use tokio::io::AsyncReadExt;
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_util::sync::CancellationToken;
use tonic::transport::Channel;
use tower::ServiceExt;
use types::{ClusterId, NodeId};

use super::*;
use crate::connect::{client_channel, peer_channel};
use crate::pki::{CertificateAndKey, CertificateAuthority, LEAF_VALIDITY};
use crate::serve::{ConnectionInfo, ListenerLimits, serve};
use crate::tls::{PeerDialer, ServerTls, certified_key, client_config, client_port_server_config, peer_server_config};

const CLUSTER: ClusterId = ClusterId([7; 16]);
const NOTICE: Duration = Duration::from_mins(1);
/// Timeout for an event that must happen.
const EVENT_TIMEOUT: Duration = Duration::from_secs(30);

/// Returns a client certificate that expires `left` after `now`.
fn expiring_in(left: Duration, now: SystemTime) -> CertificateDer<'static> {
    let issued = now + left - LEAF_VALIDITY;
    let authority = CertificateAuthority::create("clients", issued).unwrap();
    let client = authority.issue_client("spiffe://corp/billing", "billing", issued).unwrap();
    CertificateDer::from_pem_slice(client.certificate.as_bytes()).unwrap()
}

#[test]
fn drain_starts_at_notice_or_expiry() {
    let now = UNIX_EPOCH + Duration::from_secs(1_790_000_000);
    for (left, leaves_after) in [(3_600, 3_540), (61, 1), (60, 60), (5, 5)] {
        let stay = ConnectionLifetime::until(not_after(&expiring_in(Duration::from_secs(left), now)), NOTICE, now);
        assert_eq!(stay.leave, Some(now + Duration::from_secs(leaves_after)), "{left} seconds left");
        assert_eq!(stay.end, Some(now + Duration::from_secs(left)));
    }
    assert_eq!(ConnectionLifetime::until(None, NOTICE, now).leave, None);
}

#[test]
fn in_flight_calls_may_run_until_expiry() {
    let now = SystemTime::now();
    let drain = Duration::from_secs(5);
    let asked_to_leave = ConnectionLifetime { end: Some(now + NOTICE), leave: Some(now), refused: None };
    let left = asked_to_leave.drain_timeout(drain);
    assert!(left > drain && left <= NOTICE, "{left:?}");
    // During shutdown, these connections get the same drain timeout as any other.
    assert_eq!(ConnectionLifetime::until(Some(now + 2 * NOTICE), NOTICE, now).drain_timeout(drain), drain);
    assert_eq!(ConnectionLifetime::until(Some(now), NOTICE, now).drain_timeout(drain), drain);
    assert_eq!(ConnectionLifetime::until(None, NOTICE, now).drain_timeout(drain), drain);
}

#[test]
fn expired_rejection_matches_request_protocol() {
    let now = SystemTime::now();
    let ended = ConnectionLifetime::until(Some(now), NOTICE, now);
    let call = Request::post("/").header(CONTENT_TYPE, "application/grpc+proto").body(()).unwrap();
    let status = tonic::Status::from_header_map(ended.rejection(&call).unwrap().headers()).unwrap();
    assert_eq!((status.code(), status.message()), (tonic::Code::Unauthenticated, EXPIRED_MESSAGE));
    let plain = ended.rejection(&Request::get("/healthz").body(()).unwrap()).unwrap();
    assert_eq!(plain.status(), StatusCode::UNAUTHORIZED);
    for valid in
        [ConnectionLifetime::until(Some(now + NOTICE), NOTICE, now), ConnectionLifetime::until(None, NOTICE, now)]
    {
        assert!(valid.rejection(&call).is_none());
    }
}

#[test]
fn resumed_session_expires_with_its_certificate() {
    let all = ServerSessionMemoryCache::new(8);
    let connection = |notice| ExpiringSessionStore { all: all.clone(), end: Arc::default(), notice };
    let first = connection(NOTICE);
    first.end.set(&expiring_in(Duration::from_hours(1), SystemTime::now()));
    assert!(first.put(b"one".to_vec(), b"session".to_vec()));

    let resumed = connection(NOTICE);
    assert_eq!(resumed.get(b"one").as_deref(), Some(&b"session"[..]));
    assert!(resumed.put(b"two".to_vec(), b"session".to_vec()));
    // The resumed session inherits the expiry of the first.
    assert_eq!(connection(Duration::from_hours(2)).get(b"two"), None);
    assert_eq!(connection(NOTICE).take(b"two").as_deref(), Some(&b"session"[..]));

    let anonymous = connection(NOTICE);
    assert!(anonymous.put(b"three".to_vec(), b"session".to_vec()));
    assert!(connection(Duration::from_hours(2)).take(b"three").is_some());

    let rejected = connection(NOTICE);
    rejected.end.disable_resumption();
    assert!(!rejected.put(b"four".to_vec(), b"session".to_vec()));
}

/// Returns a CA that is old enough to have issued certificates that expire today.
fn authority() -> CertificateAuthority {
    CertificateAuthority::create("authority", SystemTime::now() - 2 * LEAF_VALIDITY).unwrap()
}

fn client(authority: &CertificateAuthority, name: &str, left: Duration) -> CertificateAndKey {
    let issued = SystemTime::now() + left - LEAF_VALIDITY;
    authority.issue_client(&format!("spiffe://corp/{name}"), name, issued).unwrap()
}

fn client_port(authority: &CertificateAuthority) -> ServerTls {
    let own = authority.issue_server(&["localhost".to_owned()], SystemTime::now()).unwrap();
    client_port_server_config(authority.to_pem().0, &own.certificate, &own.key).unwrap()
}

/// Starts a server that responds with the identity in the client's certificate.
async fn start(tls: ServerTls, limits: ListenerLimits) -> SocketAddr {
    let who = async |Extension(info): Extension<ConnectionInfo>| match (info.client_identity, info.peer_identity) {
        (Some(client), _) => client.uri().to_owned(),
        (None, node) => format!("{node:?}"),
    };
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let app = Router::new().route("/who", post(who));
    let _serving = serve(listener, Arc::new(tls), app, limits, CancellationToken::new());
    address
}

async fn call(channel: Channel) -> Result<String, String> {
    let request = Request::post("/who").header(CONTENT_TYPE, "application/grpc").body(tonic::body::Body::empty());
    let response = timeout(EVENT_TIMEOUT, channel.oneshot(request.unwrap())).await.unwrap();
    let response = response.map_err(|error| format!("{error:?}"))?;
    if let Some(status) = tonic::Status::from_header_map(response.headers()) {
        return Err(status.to_string());
    }
    Ok(String::from_utf8(response.into_body().collect().await.unwrap().to_bytes().to_vec()).unwrap())
}

/// Retries until the call is sent. A call that races with the connection closing is not sent; gRPC libraries and the
/// `client` crate retry it too.
async fn call_until_sent(channel: &Channel) -> String {
    loop {
        match call(channel.clone()).await {
            Err(error) if error.contains("hyper::Error(Canceled") => {}
            response => return response.unwrap(),
        }
    }
}

/// A client certificate that can be replaced at runtime.
#[derive(Debug)]
struct Renewable(Mutex<Arc<CertifiedKey>>);

impl ResolvesClientCert for Renewable {
    fn resolve(&self, _: &[&[u8]], _: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        Some(self.0.lock().clone())
    }

    fn has_certs(&self) -> bool {
        true
    }
}

#[tokio::test]
async fn certificate_renewal_fails_no_call() {
    let authority = authority();
    let limits = ListenerLimits { certificate_notice: Duration::from_secs(8), ..ListenerLimits::client() };
    let address = start(client_port(&authority), limits).await;

    let key = |issued: &CertificateAndKey| Arc::new(certified_key(&issued.certificate, &issued.key).unwrap());
    let old = client(&authority, "old", Duration::from_secs(11));
    let own = Arc::new(Renewable(Mutex::new(key(&old))));
    let mut tls = ClientConfig::clone(&client_config(authority.to_pem().0, None).unwrap());
    tls.client_auth_cert_resolver = own.clone();
    let channel = client_channel(&format!("localhost:{}", address.port()), Arc::new(tls)).unwrap();
    assert_eq!(call(channel.clone()).await.unwrap(), "spiffe://corp/old");

    *own.0.lock() = key(&client(&authority, "renewed", LEAF_VALIDITY));
    let renewed = async { while call_until_sent(&channel).await != "spiffe://corp/renewed" {} };
    timeout(EVENT_TIMEOUT, renewed).await.unwrap();
}

#[tokio::test]
async fn expiry_closes_connection_and_rejects_reconnect() {
    let authority = authority();
    let address = start(client_port(&authority), ListenerLimits::client()).await;
    let own = client(&authority, "old", Duration::from_secs(3));
    let tls = client_config(authority.to_pem().0, Some((&own.certificate, &own.key))).unwrap();
    let channel = client_channel(&format!("localhost:{}", address.port()), tls.clone()).unwrap();
    assert_eq!(call(channel.clone()).await.unwrap(), "spiffe://corp/old");
    let rejected = async {
        loop {
            // A call that races with the connection closing is not sent.
            match call(channel.clone()).await {
                Err(error) if error.contains("spiffe://corp/old cannot be used: it expired on") => break,
                _ => tokio::task::yield_now().await,
            }
        }
    };
    timeout(EVENT_TIMEOUT, rejected).await.unwrap();
}

#[tokio::test]
async fn session_near_expiry_is_not_resumed() {
    let authority = authority();
    let address = start(client_port(&authority), ListenerLimits::client()).await;
    for (left, second) in [(LEAF_VALIDITY, HandshakeKind::Resumed), (NOTICE / 2, HandshakeKind::Full)] {
        let own = client(&authority, "billing", left);
        let mut tls =
            ClientConfig::clone(&client_config(authority.to_pem().0, Some((&own.certificate, &own.key))).unwrap());
        tls.alpn_protocols = vec![b"http/1.1".to_vec()];
        let tls = Arc::new(tls);
        let mut kinds = Vec::new();
        for _ in 0..2 {
            let socket = TcpStream::connect(address).await.unwrap();
            let name = ServerName::try_from("localhost").unwrap();
            let mut stream = TlsConnector::from(tls.clone()).connect(name, socket).await.unwrap();
            kinds.push(stream.get_ref().1.handshake_kind().unwrap());
            // Session tickets arrive before the response.
            let request = b"POST /who HTTP/1.1\r\nhost: localhost\r\ncontent-length: 0\r\nconnection: close\r\n\r\n";
            tokio::io::AsyncWriteExt::write_all(&mut stream, request).await.unwrap();
            let mut response = String::new();
            _ = timeout(EVENT_TIMEOUT, stream.read_to_string(&mut response)).await.unwrap();
            assert!(response.ends_with("spiffe://corp/billing"), "{response}");
        }
        // With post-quantum key exchange, a full handshake may take an extra round trip.
        let is_resumed = kinds[1] == HandshakeKind::Resumed;
        assert_eq!(is_resumed, second == HandshakeKind::Resumed, "{left:?}: {kinds:?}");
    }
}

#[tokio::test]
async fn peer_connection_outlives_node_certificates() {
    let authority = authority();
    let ca = authority.to_pem().0;
    let left = Duration::from_secs(3);
    let end = SystemTime::now() + left;
    let node = |id| authority.issue_node(CLUSTER, NodeId(id), &[], end - LEAF_VALIDITY).unwrap();
    let one = node(1);
    let two = node(2);
    let tls = peer_server_config(ca, &one.certificate, &one.key, CLUSTER).unwrap();
    let address = start(tls, ListenerLimits::peer()).await.to_string();
    let dialer = PeerDialer::new(ca, &two.certificate, &two.key, CLUSTER).unwrap();
    let dial = || peer_channel(&address, dialer.config_for(NodeId(1)).unwrap(), Arc::new(())).unwrap();

    let open = dial();
    let response = call(open.clone()).await.unwrap();
    while call(dial()).await.is_ok() {
        sleep(Duration::from_millis(100)).await;
    }
    assert!(SystemTime::now() >= end - Duration::from_secs(1), "nothing else closes them");
    assert_eq!(call(open).await.unwrap(), response);
}
