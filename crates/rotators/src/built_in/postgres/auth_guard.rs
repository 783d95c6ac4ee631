//! A look at how a server of PostgreSQL asks for the password, before the driver answers.
//!
//! The driver sends a password in the clear to any server that asks for it so. So its connections pass this guard. It
//! reads the server's messages until the login is over, and ends a connection on which no password may be told.

use std::future::Future;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_postgres::tls::{ChannelBinding, MakeTlsConnect, TlsConnect, TlsStream};
use tokio_postgres_rustls::MakeRustlsConnect;

use crate::connection::{Metered, SHOWS_PASSWORD};
use crate::tls::Acquaintance;

/// The kind of message by which a server says how to log in, and its answers "you are in" and "the password as it is".
const AUTHENTICATION: u8 = b'R';
const OK: u32 = 0;
const CLEARTEXT_PASSWORD: u32 = 3;
/// The kind of a message, its length and the number of an authentication.
const HEAD_BYTES: usize = 9;

/// A connection whose server is heard first.
pub(super) struct Guard<S> {
    socket: S,
    /// Absent once nothing has to be looked at any more.
    login: Option<Login>,
}

impl<S> Guard<S> {
    /// For a connection without TLS, or one that is still to have it.
    pub(super) fn new(socket: S, asks_for_tls: bool) -> Self {
        // The answer to that question is one byte without a head.
        let skipped = usize::from(asks_for_tls);
        Self { socket, login: Some(Login { skipped, ..Login::default() }) }
    }
}

/// The progress of a login.
#[derive(Default)]
struct Login {
    head: Vec<u8>,
    /// Bytes that are not looked at, before the next head.
    skipped: usize,
}

impl Login {
    /// Takes in what the server has said, and answers whether the login is over.
    ///
    /// # Errors
    /// When the server asks for the password as it is.
    fn hear(&mut self, mut said: &[u8]) -> io::Result<bool> {
        while let Some((byte, rest)) = said.split_first() {
            if self.skipped > 0 {
                let skipped = self.skipped.min(said.len());
                self.skipped -= skipped;
                said = said.get(skipped..).unwrap_or_default();
                continue;
            }
            self.head.push(*byte);
            said = rest;
            let Some(length) = self.head.get(1..5).and_then(|length| length.try_into().ok()).map(u32::from_be_bytes)
            else {
                continue;
            };
            // The length counts its own four bytes.
            let body = usize::try_from(length).unwrap_or(usize::MAX).saturating_sub(4);
            let is_authentication = self.head.first() == Some(&AUTHENTICATION);
            if !is_authentication || body < 4 {
                self.skipped = body;
                self.head.clear();
            } else if self.head.len() == HEAD_BYTES {
                match self.head.get(5..).and_then(|number| number.try_into().ok()).map(u32::from_be_bytes) {
                    Some(OK) => return Ok(true),
                    Some(CLEARTEXT_PASSWORD) => return Err(io::Error::other(SHOWS_PASSWORD)),
                    _ => self.skipped = body - 4,
                }
                self.head.clear();
            }
        }
        Ok(false)
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Guard<S> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let before = buf.filled().len();
        ready!(Pin::new(&mut self.socket).poll_read(cx, buf))?;
        if let Some(login) = &mut self.login
            && login.hear(buf.filled().get(before..).unwrap_or_default())?
        {
            self.login = None;
        }
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Guard<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.socket).poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_shutdown(cx)
    }
}

impl<S: TlsStream + Unpin> TlsStream for Guard<S> {
    fn channel_binding(&self) -> ChannelBinding {
        self.socket.channel_binding()
    }
}

type Rustls = <MakeRustlsConnect as MakeTlsConnect<Metered>>::TlsConnect;
type Encrypted = <MakeRustlsConnect as MakeTlsConnect<Metered>>::Stream;

/// TLS under a guard.
pub(super) struct Connector {
    pub(super) tls: Rustls,
    pub(super) acquaintance: Acquaintance,
}

impl TlsConnect<Guard<Metered>> for Connector {
    type Stream = Guard<Encrypted>;
    type Error = io::Error;
    type Future = Pin<Box<dyn Future<Output = io::Result<Guard<Encrypted>>> + Send>>;

    fn connect(self, guard: Guard<Metered>) -> Self::Future {
        let connecting = self.tls.connect(guard.socket);
        Box::pin(async move {
            let socket = connecting.await?;
            let login = (!self.acquaintance.may_see_passwords()).then(Login::default);
            Ok(Guard { socket, login })
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message(kind: u8, body: &[u8]) -> Vec<u8> {
        let length = u32::try_from(body.len() + 4).unwrap();
        [&[kind], &length.to_be_bytes()[..], body].concat()
    }

    /// All ways in which a network may cut what is said.
    fn hear(said: &[u8], skipped: usize) -> Vec<Result<bool, String>> {
        let mut heard = Vec::new();
        for pieces in 1..=said.len() {
            let mut login = Login { skipped, ..Login::default() };
            let mut is_over = Ok(false);
            for piece in said.chunks(pieces) {
                is_over = login.hear(piece).map_err(|error| error.to_string());
                if is_over != Ok(false) {
                    break;
                }
            }
            heard.push(is_over);
        }
        heard
    }

    #[test]
    fn the_question_for_the_password_as_it_is_is_heard_however_it_comes() {
        let sasl = message(AUTHENTICATION, b"\0\0\0\x0aSCRAM-SHA-256\0\0");
        let notice = message(b'N', b"R\0\0\0\x08\0\0\0\x03");
        let cleartext = message(AUTHENTICATION, b"\0\0\0\x03");
        let ok = message(AUTHENTICATION, b"\0\0\0\0");
        let refused = |said: &[&[u8]], skipped| {
            hear(&said.concat(), skipped).iter().all(|heard| *heard == Err(SHOWS_PASSWORD.to_owned()))
        };
        assert!(refused(&[&cleartext], 0));
        assert!(refused(&[b"N", &cleartext], 1));
        assert!(refused(&[&notice, &sasl, &cleartext], 0));
        let harmless = [&notice[..], &sasl, &ok].concat();
        assert!(hear(&harmless, 0).iter().all(|heard| *heard == Ok(true)));
    }
}
