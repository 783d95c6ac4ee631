//! Local file access shared by the server and the CLI.
//!
//! This crate writes small files atomically, decodes text, TOML and certificate files, and explains permission errors.
//! Errors name the file and never quote its contents, which may be key material. The Raft log and the state have their
//! own I/O, in the `storage` crate.

mod atomic;
mod ca_file;
mod certificates;
pub mod confusables;
#[cfg(unix)]
pub mod ownership;
mod text;
mod toml_file;
pub mod validity;

#[cfg(unix)]
pub use crate::atomic::remove_leftovers;
pub use crate::atomic::{Access, create, ensure_private, is_out_of_space, private_dir, remove, replace};
pub use crate::ca_file::{CA_FILE, write_ca_file};
pub use crate::certificates::read_certificates;
pub use crate::text::{read_bytes, read_text, read_text_from};
pub use crate::toml_file::parse_toml;
