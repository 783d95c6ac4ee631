//! The write path: group commit, and the witnesses that let a response be sent before its final record
//! is durable.

pub(crate) mod completion;
pub(crate) mod group_commit;
pub(crate) mod ticket;
pub(crate) mod witness;
