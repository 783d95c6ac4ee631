//! Writes secret values and other plaintext to stdout.

use std::io::{IsTerminal, Write};

use client::SecretValue;

use super::stdio;
use crate::error::with_hint;

/// Writes a value verbatim, adding a newline on a terminal.
///
/// # Errors
/// Refuses to write binary data to a terminal.
pub(crate) fn print_value(value: &SecretValue) -> anyhow::Result<()> {
    let mut out = stdio::raw_stdout();
    if out.is_terminal() && value.is_binary() && !is_text(value.expose_bytes()) {
        let text =
            format!("the value is binary ({} bytes) and cannot be shown on a terminal", value.expose_bytes().len());
        return Err(with_hint(anyhow::Error::msg(text), "redirect it to a file: `conclave ... > FILE`".to_owned()));
    }
    out.write_all(value.expose_bytes())?;
    if out.is_terminal() {
        writeln!(out)?;
    }
    out.flush()?;
    Ok(())
}

fn is_text(bytes: &[u8]) -> bool {
    str::from_utf8(bytes).is_ok_and(|text| !text.chars().any(|c| c.is_control() && !c.is_whitespace()))
}
