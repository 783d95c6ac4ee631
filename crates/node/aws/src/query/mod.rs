//! The AWS Query protocol, used by IAM, STS, SNS and older CloudWatch clients: form-encoded requests and XML responses.
//!
//! This layer checks only the type of each parameter; the service validates the values. Unknown parameters are ignored,
//! duplicates are rejected, and errors never echo a value from the request.

mod form;
#[cfg(test)]
mod proptests;
mod response;
mod tree;
mod xml;

#[cfg(any(test, fuzzing))]
pub(crate) use form::decode;
pub(crate) use form::{FormOperation, find_operation, read};
pub(crate) use response::{RESPONSE_MEDIA_TYPE, write_error, write_response};
