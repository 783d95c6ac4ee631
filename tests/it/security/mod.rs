//! Authentication, authorization, revocation and isolation between accounts.

mod account_isolation;
mod alarm_isolation;
pub(crate) mod builtin_policies;
mod certificate_revocation;
mod credential_revocation;
mod key_policy_reset;
mod mtls;
mod name_spoofing;
mod peer_port;
mod permission_revocation;
mod stolen_copy;
mod terminal_output;
