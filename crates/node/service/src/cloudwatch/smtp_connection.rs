//! Opens SMTP connections with the resolver and the certificate verification of all other outbound connections.
//!
//! lettre accepts neither, so the exchange up to the TLS handshake happens here, and lettre takes over afterwards.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll};

use lettre::transport::smtp::client::AsyncTokioStream;
use lettre::transport::smtp::extension::ClientId;
use net::Trust;
use tokio::io::{
    AsyncBufRead, AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader, ReadBuf,
};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_rustls::rustls::pki_types::ServerName;

use super::email::MailTls;

/// Limits everything that a server sends before the TLS handshake.
const MAX_PLAINTEXT_BYTES: u64 = 64 << 10;

#[derive(Debug)]
pub(super) enum ConnectError {
    /// The server sent this reply code before the TLS handshake.
    Reply(u16),
    Io(io::Error),
}

impl From<io::Error> for ConnectError {
    fn from(error: io::Error) -> Self {
        Self::Io(error)
    }
}

/// An SMTP server, and how to secure connections to it.
pub(super) struct Relay {
    pub(super) host: String,
    pub(super) port: u16,
    pub(super) tls: MailTls,
    /// Trusted certificates in PEM format. `None` uses the system trust store.
    pub(super) authorities: Option<String>,
    pub(super) ehlo_name: ClientId,
}

impl Relay {
    /// Returns a stream that starts with the server's greeting. The caller must apply a timeout.
    pub(super) async fn connect(&self) -> Result<Box<dyn AsyncTokioStream>, ConnectError> {
        let mut socket = dial::connect(&dial::EXTERNAL.resolve(&self.host, self.port).await?).await?;
        let greeting: &[u8] = match self.tls {
            MailTls::None => return Ok(Box::new(socket)),
            MailTls::Tls => b"",
            MailTls::StartTls => {
                request_tls(&mut socket, &self.ehlo_name).await?;
                b"220 ready\r\n"
            }
        };
        let config = Trust::of(self.authorities.as_deref()).client_config(None).map_err(io::Error::other)?;
        let name = ServerName::try_from(self.host.clone()).map_err(io::Error::other)?;
        let stream = TlsConnector::from(config).connect(name, socket).await?;
        Ok(Box::new(Encrypted { greeting, stream }))
    }
}

/// Negotiates STARTTLS (RFC 3207). Buffered data after the last reply is discarded, because anyone could have sent it.
async fn request_tls(socket: &mut TcpStream, ehlo_name: &ClientId) -> Result<(), ConnectError> {
    let (replies, mut commands) = socket.split();
    let mut replies = BufReader::new(replies.take(MAX_PLAINTEXT_BYTES));
    read_reply(&mut replies).await?;
    commands.write_all(format!("EHLO {ehlo_name}\r\n").as_bytes()).await?;
    if !read_reply(&mut replies).await?.iter().any(|line| line.eq_ignore_ascii_case("STARTTLS")) {
        return Err(
            io::Error::other("the server does not offer STARTTLS: check `address` and `tls` in [notify.smtp]").into()
        );
    }
    commands.write_all(b"STARTTLS\r\n").await?;
    read_reply(&mut replies).await.map(drop)
}

/// Returns the text of each line of a positive reply.
async fn read_reply(replies: &mut (impl AsyncBufRead + Unpin)) -> Result<Vec<String>, ConnectError> {
    let mut texts = Vec::new();
    loop {
        let mut line = String::new();
        replies.read_line(&mut line).await?;
        let code = line.get(..3).filter(|_| line.ends_with('\n')).and_then(|code| code.parse().ok());
        let code = code.ok_or_else(|| {
            io::Error::other("the server did not send an SMTP reply: check `address` and `tls` in [notify.smtp]")
        })?;
        if code / 100 != 2 {
            return Err(ConnectError::Reply(code));
        }
        texts.push(line.get(4..).unwrap_or_default().trim().to_owned());
        if line.get(3..4) != Some("-") {
            return Ok(texts);
        }
    }
}

#[derive(Debug)]
struct Encrypted {
    /// Read before the stream. lettre expects a greeting, which a server does not repeat after STARTTLS.
    greeting: &'static [u8],
    stream: TlsStream<TcpStream>,
}

impl AsyncTokioStream for Encrypted {
    fn peer_addr(&self) -> io::Result<SocketAddr> {
        self.stream.get_ref().0.peer_addr()
    }
}

impl AsyncRead for Encrypted {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        if self.greeting.is_empty() {
            Pin::new(&mut self.stream).poll_read(cx, buffer)
        } else {
            Pin::new(&mut self.greeting).poll_read(cx, buffer)
        }
    }
}

impl AsyncWrite for Encrypted {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, data: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, data)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn starttls_never_falls_back_to_plaintext() {
        let endless = format!("220-{}", "x".repeat(70_000));
        for (replies, error) in [
            ("220 ready\r\n250-hello\r\n250 AUTH PLAIN\r\n", "does not offer STARTTLS"),
            ("220-two\r\n220 lines\r\n250-hello\r\n250 starttls\r\n454 not now\r\n", "Reply(454)"),
            ("554 go away\r\n", "Reply(554)"),
            ("HTTP/1.1 400 Bad Request\r\n", "did not send an SMTP reply"),
            (&endless, "did not send an SMTP reply"),
        ] {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let host = "127.0.0.1".to_owned();
            let port = listener.local_addr().unwrap().port();
            let relay = Relay { host, port, tls: MailTls::StartTls, authorities: None, ehlo_name: ClientId::default() };
            let server = async {
                let mut socket = listener.accept().await.unwrap().0;
                // The client may close the connection before it has read everything.
                let _closed = socket.write_all(replies.as_bytes()).await;
                socket
            };
            let (_socket, connected) = tokio::join!(server, Box::pin(relay.connect()));
            let failure = format!("{:?}", connected.unwrap_err());
            assert!(failure.contains(error), "{failure}");
        }
    }
}
