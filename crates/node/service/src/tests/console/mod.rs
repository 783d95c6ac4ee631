//! Tests of the use cases behind the console.

mod accessible_search;
mod alarm_creation;
mod password_session;
mod policy_edits;
pub(crate) mod queries;
mod search;
pub(crate) mod sign_in;
mod sso;
pub(crate) mod step_up;
mod tickets;
