//! Root-key providers, which wrap the root key and unwrap it at startup.

use std::fmt;
use std::io;
use std::path::PathBuf;

use crate::memory::LockedKey;
use crate::random;

/// A cluster's plaintext root key. It is held only while barrier key terms are encrypted or decrypted.
pub struct RootKey(LockedKey);

impl RootKey {
    pub(crate) fn generate() -> Self {
        Self(random::key())
    }

    /// Creates a root key from the bytes that a provider unwrapped.
    pub const fn from_secret(secret: LockedKey) -> Self {
        Self(secret)
    }

    /// Returns the key, for a provider to wrap.
    pub const fn expose_secret(&self) -> &LockedKey {
        &self.0
    }
}

impl fmt::Debug for RootKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("RootKey")
    }
}

/// How a provider protects its key. The discriminants are stored in the keyring file and must never be reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[repr(u8)]
pub enum ProviderKind {
    /// A local file. See [`crate::Keyfile`].
    Keyfile = 1,
    /// A passphrase, stretched with Argon2id.
    Passphrase = 2,
    /// Shamir shares, of which a threshold is required.
    Shamir = 3,
    /// A hardware security module.
    Pkcs11 = 4,
}

impl ProviderKind {
    pub(crate) const fn from_number(number: u8) -> Option<Self> {
        match number {
            1 => Some(Self::Keyfile),
            2 => Some(Self::Passphrase),
            3 => Some(Self::Shamir),
            4 => Some(Self::Pkcs11),
            _ => None,
        }
    }
}

impl ProviderKind {
    pub const ALL: [Self; 4] = [Self::Keyfile, Self::Passphrase, Self::Shamir, Self::Pkcs11];

    /// Returns whether the provider needs input from an operator on every use. See [`Attended`].
    pub const fn is_attended(self) -> bool {
        matches!(self, Self::Passphrase | Self::Shamir)
    }

    /// Returns the name used in configuration files and messages.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Keyfile => "keyfile",
            Self::Passphrase => "passphrase",
            Self::Shamir => "shamir",
            Self::Pkcs11 => "pkcs11",
        }
    }
}

impl fmt::Display for ProviderKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// Identifies a provider in the keyring.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ProviderName {
    pub kind: ProviderKind,
    /// Unique among providers of the same kind.
    pub id: String,
}

impl ProviderName {
    pub fn of(provider: &dyn RootKeyProvider) -> Self {
        Self { kind: provider.kind(), id: provider.id().to_owned() }
    }

    /// Returns whether this name identifies `provider`.
    pub fn identifies(&self, provider: &dyn RootKeyProvider) -> bool {
        self.kind == provider.kind() && self.id == provider.id()
    }
}

impl fmt::Display for ProviderName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} provider {}", self.kind, self.id)
    }
}

#[derive(Debug, thiserror::Error)]
#[error("{name} failed")]
pub struct ProviderFailure {
    pub name: ProviderName,
    pub source: ProviderError,
}

impl ProviderFailure {
    /// Formats the failure and its source chain on one line.
    pub fn with_causes(&self) -> String {
        let mut text = self.to_string();
        let mut cause = std::error::Error::source(self);
        while let Some(error) = cause {
            text = format!("{text}: {error}");
            cause = error.source();
        }
        text
    }
}

#[derive(Debug, thiserror::Error)]
pub enum ProviderError {
    #[error("could not {what} {}", path.display())]
    Io {
        /// The operation that failed.
        what: &'static str,
        path: PathBuf,
        source: io::Error,
    },
    /// A file that other users can read or could have created.
    #[error("{} {why}", path.display())]
    Unsafe { path: PathBuf, why: &'static str },
    /// A keyfile with invalid content.
    #[error("{} is not a valid keyfile: {why}. A keyfile must contain 32 raw bytes or 64 hexadecimal digits", path.display())]
    Malformed {
        path: PathBuf,
        /// A description of the problem. It never quotes the file's content.
        why: String,
    },
    /// The key has changed since the provider was opened.
    #[error("the key in {} was replaced while it was in use: restore the original keyfile and retry", path.display())]
    Changed { path: PathBuf },
    /// A file with unusable content.
    #[error("{} {why}", path.display())]
    Content { path: PathBuf, why: &'static str },
    #[error("token {token} has no AES key with the label {key}")]
    NoKey {
        /// The label of the token.
        token: String,
        /// The label of the key.
        key: String,
    },
    #[error("a token label must be 1 to 32 bytes and a key label 1 to 128 bytes, without control characters")]
    Label,
    /// A passphrase that does not meet the requirements.
    #[error("a passphrase {0}")]
    Weak(&'static str),
    /// The unseal shares cannot unwrap the root key.
    #[error(transparent)]
    Shares(#[from] crate::shamir::ShareError),
    /// The wrapped root key has an unknown format or out-of-range parameters.
    #[error(
        "the wrapped root key has {0}, so the keyring is damaged or from a newer release: use that release, another \
         provider or another copy"
    )]
    Form(&'static str),
    /// The wrapped root key was modified, or was created with a different key or for a different keyring.
    #[error(
        "the wrapped root key failed authentication: the key is not the one that wrapped it, or the keyring was \
        modified"
    )]
    Refused,
    /// None of the given passphrases unwraps the root key.
    #[error("wrong passphrase")]
    WrongPassphrase,
    /// The provider is currently unreachable or unusable.
    #[error("the provider cannot be used: {0}")]
    Unavailable(String),
}

/// Wraps and unwraps the root key.
pub trait RootKeyProvider: Send + Sync {
    /// Returns the ID of the provider's key, which is at most 255 bytes long. The keyring looks up wrapped root keys by
    /// kind and ID.
    fn id(&self) -> &str;

    fn kind(&self) -> ProviderKind;

    /// Wraps the root key, bound to `aad`. The result must not exceed 4 KiB.
    fn wrap(&self, root: &RootKey, aad: &[u8]) -> Result<Vec<u8>, ProviderError>;

    /// Wraps a new root key to replace `old`, which this provider wrapped earlier.
    fn rewrap(&self, old: &[u8], root: &RootKey, aad: &[u8]) -> Result<Vec<u8>, ProviderError> {
        let _recreated = old;
        self.wrap(root, aad)
    }

    /// Unwraps the output of [`Self::wrap`], given the same `aad`.
    fn unwrap(&self, wrapped: &[u8], aad: &[u8]) -> Result<RootKey, ProviderError>;

    /// Checks that the provider can currently unwrap the root key.
    fn health(&self) -> Result<(), ProviderError>;
}

/// A provider that needs no operator input. The server creates it from its configuration at startup and keeps it.
pub trait Unattended: RootKeyProvider {}

/// A provider that needs operator input. It is created for one request and dropped afterwards.
pub trait Attended: RootKeyProvider {}
