//! The AWS front: the protocols JSON, Query and CBOR, and Signature Version 4, so that unmodified AWS SDKs and the AWS
//! CLI work. Calls over gRPC may be signed in the same way.
//!
//! The front knows the protocol and makes no decisions. It bounds and reads a request, checks the form, the date and
//! the scope of its signature, and decodes its body. [`service`] finds out who the sender is and whether the request is
//! allowed, on the state that it reads. The names, numbers and texts are those of the AWS API; the table of errors is
//! in [`types::error`].
//!
//! Not here: presigned URLs, which Secrets Manager does not need.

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

pub use frontend::handler;
pub use grpc_signatures::take_signatures;
