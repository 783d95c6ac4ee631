//! Node and client identities: the single URI among the subject alternative names of a verified certificate.

use std::fmt;
use std::sync::Arc;

use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use types::{AccountId, ClusterId, NodeId};
use x509_parser::prelude::{FromDer, GeneralName, X509Certificate};

/// Maximum length of a client URI.
pub const CLIENT_URI_CHARS: usize = 2_048;

const SCHEME: &str = "conclave://";

/// An error for a certificate that has no identity or an unexpected one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum IdentityError {
    /// The certificate is not X.509 or has trailing bytes.
    #[error("the certificate cannot be parsed")]
    Malformed,
    #[error("the certificate does not have exactly one URI among its subject alternative names")]
    NotOneUri,
    /// The URI is not `conclave://<cluster>/node/<id>` in canonical form.
    #[error("the certificate's URI does not identify a node")]
    NotANode,
    /// The URI is empty, too long, lacks a scheme or is not printable ASCII.
    #[error(
        "the certificate's URI does not identify a client: it must have a scheme, consist of printable ASCII \
         characters and not exceed the length limit"
    )]
    NotAClient,
    #[error("expected a client certificate, but found a node certificate")]
    NodeAsClient,
    #[error("the certificate belongs to a node of another cluster")]
    OtherCluster,
    #[error("the certificate belongs to a different node than expected")]
    OtherNode,
}

/// The identity of a node: `conclave://<cluster>/node/<id>`.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct PeerIdentity {
    pub cluster: ClusterId,
    pub node: NodeId,
}

impl PeerIdentity {
    /// Returns the URI in the node's certificate.
    pub fn uri(&self) -> String {
        format!("{SCHEME}{}/node/{}", self.cluster, self.node)
    }

    /// Parses a node URI. Only the canonical form is accepted: a lower-case hyphenated UUID and a decimal number
    /// without sign or leading zeros.
    pub fn parse(uri: &str) -> Result<Self, IdentityError> {
        let identity = Self::read(uri).ok_or(IdentityError::NotANode)?;
        if identity.uri() == uri { Ok(identity) } else { Err(IdentityError::NotANode) }
    }

    fn read(uri: &str) -> Option<Self> {
        let (cluster, node) = uri.strip_prefix(SCHEME)?.split_once("/node/")?;
        Some(Self { cluster: cluster.parse().ok()?, node: NodeId(node.parse().ok()?) })
    }

    /// Extracts the node identity from `leaf`.
    ///
    /// # Correctness
    /// Does not check who signed `leaf`. Verify it first.
    pub fn from_certificate(leaf: &CertificateDer<'_>) -> Result<Self, IdentityError> {
        Self::parse(&only_uri(leaf)?)
    }
}

/// The identity of a client: the URI in its certificate. Authorization happens elsewhere.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ClientIdentity {
    uri: Arc<str>,
}

impl ClientIdentity {
    /// Returns the root client of an account: `conclave://<cluster>/account/<account>/root`.
    pub fn root(cluster: ClusterId, account: AccountId) -> Self {
        Self { uri: format!("{SCHEME}{cluster}/account/{account}/root").into() }
    }

    /// Returns the root client of a tenant account: `conclave://<cluster>/tenant/<account>/root`. This must differ from
    /// [`Self::root`], which a sealed node treats as the cluster's root.
    pub fn tenant_root(cluster: ClusterId, account: AccountId) -> Self {
        Self { uri: format!("{SCHEME}{cluster}/tenant/{account}/root").into() }
    }

    /// Parses a client URI. It must be printable ASCII, have a scheme, be at most [`CLIENT_URI_CHARS`] characters long,
    /// and not be a node URI.
    pub fn parse(uri: &str) -> Result<Self, IdentityError> {
        if PeerIdentity::read(uri).is_some() {
            return Err(IdentityError::NodeAsClient);
        }
        let has_scheme = uri.split_once("://").is_some_and(|(scheme, rest)| !scheme.is_empty() && !rest.is_empty());
        if !has_scheme || uri.len() > CLIENT_URI_CHARS || !uri.bytes().all(|b| b.is_ascii_graphic()) {
            return Err(IdentityError::NotAClient);
        }
        Ok(Self { uri: uri.into() })
    }

    /// Extracts the client identity from `leaf`.
    ///
    /// # Correctness
    /// Does not check who signed `leaf`. Verify it first.
    pub fn from_certificate(leaf: &CertificateDer<'_>) -> Result<Self, IdentityError> {
        Self::parse(&only_uri(leaf)?)
    }

    /// Extracts the client identity from the first certificate in `pem`, without verifying it.
    pub fn from_pem(pem: &str) -> Option<Self> {
        Self::from_certificate(&CertificateDer::from_pem_slice(pem.as_bytes()).ok()?).ok()
    }

    pub fn uri(&self) -> &str {
        &self.uri
    }

