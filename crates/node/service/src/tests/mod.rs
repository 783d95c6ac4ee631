//! Tests of the use cases against an in-process cluster, with the real `apply` but no Raft log.

mod access_model;
mod admin;
mod cloudwatch;
mod sign_in;
// The golden numbers are those of a debug build, and only Linux counts written bytes.
#[cfg(all(debug_assertions, target_os = "linux"))]
mod cost;
mod iam;
mod kms;
mod pipeline;
mod rotation;
mod secrets;
mod sts;
pub(crate) mod support;
