//! Envelope encryption: everything that this system writes down is ciphertext made here.
//!
//! ```text
//! root key            from a RootKeyProvider: Keyfile, Pkcs11 (unattended), Passphrase, Shamir (attended)
//!  └ barrier terms    Keyring on disk, Barrier in memory: seals log payloads, state records, chunks
//!     └ key material  KeyMaterial: one version of a customer's key
//!        └ data key   DataKey: one per secret version, bound to an EncryptionContext
//!           └ value
//! ```
//!
//! Two modes are in use. Barrier records, of which a million are opened at a start, are plain
//! XChaCha20-Poly1305 under a subkey of the term with a random nonce. Everything that wraps a key, and the
//! values, go through the key-committing mode of `committing_aead.rs`, because there more than one key is a
//! candidate and Poly1305 alone does not say which one made a ciphertext. No mode ever tries keys: a header
//! names the key, and a key that is not there is an error.
//!
//! Integers in headers, AADs and files are little-endian. Randomness comes from the operating system in one
//! place and is an argument of the functions inside, so that golden files can fix it.
//!
//! What is deliberately not here: key policies, key states and who may use a key (`state`, `service`), and where
//! ciphertext is kept (`storage`). Nothing here reads the environment or logs. Keys are `LockedKey`s, in locked pages
//! (`memory.rs`). Providers block: a passphrase takes seconds, a token has its own pace.

mod atomic_file;
mod barrier;
pub mod blob;
mod committing_aead;
mod context;
mod data_key;
mod encoding;
#[cfg(test)]
mod golden;
mod idempotency;
mod key_material;
mod keyfile;
mod keyring;
mod local_terms;
pub mod memory;
mod passphrase;
pub mod password;
pub mod pkcs11;
#[cfg(test)]
mod poly1305_collision;
mod provider;
mod random;
mod secret_chain;
pub mod shamir;
mod term_limits;
mod term_proof;
#[cfg(feature = "testing")]
mod testing;
mod transfer;
mod xchacha;

pub use crate::barrier::{Barrier, OpenError, SealedKind, record_term};
pub use crate::blob::BlobHeader;
pub use crate::committing_aead::Refused;
pub use crate::context::{CONTEXT_BYTES, ContextError, EncryptionContext, secret_context};
pub use crate::data_key::DataKey;
pub use crate::idempotency::IdempotencyKey;
pub use crate::key_material::KeyMaterial;
pub use crate::keyfile::Keyfile;
pub use crate::keyring::{
    ChangeError, Keyring, KeyringError, KeyringFormatError, PendingRekey, ProviderReport, UnsealError, Unsealed,
    VerifyError,
};
pub use crate::memory::LockedKey;
pub use crate::passphrase::{Candidates, MAX_CANDIDATES, Passphrase, PassphraseCost, passphrase_cost};
pub use crate::pkcs11::{Pkcs11, Pkcs11Config};
pub use crate::provider::{
    Attended, ProviderError, ProviderFailure, ProviderKind, ProviderName, RootKey, RootKeyProvider, Unattended,
};
pub use crate::random::{bytes as random, plaintext as random_plaintext};
pub use crate::secret_chain::{open_successor, seal_successor};
pub use crate::shamir::{Shamir, Share, ShareError, ShareSet};
pub use crate::term_limits::{TermBounds, TermDue};
pub use crate::term_proof::TermPublicKey;
pub use crate::transfer::{TransferKey, TransferRefused};
