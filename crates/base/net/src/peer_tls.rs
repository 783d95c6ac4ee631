//! Mutual TLS between nodes: a node's own certificate and the verification of its peers.
//!
//! A certificate is accepted if the node CA issued it for that node, and either it is within its validity period or its
//! key is pinned. Pinning lets the nodes reconnect if their clocks are wrong or their certificates expired while the
//! cluster was down.
//!
//! The client and server sides share one replaceable configuration. After it is replaced, new connections use the new
//! certificate, even on existing channels.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use aws_lc_rs::digest::{SHA256, digest};
use aws_lc_rs::signature::{ECDSA_P256_SHA256_ASN1, UnparsedPublicKey};
use dial::CertificateCheck;
use rustls::client::{ResolvesClientCert, Resumption};
use rustls::crypto::WebPkiSupportedAlgorithms;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{CertificateError, ClientConfig, OtherError, RootCertStore, SignatureScheme, client, version};
use types::{ClusterId, NodeId};
use x509_parser::prelude::{FromDer, X509Certificate};

use crate::client_cert::rejected::nearest_valid;
use crate::identity::{IdentityError, PeerIdentity};
use crate::pki::{self, PrivateKeyPem};
use crate::server_cert_error::UntrustedNodeCa;
use crate::swappable::Current;
use crate::tls::{
    H2, PROVIDER, Presence, ServerTls, TlsError, certificates, certified_key, client_verifier, refused, roots,
};

/// Maximum length of an untrusted issuer's name in an error message.
const ISSUER_CHARS: usize = 128;

/// SHA-256 digest of a certificate's SubjectPublicKeyInfo.
pub type KeyDigest = [u8; 32];
/// The pinned keys of each node.
pub type Pins = BTreeMap<NodeId, Vec<KeyDigest>>;

/// A node's certificate, and the CAs and pins that it uses to verify its peers.
#[derive(Clone)]
pub(crate) struct Peering {
    own: Arc<CertifiedKey>,
    /// The CAs from the node's configuration.
    configured: Authorities,
    /// The cluster's CAs, once known. They take precedence over `configured`.
    of_cluster: Option<Authorities>,
    pins: Pins,
}

/// Node CAs, prepared for verifying both clients and servers.
#[derive(Clone)]
struct Authorities {
    pem: Arc<str>,
    certificates: Arc<[CertificateDer<'static>]>,
    roots: Arc<RootCertStore>,
    chain: Arc<dyn ClientCertVerifier>,
}

impl Authorities {
    fn read(node_ca: &str) -> Result<Self, TlsError> {
        let chain = client_verifier(node_ca, "node CA", Presence::Required)?;
        let certificates = certificates(node_ca, "node CA")?.into();
        Ok(Self { pem: node_ca.into(), certificates, roots: Arc::new(roots(node_ca, "node CA")?), chain })
    }
}

impl Peering {
    fn authorities(&self) -> &Authorities {
        self.of_cluster.as_ref().unwrap_or(&self.configured)
    }

    /// Verifies a certificate with `by_authority`. If that fails and the key is pinned for `node`, verifies it again as
    /// of the nearest time within its validity period.
    fn verify<T>(
        &self,
        leaf: &CertificateDer<'_>,
        node: Option<NodeId>,
        now: UnixTime,
        by_authority: impl Fn(UnixTime) -> Result<T, rustls::Error>,
    ) -> Result<T, rustls::Error> {
        by_authority(now).or_else(|error| {
            let pinned = node.and_then(|node| self.pins.get(&node));
            let is_pinned = pinned.is_some_and(|keys| key_digest(leaf).is_some_and(|key| keys.contains(&key)));
            let at = nearest_valid(leaf, now).filter(|_| is_pinned).ok_or(error)?;
            by_authority(at)
        })
    }

    /// If a node of `cluster` presents a certificate from an untrusted issuer, adds the names of that issuer and the
    /// trusted CA to the error. An issuer that has the same name as a trusted CA but a different key causes a bad
    /// signature error.
    fn explain(&self, error: rustls::Error, leaf: &CertificateDer<'_>, cluster: ClusterId) -> rustls::Error {
        use CertificateError::{BadSignature, UnknownIssuer};
        let is_untrusted = matches!(error, rustls::Error::InvalidCertificate(UnknownIssuer | BadSignature));
        let Ok((_, certificate)) = X509Certificate::from_der(leaf) else { return error };
        if !is_untrusted || node_of(leaf, cluster).is_err() {
            return error;
        }
        let issuer = certificate.issuer().to_string().escape_debug().take(ISSUER_CHARS).collect();
        let trusted = pki::certificates(&self.authorities().pem).unwrap_or_default();
        let trusted = trusted.iter().map(|ca| pki::describe(ca)).collect::<Vec<_>>().join(" and ");
        CertificateError::Other(OtherError(Arc::new(UntrustedNodeCa { issuer, trusted }))).into()
    }

