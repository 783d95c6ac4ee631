//! Verification of the hash chains, and the known gaps that it must tell apart from missing records.

pub(crate) mod chain;
pub(crate) mod gaps;
