//! TLS configurations for the peer port, the client port and their clients.
//!
//! | | peer port | client port |
//! |---|---|---|
//! | versions | 1.3 | 1.2, 1.3 |
//! | client certificate | required: from the node CA, for a node of this cluster, and currently valid or pinned | optional: from the client CA. If it has expired or has no client identity, requests are rejected |
//! | server certificate | from the node CA, for exactly the expected node; host names are ignored | verified by host name |
//! | resumption | disabled, so every connection is verified | while the client certificate is valid, on the node that created the session |
//! | ALPN | `h2` | `h2`, `http/1.1` |
//!
//! The peer port also serves joining nodes, which have no certificate. See [`crate::join`].
//!
//! The console port is a client port that does not request a certificate, because browsers would prompt the user to
//! choose one.

use std::fmt;
use std::sync::{Arc, LazyLock};
use std::time::{Duration, SystemTime};

use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{NoServerSessionStorage, ServerSessionMemoryCache, VerifierBuilderError, WebPkiClientVerifier};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{
    CertificateError, ClientConfig, ConfigBuilder, DigitallySignedStruct, DistinguishedName, InconsistentKeys,
    OtherError, RootCertStore, ServerConfig, SignatureScheme, WantsVerifier, version,
};
use tokio::sync::watch;
use types::ClusterId;
use types::pem::{self, PemError};

use crate::client_cert::expiry::{ExpiringSessionStore, SessionExpiry};
use crate::client_cert::rejected::{nearest_valid, validate_client};
use crate::identity::IdentityError;
use crate::join::JOIN;
use crate::peer_tls::Peering;
use crate::pki::PrivateKeyPem;
use crate::swappable::Current;

pub use crate::peer_tls::{KeyDigest, PeerDialer, Pins, verify_node_signature};

pub(crate) const H2: &[u8] = b"h2";
pub(crate) const HTTP_1_1: &[u8] = b"http/1.1";
/// An ALPN alias for HTTP/2 that only Conclave's clients offer, in addition to `h2`. A node that has left its cluster
/// negotiates this alias so that it can tell those clients that it has left. It refuses all other gRPC clients.
pub const CONCLAVE_H2: &[u8] = b"conclave-h2";
/// Capacity of the TLS session cache.
const SESSION_CACHE_SIZE: usize = 256;

pub(crate) static PROVIDER: LazyLock<Arc<CryptoProvider>> =
    LazyLock::new(|| Arc::new(rustls::crypto::aws_lc_rs::default_provider()));

