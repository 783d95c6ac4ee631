//! Rejects plaintext HTTP requests on a TLS port with a helpful response.

use std::io;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// How much of the request is read before responding.
const READ_BYTES: usize = 4 << 10;
const TEXT: &str = "This port requires TLS: use https://\n";

/// Responds with 400 if the client's first byte starts an HTTP request rather than a TLS handshake. Returns true if the
/// request was rejected.
pub(crate) async fn reject(stream: &mut TcpStream) -> io::Result<bool> {
    let mut first = [0];
    if stream.peek(&mut first).await? == 0 || !first[0].is_ascii_uppercase() {
        return Ok(false);
    }
    // Closing with an unread request would reset the connection and lose the response.
    let _length = stream.read(&mut [0; READ_BYTES]).await?;
    let length = TEXT.len();
    let head = format!("HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain\r\nContent-Length: {length}");
    stream.write_all(format!("{head}\r\nConnection: close\r\n\r\n{TEXT}").as_bytes()).await?;
    stream.shutdown().await?;
    Ok(true)
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;

    use super::*;

    /// Returns the response that a client receives after sending `begins`, or `None` if the connection is allowed to
    /// proceed.
    async fn answer(begins: &[u8]) -> Option<String> {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        client.write_all(begins).await.unwrap();
        let mut served = listener.accept().await.unwrap().0;
        if !reject(&mut served).await.unwrap() {
            return None;
        }
        let mut response = String::new();
        client.read_to_string(&mut response).await.unwrap();
        Some(response)
    }

    #[tokio::test]
    async fn plaintext_request_gets_https_hint() {
        let answer_to = |method: &str| format!("{method} / HTTP/1.1\r\nHost: localhost\r\n\r\n");
        for method in ["GET", "POST"] {
            let response = answer(answer_to(method).as_bytes()).await.unwrap();
            assert!(response.starts_with("HTTP/1.1 400 ") && response.ends_with("use https://\n"), "{response}");
        }
        assert_eq!(answer(&[22, 3, 1]).await, None);
    }
}
