//! Connections through a trusted proxy.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use net::{ClientOptions, ListenerLimits, TrustedProxies};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

use crate::support::{EVENT_TIMEOUT, Http1, Pki, Server, dial, eventually, send, start_with};

async fn start(pki: &Pki, proxy: &str, limits: ListenerLimits) -> Server {
    let trusted_proxies = TrustedProxies::parse(&[proxy]).unwrap();
    start_with(pki.client_port(), limits, ClientOptions { trusted_proxies, ..ClientOptions::default() }).await
}

fn header(client: &str) -> String {
    format!("PROXY TCP4 {client} 127.0.0.1 40000 7400\r\n")
}

async fn connect(pki: &Pki, server: &Server, header: &str) -> io::Result<Http1> {
    let mut socket = TcpStream::connect(server.address).await?;
    socket.write_all(header.as_bytes()).await?;
    let mut config = (*dial(&pki.clients, None)).clone();
    config.alpn_protocols.clear();
    let stream = TlsConnector::from(Arc::new(config)).connect("localhost".try_into().unwrap(), socket).await?;
    let (sender, connection) = http1::handshake(TokioIo::new(stream)).await.unwrap();
    tokio::spawn(connection);
    Ok(sender)
}

#[tokio::test]
async fn requests_and_limits_use_the_client_address() {
    let pki = Pki::new();
    let limits = ListenerLimits { connections: 4, source_share_percent: 25, ..ListenerLimits::client() };
    let server = start(&pki, "127.0.0.1", limits).await;
    let mut first = connect(&pki, &server, &header("192.0.2.1")).await.unwrap();
    connect(&pki, &server, &header("192.0.2.1")).await.unwrap_err();
    assert_eq!(server.handle.stats().refused(), 1);
    let mut second = connect(&pki, &server, &header("192.0.2.2")).await.unwrap();
    let mut health_check = connect(&pki, &server, "PROXY UNKNOWN\r\n").await.unwrap();
    assert_eq!(send(&mut first, "/address").await.unwrap(), "192.0.2.1");
    assert_eq!(send(&mut second, "/address").await.unwrap(), "192.0.2.2");
    assert_eq!(send(&mut health_check, "/address").await.unwrap(), "127.0.0.1");
}

#[tokio::test]
async fn only_a_trusted_proxy_may_send_a_header() {
    let pki = Pki::new();
    let server = start(&pki, "127.0.0.9", ListenerLimits::client()).await;
    connect(&pki, &server, &header("192.0.2.1")).await.unwrap_err();
    assert_eq!(server.handle.stats().refused_proxy_headers(), 1);
    let mut direct = connect(&pki, &server, "").await.unwrap();
    assert_eq!(send(&mut direct, "/address").await.unwrap(), "127.0.0.1");
}

#[tokio::test]
async fn bad_header_is_refused_without_a_timeout() {
    let pki = Pki::new();
    let limits = ListenerLimits { proxy_header_timeout: Duration::MAX, ..ListenerLimits::client() };
    let server = start(&pki, "127.0.0.1", limits).await;
    // A TCP health check is not counted.
    drop(TcpStream::connect(server.address).await.unwrap());
    for bad in [String::new(), header("nobody"), header("127.0.0.1") + &header("192.0.2.1")] {
        timeout(EVENT_TIMEOUT, connect(&pki, &server, &bad)).await.unwrap().unwrap_err();
    }
    eventually(|| server.handle.stats().connections() == 0).await;
    assert_eq!(server.handle.stats().refused_proxy_headers(), 3);
}

#[tokio::test]
async fn slow_header_times_out() {
    let limits = ListenerLimits { proxy_header_timeout: Duration::from_millis(50), ..ListenerLimits::client() };
    let server = start(&Pki::new(), "127.0.0.1", limits).await;
    for start in ["", "PROXY TCP4 ", "\r\n\r\n"] {
        let mut socket = TcpStream::connect(server.address).await.unwrap();
        socket.write_all(start.as_bytes()).await.unwrap();
        assert!(matches!(timeout(EVENT_TIMEOUT, socket.read(&mut [0])).await.unwrap(), Ok(0) | Err(_)));
    }
    assert_eq!(server.handle.stats().refused_proxy_headers(), 3);
}
