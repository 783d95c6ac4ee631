//! Delivers secrets to programs that know nothing about Conclave, as environment variables or as files.
//!
//! The crate resolves references to secrets, derives variables from them, renders templates, replaces files atomically
//! and follows changes to the secrets. It does not print anything, and its errors never quote a value.

pub mod batches;
mod changes;
mod denials;
pub mod fetch;
pub mod file;
pub mod follow;
pub mod group;
pub mod json;
pub mod listing;
mod reference;
mod reload;
mod template;
pub mod variables;

pub use crate::changes::Changes;
pub use crate::denials::Denials;
pub use crate::reference::{Reference, SCHEME, Source, Version};
pub use crate::reload::Reload;
pub use crate::template::{Rendered, Snapshot, Template};

/// Maximum number of concurrent reads.
const MAX_IN_FLIGHT: usize = 64;
