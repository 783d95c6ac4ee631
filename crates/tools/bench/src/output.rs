//! Prints benchmark results.

use std::fmt::Display;
use std::io::Write;

use anyhow::Result;

/// Prints a line to stdout. Unlike `println!`, returns an error if the write fails.
pub(crate) fn print_line(line: impl Display) -> Result<()> {
    Ok(writeln!(std::io::stdout().lock(), "{line}")?)
}

/// Returns the suffix that flags a missed target, or an empty string if the target was met.
pub(crate) const fn verdict(is_met: bool) -> &'static str {
    if is_met { "" } else { "  MISSED TARGET" }
}
