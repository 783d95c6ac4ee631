//! What `conclave access` and the console share when they add or remove a person or a service.
//!
//! Grants and the removal itself are operations of the service. This crate has the caller's part: what a new identity
//! gets, the grant that a denial suggests, and the searches for a caller's sessions and for the secrets that a removed
//! identity knows. It makes no requests of its own.

mod activity;
mod connection;
pub mod exposure;
pub mod granted;
pub mod group;
pub mod hint;
mod identity;
mod seen;
pub mod sessions;
pub mod subjects;
pub mod trail;

pub use policy::is_wide_subject;

pub use crate::connection::{Connection, DEFAULT_CLUSTER_NAME, DEFAULT_PORT, Login};
pub use crate::identity::{claim_condition, one_time_password, own_credentials_policy};

#[cfg(test)]
mod tests;
