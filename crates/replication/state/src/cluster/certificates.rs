//! The certificates that members report, and the set of trusted client CAs.
//!
//! # Key pinning
//! A member reports the public key of its node certificate before using it. Other members accept a certificate with a
//! pinned key even after it has expired, so a cluster that was off for a year, or whose clocks are wrong, can still
//! start and renew its certificates.
//!
//! # Levels
//! Members report their certificates from level 2 on. A downgrade to level 1 drops the reports. From level 6 on, the
//! list of client CAs also holds those that most voters had in their files, so that no file is needed to learn them.

use std::sync::Arc;

use types::{NodeId, Timestamp, limits};

use crate::cluster::certificate_authority::AuthorityRole;
use crate::cluster::level::Level;
use crate::outcome::{Applied, Outcome, Refusal};
use crate::state::State;
use crate::store::table::{Check, Stored, Table, ensure};

/// The certificates that one member has reported.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeCertificates {
    pub node: NodeId,
    /// SHA-256 digests of the public keys that the member authenticates with: the current key and the next one.
    pub keys: Vec<[u8; 32]>,
    /// The node certificate, used on the peer port.
    pub peer: CertificateNote,
    /// The CA that signed the node certificate, in PEM. Empty if unknown.
    pub node_authority: Arc<str>,
    /// The server certificate, used on the client port.
    pub server: CertificateNote,
    /// The client CAs in the member's local file, in PEM.
    pub client_authorities: Vec<Arc<str>>,
    /// Recently seen client certificates that expire soon, by client name.
    pub clients: Vec<ExpiringClient>,
    /// The names in the server certificate. Empty below [`Self::HOSTS_SINCE`].
    pub hosts: Vec<Arc<str>>,
}

impl NodeCertificates {
    /// The first level that stores [`Self::hosts`].
    pub const HOSTS_SINCE: Level = Level(4);
}

/// Metadata of a certificate that is in use.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CertificateNote {
    /// The expiry time.
    pub ends: Timestamp,
    /// When the member starts to renew it. `None` if an operator must renew it.
    pub renews: Option<Timestamp>,
    /// The number of the cluster CA that signed it, or 0 for an external CA.
    pub authority: u32,
    /// The file that the member loaded it from.
    pub path: Arc<str>,
}

/// A client certificate that expires soon.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ExpiringClient {
    /// The URI in the certificate.
    pub name: Arc<str>,
    /// The expiry time.
    pub ends: Timestamp,
}

/// Reports a member's certificates.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NoteCertificates {
    /// Replaces the member's previous report.
    pub certificates: NodeCertificates,
    /// Fills the list of client CAs, unless this is empty or the list has been filled. The proposer derives it from the
    /// reports, because `apply` can neither parse certificates nor tell voters from standbys.
    pub adopted_client_cas: Vec<Arc<str>>,
}

impl NoteCertificates {
    pub const fn new(certificates: NodeCertificates) -> Self {
        Self { certificates, adopted_client_cas: Vec::new() }
    }

    pub(crate) const fn level(&self) -> Level {
        if !self.adopted_client_cas.is_empty() {
            ClientAuthorities::FILLED_SINCE
        } else if self.certificates.hosts.is_empty() {
            Level(2)
        } else {
            NodeCertificates::HOSTS_SINCE
        }
    }
}

/// The cluster's list of client CAs, which every member trusts in addition to those in its own file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClientAuthorities {
    /// CAs that an operator has added, in PEM.
    pub trusted: Vec<Arc<str>>,
    /// CAs that no member trusts even if its local file lists them, in PEM.
    pub refused: Vec<Arc<str>>,
    /// CAs that came from the voters' files when the list was filled, in PEM.
    pub adopted: Vec<Arc<str>>,
    /// True once no member's file can add to the list any more.
    pub filled: bool,
}

impl ClientAuthorities {
    /// The first level at which the list is filled, and at which a removal always fits.
    pub const FILLED_SINCE: Level = Level(6);
}

/// Adds or removes a trusted client CA.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChangeClientAuthority {
    /// The CA certificate in PEM.
    pub certificate: Arc<str>,
    /// True to trust the CA, false to stop trusting it.
    pub trusted: bool,
    /// Other certificates to delete from [`ClientAuthorities`].
    pub forgotten: Vec<Arc<str>>,
}

impl ChangeClientAuthority {
    pub(crate) const fn level(&self) -> Level {
        if self.forgotten.is_empty() { Level(2) } else { ClientAuthorities::FILLED_SINCE }
    }
}

impl State {
    pub fn node_certificates(&self) -> impl Iterator<Item = &Arc<NodeCertificates>> {
        self.certificates.values()
    }

    pub fn certificates_of(&self, node: NodeId) -> Option<&Arc<NodeCertificates>> {
        self.certificates.get(&node)
    }

