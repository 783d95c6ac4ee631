//! The exchange that follows the TLS handshake between peers.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::routing::post;
use axum::{Extension, Router};
use net::connect;
use net::identity::PeerIdentity;
use net::peer_handshake::{
    ClientExchange, EXCHANGE_MESSAGE_BYTES, ExchangeFuture, PeerAuthentication, PeerLink, ServerExchange,
};
use net::{ListenerLimits, serve_peers};
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;
use types::NodeId;

use crate::support::{Pki, call, eventually, tls_stream_with};

/// Sends the channel binding, and accepts a peer that has the same binding.
struct BindingServer {
    lasts: AtomicBool,
}

impl ServerExchange for BindingServer {
    fn run<'a>(&'a self, caller: &'a PeerIdentity, mut link: PeerLink<'a>) -> ExchangeFuture<'a, PeerAuthentication> {
        Box::pin(async move {
            assert_eq!(caller.node, NodeId(2));
            let received = link.receive().await?;
            if received == link.binding() {
                Ok(PeerAuthentication::Term(7))
            } else {
                Err("another connection's".into())
            }
        })
    }

    fn may_stay_open(&self, authentication: PeerAuthentication, _: Duration) -> bool {
        assert_eq!(authentication, PeerAuthentication::Term(7));
        self.lasts.load(Ordering::Relaxed)
    }
}

/// Sends the given message, or the channel binding if there is none.
struct BindingClient(Option<Vec<u8>>, Arc<Mutex<Vec<u8>>>);

impl ClientExchange for BindingClient {
    fn run<'a>(&'a self, mut link: PeerLink<'a>) -> ExchangeFuture<'a, ()> {
        Box::pin(async move {
            *self.1.lock().unwrap() = link.binding().to_vec();
            let received = self.0.clone().unwrap_or_else(|| link.binding().to_vec());
            Ok(link.send(&received).await?)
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
        post(async |Extension(authentication): Extension<PeerAuthentication>| format!("{authentication:?}")),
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

    let valid = channel(None);
    assert_eq!(call(valid.clone()).await.unwrap(), "Term(7)");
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
