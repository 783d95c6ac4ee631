//! Retention: deletion of expired records, and fair eviction when the trail is full.

pub(crate) mod disk;
pub(crate) mod enforce;
pub(crate) mod forecast;
