//! Transformations that a restore applies to a saved state: starting a new epoch, preserving later revocations, and
//! cloning the state into an independent cluster. Also decides which outside effects a restored cluster may have.

pub(crate) mod clone;
pub(crate) mod effects;
pub(crate) mod epoch;
pub(crate) mod material;
pub(crate) mod passwords;
pub(crate) mod revocations;