/// An error building a TLS configuration.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    #[error("the {what} cannot be read: {cause}")]
    Pem {
        /// The expected content.
        what: &'static str,
        cause: PemError,
    },
    /// A PEM block has invalid base64 padding. The decoder's error is dropped because it quotes the input.
    #[error("the {0} cannot be read: it is not valid base64")]
    Base64(&'static str),
    /// The key matches no certificate in the chain.
    #[error("the private key does not match the certificate")]
    KeyMismatch,
    /// The key belongs to the certificate at this position, counted from 1, rather than to the first one.
    #[error(
        "the certificate chain is in the wrong order: the private key belongs to certificate {0}. Put that one first, \
         followed by its CAs"
    )]
    ChainOrder(usize),
    /// A CA certificate cannot be parsed.
    #[error("a certificate is corrupt or of an unsupported type")]
    Authority(#[source] rustls::Error),
    /// This node's certificate has the wrong identity.
    #[error("this node's certificate is invalid")]
    OwnCertificate(#[source] IdentityError),
    /// The certificate or the key is corrupt or of an unsupported type.
    #[error("the certificate and its private key cannot be used")]
    Key(#[source] rustls::Error),
    /// A verifier cannot be built from the CA certificates.
    #[error("client certificates cannot be verified")]
    Verifier(#[source] VerifierBuilderError),
    /// The crypto provider does not support the configuration.
    #[error("the TLS configuration is not supported")]
    Config(#[source] rustls::Error),
}

/// The server-side TLS configuration of a port. Clones share the certificate, which can be replaced while the port is
/// serving.
#[derive(Clone)]
pub struct ServerTls {
    builder: ConfigBuilder<ServerConfig, WantsVerifier>,
    side: Side,
}

#[derive(Clone)]
enum Side {
    Peer(ClusterId, Current<Peering>),
    Client(Current<ClientPort>),
    /// Uses the client port's certificate, without client authentication.
    Browser(Current<ClientPort>),
}

/// The server certificate and client CAs of a client port.
struct ClientPort {
    certified: Arc<CertifiedKey>,
    own: Arc<SingleCertAndKey>,
    chain: Arc<dyn ClientCertVerifier>,
    /// Resumable sessions, shared by all connections.
    sessions: Arc<ServerSessionMemoryCache>,
}

impl ServerTls {
    fn new(versions: &[&'static rustls::SupportedProtocolVersion], side: Side) -> Result<Self, TlsError> {
        let builder = ServerConfig::builder_with_provider(PROVIDER.clone());
        let builder = builder.with_protocol_versions(versions).map_err(TlsError::Config)?;
        Ok(Self { builder, side })
    }

    pub(crate) fn for_peers(cluster: ClusterId, current: Current<Peering>) -> Result<Self, TlsError> {
        Self::new(&[&version::TLS13], Side::Peer(cluster, current))
    }

    /// Returns a configuration for browsers that shares this client port's certificate, including renewals.
    #[must_use]
    pub fn for_browsers(&self) -> Self {
        match &self.side {
            Side::Client(current) => Self { builder: self.builder.clone(), side: Side::Browser(current.clone()) },
            _ => self.clone(),
        }
    }

    /// Returns the current certificate of a client port, in DER.
    pub fn certificate(&self) -> Option<Vec<u8>> {
        let (Side::Client(current) | Side::Browser(current)) = &self.side else { return None };
        current.get().certified.cert.first().map(|leaf| leaf.to_vec())
    }

    /// Switches new connections of a client port to the certificate and CAs of `by`. Existing sessions can no longer be
    /// resumed. A peer port is renewed through its [`PeerDialer`].
    pub fn renew(&self, by: &Self) {
        if let (Side::Client(current), Side::Client(new)) = (&self.side, &by.side) {
            current.replace(new.get());
        }
    }

    /// Returns the configuration for accepting one connection. Sessions that it creates or resumes expire `notice`
    /// before the client certificate does.
    pub fn for_connection(&self, notice: Duration) -> Arc<ServerConfig> {
        let end = Arc::<SessionExpiry>::default();
        let config = match &self.side {
            Side::Peer(cluster, current) => {
                let peering = current.get();
                let own = Arc::new(peering.own());
                let verifier = IdentityVerifier { chain: peering.chain(), of: Caller::Node(*cluster, peering) };
                let mut config = self.configured(verifier, own);
                config.session_storage = Arc::new(NoServerSessionStorage {});
                config.send_tls13_tickets = 0;
                config.alpn_protocols = vec![H2.to_vec()];
                config
            }
            Side::Client(current) => {
                let port = current.get();
                let verifier = IdentityVerifier { chain: port.chain.clone(), of: Caller::Client(end.clone()) };
                let mut config = self.configured(verifier, port.own.clone());
                config.session_storage = Arc::new(ExpiringSessionStore { all: port.sessions.clone(), end, notice });
                config.alpn_protocols = vec![H2.to_vec(), HTTP_1_1.to_vec()];
                config
            }
            Side::Browser(current) => {
                let mut config =
                    self.builder.clone().with_no_client_auth().with_cert_resolver(current.get().own.clone());
                config.alpn_protocols = vec![H2.to_vec(), HTTP_1_1.to_vec()];
                config
            }
        };
        Arc::new(config)
    }

    /// Returns a peer port's configuration for a joining node, which has no certificate. See [`crate::join`].
    pub(crate) fn for_joining_node(&self) -> Option<Arc<ServerConfig>> {
        let Side::Peer(_, current) = &self.side else { return None };
        let own = Arc::new(current.get().own_with_authorities());
        let mut config = self.builder.clone().with_no_client_auth().with_cert_resolver(own);
        config.session_storage = Arc::new(NoServerSessionStorage {});
        config.send_tls13_tickets = 0;
        config.alpn_protocols = vec![JOIN.to_vec()];
        Some(Arc::new(config))
    }

    fn configured(&self, verifier: IdentityVerifier, own: Arc<SingleCertAndKey>) -> ServerConfig {
        self.builder.clone().with_client_cert_verifier(Arc::new(verifier)).with_cert_resolver(own)
    }

    /// Subscribes a new connection to changes of the client CAs.
    pub(crate) fn trust(&self) -> ClientTrust {
        ClientTrust(match &self.side {
            Side::Client(current) => Some(current.subscribe()),
            Side::Peer(..) | Side::Browser(_) => None,
        })
    }

    pub(crate) fn port(&self) -> Port {
        match &self.side {
            Side::Peer(cluster, _) => Port::Peer(*cluster),
            Side::Client(_) | Side::Browser(_) => Port::Client,
        }
    }
}

/// Watches the trusted client CAs during the lifetime of a connection.
pub(crate) struct ClientTrust(Option<watch::Receiver<Arc<ClientPort>>>);

impl ClientTrust {
    /// Resolves when the client's certificate chain no longer leads to a trusted CA.
    pub(crate) async fn distrusted(mut self, chain: &[CertificateDer<'static>]) {
        let (Some(current), Some((leaf, intermediates))) = (&mut self.0, chain.split_first()) else {
            return std::future::pending().await;
        };
        while current.changed().await.is_ok() {
            let port = current.borrow_and_update().clone();
            let now = UnixTime::now();
            let at = nearest_valid(leaf, now).unwrap_or(now);
            if port.chain.verify_client_cert(leaf, intermediates, at).is_err() {
                return;
            }
        }
        std::future::pending().await
    }
}

impl fmt::Debug for ServerTls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ServerTls({:?})", self.port())
    }
}

/// The kind of port, which determines the identity expected in certificates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Port {
    Peer(ClusterId),
    Client,
}

/// Configures the peer port of a node. All inputs are PEM, and `certificate` may include intermediates.
///
/// # Errors
/// [`TlsError`] if an input cannot be parsed, the key does not match the certificate, or the certificate does not
/// belong to a node of `cluster`.
pub fn peer_server_config(
    node_ca: &str,
    certificate: &str,
    key: &PrivateKeyPem,
    cluster: ClusterId,
) -> Result<ServerTls, TlsError> {
    PeerDialer::new(node_ca, certificate, key, cluster)?.server()
}

/// Configures the client port of a node. All inputs are PEM, and `certificate` may include intermediates.
///
/// If a client presents an invalid certificate, its connection or requests are rejected, never served as anonymous. A
/// resumed session keeps the certificate of its first handshake and expires with it.
///
/// # Errors
/// [`TlsError`] if an input cannot be parsed or the key does not match the certificate.
pub fn client_port_server_config(
    client_ca: &str,
    certificate: &str,
    key: &PrivateKeyPem,
) -> Result<ServerTls, TlsError> {
    let certified = Arc::new(certified_key(certificate, key)?);
    let own = Arc::new(SingleCertAndKey::from(certified.clone()));
    let chain = client_verifier(client_ca, "client CA", Presence::Optional)?;
    let port = ClientPort { certified, own, chain, sessions: ServerSessionMemoryCache::new(SESSION_CACHE_SIZE) };
    ServerTls::new(&[&version::TLS13, &version::TLS12], Side::Client(Current::new(port)))
}

/// Configures a client of the client port, with standard host name verification. ALPN offers `h2` and [`CONCLAVE_H2`];
/// clear or replace it for other protocols. All inputs are PEM.
///
/// # Errors
/// [`TlsError`] if an input cannot be parsed or the key does not match the certificate.
pub fn client_config(server_ca: &str, own: Option<(&str, &PrivateKeyPem)>) -> Result<Arc<ClientConfig>, TlsError> {
    let mut config = client_config_with(trusted_certificates(server_ca)?, own)?;
    config.alpn_protocols = vec![H2.to_vec(), CONCLAVE_H2.to_vec()];
    Ok(Arc::new(config))
}

pub(crate) fn trusted_certificates(ca: &str) -> Result<Arc<dial::TrustedCertificates>, TlsError> {
    roots(ca, "server CA")?;
    Ok(dial::TrustedCertificates::new(certificates(ca, "server CA")?))
}

/// Configures a client without ALPN.
pub(crate) fn client_config_with(
    check: Arc<dyn dial::CertificateCheck>,
    own: Option<(&str, &PrivateKeyPem)>,
) -> Result<ClientConfig, TlsError> {
    let builder = ClientConfig::builder_with_provider(PROVIDER.clone())
        .with_protocol_versions(&[&version::TLS13, &version::TLS12])
        .map_err(TlsError::Config)?
        .dangerous()
        .with_custom_certificate_verifier(dial::verifier(check));
    Ok(match own {
        Some((certificate, key)) => {
            let own = certified_key(certificate, key)?;
            builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(own)))
        }
        None => builder.with_no_client_auth(),
    })
}

pub(crate) enum Presence {
    Required,
    Optional,
}

pub(crate) fn client_verifier(
    ca: &str,
    what: &'static str,
    presence: Presence,
) -> Result<Arc<dyn ClientCertVerifier>, TlsError> {
    let builder = WebPkiClientVerifier::builder_with_provider(Arc::new(roots(ca, what)?), PROVIDER.clone());
    let builder = match presence {
        Presence::Required => builder,
        Presence::Optional => builder.allow_unauthenticated(),
    };
    builder.build().map_err(TlsError::Verifier)
}

pub(crate) fn roots(pem: &str, what: &'static str) -> Result<RootCertStore, TlsError> {
    let mut roots = RootCertStore::empty();
    for certificate in certificates(pem, what)? {
        roots.add(certificate).map_err(TlsError::Authority)?;
    }
    Ok(roots)
}

pub(crate) fn certificates(text: &str, what: &'static str) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let blocks = pem::certificates(text.as_bytes()).map_err(|cause| TlsError::Pem { what, cause })?;
    let decode = |block: &String| CertificateDer::from_pem_slice(block.as_bytes()).map_err(|_| TlsError::Base64(what));
    blocks.iter().map(decode).collect()
}

/// Checks that the TLS library can parse every certificate in `pem`.
///
/// # Errors
/// [`TlsError`] if there is no certificate, or a certificate is corrupt.
pub fn check_certificates(pem: &str) -> Result<(), TlsError> {
    roots(pem, "certificate").map(drop)
}

/// Checks that a PEM certificate chain and a private key can be used together.
///
/// # Errors
/// [`TlsError`] if either cannot be read, or the key does not belong to the first certificate.
pub fn check_key_pair(certificate: &str, key: &PrivateKeyPem) -> Result<(), TlsError> {
    certified_key(certificate, key).map(drop)
}

pub(crate) fn certified_key(certificate: &str, key: &PrivateKeyPem) -> Result<CertifiedKey, TlsError> {
    let chain = certificates(certificate, "certificate")?;
    let what = "private key";
    let key = pem::private_key(key.expose_secret().as_bytes()).map_err(|cause| TlsError::Pem { what, cause })?;
    let key = PrivateKeyDer::from_pem_slice(key.as_bytes()).map_err(|_| TlsError::Base64(what))?;
    let certified = CertifiedKey::new(chain, PROVIDER.key_provider.load_private_key(key).map_err(TlsError::Key)?);
    match certified.keys_match() {
        Ok(()) => Ok(certified),
        Err(rustls::Error::InconsistentKeys(InconsistentKeys::KeyMismatch)) => {
            let matches = |certificate: &CertificateDer<'static>| {
                CertifiedKey::new(vec![certificate.clone()], certified.key.clone()).keys_match().is_ok()
            };
            let index = certified.cert.iter().position(matches);
            Err(index.map_or(TlsError::KeyMismatch, |index| TlsError::ChainOrder(index + 1)))
        }
        Err(error) => Err(TlsError::Key(error)),
    }
}

