//! Retirement, shutdown and reconnection.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::routing::post;
use http::Request;
use net::connect;
use net::{ListenerLimits, serve};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Notify;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tower::ServiceExt;
use types::NodeId;

use crate::support::{
    EVENT_TIMEOUT, Pki, call, call_method, causes, dial, eventually, http1, send, send_once, start, who,
};

#[tokio::test]
async fn retired_node_refuses_standard_grpc_clients() {
    let pki = Pki::new();
    let server = start(pki.client_port(), ListenerLimits::client()).await;
    let ours = dial(&pki.clients, None);
    let mut of_others = (*ours).clone();
    of_others.alpn_protocols = vec![b"h2".to_vec()];
    let channel = |config| connect::client_channel(&format!("localhost:{}", server.address.port()), config).unwrap();
    let others = channel(Arc::new(of_others));
    let own = channel(ours.clone());
    for channel in [&others, &own] {
        assert_eq!(call(channel.clone()).await.unwrap(), "nobody");
    }
    server.retired.cancel();
    for channel in [&others, &own] {
        call_method(channel.clone(), "Drain").await.unwrap();
    }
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
async fn shed_connection_completes_its_other_calls() {
    let pki = Pki::new();
    let limits = ListenerLimits { drain_timeout: Duration::ZERO, ..ListenerLimits::client() };
    let server = start(pki.client_port(), limits).await;
    let channel = connect::client_channel(&server.address.to_string(), dial(&pki.clients, None)).unwrap();
    let long_call = tokio::spawn(call_method(channel.clone(), "Wait"));
    timeout(EVENT_TIMEOUT, server.entered.notified()).await.unwrap();
    call_method(channel.clone(), "Drain").await.unwrap();
    // tonic notices the GOAWAY only when it fails to send a call.
    let _unsent = call(channel.clone()).await;
    call(channel.clone()).await.unwrap();
    assert_eq!(server.handle.stats().connections(), 2);
    server.release.notify_one();
    assert_eq!(long_call.await.unwrap().unwrap(), "done");
    eventually(|| server.handle.stats().connections() == 1).await;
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
