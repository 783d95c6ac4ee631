//! The certificates of the members, as each member reports them, and the authorities of clients.
//!
//! # Pins
//! A member reports the public key of its node certificate before it uses it. Other members take a certificate with
//! such a key after its end too. So a cluster that was off for a year, or whose clocks are wrong, starts and renews.
//!
//! # Levels
//! Members report from level 2 on. The reports go when the level falls.

use std::collections::BTreeSet;
use std::sync::Arc;

use types::{ApiError, ErrorCode, NodeId, Timestamp, limits};

use crate::cluster::certificate_authority::AuthorityRole;
use crate::cluster::level::Level;
use crate::outcome::{Applied, Outcome, Refusal};
use crate::state::State;
use crate::store::table::{Check, Stored, Table, ensure};

/// The certificates of a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeCertificates {
    /// The member.
    pub node: NodeId,
    /// SHA-256 of the public keys that the member proves itself by: the one in use, and the next one.
    pub keys: Vec<[u8; 32]>,
    /// The certificate of the peer port.
    pub peer: CertificateNote,
    /// The authority that has signed it, PEM; empty if that is not known.
    pub node_authority: Arc<str>,
    /// The certificate of the client port.
    pub server: CertificateNote,
    /// Authorities of clients in the member's own file, PEM.
    pub client_authorities: Vec<Arc<str>>,
    /// Certificates of clients that end soon and were seen lately, by the name of the client.
    pub clients: Vec<EndingClient>,
}

/// Facts about a certificate in use.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CertificateNote {
    /// The end of the certificate.
    pub ends: Timestamp,
    /// Time from which the member renews it; `None` if nobody but an operator does.
    pub renews: Option<Timestamp>,
    /// The number of the cluster's authority that has signed it; 0 for another authority.
    pub authority: u32,
    /// The file that the member has it from.
    pub path: Arc<str>,
}

/// The certificate of a client that ends soon.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct EndingClient {
    /// The URI in the certificate.
    pub name: Arc<str>,
    /// The end of the certificate.
    pub ends: Timestamp,
}

/// A member's report.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NoteCertificates {
    /// The certificates, in the place of those that it has reported before.
    pub certificates: NodeCertificates,
}

/// Authorities of clients beside those in the members' own files.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClientAuthorities {
    /// Authorities that all members trust, PEM.
    pub trusted: Vec<Arc<str>>,
    /// Authorities that no member trusts, PEM, whatever its own file says.
    pub refused: Vec<Arc<str>>,
}

/// The beginning or the end of the trust in an authority of clients.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChangeClientAuthority {
    /// The authority, PEM.
    pub certificate: Arc<str>,
    /// True if members trust it from now on.
    pub trusted: bool,
}

impl State {
    /// The certificates of all members that have reported them, by node.
    pub fn node_certificates(&self) -> impl Iterator<Item = &Arc<NodeCertificates>> {
        self.certificates.values()
    }

    /// The certificates that a member has reported.
    pub fn certificates_of(&self, node: NodeId) -> Option<&Arc<NodeCertificates>> {
        self.certificates.get(&node)
    }

    /// The authorities of clients that a member trusts which has these in its own file.
    pub fn client_authorities(&self, of_file: impl IntoIterator<Item = Arc<str>>) -> BTreeSet<Arc<str>> {
        let mut trusted: BTreeSet<Arc<str>> = of_file.into_iter().collect();
        if let Some(changed) = &self.client_authorities {
            trusted.extend(changed.trusted.iter().cloned());
            trusted.retain(|authority| !changed.refused.contains(authority));
        }
        trusted
    }

    /// The client CA certificates that were removed, in PEM.
    pub fn removed_client_authorities(&self) -> &[Arc<str>] {
        self.client_authorities.as_ref().map_or(&[], |changed| &changed.refused)
    }

    /// The members that have no certificate of the present authority of a role. One whose client port has a certificate
    /// of another authority needs none of the cluster's.
    pub fn lacks_certificate_of(&self, role: AuthorityRole) -> impl Iterator<Item = NodeId> {
        let number = self.authority(role).map_or(0, |authority| authority.number);
        self.nodes().filter(move |node| {
            let Some(certificates) = self.certificates_of(*node) else { return true };
            match role {
                AuthorityRole::Node => certificates.peer.authority != number,
                AuthorityRole::Server => ![0, number].contains(&certificates.server.authority),
            }
        })
    }

    /// Forgets the certificates of nodes that are no members any more. For entries of the log that change the
    /// membership, at which every node calls it.
    pub fn keep_certificates_of(&mut self, is_member: impl Fn(NodeId) -> bool) {
        let gone: Vec<NodeId> = self.certificates.keys().copied().filter(|node| !is_member(*node)).collect();
        for node in gone {
            self.certificates.remove(&node);
        }
    }

    /// Forgets what a level without certificates does not know.
    pub(crate) fn forget_certificates(&mut self) {
        self.authorities = Table::default();
        self.certificates = Table::default();
    }

    pub(crate) fn note_certificates(&mut self, command: NoteCertificates) -> Outcome {
        if self.cluster.is_none() {
            return Err(Refusal::Conflict);
        }
        self.certificates.put(command.certificates);
        Ok(Applied::BootNoted)
    }

    pub(crate) fn change_client_authority(&mut self, command: ChangeClientAuthority) -> Outcome {
        if self.cluster.is_none() {
            return Err(Refusal::Conflict);
        }
        let ChangeClientAuthority { certificate, trusted } = command;
        let mut next = self.client_authorities.as_deref().cloned().unwrap_or_default();
        next.trusted.retain(|known| *known != certificate);
        next.refused.retain(|known| *known != certificate);
        let list = if trusted { &mut next.trusted } else { &mut next.refused };
        if list.len() >= limits::CLIENT_AUTHORITIES {
            return Err(too_many_authorities().into());
        }
        list.push(certificate);
        self.client_authorities = Some(Arc::new(next));
        Ok(Applied::BootNoted)
    }
}

fn too_many_authorities() -> ApiError {
    let most = limits::CLIENT_AUTHORITIES;
    let message = format!("The cluster keeps at most {most} authorities of clients that were added, or removed.");
    ApiError::new(ErrorCode::LimitExceeded, message)
}

impl Stored for NodeCertificates {
    type Key = NodeId;
    const IN_ORDER: bool = true;

    fn key(&self) -> NodeId {
        self.node
    }

    fn number(&self) -> u64 {
        self.node.0
    }
}

impl Stored for ClientAuthorities {
    type Key = ();

    fn key(&self) {}

    /// An authority that was removed must not be trusted again because the level falls.
    fn level(&self) -> Level {
        Level(2)
    }

    fn check(&self, _: &State) -> Check {
        ensure(!(self.trusted.is_empty() && self.refused.is_empty()), "names none")
    }
}
