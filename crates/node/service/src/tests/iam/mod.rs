//! Tests of the IAM operations.

mod access;
mod access_keys;
mod certificates;
mod explain;
mod second_factor;
mod stubs;
