//! Bodies: from JSON to any input of the service, and from its outputs to JSON.
//!
//! Only the type of a member counts here; the service checks its value. Members that the API does not know are
//! skipped, `null` is absence, and no text of a request comes back in an error.

#[cfg(test)]
mod random;
mod request;
mod response;
mod text;

#[cfg(test)]
pub(crate) use request::decode;
pub(crate) use request::{Seconds, read};
pub(crate) use response::{refused, write, write_enveloped};
