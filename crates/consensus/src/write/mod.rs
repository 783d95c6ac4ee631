//! The write path: admitting and proposing a command, and forwarding proposals from a follower to the leader.

pub(crate) mod batch;
pub(crate) mod forward;
mod memory_limit;
pub(crate) mod propose;
pub(crate) mod storage_quota;
pub(crate) mod voter_poll;
