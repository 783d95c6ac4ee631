//! What the readers of the audit trail need to know about its events: who the caller is, whether a request took
//! effect, and what counts as a read.
//!
//! The command line uses this crate instead of `audit`, which links a node's storage.

mod caller_form;
mod caller_name;
mod outcome;
mod secret_read;

pub use crate::caller_form::{CallerForm, caller_attribute_key, is_named_caller, split_account};
pub use crate::caller_name::caller_name;
pub use crate::outcome::{OUTCOME_UNKNOWN, Outcome, REQUEST_ABANDONED};
pub use crate::secret_read::{READ_EVENTS, READ_SEARCHES, is_read, is_read_of, is_same_secret};

/// The detail that marks an abandoned record in search results.
pub const ABANDONED_DETAIL: &str = "abandoned";
/// The maximum number of access keys in one search for sessions.
pub const MAX_SESSIONS: usize = 2_000;
