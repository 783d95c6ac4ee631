//! The protocols that a node runs on top of the [base layer](crate::base).
//!
//! Each part, such as [`Reads`](read::Reads), owns its state. Its struct lists the [shared handles](handles) and the
//! other parts that it uses. No part knows the [replica](crate::replica).

pub(crate) mod audit_replication;
pub(crate) mod elections;
pub(crate) mod epoch_check;
pub(crate) mod follower;
pub(crate) mod handles;
pub(crate) mod latency;
pub(crate) mod local_store;
pub(crate) mod maintenance;
pub(crate) mod membership;
pub(crate) mod read;
pub(crate) mod refill;
pub(crate) mod restore;
pub(crate) mod rollback_detection;
pub(crate) mod status;
pub(crate) mod survey;
pub(crate) mod trust;
pub(crate) mod unseal;
pub(crate) mod voter_poll;
pub(crate) mod write;
