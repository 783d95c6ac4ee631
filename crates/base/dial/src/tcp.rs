//! Connects to a host that has several addresses, of which some may drop packets.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use tokio::net::TcpStream;
use tokio::time::timeout;

/// How long an attempt runs alone before the next one starts, as in RFC 8305.
const ATTEMPT_DELAY: Duration = Duration::from_millis(250);

/// Returns the first connection that succeeds, with `TCP_NODELAY` set. The caller must apply a timeout.
pub async fn connect(addresses: &[SocketAddr]) -> io::Result<TcpStream> {
    let mut remaining = addresses.iter().copied();
    let mut attempts = FuturesUnordered::new();
    let mut last_error = io::Error::new(io::ErrorKind::NotFound, "the host has no address");
    loop {
        attempts.extend(remaining.next().map(TcpStream::connect));
        let next = if remaining.len() == 0 {
            Ok(attempts.next().await)
        } else {
            timeout(ATTEMPT_DELAY, attempts.next()).await
        };
        match next {
            Ok(Some(Ok(stream))) => return stream.set_nodelay(true).map(|()| stream),
            Ok(Some(Err(error))) => last_error = error,
            Ok(None) => return Err(last_error),
            Err(_) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::net::{TcpListener, TcpSocket};

    use super::*;

    #[tokio::test]
    async fn later_address_is_used_if_earlier_ones_fail() {
        let closed = TcpSocket::new_v4().unwrap();
        let open = TcpListener::bind("127.0.0.1:0").await.unwrap();
        closed.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let addresses = [closed.local_addr().unwrap(), open.local_addr().unwrap()];
        assert_eq!(connect(&addresses).await.unwrap().peer_addr().unwrap(), addresses[1]);
        assert_eq!(connect(&addresses[..1]).await.unwrap_err().kind(), io::ErrorKind::ConnectionRefused);
        assert!(connect(&[]).await.is_err());
    }
}
