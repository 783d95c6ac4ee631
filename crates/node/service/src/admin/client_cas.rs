//! Decides which client CAs are trusted.
//!
//! A node trusts the cluster's list and its own file, except for removed CAs and the cluster's own. Only the list reaches
//! other nodes. CAs are compared by key, because a CA can have several certificates.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use consensus::trusted_authorities;
use net::pki;
use net::tls::KeyDigest;
use state::{AuthorityRole, ChangeClientAuthority, State};
use types::{NodeId, limits};

/// A CA that at least one member trusts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TrustedCa {
    /// In PEM.
    pub certificate: Arc<str>,
    pub origin: Origin,
    /// The members whose file contains the certificate.
    pub nodes: Vec<NodeId>,
}

/// Why a CA is trusted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Origin {
    /// Most voters had it in their files when the list was filled.
    Initial,
    Added,
    /// It is not in the list.
    File,
}

impl Origin {
    pub const fn name(self) -> &'static str {
        match self {
            Self::Initial => "initial",
            Self::Added => "added",
            Self::File => "file",
        }
    }
}

/// The public keys of some CAs.
#[derive(Debug)]
pub struct Keys(pub BTreeSet<KeyDigest>);

impl Keys {
    pub fn of(cas: impl IntoIterator<Item = impl AsRef<str>>) -> Self {
        Self(cas.into_iter().filter_map(|ca| pki::key_digest(ca.as_ref())).collect())
    }

    /// Returns the keys of the node and server CAs. The state holds their private keys, so they must never authenticate
    /// clients, even if a file lists them.
    pub fn of_cluster(state: &State) -> Self {
        let own = [AuthorityRole::Node, AuthorityRole::Server].map(|role| trusted_authorities(state, role)).concat();
        Self::of(pki::certificates(&own).unwrap_or_default())
    }

    /// Returns the keys that no member trusts, whatever its file contains.
    pub fn excluded(state: &State) -> Self {
        let mut keys = Self::of(&state.client_authorities().refused);
        keys.0.extend(Self::of_cluster(state).0);
        keys
    }

    pub fn contains(&self, ca: &str) -> bool {
        pki::key_digest(ca).is_some_and(|key| self.0.contains(&key))
    }
}

/// Returns the CAs in the cluster's list.
pub fn listed(state: &State) -> Vec<Arc<str>> {
    inherited(state, |_| false)
}

/// Returns the CAs for a new node or operator directory. Until the list has been filled, as in a backup from below
/// level 6, these include the CAs in most voters' files.
pub fn inherited(state: &State, is_voter: impl Fn(NodeId) -> bool) -> Vec<Arc<str>> {
    let list = state.client_authorities();
    let reports = state.node_certificates().filter(|report| !list.filled && is_voter(report.node));
    let files: Vec<_> = reports.map(|report| &report.client_authorities).collect();
    let keys: Vec<_> = files.iter().copied().map(Keys::of).collect();
    let mut cas: BTreeSet<_> = files.into_iter().flatten().collect();
    cas.retain(|ca| 2 * keys.iter().filter(|file| file.contains(ca)).count() > keys.len());
    cas.extend(list.trusted.iter().chain(&list.adopted));
    let excluded = Keys::excluded(state);
    cas.into_iter().filter(|ca| !excluded.contains(ca)).cloned().collect()
}

/// Returns every CA that any member trusts, starting with the list.
pub fn trusted(state: &State) -> Vec<TrustedCa> {
    let mut holders: BTreeMap<_, Vec<NodeId>> = listed(state).into_iter().map(|ca| (ca, Vec::new())).collect();
    for report in state.node_certificates() {
        for ca in &report.client_authorities {
            holders.entry(ca.clone()).or_default().push(report.node);
        }
    }
    let excluded = Keys::excluded(state);
    holders.retain(|ca, _| !excluded.contains(ca));
    let list = state.client_authorities();
    let origins = [(Origin::Initial, Keys::of(&list.adopted)), (Origin::Added, Keys::of(&list.trusted))];
    let describe = |(certificate, nodes): (Arc<str>, _)| {
        let origin = origins.iter().find(|(_, keys)| keys.contains(&certificate)).map_or(Origin::File, |found| found.0);
        TrustedCa { certificate, origin, nodes }
    };
    let mut cas: Vec<_> = holders.into_iter().map(describe).collect();
    cas.sort_by_key(|ca| ca.origin);
    cas
}

/// Returns the command that adds or removes a CA.
///
/// A removal is remembered while a member's file contains the CA. Of the other removals, the oldest make room for it.
pub fn change(state: &State, certificate: &str, trusted: bool) -> ChangeClientAuthority {
    let mut command = ChangeClientAuthority { certificate: certificate.into(), trusted, forgotten: Vec::new() };
    let list = state.client_authorities();
    let key = Keys::of([certificate]);
    command.forgotten.extend(list.refused.iter().filter(|ca| key.contains(ca)).cloned());
    if !trusted {
        let entries = list.trusted.iter().chain(&list.adopted);
        command.forgotten.extend(entries.clone().filter(|ca| key.contains(ca)).cloned());
        let needed = Keys::of(state.node_certificates().flat_map(|report| &report.client_authorities).chain(entries));
        let spare = list.refused.iter().rev().filter(|ca| !needed.contains(ca));
        command.forgotten.extend(spare.skip(limits::CLIENT_CAS - 1).take(limits::CLIENT_CAS).cloned());
    }
    command
}
