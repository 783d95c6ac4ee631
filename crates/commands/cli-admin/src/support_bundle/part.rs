//! One file of the bundle.

use std::process::Stdio;
use std::time::Duration;

use anyhow::Context;
use tokio::process::Command;

/// Only the end of a longer log or output is included.
pub(super) const MAX_PART_BYTES: usize = 8 << 20;
const COMMAND_TIMEOUT: Duration = Duration::from_secs(45);

pub(super) struct Part {
    /// The path in the archive.
    pub(super) name: String,
    /// The command, file or URL that the text comes from.
    pub(super) source: String,
    /// Not redacted yet. Empty if the part could not be collected.
    pub(super) text: String,
    pub(super) errors: String,
}

impl Part {
    pub(super) fn new(name: &str, source: &str, result: anyhow::Result<String>) -> Self {
        let errors = result.as_ref().err().map(|error| format!("{error:#}")).unwrap_or_default();
        Self { name: name.to_owned(), source: source.to_owned(), text: result.unwrap_or_default(), errors }
    }

    /// Runs a command. Its exit code is ignored, because commands exit 1 when they report a problem.
    pub(super) async fn from_command(name: &str, source: &str, command: &mut Command) -> Self {
        let output = tokio::time::timeout(COMMAND_TIMEOUT, command.stdin(Stdio::null()).kill_on_drop(true).output());
        match output.await.context("the command timed out").and_then(|it| it.context("cannot run the command")) {
            Ok(output) => Self { errors: tail(&output.stderr), ..Self::new(name, source, Ok(tail(&output.stdout))) },
            Err(error) => Self::new(name, source, Err(error)),
        }
    }
}

/// Returns the last whole lines that fit into a part. A partial line could hide its beginning from redaction.
pub(super) fn tail(bytes: &[u8]) -> String {
    let excess = bytes.len().saturating_sub(MAX_PART_BYTES);
    let text = String::from_utf8_lossy(&bytes[excess..]);
    if excess == 0 { text.into_owned() } else { text.split_once('\n').unwrap_or_default().1.to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_text_is_cut_between_lines() {
        assert_eq!(tail(b"first\nlast\n"), "first\nlast\n");
        assert_eq!(tail(("x".repeat(MAX_PART_BYTES) + "\nlast\n").as_bytes()), "last\n");
    }
}
