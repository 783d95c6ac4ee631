//! The kinds of KMS keys, and what each kind may be used for.
//!
//! Only an encryption key encrypts. Code that encrypts takes a [`SymmetricKey`], and `apply` checks the kind again.

use std::ops::Deref;
use std::sync::Arc;

use types::{HmacSpec, KeyId, KeySpec, SigningSpec};

use super::grant::{GrantConstraints, GrantSettings};
use super::key::EncryptionKey;
use crate::cluster::level::Level;
use crate::state::State;

/// The level that introduced signing and HMAC keys.
pub(super) const SIGNING_SINCE: Level = Level(4);

/// What a key's material is. It never changes. Signing and HMAC keys have exactly one material version.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeyKind {
    Symmetric,
    Signing {
        spec: SigningSpec,
        /// A DER-encoded SubjectPublicKeyInfo.
        public_key: Arc<[u8]>,
    },
    Hmac(HmacSpec),
}

impl KeyKind {
    pub const fn spec(&self) -> KeySpec {
        match self {
            Self::Symmetric => KeySpec::Symmetric,
            Self::Signing { spec, .. } => KeySpec::Signing(*spec),
            Self::Hmac(spec) => KeySpec::Hmac(*spec),
        }
    }

    /// Returns the level that a key of `spec` requires.
    pub(crate) const fn level_of(spec: KeySpec) -> Level {
        if matches!(spec, KeySpec::Symmetric) { Level::FIRST } else { SIGNING_SINCE }
    }

    /// Returns whether a grant with `settings` applies to this kind. Only encryption has a context to constrain.
    pub fn accepts_grant(&self, settings: &GrantSettings) -> bool {
        let usage = self.spec().usage();
        settings.operations.iter().all(|operation| operation.usage().is_none_or(|needed| needed == usage))
            && (*self == Self::Symmetric || settings.constraints == GrantConstraints::default())
    }
}

/// A key that encrypts. Code that encrypts or wraps takes this type, so it cannot receive a signing or HMAC key.
#[derive(Clone, Copy, Debug)]
pub struct SymmetricKey<'a>(&'a EncryptionKey);

impl Deref for SymmetricKey<'_> {
    type Target = EncryptionKey;

    fn deref(&self) -> &EncryptionKey {
        self.0
    }
}

impl EncryptionKey {
    /// Returns `None` for a signing or HMAC key.
    pub fn as_symmetric(&self) -> Option<SymmetricKey<'_>> {
        (self.kind == KeyKind::Symmetric).then_some(SymmetricKey(self))
    }
}

impl State {
    /// Returns `None` if the key does not exist, or is a signing or HMAC key.
    pub fn symmetric_key(&self, id: &KeyId) -> Option<SymmetricKey<'_>> {
        self.encryption_key(id)?.as_symmetric()
    }
}
