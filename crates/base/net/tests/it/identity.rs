//! Which peers and clients each port accepts, and how it identifies them.

use std::sync::Arc;
use std::time::SystemTime;

use http::{Request, StatusCode};
use http_body_util::{BodyExt, Empty};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use net::connect;
use net::identity::ClientIdentity;
use net::pki::{CertificateAndKey, CertificateAuthority};
use net::tls::Pins;
use net::{ListenerLimits, tls};
use rustls::ClientConfig;
use tokio::time::timeout;
use tower::ServiceExt;
use types::{ClusterId, NodeId};

use crate::support::{
    CLUSTER, EVENT_TIMEOUT, Pki, Server, YEAR, authority, call, call_peer, causes, dial, eventually, hosts, http1,
    send, send_once, start, tls_stream_with,
};

#[tokio::test]
async fn peer_is_identified_by_certificate() {
    let pki = Pki::new();
    let server = start(pki.peer_port(1), ListenerLimits::peer()).await;
    let response = call_peer(&server, &pki.dialer(&pki.node(2)), 1).await.unwrap();
    assert_eq!(response, "node 2 of 07070707-0707-0707-0707-070707070707");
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
    let one = ended(1);
    let two = ended(2);
    let thief = ended(2);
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
    let old = Pki::new();
    let new = Pki::new();
    let one = old.dialer(&old.node(1));
    let two = old.dialer(&old.node(2));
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
    let old = Pki::new();
    let new = Pki::new();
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
    let pki = Pki::new();
    let now = SystemTime::now();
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
    let clients = &pki.clients;
    let now = SystemTime::now();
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
        let reply = timeout(EVENT_TIMEOUT, channel.oneshot(call.body(tonic::body::Body::empty()).unwrap())).await;
        let status = tonic::Status::from_header_map(reply.unwrap().unwrap().headers()).unwrap();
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
