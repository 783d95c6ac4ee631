//! Tests of the use cases behind the console.

mod password_session;
mod policy_edits;
mod search;
pub(crate) mod sign_in;
mod sso;
mod tickets;
