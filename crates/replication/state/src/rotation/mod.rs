//! Secret rotation: each secret's configuration, the rotations and retirements in progress, and the registered rotators.

pub(crate) mod config;
pub(crate) mod job;
pub(crate) mod pending;
pub(crate) mod replaced;
pub(crate) mod retirement;
pub(crate) mod rotator;
