//! TOML parsing with errors that never quote the file.
//!
//! The parser's own errors reproduce the offending line. That line is key material if someone passes a keyfile in place
//! of a configuration file, or pastes a password into one.

use anyhow::anyhow;
use serde::de::DeserializeOwned;

use crate::confusables::lookalike_in;

/// Parses a TOML document.
///
/// # Errors
/// Reports the line number and the cause.
pub fn parse_toml<T: DeserializeOwned>(text: &str) -> anyhow::Result<T> {
    toml::from_str(text).map_err(|error| {
        let cause = error.message();
        let Some(before) = error.span().and_then(|span| text.get(..span.start)) else { return anyhow!("{cause}") };
        let index = before.matches('\n').count();
        match text.lines().nth(index).and_then(lookalike_in) {
            Some(lookalike) => anyhow!("line {} has {lookalike}: {cause}", index + 1),
            None => anyhow!("invalid TOML on line {}: {cause}", index + 1),
        }
    })
}
