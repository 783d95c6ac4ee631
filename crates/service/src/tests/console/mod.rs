//! Tests of the use cases behind the console.

mod search;
pub(crate) mod sign_in;
mod tickets;
