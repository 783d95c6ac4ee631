//! Client certificates and the principals that they authenticate.

use std::sync::Arc;

use types::{AccountId, SessionName, Timestamp, UniqueId};

use crate::state::State;
use crate::store::table::{Check, Stored, ensure};

/// A name in a client certificate, compared byte for byte.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum CertificateName {
    /// A URI among the subject's alternative names, such as a SPIFFE id.
    Uri(Arc<str>),
    /// A DNS name among them, in lower case.
    Dns(Arc<str>),
    /// The subject itself, in the form of RFC 4514.
    Subject(Arc<str>),
}

impl CertificateName {
    /// The name.
    pub fn text(&self) -> &Arc<str> {
        match self {
            Self::Uri(text) | Self::Dns(text) | Self::Subject(text) => text,
        }
    }
}

/// The principal that a certificate authenticates.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Holder {
    /// The account itself.
    Root(AccountId),
    /// A user.
    User(UniqueId),
    /// A role, in a session.
    Role {
        /// The role.
        role: UniqueId,
        /// Name of the session.
        session: SessionName,
    },
}

impl Holder {
    /// The user or the role.
    pub const fn id(&self) -> Option<UniqueId> {
        match self {
            Self::Root(_) => None,
            Self::User(id) | Self::Role { role: id, .. } => Some(*id),
        }
    }
}

/// A name in client certificates, and the principal that it authenticates.
#[derive(Clone, PartialEq, Eq)]
pub struct Binding {
    /// The record's number.
    pub uid: u64,
    /// The name; it is bound once.
    pub name: CertificateName,
    /// The principal that the name authenticates.
    pub holder: Holder,
    /// The SHA-256 digest of the only CA whose certificates count, in DER; absent if all do that the node trusts.
    pub pinned_ca: Option<[u8; 32]>,
    /// Time when the binding was made.
    pub created: Timestamp,
    /// Log index of the last change.
    pub changed_at: u64,
}

/// A name to be bound.
#[derive(Clone, PartialEq, Eq)]
pub struct NewBinding {
    /// The name.
    pub name: CertificateName,
    /// The principal that the name is to authenticate.
    pub holder: Holder,
    /// See [`Binding::pinned_ca`].
    pub pinned_ca: Option<[u8; 32]>,
    /// True if the first certificate of each account takes none of the places. It takes one in commands of the first
    /// release, which must come to the same result again.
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

    fn check(&self, state: &State) -> Check {
        let is_held = match &self.holder {
            Holder::Root(account) => state.has_account(*account),
            Holder::User(user) => state.user(user).is_some(),
            Holder::Role { role, .. } => state.role(role).is_some(),
        };
        ensure(is_held, "authenticates nobody")?;
        ensure(self.created <= state.time, "is of the future")
    }
}