    /// Verifies the certificate of a connecting peer.
    pub(crate) fn verify_caller(
        &self,
        cluster: ClusterId,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, rustls::Error> {
        let caller = node_of(leaf, cluster);
        let node = caller.as_ref().ok().map(|caller| caller.node);
        let verified = self.verify(leaf, node, now, |at| self.chain().verify_client_cert(leaf, intermediates, at))?;
        caller.map_err(refused)?;
        Ok(verified)
    }

    pub(crate) fn chain(&self) -> Arc<dyn ClientCertVerifier> {
        self.authorities().chain.clone()
    }

    /// Returns this node's chain followed by the node CAs, for a caller that knows only the digest of a CA's key.
    pub(crate) fn own_with_authorities(&self) -> SingleCertAndKey {
        let chain = self.own.cert.iter().chain(self.authorities().certificates.iter()).cloned().collect();
        SingleCertAndKey::from(CertifiedKey::new(chain, self.own.key.clone()))
    }

    pub(crate) fn own(&self) -> SingleCertAndKey {
        SingleCertAndKey::from(self.own.clone())
    }
}

/// Returns the digest of a certificate's public key, or `None` if the certificate cannot be parsed.
pub(crate) fn key_digest(leaf: &CertificateDer<'_>) -> Option<KeyDigest> {
    let (_, certificate) = X509Certificate::from_der(leaf).ok()?;
    digest(&SHA256, certificate.public_key().raw).as_ref().try_into().ok()
}

pub(crate) fn node_of(leaf: &CertificateDer<'_>, cluster: ClusterId) -> Result<PeerIdentity, IdentityError> {
    let identity = PeerIdentity::from_certificate(leaf)?;
    if identity.cluster == cluster { Ok(identity) } else { Err(IdentityError::OtherCluster) }
}

/// A node's peer TLS configuration, for both outbound connections and its own peer port. Clones share the certificate.
#[derive(Clone)]
pub struct PeerDialer {
    cluster: ClusterId,
    node: NodeId,
    current: Current<Peering>,
}

impl PeerDialer {
    /// Loads a node's certificate and key, and the node CA. All inputs are PEM, and `certificate` may include
    /// intermediates.
    ///
    /// # Errors
    /// [`TlsError`] if an input cannot be parsed, the key does not match the certificate, or the certificate does not
    /// belong to a node of `cluster`.
    pub fn new(node_ca: &str, certificate: &str, key: &PrivateKeyPem, cluster: ClusterId) -> Result<Self, TlsError> {
        let own = certified_key(certificate, key)?;
        let node = own_node(&own, cluster)?;
        let own = Arc::new(own);
        let configured = Authorities::read(node_ca)?;
        let current = Current::new(Peering { own, configured, of_cluster: None, pins: Pins::new() });
        Ok(Self { cluster, node, current })
    }

    /// Returns the node ID in this node's certificate.
    pub const fn node(&self) -> NodeId {
        self.node
    }

    /// Returns the server configuration for the peer port.
    ///
    /// # Errors
    /// [`TlsError::Config`] if the provider does not support TLS 1.3.
    pub fn server(&self) -> Result<ServerTls, TlsError> {
        ServerTls::for_peers(self.cluster, self.current.clone())
    }

    /// Returns the digest of this node's public key, which peers pin.
    pub fn own_key(&self) -> Result<KeyDigest, TlsError> {
        let own = self.current.get().own.clone();
        let leaf = own.end_entity_cert().map_err(TlsError::Key)?;
        key_digest(leaf).ok_or(TlsError::OwnCertificate(IdentityError::Malformed))
    }

    /// Switches new connections to a new certificate for the same node. Both inputs are PEM.
    ///
    /// # Errors
    /// Fails under the same conditions as [`Self::new`]. The old certificate then remains in use.
    pub fn renew(&self, certificate: &str, key: &PrivateKeyPem) -> Result<(), TlsError> {
        let own = certified_key(certificate, key)?;
        if own_node(&own, self.cluster)? != self.node {
            return Err(TlsError::OwnCertificate(IdentityError::OtherNode));
        }
        self.current.update(|before| Peering { own: Arc::new(own), ..before.clone() });
        Ok(())
    }

    /// Sets the cluster's CAs (PEM) and the pinned keys for new connections. An empty `node_ca` selects the configured
    /// CAs. Nothing changes on error.
    pub fn trust(&self, node_ca: &str, pins: Pins) -> Result<(), TlsError> {
        let of_cluster = if node_ca.is_empty() { None } else { Some(Authorities::read(node_ca)?) };
        self.current.update(|before| Peering { of_cluster, pins, ..before.clone() });
        Ok(())
    }

    /// Returns the CAs and pins last passed to [`Self::trust`].
    pub fn trusted(&self) -> (String, Pins) {
        let current = self.current.get();
        let authorities = current.of_cluster.as_ref().map(|authorities| authorities.pem.to_string());
        (authorities.unwrap_or_default(), current.pins.clone())
    }

