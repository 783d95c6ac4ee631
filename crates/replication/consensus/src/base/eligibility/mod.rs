//! The state that decides whether a node may take part in Raft. The transport checks and updates it for every message,
//! and the protocols act on it.

pub(crate) mod boot_records;
pub(crate) mod conflict;
pub(crate) mod epoch_lease;
pub(crate) mod eviction;
pub(crate) mod uptime;
