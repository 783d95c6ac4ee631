//! What `conclave access` and the console share when they add or remove a person or a service.
//!
//! Grants and the removal itself are operations of the service. This crate has the caller's part: what a new identity
//! gets, and the search for the secrets that a removed one knows. It makes no requests of its own.

mod connection;
pub mod exposure;
mod identity;

pub use crate::connection::{Connection, DEFAULT_CLUSTER_NAME, Login};
pub use crate::identity::{claim_condition, one_time_password, own_credentials_policy};
