//! The AWS JSON protocol: decodes request bodies into service inputs and encodes outputs as JSON.
//!
//! Only field types are checked here, and the service validates the values. Unknown fields are skipped, `null` means
//! absent, and errors never echo text from the request.

#[cfg(test)]
mod proptests;
mod request;
mod response;
mod text;

#[cfg(test)]
pub(crate) use request::decode;
pub(crate) use request::{Seconds, read};
pub(crate) use response::{write, write_enveloped, write_error};
