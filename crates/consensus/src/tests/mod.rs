//! Tests of the crate's guarantees, using three-node clusters with mTLS over loopback and openraft's conformance suite.

mod backup;
mod certificate_authority;
mod certificates;
mod compaction;
mod conformance;
mod harness;
mod intercepted_log;
mod join;
mod leadership;
mod membership;
mod peer_auth;
mod peer_unseal;
mod purge;
mod quorum;
mod read_write;
mod recovery;
mod repair;
mod replay;
mod restore;
mod rollback_detection;
mod slow_disk;
mod stale_commit;
mod stale_reads;
mod storage_quota;
mod upgrade;
