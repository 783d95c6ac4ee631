//! The crate's promises, on clusters of three nodes that speak mTLS on the loopback, and on openraft's own suite.

mod altered_log;
mod authorities;
mod backup;
mod certificates;
mod cluster;
mod conformance;
mod founding;
mod harness;
mod holdings;
mod identity;
mod membership;
mod peer_unseal;
mod purge;
mod quorum;
mod reads;
mod rollback;
mod stale_commit;
mod upgrade;
