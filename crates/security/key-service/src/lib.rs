//! Envelope encryption. This crate produces the ciphertext for everything that Conclave persists.
//!
//! ```text
//! root key            from a RootKeyProvider: Keyfile, Pkcs11 (unattended), Passphrase, Shamir (attended)
//!  └ barrier terms    Keyring on disk, Barrier in memory: encrypts log payloads, state records, chunks
//!     ├ private keys  SigningKey and MacKey: customer keys that never encrypt
//!     └ key material  KeyMaterial: one version of a customer key
//!        └ data key   DataKey: one per secret version, bound to an EncryptionContext
//!           └ value
//! ```
//!
//! There are two encryption modes. Barrier records use plain XChaCha20-Poly1305 with a subkey of the barrier key term
//! and a random nonce; a node may have to decrypt a million of them at startup. Wrapped keys and secret values use a
//! key-committing mode, because they have several candidate keys and Poly1305 alone does not bind a ciphertext to one
//! key. Neither mode uses trial decryption: a header identifies the key, and a missing key is an error.
//!
//! Integers in headers, AADs and files are little-endian. Randomness is read from the operating system in one place and
//! passed to internal functions as an argument, so that golden tests can supply fixed values.
//!
//! Key policies, key states and authorization belong to `state` and `service`, and ciphertext storage belongs to
//! `storage`. This crate neither reads the environment nor logs. Keys are `LockedKey`s, held in locked memory. Signing
//! and HMAC keys do not fit in one: they are on the heap, and are zeroized on drop. Provider calls are blocking:
//! deriving a key from a passphrase takes seconds, and a PKCS#11 token can be slow.

mod barrier;
pub mod blob;
mod bulk;
mod committing_aead;
mod context;
mod data_key;
mod encoding;
#[cfg(test)]
mod golden;
mod idempotency;
mod key_material;
mod key_term_limits;
mod key_term_proof;
mod keyfile;
mod keyring;
mod local_terms;
mod mac_key;
pub mod memory;
mod passphrase;
pub mod password;
pub mod pkcs11;
#[cfg(test)]
mod poly1305_collision;
mod provider;
mod random;
mod sealed_key;
mod secret_chain;
pub mod shamir;
mod signing_key;
#[cfg(feature = "testing")]
mod testing;
mod transfer;
mod xchacha;

pub use crate::barrier::{Barrier, OpenError, SealedKind, record_term};
pub use crate::blob::BlobHeader;
pub use crate::bulk::BulkSha256;
pub use crate::committing_aead::DecryptionError;
pub use crate::context::{CONTEXT_BYTES, ContextError, EncryptionContext, secret_context};
pub use crate::data_key::DataKey;
pub use crate::idempotency::IdempotencyKey;
pub use crate::key_material::KeyMaterial;
pub use crate::key_term_limits::{TermBounds, TermDue};
pub use crate::key_term_proof::TermPublicKey;
pub use crate::keyfile::{Keyfile, KeyfileKey};
pub use crate::keyring::{
    ChangeError, Keyring, KeyringError, KeyringFormatError, ProviderReport, UnsealError, Unsealed, VerifyError,
};
pub use crate::mac_key::MacKey;
pub use crate::memory::LockedKey;
pub use crate::passphrase::{Candidates, MAX_CANDIDATES, Passphrase, PassphraseCost, passphrase_cost};
pub use crate::pkcs11::{Pkcs11, Pkcs11Config};
pub use crate::provider::{
    Attended, ProviderError, ProviderFailure, ProviderKind, ProviderName, RootKey, RootKeyProvider, Unattended,
};
pub use crate::random::{bytes as random, plaintext as random_plaintext};
pub use crate::sealed_key::KeyIdentity;
pub use crate::secret_chain::{open_successor, seal_successor};
pub use crate::shamir::{Shamir, Share, ShareError, ShareSet};
pub use crate::signing_key::{SignedMessage, SigningError, SigningKey, verify_signature};
pub use crate::transfer::{TransferKey, TransferRefused};
