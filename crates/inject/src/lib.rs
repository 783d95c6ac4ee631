//! Delivers secrets to programs that know nothing about Conclave, as environment variables or as files.
//!
//! The crate resolves references to secrets, derives variables from them, renders templates, replaces files atomically
//! and reports when the secrets change. It does not print anything or start processes, and its errors never quote a
//! value.

mod changes;
pub mod fetch;
pub mod file;
pub mod json;
mod reference;
mod template;
pub mod variables;

pub use crate::changes::Changes;
pub use crate::reference::{Reference, SCHEME, Source, Version};
pub use crate::template::{Rendered, Template};
