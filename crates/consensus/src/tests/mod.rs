//! The crate's promises, on clusters of three nodes that speak mTLS on the loopback, and on openraft's own suite.

mod backup;
mod certificate_authority;
mod certificates;
mod compaction;
mod conformance;
mod harness;
mod intercepted_log;
mod membership;
mod peer_auth;
mod peer_unseal;
mod purge;
mod quorum;
mod read_write;
mod restore;
mod rollback_detection;
mod stale_commit;
mod stale_reads;
mod upgrade;