pub(crate) fn refused(error: IdentityError) -> rustls::Error {
    rustls::Error::InvalidCertificate(CertificateError::Other(OtherError(Arc::new(error))))
}

/// Verifies the certificate chain, then checks that the certificate's identity is valid for the port.
#[derive(Debug)]
struct IdentityVerifier {
    chain: Arc<dyn ClientCertVerifier>,
    of: Caller,
}

/// The kind of caller that a port accepts.
enum Caller {
    Node(ClusterId, Arc<Peering>),
    /// Holds the slot in which the verifier records the session's expiry.
    Client(Arc<SessionExpiry>),
}

impl fmt::Debug for Caller {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Caller")
    }
}

impl ClientCertVerifier for IdentityVerifier {
    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, rustls::Error> {
        match &self.of {
            Caller::Node(cluster, peering) => peering.verify_caller(*cluster, end_entity, intermediates, now),
            Caller::Client(end) => {
                let verify = |at| self.chain.verify_client_cert(end_entity, intermediates, at);
                // Complete the handshake for an expired certificate, so that a response can explain the rejection.
                let verified = verify(now).or_else(|error| verify(nearest_valid(end_entity, now).ok_or(error)?))?;
                if validate_client(end_entity, SystemTime::now()).is_ok() {
                    end.set(end_entity);
                } else {
                    end.disable_resumption();
                }
                Ok(verified)
            }
        }
    }

