//! The write path: proposing a command, and forwarding proposals from a follower to the leader.

pub(crate) mod batch;
pub(crate) mod forward;
pub(crate) mod propose;
