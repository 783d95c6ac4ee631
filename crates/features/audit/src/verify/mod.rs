//! Verification of the hash chains.

pub(crate) mod chain;
pub(crate) mod chain_status;
pub(crate) mod pass;
