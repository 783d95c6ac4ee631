//! Verification of the hash chains.

pub(crate) mod chain;
pub(crate) mod pass;
