//! Moving connections between runtimes.

use std::sync::Arc;

use http::Request;
use http_body_util::{BodyExt, Empty};
use net::connect;
use net::{ClientOptions, ListenerLimits, Overflow};
use rustls::ClientConfig;
use tokio::time::timeout;

use crate::support::{EVENT_TIMEOUT, LARGE_BYTES, Pki, Server, call_method, dial, eventually, http1, send, start_with};

/// Runs `test` against a client port whose overflow runtime has a thread named `overflow`.
fn with_overflow(test: impl AsyncFnOnce(Server, Arc<ClientConfig>, Overflow)) {
    use tokio::runtime::Builder;
    let pool = Builder::new_multi_thread().worker_threads(1).thread_name("overflow").enable_all().build().unwrap();
    let pki = Pki::new();
    let overflow = Overflow::new(pool.handle().clone());
    Builder::new_current_thread().enable_all().build().unwrap().block_on(Box::pin(async {
        let options = ClientOptions { overflow: Some(overflow.clone()), ..ClientOptions::default() };
        let server = start_with(pki.client_port(), ListenerLimits::client(), options).await;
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
