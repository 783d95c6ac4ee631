//! The manual as one HTML document, which needs no network, no script and no other file.
//!
//! The build script renders it from `deploy/docs`. Only the binary depends on this crate, and passes the document to
//! the command line and the console, so editing a page rebuilds neither of them.

#[cfg(test)]
mod tests;

/// The whole document.
pub static HTML: &str = include_str!(concat!(env!("OUT_DIR"), "/manual.html"));
