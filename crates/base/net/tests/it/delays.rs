//! Delays that the node causes do not cost a client its connection.

use std::time::Duration;

use net::ListenerLimits;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::client::TlsStream;

use crate::support::{EVENT_TIMEOUT, Pki, Server, dial, http1, send, start, tls_stream_with};

const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
const GOAWAY: u8 = 7;
const TIMEOUT: Duration = Duration::from_secs(1);

/// Blocks the test's only thread, and with it the server.
fn pause() {
    std::thread::sleep(2 * TIMEOUT);
}

fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    let length = u32::try_from(payload.len()).unwrap().to_be_bytes();
    [&length[1..], &[kind, flags], &stream.to_be_bytes(), payload].concat()
}

/// Returns `GET https://x/`, encoded with the HPACK static table.
fn request(stream: u32) -> Vec<u8> {
    frame(HEADERS, 5, stream, &[0x82, 0x87, 0x84, 0x41, 0x01, b'x'])
}

/// Returns false if the server closes the connection before it responds on `stream`.
async fn is_answered(connection: &mut TlsStream<TcpStream>, stream: u32) -> bool {
    let mut header = [0; 9];
    while timeout(EVENT_TIMEOUT, connection.read_exact(&mut header)).await.unwrap().is_ok() && header[3] != GOAWAY {
        let length = u32::from_be_bytes([0, header[0], header[1], header[2]]);
        connection.read_exact(&mut vec![0; length as usize]).await.unwrap();
        if header[3] == HEADERS && header[5..] == stream.to_be_bytes() {
            return true;
        }
    }
    false
}

async fn http2(pki: &Pki, server: &Server) -> TlsStream<TcpStream> {
    let mut connection = tls_stream_with(server.address, &dial(&pki.clients, None), vec![b"h2".into()]).await.unwrap();
    let start = [&b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"[..], &frame(SETTINGS, 0, 0, &[]), &request(1)].concat();
    connection.write_all(&start).await.unwrap();
    assert!(is_answered(&mut connection, 1).await);
    connection
}

#[tokio::test]
async fn resets_are_a_flood_only_without_a_pause() {
    let pki = Pki::new();
    for is_paused in [false, true] {
        let server = start(pki.client_port(), ListenerLimits::client()).await;
        let mut connection = http2(&pki, &server).await;
        let cancelled = (3..2_003).step_by(2).flat_map(|id| [request(id), frame(RST_STREAM, 0, id, &[0, 0, 0, 8])]);
        let input: Vec<u8> = cancelled.chain([request(2_003)]).flatten().collect();
        if is_paused {
            pause();
        }
        connection.write_all(&input).await.unwrap();
        assert_eq!(is_answered(&mut connection, 2_003).await, is_paused);
    }
}

#[tokio::test]
async fn header_and_idle_timeouts_outlast_a_pause() {
    let pki = Pki::new();
    let limits = ListenerLimits { header_timeout: TIMEOUT, idle_timeout: TIMEOUT, ..ListenerLimits::client() };
    let server = start(pki.client_port(), limits).await;
    let config = dial(&pki.clients, None);
    let mut unused = http1(server.address, &config).await.unwrap();
    let mut idle = http1(server.address, &config).await.unwrap();
    send(&mut idle, "/who").await.unwrap();

    pause();
    // The server's timers fire during this round trip.
    send(&mut http1(server.address, &config).await.unwrap(), "/who").await.unwrap();
    send(&mut unused, "/who").await.unwrap();
    send(&mut idle, "/who").await.unwrap();
}
