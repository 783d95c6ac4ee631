//! Sealing and unsealing: root key providers, the node's keyring, and the API served by a sealed node.
//!
//! A sealed node cannot read its state, so the little information it needs is kept in plaintext files: its peers and
//! the root certificates.

pub(crate) mod keyring;
pub(crate) mod known_peers;
mod possession;
pub(crate) mod providers;
pub(crate) mod root_certificates;
pub(crate) mod sealed;
pub(crate) mod term_usage;
mod transfer_log;
