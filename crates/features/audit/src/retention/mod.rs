//! Retention: deletion of expired records, and fair eviction when the trail is full.

pub(crate) mod enforce;
pub(crate) mod eviction_log;
pub(crate) mod fair_share;
pub(crate) mod forecast;
pub(crate) mod retained;
