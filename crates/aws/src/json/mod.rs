//! Bodies: from JSON to any input of the service, and from its outputs to JSON.
//!
//! Only the type of a member counts here; the service checks its value. Members that the API does not know are
//! skipped, `null` is absence, and no text of a request comes back in an error.

mod answer;
mod input;
#[cfg(test)]
mod random;
mod text;

pub(crate) use answer::{refused, write, write_enveloped};
#[cfg(test)]
pub(crate) use input::decode;
pub(crate) use input::{Seconds, read};