    /// Returns the account if this is a root client of any cluster. Not for authorization.
    pub fn claimed_root(&self) -> Option<AccountId> {
        self.root_account(self.uri.strip_prefix(SCHEME)?.split_once('/')?.0.parse().ok()?)
    }

    /// Returns the account if this is a root client of `cluster`.
    pub fn root_account(&self, cluster: ClusterId) -> Option<AccountId> {
        let rest = self.uri.strip_prefix(SCHEME)?.split_once("/account/")?.1;
        let account = rest.strip_suffix("/root")?.parse().ok()?;
        (*self == Self::root(cluster, account)).then_some(account)
    }
}

impl fmt::Debug for ClientIdentity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.uri)
    }
}

fn only_uri(leaf: &CertificateDer<'_>) -> Result<String, IdentityError> {
    let (rest, certificate) = X509Certificate::from_der(leaf).map_err(|_| IdentityError::Malformed)?;
    if !rest.is_empty() {
        return Err(IdentityError::Malformed);
    }
    match uris(&certificate)?.as_slice() {
        [uri] => Ok((*uri).to_owned()),
        _ => Err(IdentityError::NotOneUri),
    }
}

/// Returns the URIs among the subject alternative names.
pub(crate) fn uris<'a>(certificate: &X509Certificate<'a>) -> Result<Vec<&'a str>, IdentityError> {
    let names = certificate.subject_alternative_name().map_err(|_| IdentityError::Malformed)?;
    let uri = |name: &GeneralName<'a>| match name {
        GeneralName::URI(uri) => Some(*uri),
        _ => None,
    };
    Ok(names.iter().flat_map(|names| &names.value.general_names).filter_map(uri).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    const CLUSTER: ClusterId = ClusterId([0xab; 16]);

    #[test]
    fn node_uri_must_be_canonical() {
        let node = PeerIdentity { cluster: CLUSTER, node: NodeId(7) };
        assert_eq!(node.uri(), "conclave://abababab-abab-abab-abab-abababababab/node/7");
        assert_eq!(PeerIdentity::parse(&node.uri()), Ok(node));
        for wrong in [
            "conclave://ABABABAB-abab-abab-abab-abababababab/node/7",
            "conclave://abababababababababababababababab/node/7",
            "conclave://{abababab-abab-abab-abab-abababababab}/node/7",
            "conclave://abababab-abab-abab-abab-abababababab/node/07",
            "conclave://abababab-abab-abab-abab-abababababab/node/+7",
            "conclave://abababab-abab-abab-abab-abababababab/node/7/",
            "conclave://abababab-abab-abab-abab-abababababab/node/",
            "conclave://abababab-abab-abab-abab-abababababab/node/18446744073709551616",
            "Conclave://abababab-abab-abab-abab-abababababab/node/7",
            "https://abababab-abab-abab-abab-abababababab/node/7",
            "",
        ] {
            assert_eq!(PeerIdentity::parse(wrong), Err(IdentityError::NotANode), "{wrong}");
        }
    }

    #[test]
    fn tenant_root_is_not_cluster_root() {
        let tenant = ClientIdentity::tenant_root(CLUSTER, "000000000042".parse().unwrap());
        assert_eq!(tenant.uri(), "conclave://abababab-abab-abab-abab-abababababab/tenant/000000000042/root");
        assert_eq!(ClientIdentity::parse(tenant.uri()), Ok(tenant.clone()));
        assert_eq!(tenant.root_account(CLUSTER), None);
    }

    #[test]
    fn node_uri_is_rejected_as_client() {
        let node = PeerIdentity { cluster: CLUSTER, node: NodeId(7) };
        assert_eq!(ClientIdentity::parse(&node.uri()), Err(IdentityError::NodeAsClient));
        assert_eq!(ClientIdentity::parse(&node.uri().to_uppercase().to_lowercase()), Err(IdentityError::NodeAsClient));
        assert_eq!(ClientIdentity::parse("spiffe://corp/billing").unwrap().uri(), "spiffe://corp/billing");
        for wrong in ["", "billing", "://billing", "spiffe://", "spiffe://a b", "spiffe://ä"] {
            assert_eq!(ClientIdentity::parse(wrong), Err(IdentityError::NotAClient), "{wrong}");
        }
    }

    #[test]
    fn root_client_is_bound_to_cluster() {
        let account: AccountId = "000000000042".parse().unwrap();
        let root = ClientIdentity::root(CLUSTER, account);
        assert_eq!(root.uri(), "conclave://abababab-abab-abab-abab-abababababab/account/000000000042/root");
        assert_eq!(ClientIdentity::parse(root.uri()), Ok(root.clone()));
        assert_eq!(root.root_account(CLUSTER), Some(account));
        assert_eq!(root.root_account(ClusterId([1; 16])), None);
        let user = ClientIdentity::parse("conclave://abababab-abab-abab-abab-abababababab/account/000000000042/user/x");
        assert_eq!(user.unwrap().root_account(CLUSTER), None);
    }
}
