//! Fixtures and command builders that the tests share.

pub(crate) mod iam;
pub(crate) mod kms;
pub(crate) mod node;
mod owners;
