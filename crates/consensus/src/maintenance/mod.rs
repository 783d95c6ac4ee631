//! Work outside the request path: backups, compaction, garbage collection, purges of deleted resources, comparison of
//! state digests, scrubbing, and cluster upgrades.

pub(crate) mod backup;
pub(crate) mod clock_agreement;
pub(crate) mod compaction;
pub(crate) mod gc;
pub(crate) mod purge;
pub(crate) mod scrub;
pub(crate) mod state_digests;
pub(crate) mod upgrade;
