//! Inspects a PostgreSQL server's authentication requests before the driver responds.
//!
//! The driver sends a cleartext password to any server that asks for one. This guard reads the server's messages until
//! the login completes, and fails the connection if an untrusted server makes such a request.

use std::future::Future;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::task::{Context, Poll, ready};

use rotation::Failure;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_postgres::tls::{ChannelBinding, MakeTlsConnect, TlsConnect, TlsStream};
use tokio_postgres_rustls::MakeRustlsConnect;
use types::TlsMode;

use crate::connection::{CLEARTEXT_PASSWORD_ERROR, Metered};
use crate::diagnosis::Cause;
use crate::tls::ServerTrust;

/// The type byte of authentication messages, followed by the codes of AuthenticationOk,
/// AuthenticationCleartextPassword and AuthenticationSASLContinue.
const AUTHENTICATION: u8 = b'R';
const OK: u32 = 0;
const CLEARTEXT_PASSWORD: u32 = 3;
const SASL_CONTINUE: u32 = 11;
/// The response to an SSLRequest from a server without TLS.
const TLS_DECLINED: u8 = b'N';
/// The message type, the length and the authentication code.
const HEADER_BYTES: usize = 9;

/// A stream that inspects the server's messages before passing them on.
pub(super) struct Guard<S> {
    socket: S,
    /// `None` once no further inspection is needed.
    login: Option<LoginParser>,
}

impl<S> Guard<S> {
    /// Wraps a connection that does not use TLS or has not negotiated it yet.
    pub(super) fn new(socket: S, mode: TlsMode) -> Self {
        // The response to an SSLRequest is a single byte without a header.
        let skipped = usize::from(mode != TlsMode::Disable);
        let requires_tls = mode >= TlsMode::Require;
        Self { socket, login: Some(LoginParser { skipped, requires_tls, ..LoginParser::default() }) }
    }

    /// Returns a handle that follows the login after the driver has taken the stream.
    pub(super) fn last_request(&self) -> LastRequest {
        self.login.as_ref().map(|login| login.last_request.clone()).unwrap_or_default()
    }
}

/// The code of the server's most recent authentication message.
#[derive(Clone, Default)]
pub(super) struct LastRequest(Arc<AtomicU32>);

impl LastRequest {
    pub(super) fn is_scram_challenge(&self) -> bool {
        self.0.load(Ordering::Relaxed) == SASL_CONTINUE
    }
}

/// The state of the login message parser.
#[derive(Default)]
struct LoginParser {
    head: Vec<u8>,
    /// Bytes to skip before the next header.
    skipped: usize,
    /// Whether the next byte responds to an SSLRequest that must not be declined. The driver enforces this too, but
    /// its error cannot be told apart from others.
    requires_tls: bool,
    allows_cleartext_password: bool,
    last_request: LastRequest,
}

impl LoginParser {
    /// Consumes bytes from the server, and returns whether the login is complete.
    ///
    /// # Errors
    /// Fails if the server requests a cleartext password, or declines TLS that is required.
    fn feed(&mut self, mut received: &[u8]) -> io::Result<bool> {
        while let Some((byte, rest)) = received.split_first() {
            if std::mem::take(&mut self.requires_tls) && *byte == TLS_DECLINED {
                return Err(io::Error::other(Cause::NoTls));
            }
            if self.skipped > 0 {
                let skipped = self.skipped.min(received.len());
                self.skipped -= skipped;
                received = received.get(skipped..).unwrap_or_default();
                continue;
            }
            self.head.push(*byte);
            received = rest;
            let Some(length) = self.head.get(1..5).and_then(|length| length.try_into().ok()).map(u32::from_be_bytes)
            else {
                continue;
            };
            // The length includes its own four bytes.
            let body = usize::try_from(length).unwrap_or(usize::MAX).saturating_sub(4);
            let is_authentication = self.head.first() == Some(&AUTHENTICATION);
            if !is_authentication || body < 4 {
                self.skipped = body;
                self.head.clear();
            } else if self.head.len() == HEADER_BYTES {
                let code = self.head.get(5..).and_then(|number| number.try_into().ok()).map(u32::from_be_bytes);
                self.last_request.0.store(code.unwrap_or_default(), Ordering::Relaxed);
                match code {
                    Some(OK) => return Ok(true),
                    Some(CLEARTEXT_PASSWORD) if !self.allows_cleartext_password => {
                        return Err(io::Error::other(Failure::new(CLEARTEXT_PASSWORD_ERROR)));
                    }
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
            && login.feed(buf.filled().get(before..).unwrap_or_default())?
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

/// A TLS connector that guards the encrypted stream.
pub(super) struct Connector {
    pub(super) tls: Rustls,
    pub(super) trust: ServerTrust,
}

impl TlsConnect<Guard<Metered>> for Connector {
    type Stream = Guard<Encrypted>;
    type Error = io::Error;
    type Future = Pin<Box<dyn Future<Output = io::Result<Guard<Encrypted>>> + Send>>;

    fn connect(self, guard: Guard<Metered>) -> Self::Future {
        let last_request = guard.last_request();
        let connecting = self.tls.connect(guard.socket);
        Box::pin(async move {
            let socket = connecting.await?;
            let allows_cleartext_password = self.trust.allows_cleartext_password();
            let login = Some(LoginParser { allows_cleartext_password, last_request, ..LoginParser::default() });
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

    /// Feeds the input in every way that the network could fragment it.
    fn feed(received: &[u8], skipped: usize) -> Vec<Result<bool, String>> {
        let mut results = Vec::new();
        for chunk_size in 1..=received.len() {
            let mut login = LoginParser { skipped, ..LoginParser::default() };
            let mut is_over = Ok(false);
            for chunk in received.chunks(chunk_size) {
                is_over = login.feed(chunk).map_err(|error| error.to_string());
                if is_over != Ok(false) {
                    break;
                }
            }
            results.push(is_over);
        }
        results
    }

    #[test]
    fn cleartext_request_is_detected_across_fragments() {
        let sasl = message(AUTHENTICATION, b"\0\0\0\x0aSCRAM-SHA-256\0\0");
        let notice = message(b'N', b"R\0\0\0\x08\0\0\0\x03");
        let cleartext = message(AUTHENTICATION, b"\0\0\0\x03");
        let ok = message(AUTHENTICATION, b"\0\0\0\0");
        let refused = |received: &[&[u8]], skipped| {
            feed(&received.concat(), skipped).iter().all(|results| *results == Err(CLEARTEXT_PASSWORD_ERROR.to_owned()))
        };
        assert!(refused(&[&cleartext], 0));
        assert!(refused(&[b"N", &cleartext], 1));
        assert!(refused(&[&notice, &sasl, &cleartext], 0));
        let harmless = [&notice[..], &sasl, &ok].concat();
        assert!(feed(&harmless, 0).iter().all(|results| *results == Ok(true)));
    }
}
