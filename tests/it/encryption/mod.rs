//! Encryption at rest: sealing, key rotation, and the absence of plaintext on disk and of keys in memory.

mod key_memory;
mod keyring_crashes;
mod pkcs11;
pub(crate) mod plaintext_leaks;
mod rewrap;
pub(crate) mod seal;
mod shredding;
mod signing_keys;
mod support_bundle;
