//! Custody of the node's keys: the root key providers, the keyring, and the usage of its barrier key terms.

pub(crate) mod keyring;
mod possession;
pub(crate) mod providers;
pub(crate) mod term_usage;
mod transfer_log;