    pub fn client_authorities(&self) -> &ClientAuthorities {
        static EMPTY: ClientAuthorities =
            ClientAuthorities { trusted: Vec::new(), refused: Vec::new(), adopted: Vec::new(), filled: false };
        self.client_authorities.as_deref().unwrap_or(&EMPTY)
    }

    /// Replaces the list. Outside `apply`, this is only for a state from which no node has started yet.
    pub fn set_client_authorities(&mut self, list: ClientAuthorities) {
        self.client_authorities = (list != ClientAuthorities::default()).then(|| Arc::new(list));
    }

    /// Returns the members that have no certificate from the current CA for `role`. A member whose server certificate
    /// comes from an external CA does not need one.
    pub fn nodes_missing_certificate(&self, role: AuthorityRole) -> impl Iterator<Item = NodeId> {
        let number = self.authority(role).map_or(0, |authority| authority.number);
        self.nodes().filter(move |node| {
            let Some(certificates) = self.certificates_of(*node) else { return true };
            match role {
                AuthorityRole::Node => certificates.peer.authority != number,
                AuthorityRole::Server => ![0, number].contains(&certificates.server.authority),
            }
        })
    }

    /// Drops the certificate reports of nodes that are no longer members. Every node calls this when it applies a
    /// membership change.
    pub fn retain_certificates(&mut self, is_member: impl Fn(NodeId) -> bool) {
        let gone: Vec<NodeId> = self.certificates.keys().copied().filter(|node| !is_member(*node)).collect();
        for node in gone {
            self.certificates.remove(&node);
        }
    }

    /// Drops the CAs and certificate reports, which level 1 cannot store.
    pub(crate) fn clear_certificates(&mut self) {
        self.authorities = Table::default();
        self.certificates = Table::default();
    }

    /// Drops what `level` cannot store. Every member keeps trusting the same client CAs.
    pub(crate) fn downgrade_certificates(&mut self, level: Level) {
        if level < ClientAuthorities::FILLED_SINCE {
            let ClientAuthorities { mut trusted, refused, mut adopted, .. } = self.client_authorities().clone();
            adopted.retain(|ca| self.node_certificates().any(|report| !report.client_authorities.contains(ca)));
            trusted.append(&mut adopted);
            self.set_client_authorities(ClientAuthorities { trusted, refused, ..ClientAuthorities::default() });
        }
        let is_affected =
            |report: &&Arc<NodeCertificates>| level < NodeCertificates::HOSTS_SINCE && !report.hosts.is_empty();
        let affected: Vec<_> = self.certificates.values().filter(is_affected).cloned().collect();
        for report in affected {
            self.certificates.put(NodeCertificates { hosts: Vec::new(), ..Arc::unwrap_or_clone(report) });
        }
    }

    pub(crate) fn note_certificates(&mut self, command: NoteCertificates) -> Outcome {
        if self.cluster.is_none() {
            return Err(Refusal::Conflict);
        }
        self.certificates.put(command.certificates);
        let list = self.client_authorities();
        let mut adopted = command.adopted_client_cas;
        if !list.filled && !adopted.is_empty() {
            adopted.retain(|ca| !list.trusted.contains(ca) && !list.refused.contains(ca));
            self.set_client_authorities(ClientAuthorities { adopted, filled: true, ..list.clone() });
        }
        Ok(Applied::BootNoted)
    }

    pub(crate) fn change_client_authority(&mut self, command: ChangeClientAuthority) -> Outcome {
        if self.cluster.is_none() {
            return Err(Refusal::Conflict);
        }
        let ChangeClientAuthority { certificate, trusted, forgotten } = command;
        let mut next = self.client_authorities().clone();
        for list in [&mut next.trusted, &mut next.adopted, &mut next.refused] {
            list.retain(|known| *known != certificate && !forgotten.contains(known));
        }
        let list = if trusted { &mut next.trusted } else { &mut next.refused };
        // At later levels, the proposer bounds the lists.
        if self.level() < ClientAuthorities::FILLED_SINCE && list.len() >= limits::CLIENT_CAS {
            return Err(self.errors().too_many_client_cas().into());
        }
        list.push(certificate);
        self.client_authorities = Some(Arc::new(next));
        Ok(Applied::BootNoted)
    }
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

    fn level(&self) -> Level {
        Level::FIRST
    }
}

impl Stored for ClientAuthorities {
    type Key = ();

    fn key(&self) {}

    /// Blocks a downgrade, which would otherwise restore trust in a removed CA.
    fn level(&self) -> Level {
        if self.trusted.is_empty() && self.refused.is_empty() { Level::FIRST } else { Level(2) }
    }

    fn check(&self, _: &State) -> Check {
        ensure(*self != Self::default(), "lists no CAs")
    }
}
