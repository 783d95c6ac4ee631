//! Verification of the hash chains, and the known gaps that verification must distinguish from missing records.

pub(crate) mod chain;
pub(crate) mod gaps;
pub(crate) mod pass;
