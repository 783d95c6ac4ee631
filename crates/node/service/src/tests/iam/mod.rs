//! Tests of the IAM operations.

mod access;
mod access_keys;
mod certificates;
mod explain;
mod policy_edits;
mod second_factor;
mod stubs;
