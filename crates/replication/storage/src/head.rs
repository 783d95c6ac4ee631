//! The head of a state: its Raft log position and the membership at that position.

use std::fmt;

use crate::log::LogId;

/// The log position that a checkpoint or snapshot represents, and the membership at that position.
#[derive(Clone, PartialEq, Eq)]
pub struct Head {
    /// The last log entry applied to the state.
    pub last: LogId,
    /// The entry that set the membership, or `None` for the cluster's initial membership.
    pub membership_log_id: Option<LogId>,
    /// The membership, as encoded by the `consensus` crate.
    pub membership: Vec<u8>,
}

impl fmt::Debug for Head {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Head")
            .field("last", &self.last)
            .field("membership_log_id", &self.membership_log_id)
            .field("membership", &format_args!("{} bytes", self.membership.len()))
            .finish()
    }
}
