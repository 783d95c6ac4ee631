//! Bindings from client certificate names to the principals that they authenticate.

use std::sync::Arc;

use types::{AccountId, SessionName, Timestamp, UniqueId};

use crate::cluster::level::Level;
use crate::state::State;
use crate::store::table::{Check, Stored, ensure};

/// A name in a client certificate, compared byte for byte.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum CertificateName {
    /// A URI subject alternative name (SAN), such as a SPIFFE ID.
    Uri(Arc<str>),
    /// A DNS SAN, in lower case.
    Dns(Arc<str>),
    /// The subject's distinguished name, in RFC 4514 form.
    Subject(Arc<str>),
}

impl CertificateName {
    pub fn text(&self) -> &Arc<str> {
        match self {
            Self::Uri(text) | Self::Dns(text) | Self::Subject(text) => text,
        }
    }
}

/// The principal that a certificate authenticates.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Holder {
    /// The account's root user.
    Root(AccountId),
    User(UniqueId),
    /// A role session.
    Role {
        role: UniqueId,
        session: SessionName,
    },
}

impl Holder {
    /// Returns the ID of the user or role, or `None` for root.
    pub const fn id(&self) -> Option<UniqueId> {
        match self {
            Self::Root(_) => None,
            Self::User(id) | Self::Role { role: id, .. } => Some(*id),
        }
    }
}

/// Maps a client certificate name to the principal that it authenticates.
#[derive(Clone, PartialEq, Eq)]
pub struct Binding {
    pub uid: u64,
    /// A name can have only one binding.
    pub name: CertificateName,
    pub holder: Holder,
    /// If set, only this CA is accepted for the name. It is identified by the SHA-256 digest of its DER certificate. If
    /// `None`, every CA that the node trusts is accepted.
    pub pinned_ca: Option<[u8; 32]>,
    pub created: Timestamp,
    /// The log index of the last change.
    pub changed_at: u64,
}

/// A binding to create.
#[derive(Clone, PartialEq, Eq)]
pub struct NewBinding {
    pub name: CertificateName,
    pub holder: Holder,
    /// See [`Binding::pinned_ca`].
    pub pinned_ca: Option<[u8; 32]>,
    /// True if the first certificate of each account is exempt from the binding quota. False in commands written by the
    /// first release, which must replay with the same result.
    pub spares_roots: bool,
}

debug_as_name!(CertificateName, Binding, NewBinding);

impl Stored for Binding {
    type Key = CertificateName;

    fn key(&self) -> CertificateName {
        self.name.clone()
    }

    fn number(&self) -> u64 {
        self.uid
    }

    fn level(&self) -> Level {
        Level::FIRST
    }

    fn check(&self, state: &State) -> Check {
        let is_held = match &self.holder {
            Holder::Root(account) => state.has_account(*account),
            Holder::User(user) => state.user(user).is_some(),
            Holder::Role { role, .. } => state.role(role).is_some(),
        };
        ensure(is_held, "is bound to a principal that does not exist")?;
        ensure(self.created <= state.time, "has a timestamp in the future")
    }
}
