//! The AWS API: the JSON, Query and CBOR protocols and Signature Version 4, so that unmodified AWS SDKs and the AWS CLI
//! work. gRPC calls can be signed in the same way.
//!
//! This crate handles only the protocol. It reads a request, subject to size and time limits, checks the format, date
//! and scope of its signature, and decodes its body. [`service`] authenticates the caller and authorizes the request
//! against the same state that the request reads. Names, numbers and messages follow the AWS API, and the error table
//! is in the `types` crate.
//!
//! Presigned URLs are not supported, because Secrets Manager does not need them.

mod aws_service;
mod body;
mod cbor;
mod frontend;
#[cfg(any(test, fuzzing))]
pub mod fuzz;
mod grpc_signatures;
mod gzip;
mod json;
mod operation;
mod query;
mod response;
mod sigv4;
mod unsupported;

pub use frontend::{handler, reject};
pub use grpc_signatures::accept_signatures;