    fn client_auth_mandatory(&self) -> bool {
        self.chain.client_auth_mandatory()
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.chain.root_hint_subjects()
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.chain.verify_tls12_signature(message, cert, dss)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.chain.verify_tls13_signature(message, cert, dss)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.chain.supported_verify_schemes()
    }
}

#[cfg(test)]
mod tests {
    use types::NodeId;

    use super::*;
    use crate::pki::CertificateAuthority;

    const CLUSTER: ClusterId = ClusterId([7; 16]);

    #[test]
    fn node_rejects_its_own_invalid_certificate() {
        let now = SystemTime::now();
        let ca = CertificateAuthority::create("nodes", now).unwrap();
        let (roots, _) = ca.to_pem();
        let node = ca.issue_node(CLUSTER, NodeId(1), &[], now).unwrap();
        assert!(peer_server_config(roots, &node.certificate, &node.key, CLUSTER).is_ok());
        assert!(PeerDialer::new(roots, &node.certificate, &node.key, CLUSTER).is_ok());

        let dialer = PeerDialer::new(roots, &node.certificate, &node.key, CLUSTER).unwrap();
        let signature = dialer.sign(b"message").unwrap();
        let leaf = certificates(&node.certificate, "certificate").unwrap().remove(0);
        let outsider = ca.issue_node(CLUSTER, NodeId(2), &[], now).unwrap();
        let outsider = certificates(&outsider.certificate, "certificate").unwrap().remove(0);
        assert!(verify_node_signature(&leaf, b"message", &signature));
        assert!(!verify_node_signature(&leaf, b"massage", &signature));
        assert!(!verify_node_signature(&outsider, b"message", &signature));

        let other = ClusterId([8; 16]);
        let error = peer_server_config(roots, &node.certificate, &node.key, other).unwrap_err();
        assert!(matches!(error, TlsError::OwnCertificate(IdentityError::OtherCluster)), "{error:?}");
        let server = ca.issue_server(&["localhost".to_owned()], now).unwrap();
        let error = PeerDialer::new(roots, &server.certificate, &server.key, CLUSTER).unwrap_err();
        assert!(matches!(error, TlsError::OwnCertificate(IdentityError::NotOneUri)), "{error:?}");
        let error = peer_server_config(roots, &node.certificate, &server.key, CLUSTER).unwrap_err();
        assert!(matches!(error, TlsError::KeyMismatch), "{error:?}");
        let error = peer_server_config("", &node.certificate, &node.key, CLUSTER).unwrap_err();
        assert!(matches!(error, TlsError::Pem { what: "node CA", cause: PemError::Empty }), "{error:?}");
    }

    #[test]
    fn concatenated_bundle_keeps_every_ca() {
        let [one, two] = ["one", "two"].map(|name| CertificateAuthority::create(name, SystemTime::now()).unwrap());
        let one = one.to_pem().0;
        let two = two.to_pem().0;
        for bundle in [format!("{one}\u{feff}{two}"), format!("{}{two}", one.trim_end()), format!("{one}  {two}")] {
            assert_eq!(roots(&bundle, "CA").unwrap().len(), 2, "{bundle}");
        }
    }

    #[test]
    fn reversed_chain_is_reported_as_such() {
        let ca = CertificateAuthority::create("servers", SystemTime::now()).unwrap();
        let server = ca.issue_server(&["localhost".to_owned()], SystemTime::now()).unwrap();
        check_key_pair(&[&server.certificate, ca.to_pem().0].concat(), &server.key).unwrap();
        let error = check_key_pair(&[ca.to_pem().0, &server.certificate].concat(), &server.key).unwrap_err();
        assert!(matches!(error, TlsError::ChainOrder(2)), "{error:?}");
    }
}
