//! The authentication exchange on a new peer connection, after the TLS handshake and before HTTP/2.
//!
//! A certificate only identifies a node. The two traits here let the peer protocol require further proof before any
//! HTTP/2 is read, at no cost per call. This module does not define the messages or what they prove. Both sides run
//! under a timeout, and messages have a size limit.

use std::error::Error;
use std::fmt;
use std::io;
use std::pin::Pin;
use std::time::Duration;

use rustls::ConnectionCommon;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

use crate::identity::PeerIdentity;
use crate::join::JoinHandler;

/// Maximum size of an exchange message.
pub const EXCHANGE_MESSAGE_BYTES: usize = 512;
/// Length of [`PeerLink::binding`].
pub const BINDING_BYTES: usize = 32;
/// The TLS exporter label (RFC 5705).
const EXPORTER: &[u8] = b"EXPORTER-conclave-peer";

pub type ExchangeError = Box<dyn Error + Send + Sync>;
/// The future that runs one side of an exchange.
pub type ExchangeFuture<'a, T> = Pin<Box<dyn Future<Output = Result<T, ExchangeError>> + Send + 'a>>;

trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Stream for S {}

/// A peer connection during its authentication exchange.
pub struct PeerLink<'a> {
    stream: &'a mut dyn Stream,
    binding: [u8; BINDING_BYTES],
}

impl fmt::Debug for PeerLink<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("PeerLink")
    }
}

impl<'a> PeerLink<'a> {
    pub(crate) fn new(
        stream: &'a mut (impl AsyncRead + AsyncWrite + Send + Unpin),
        binding: [u8; BINDING_BYTES],
    ) -> Self {
        Self { stream, binding }
    }

    /// Returns the channel binding: bytes that are known to both sides and unique to this connection. A signature over
    /// them is valid only on this connection, so a man in the middle cannot relay it.
    pub const fn binding(&self) -> &[u8; BINDING_BYTES] {
        &self.binding
    }

    /// Sends a message of at most [`EXCHANGE_MESSAGE_BYTES`].
    pub async fn send(&mut self, message: &[u8]) -> io::Result<()> {
        let length = u16::try_from(message.len()).ok().filter(|_| message.len() <= EXCHANGE_MESSAGE_BYTES);
        let length = length.ok_or(io::ErrorKind::InvalidInput)?;
        self.stream.write_all(&[&length.to_be_bytes(), message].concat()).await?;
        self.stream.flush().await
    }

    /// Receives a message of at most [`EXCHANGE_MESSAGE_BYTES`], without reading past its end.
    pub async fn receive(&mut self) -> io::Result<Vec<u8>> {
        let length = usize::from(self.stream.read_u16().await?);
        if length > EXCHANGE_MESSAGE_BYTES {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "the peer authentication message is too long"));
        }
        let mut message = vec![0; length];
        self.stream.read_exact(&mut message).await?;
        Ok(message)
    }
}

/// Exports the channel binding. The TLS handshake must be complete.
pub(crate) fn binding<Data>(tls: &ConnectionCommon<Data>) -> io::Result<[u8; BINDING_BYTES]> {
    tls.export_keying_material([0; BINDING_BYTES], EXPORTER, None).map_err(io::Error::other)
}

/// The client side of the exchange.
pub trait ClientExchange: Send + Sync {
    /// Runs the exchange. The connection is used on success and dropped on error.
    fn run<'a>(&'a self, link: PeerLink<'a>) -> ExchangeFuture<'a, ()>;
}

/// A no-op exchange, for servers that do not expect one.
impl ClientExchange for () {
    fn run<'a>(&'a self, _: PeerLink<'a>) -> ExchangeFuture<'a, ()> {
        Box::pin(async { Ok(()) })
    }
}

/// The server side of the exchange.
pub trait ServerExchange: Send + Sync {
    /// Runs the exchange with the node that the client certificate identifies. The connection serves requests on
    /// success and is closed on error.
    fn run<'a>(&'a self, caller: &'a PeerIdentity, link: PeerLink<'a>) -> ExchangeFuture<'a, PeerAuthentication>;

    /// Returns whether a connection that presented `authentication` may stay open. Polled every second; on `false`, the
    /// connection is drained as during a shutdown.
    fn may_stay_open(&self, authentication: PeerAuthentication, age: Duration) -> bool;

    /// Returns the handler for joining nodes. Without one, the port accepts only callers with a node certificate.
    fn join_handler(&self) -> Option<&dyn JoinHandler> {
        None
    }
}

/// What a peer has proven in addition to its certificate. Stored in the extensions of each request on its connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PeerAuthentication {
    /// The peer holds the key for this barrier key term.
    Term(u32),
    Nothing,
}