    /// Replaces the configured CAs (PEM). Nothing changes on error.
    pub fn configure(&self, node_ca: &str) -> Result<(), TlsError> {
        let configured = Authorities::read(node_ca)?;
        self.current.update(|before| Peering { configured, ..before.clone() });
        Ok(())
    }

    /// Signs `message` with this node's key. See [`verify_node_signature`].
    ///
    /// # Errors
    /// [`TlsError::Key`] if the key is not a P-256 key. `issue-node` always generates P-256 keys.
    pub fn sign(&self, message: &[u8]) -> Result<Vec<u8>, TlsError> {
        let signer = self.current.get().own.key.choose_scheme(&[SignatureScheme::ECDSA_NISTP256_SHA256]);
        let signer =
            signer.ok_or_else(|| TlsError::Key(rustls::Error::General("the key is not a P-256 key".to_owned())))?;
        signer.sign(message).map_err(TlsError::Key)
    }

    /// Returns a client configuration that accepts only `node` as the server, at any address.
    ///
    /// # Errors
    /// [`TlsError::Config`] if the provider does not support TLS 1.3.
    pub fn config_for(&self, node: NodeId) -> Result<Arc<ClientConfig>, TlsError> {
        self.config_accepting(Some(node))
    }

    /// Like [`Self::config_for`], but accepts any node of the cluster as the server.
    pub fn config_for_any_node(&self) -> Result<Arc<ClientConfig>, TlsError> {
        self.config_accepting(None)
    }

    fn config_accepting(&self, node: Option<NodeId>) -> Result<Arc<ClientConfig>, TlsError> {
        let verifier = NodeVerifier {
            current: self.current.clone(),
            cluster: self.cluster,
            node,
            algorithms: PROVIDER.signature_verification_algorithms,
        };
        let mut config = ClientConfig::builder_with_provider(PROVIDER.clone())
            .with_protocol_versions(&[&version::TLS13])
            .map_err(TlsError::Config)?
            .dangerous()
            .with_custom_certificate_verifier(dial::verifier(Arc::new(verifier)))
            .with_client_cert_resolver(Arc::new(OwnCertificate(self.current.clone())));
        config.alpn_protocols = vec![H2.to_vec()];
        config.resumption = Resumption::disabled();
        config.enable_sni = false;
        Ok(Arc::new(config))
    }
}

impl fmt::Debug for PeerDialer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "PeerDialer({})", self.cluster)
    }
}

fn own_node(own: &CertifiedKey, cluster: ClusterId) -> Result<NodeId, TlsError> {
    let leaf = own.end_entity_cert().map_err(TlsError::Key)?;
    node_of(leaf, cluster).map(|identity| identity.node).map_err(TlsError::OwnCertificate)
}

/// Verifies a signature from [`PeerDialer::sign`] against the key in `leaf`.
///
/// # Correctness
/// Does not check who signed `leaf`. Verify it first.
pub fn verify_node_signature(leaf: &CertificateDer<'_>, message: &[u8], signature: &[u8]) -> bool {
    let Ok((_, certificate)) = X509Certificate::from_der(leaf) else { return false };
    let key = &certificate.public_key().subject_public_key.data;
    UnparsedPublicKey::new(&ECDSA_P256_SHA256_ASN1, key).verify(message, signature).is_ok()
}

/// Presents the node's current certificate on each outbound connection.
#[derive(Debug)]
struct OwnCertificate(Current<Peering>);

impl ResolvesClientCert for OwnCertificate {
    fn resolve(&self, _root_hint_subjects: &[&[u8]], _sigschemes: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        Some(self.0.get().own.clone())
    }

    fn has_certs(&self) -> bool {
        true
    }
}

/// Verifies that the server is the expected node by checking its certificate's issuer and URI.
#[derive(Debug)]
struct NodeVerifier {
    current: Current<Peering>,
    cluster: ClusterId,
    /// `None` accepts any node of the cluster.
    node: Option<NodeId>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl CertificateCheck for NodeVerifier {
    fn check_certificate(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _server_name: &ServerName<'_>,
        now: UnixTime,
    ) -> Result<(), rustls::Error> {
        let certificate = ParsedCertificate::try_from(end_entity)?;
        let peering = self.current.get();
        let found = node_of(end_entity, self.cluster);
        let pinned = self.node.or_else(|| found.as_ref().ok().map(|found| found.node));
        let verified = peering.verify(end_entity, pinned, now, |at| {
            client::verify_server_cert_signed_by_trust_anchor(
                &certificate,
                &peering.authorities().roots,
                intermediates,
                at,
                self.algorithms.all,
            )
        });
        verified.map_err(|error| peering.explain(error, end_entity, self.cluster))?;
        let found = found.map_err(refused)?;
        if self.node.is_some_and(|node| node != found.node) {
            return Err(refused(IdentityError::OtherNode));
        }
        Ok(())
    }
}
