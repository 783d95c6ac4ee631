//! The transport between a joining node, which has no certificate yet, and the peer port of a member.
//!
//! The joining node selects this transport with ALPN. It verifies the member against the CA pins in its token during the
//! TLS handshake, and therefore before it sends anything. A connection carries one request and one response, and never
//! reaches the peer port's HTTP/2 service. This module does not define the messages.

use std::convert::Infallible;
use std::fmt;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use dial::CertificateCheck;
use futures_util::future::BoxFuture;
use rustls::client::{Resumption, verify_server_cert_signed_by_trust_anchor};
use rustls::crypto::WebPkiSupportedAlgorithms;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{AlertDescription, CertificateError, ClientConfig, RootCertStore, version};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::sleep;
use tokio_rustls::{TlsConnector, client, server};
use types::ClusterId;
use zeroize::Zeroizing;

use crate::client_clock::ClientClock;
use crate::peer_handshake::{BINDING_BYTES, binding};
use crate::peer_tls::{KeyDigest, key_digest, node_of};
use crate::tls::{PROVIDER, refused};
use crate::transport::Socket;

/// The ALPN protocol name.
pub(crate) const JOIN: &[u8] = b"conclave-join";
/// Maximum size of a request.
pub const REQUEST_BYTES: usize = 2 << 10;
/// Maximum size of a response, which may contain the keyring or the client CAs.
pub const RESPONSE_BYTES: usize = 4 << 20;
/// Timeout for DNS, TCP and TLS together, and for fetching a challenge.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(4);
/// How long a member waits for the request, and for the caller to read the response.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a joining node waits for a response. Longer than a member takes to give up on a quorum.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(20);
/// Delay after `accept` fails while a challenge is being served.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(50);

/// Random bytes that a joining node serves on its peer port, to show that the port is its own and is reachable.
pub type Challenge = [u8; 32];

/// A request from an unauthenticated caller.
pub struct JoinCall {
    pub source: SocketAddr,
    /// Bytes that both sides know and that are unique to the connection.
    pub binding: [u8; BINDING_BYTES],
    pub request: Zeroizing<Vec<u8>>,
}

impl fmt::Debug for JoinCall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "JoinCall({})", self.source)
    }
}

/// Handles the requests of joining nodes.
pub trait JoinHandler: Send + Sync {
    /// Returns the encoded response.
    fn respond(&self, call: JoinCall) -> BoxFuture<'_, Vec<u8>>;
}

/// Why no connection to a member was established. Nothing was sent in any of these cases.
#[derive(Debug, thiserror::Error)]
pub enum JoinConnectError {
    #[error("its certificate is not from the certificate authority that the token pins, so the token was not sent")]
    WrongAuthority,
    #[error("it does not accept joins: it is sealed, or is not the peer port of a node that runs this release")]
    NotAccepting,
    #[error(transparent)]
    Io(io::Error),
}

impl From<io::Error> for JoinConnectError {
    fn from(error: io::Error) -> Self {
        use CertificateError::{BadSignature, Other, UnknownIssuer};
        match error.get_ref().and_then(|inner| inner.downcast_ref()) {
            Some(rustls::Error::InvalidCertificate(UnknownIssuer | BadSignature | Other(_))) => Self::WrongAuthority,
            Some(rustls::Error::AlertReceived(AlertDescription::NoApplicationProtocol)) => Self::NotAccepting,
            _ => Self::Io(error),
        }
    }
}

/// A connection to a verified member.
pub struct JoinConnection {
    stream: client::TlsStream<TcpStream>,
    binding: [u8; BINDING_BYTES],
}

impl fmt::Debug for JoinConnection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("JoinConnection")
    }
}

impl JoinConnection {
    /// Connects to a peer port. The server must be a node of `cluster`, certified by a CA whose key is in `pins`.
    pub async fn open(address: &str, cluster: ClusterId, pins: &[KeyDigest]) -> Result<Self, JoinConnectError> {
        let connector = TlsConnector::from(Arc::new(client_config(cluster, pins).map_err(io::Error::other)?));
        let addresses = dial::CLUSTER.resolve_address(address).await?;
        let stream = within(CONNECT_TIMEOUT, async {
            let socket = dial::connect(&addresses).await?;
            // Nodes are identified by URI, so the verifier ignores the name.
            Box::pin(connector.connect(socket.peer_addr()?.ip().into(), socket)).await
        });
        let stream = Box::pin(stream).await?;
        if stream.get_ref().1.alpn_protocol() != Some(JOIN) {
            return Err(JoinConnectError::NotAccepting);
        }
        Ok(Self { binding: binding(stream.get_ref().1)?, stream })
    }

