//! Issues node certificates using the certificate authorities (CAs) in the replicated state.
//!
//! A CA key is decrypted with the encryption barrier only for the duration of a signing operation and is never cached
//! in memory.

use std::fmt;
use std::time::{Duration, SystemTime};

use net::LeafPublicKey;
use net::pki::{CertificateAndKey, CertificateAuthority, PkiError, PrivateKeyPem};
use state::{Authority, AuthorityRole, State};
use storage::{Barrier, OpenError, SealedKind};
use types::{ClusterId, NodeId};

/// Why this node cannot issue a certificate.
#[derive(Debug, thiserror::Error)]
pub enum AuthorityError {
    #[error("the cluster has no {} certificate authority", .0.name())]
    None(AuthorityRole),
    #[error("cannot decrypt the certificate authority's key, because the member's keyring is outdated or damaged")]
    Sealed(#[from] OpenError),
    /// The CA key or certificate is unusable, or signing failed.
    #[error(transparent)]
    Pki(#[from] PkiError),
}

/// A CA from the replicated state, with its decrypted key.
pub struct OpenedAuthority {
    authority: CertificateAuthority,
    number: u32,
    /// This CA's certificate cross-signed by the previous CA, in PEM. Empty once the previous CA is no longer trusted.
    by_former: String,
}

impl fmt::Debug for OpenedAuthority {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "OpenedAuthority({})", self.number)
    }
}

impl OpenedAuthority {
    /// Decrypts the current CA for `role`.
    pub fn open(state: &State, barrier: &Barrier, role: AuthorityRole) -> Result<Self, AuthorityError> {
        let Authority { number, certificate, key, former, .. } =
            state.authority(role).ok_or(AuthorityError::None(role))?.as_ref();
        let name = Authority::key_name(role, *number);
        let opened = barrier.open(SealedKind::AuthorityKey, name.as_bytes(), key)?;
        let key = PrivateKeyPem::new(String::from_utf8_lossy(&opened).into_owned());
        let authority = CertificateAuthority::from_pem(certificate, key)?;
        let by_former = former.as_ref().map(|former| former.successor.to_string()).unwrap_or_default();
        Ok(Self { authority, number: *number, by_former })
    }

    /// Returns the CA's sequence number in the replicated state.
    pub const fn number(&self) -> u32 {
        self.number
    }

    pub const fn authority(&self) -> &CertificateAuthority {
        &self.authority
    }

    /// Issues a node certificate that is valid for `lifetime`, starting at `now`. See
    /// [`CertificateAuthority::issue_node`].
    pub fn issue_node(
        self,
        cluster: ClusterId,
        node: NodeId,
        hosts: &[String],
        lifetime: Duration,
        now: SystemTime,
    ) -> Result<CertificateAndKey, AuthorityError> {
        let issued = self.authority.with_leaf_validity(lifetime).issue_node(cluster, node, hosts, now)?;
        Ok(CertificateAndKey { certificate: issued.certificate + &self.by_former, ..issued })
    }

    /// Like [`Self::issue_node`], but for a joining node's key. Returns the certificate chain in PEM.
    pub fn certify_node(
        self,
        cluster: ClusterId,
        node: NodeId,
        hosts: &[String],
        key: &LeafPublicKey,
        lifetime: Duration,
        now: SystemTime,
    ) -> Result<String, AuthorityError> {
        Ok(self.authority.with_leaf_validity(lifetime).certify_node(cluster, node, hosts, key, now)? + &self.by_former)
    }

    /// Like [`Self::issue_server`], but for a joining node's key. Returns the certificate chain in PEM.
    pub fn certify_server(
        self,
        hosts: &[String],
        key: &LeafPublicKey,
        lifetime: Duration,
        now: SystemTime,
    ) -> Result<String, AuthorityError> {
        Ok(self.authority.with_leaf_validity(lifetime).certify_server(hosts, key, now)? + &self.by_former)
    }

    /// Like [`Self::issue_node`], but issues a server certificate for the client port.
    pub fn issue_server(
        self,
        hosts: &[String],
        lifetime: Duration,
        now: SystemTime,
    ) -> Result<CertificateAndKey, AuthorityError> {
        let issued = self.authority.with_leaf_validity(lifetime).issue_server(hosts, now)?;
        Ok(CertificateAndKey { certificate: issued.certificate + &self.by_former, ..issued })
    }
}

/// Returns the trusted CA certificates for `role` in PEM, or an empty string if there are none.
pub fn trusted_authorities(state: &State, role: AuthorityRole) -> String {
    let Some(authority) = state.authority(role) else { return String::new() };
    let former = authority.former.as_ref().map(|former| former.certificate.as_ref());
    [authority.certificate.as_ref(), former.unwrap_or_default()].concat()
}
