//! The authorities of a state, opened with the barrier: they make the certificates of nodes.
//!
//! A node opens one for the moment in which it signs, and keeps no key of an authority in memory.

use std::fmt;
use std::time::{Duration, SystemTime};

use net::pki::{CertificateAuthority, Issued, PkiError, PrivateKeyPem};
use state::{Authority, AuthorityRole, State};
use storage::{Barrier, OpenError, SealedKind};
use types::{ClusterId, NodeId};

use crate::replica::Replica;

/// An authority that cannot sign here.
#[derive(Debug, thiserror::Error)]
pub enum AuthorityError {
    /// The state has no authority of the role.
    #[error("the cluster has no {} authority", .0.name())]
    None(AuthorityRole),
    /// The key does not open.
    #[error("the key of the authority cannot be opened")]
    Sealed(#[from] OpenError),
    /// The key or the certificate cannot be used, or a certificate cannot be made.
    #[error(transparent)]
    Pki(#[from] PkiError),
}

/// An authority of a state with its key.
pub struct OpenedAuthority {
    authority: CertificateAuthority,
    number: u32,
    /// The authority's certificate by the one before it, PEM; empty once that is not trusted any more.
    by_former: String,
}

impl fmt::Debug for OpenedAuthority {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "OpenedAuthority({})", self.number)
    }
}

impl OpenedAuthority {
    /// Opens the authority that signs certificates of a role now.
    ///
    /// # Errors
    /// [`AuthorityError`], also when the state has none.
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

    /// The number of the authority in the state.
    pub const fn number(&self) -> u32 {
        self.number
    }

    /// The authority itself.
    pub const fn authority(&self) -> &CertificateAuthority {
        &self.authority
    }

    /// Issues the certificate of a node, valid for `lifetime` from `now` on. See [`CertificateAuthority::issue_node`].
    ///
    /// # Errors
    /// [`AuthorityError::Pki`].
    pub fn issue_node(
        self,
        cluster: ClusterId,
        node: NodeId,
        hosts: &[String],
        lifetime: Duration,
        now: SystemTime,
    ) -> Result<Issued, AuthorityError> {
        let issued = self.authority.lasting(lifetime).issue_node(cluster, node, hosts, now)?;
        Ok(Issued { certificate: issued.certificate + &self.by_former, ..issued })
    }

    /// Issues the certificate of a client port, as [`Self::issue_node`] does.
    ///
    /// # Errors
    /// [`AuthorityError::Pki`].
    pub fn issue_server(self, hosts: &[String], lifetime: Duration, now: SystemTime) -> Result<Issued, AuthorityError> {
        let issued = self.authority.lasting(lifetime).issue_server(hosts, now)?;
        Ok(Issued { certificate: issued.certificate + &self.by_former, ..issued })
    }
}

/// The certificates of the authorities of a role that count in a state, PEM; empty where it has none.
pub fn trusted_authorities(state: &State, role: AuthorityRole) -> String {
    let Some(authority) = state.authority(role) else { return String::new() };
    let former = authority.former.as_ref().map(|former| former.certificate.as_ref());
    [authority.certificate.as_ref(), former.unwrap_or_default()].concat()
}

impl Replica {
    /// Issues a certificate of this node, with a new key: that of its peer port or of its client port.
    ///
    /// # Errors
    /// [`AuthorityError`], also when the cluster has no authority of the role.
    pub fn issue_certificate(
        &self,
        role: AuthorityRole,
        hosts: &[String],
        lifetime: Duration,
        now: SystemTime,
    ) -> Result<Issued, AuthorityError> {
        let (inner, published) = (&self.inner, self.inner.publisher.current());
        let authority = OpenedAuthority::open(&published.state, &inner.barrier, role)?;
        match role {
            AuthorityRole::Node => authority.issue_node(inner.cluster, inner.id, hosts, lifetime, now),
            AuthorityRole::Server => authority.issue_server(hosts, lifetime, now),
        }
    }
}
