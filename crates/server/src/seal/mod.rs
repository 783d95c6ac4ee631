//! Sealing and unsealing: root key providers, the node's keyring, and the service of a sealed node.
//!
//! A sealed node cannot read its state, so it keeps the little that it needs in plaintext files: its peers and the root
//! certificates.

pub(crate) mod keyring;
pub(crate) mod known_peers;
pub(crate) mod providers;
pub(crate) mod root_certificates;
pub(crate) mod sealed;
pub(crate) mod term_usage;
mod transfer_log;
