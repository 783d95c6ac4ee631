//! Tests of the crate's guarantees, using clusters in virtual time and openraft's conformance suite.

mod backup;
mod certificate_authority;
mod certificates;
mod clock;
mod compaction;
mod conformance;
mod disk;
mod elections;
mod epoch_lease;
mod harness;
mod intercepted_log;
mod join;
mod leadership;
mod membership;
mod memory_stores;
mod network;
mod panic_check;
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
#[cfg(target_os = "linux")]
mod sim;
mod slow_disk;
mod stale_reads;
mod standby;
mod storage_quota;
mod supervision;
mod trail_handover;
mod upgrade;
