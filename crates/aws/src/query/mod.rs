//! The Query protocol, which IAM, STS, SNS and older clients of CloudWatch speak: parameters in a form, answers in XML.
//!
//! Only the type of a parameter counts here; the service checks its value. Parameters that the API does not know
//! are skipped, none may come twice, and no value of a request comes back in an error.

mod form;
#[cfg(test)]
mod random;
mod response;
mod tree;
mod xml;

#[cfg(any(test, fuzzing))]
pub(crate) use form::decode;
pub(crate) use form::{Named, named, read};
pub(crate) use response::{ANSWER_MEDIA_TYPE, answered, refused};