    /// See [`JoinCall::binding`].
    pub const fn binding(&self) -> [u8; BINDING_BYTES] {
        self.binding
    }

    /// Sends the request and returns the response.
    pub async fn call(&mut self, request: &[u8]) -> io::Result<Zeroizing<Vec<u8>>> {
        within(RESPONSE_TIMEOUT, async {
            send(&mut self.stream, request).await?;
            receive(&mut self.stream, RESPONSE_BYTES).await
        })
        .await
    }
}

/// Serves the one request of a connection.
pub(crate) async fn serve(
    stream: &mut server::TlsStream<Socket>,
    source: SocketAddr,
    handler: &dyn JoinHandler,
) -> io::Result<()> {
    let binding = binding(stream.get_ref().1)?;
    let request = within(TRANSFER_TIMEOUT, receive(stream, REQUEST_BYTES)).await?;
    let response = handler.respond(JoinCall { source, binding, request }).await;
    within(TRANSFER_TIMEOUT, async {
        send(stream, &response).await?;
        stream.shutdown().await
    })
    .await
}

/// Sends `challenge` to everyone who connects. Never returns.
pub async fn serve_challenge(listener: TcpListener, challenge: Challenge) -> Infallible {
    loop {
        match listener.accept().await {
            // The write fits in the socket buffer, and the member reports a failure.
            Ok((mut stream, _)) => drop(stream.write_all(&challenge).await),
            Err(_) => sleep(ACCEPT_RETRY_DELAY).await,
        }
    }
}

/// Connects to a joining node's peer port and returns its challenge. Sends nothing.
pub async fn fetch_challenge(address: &str) -> io::Result<Challenge> {
    let addresses = dial::CLUSTER.resolve_address(address).await?;
    within(CONNECT_TIMEOUT, async {
        let mut challenge = Challenge::default();
        dial::connect(&addresses).await?.read_exact(&mut challenge).await?;
        Ok(challenge)
    })
    .await
}

async fn within<T>(limit: Duration, work: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    ClientClock::default().timeout(limit, work).await.map_err(|_| io::ErrorKind::TimedOut)?
}

async fn send(stream: &mut (impl AsyncWrite + Unpin), message: &[u8]) -> io::Result<()> {
    stream.write_u32(u32::try_from(message.len()).map_err(|_| io::ErrorKind::InvalidInput)?).await?;
    stream.write_all(message).await?;
    stream.flush().await
}

async fn receive(stream: &mut (impl AsyncRead + Unpin), limit: usize) -> io::Result<Zeroizing<Vec<u8>>> {
    let length = usize::try_from(stream.read_u32().await?).ok().filter(|length| *length <= limit);
    let length = length.ok_or_else(|| io::Error::new(io::ErrorKind::InvalidData, "the join message is too long"))?;
    let mut message = Zeroizing::new(vec![0; length]);
    stream.read_exact(&mut message).await?;
    Ok(message)
}

fn client_config(cluster: ClusterId, pins: &[KeyDigest]) -> Result<ClientConfig, rustls::Error> {
    let verifier = PinVerifier { cluster, pins: pins.to_vec(), algorithms: PROVIDER.signature_verification_algorithms };
    let mut config = ClientConfig::builder_with_provider(PROVIDER.clone())
        .with_protocol_versions(&[&version::TLS13])?
        .dangerous()
        .with_custom_certificate_verifier(dial::verifier(Arc::new(verifier)))
        .with_no_client_auth();
    config.alpn_protocols = vec![JOIN.to_vec()];
    config.resumption = Resumption::disabled();
    Ok(config)
}

/// Accepts any node of the cluster whose certificate chain leads to a pinned key. The server sends its CAs in the chain.
#[derive(Debug)]
struct PinVerifier {
    cluster: ClusterId,
    pins: Vec<KeyDigest>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl CertificateCheck for PinVerifier {
    fn check_certificate(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _server_name: &ServerName<'_>,
        now: UnixTime,
    ) -> Result<(), rustls::Error> {
        let pinned = intermediates.iter().filter(|ca| key_digest(ca).is_some_and(|key| self.pins.contains(&key)));
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(pinned.cloned());
        if roots.is_empty() {
            return Err(CertificateError::UnknownIssuer.into());
        }
        let leaf = ParsedCertificate::try_from(end_entity)?;
        verify_server_cert_signed_by_trust_anchor(&leaf, &roots, intermediates, now, self.algorithms.all)?;
        node_of(end_entity, self.cluster).map_err(refused)?;
        Ok(())
    }
}
