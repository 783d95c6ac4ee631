//! Connection limits, size limits and timeouts.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use http::{Request, StatusCode, Version};
use http_body_util::Empty;
use net::ListenerLimits;
use net::connect;
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tower::ServiceExt;

use crate::support::{EVENT_TIMEOUT, LARGE_BYTES, Pki, dial, eventually, http1, send, send_once, start, tls_stream};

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
        let mut received = Vec::new();
        let ended = timeout(EVENT_TIMEOUT, stream.read_to_end(&mut received)).await;
        assert!(ended.is_ok(), "kept open after {:?}", String::from_utf8_lossy(half));
        assert!(!String::from_utf8_lossy(&received).contains("nobody"));
        eventually(|| stats.connections() == 0).await;
    }

    // The idle timeout between requests is longer, but finite. Give a slow machine enough time for the first request.
    let limits =
        ListenerLimits { header_timeout: 10 * brief, idle_timeout, drain_timeout: brief, ..ListenerLimits::client() };
    let server = start(pki.client_port(), limits).await;
    let mut stream = tls_stream(server.address, &config).await.unwrap();
    let started = Instant::now();
    stream.write_all(b"GET /who HTTP/1.1\r\nhost: localhost\r\n\r\n").await.unwrap();
    let mut received = Vec::new();
    // hyper sends no TLS close_notify when it times out a client, which rustls reports as an error.
    let _ = timeout(EVENT_TIMEOUT, stream.read_to_end(&mut received)).await.expect("it was kept open");
    assert!(String::from_utf8_lossy(&received).ends_with("nobody"));
    assert!(started.elapsed() >= idle_timeout, "closed after {:?}", started.elapsed());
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
    let chunk = vec![b'x'; 64 << 10];
    for _ in 0..rest / chunk.len() {
        stream.write_all(&chunk).await.unwrap();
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
