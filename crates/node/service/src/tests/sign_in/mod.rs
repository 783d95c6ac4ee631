//! Tests of sign-in.

mod password_session;
pub(crate) mod session;
pub(crate) mod sso;
pub(crate) mod step_up;
mod tickets;
