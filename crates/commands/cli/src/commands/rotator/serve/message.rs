//! The message of a failed step: the last line of the program's standard error, without the secret's values.

use tokio::io::{AsyncRead, AsyncReadExt};
use types::limits::{ROTATION_FAILURE_CHARS, SECRET_VALUE_BYTES};
use zeroize::Zeroizing;

use crate::commands::run::printed_forms;

/// A longer line is not shown, because a value that is cut off could not be recognized.
const MAX_LINE_BYTES: usize = 4 * SECRET_VALUE_BYTES;
const READ_BYTES: usize = 8 << 10;
const MASK: &str = "***";

/// The last line of a stream that is not blank.
#[derive(Default)]
pub(super) struct LastLine {
    /// At most one byte more than [`MAX_LINE_BYTES`].
    line: Zeroizing<Vec<u8>>,
    /// Whether a line break and nothing but whitespace follow the line.
    has_ended: bool,
}

impl LastLine {
    pub(super) async fn read(&mut self, mut stream: impl AsyncRead + Unpin) {
        let mut buffer = Zeroizing::new(vec![0; READ_BYTES]);
        while let Ok(length @ 1..) = stream.read(&mut buffer).await {
            self.push(&buffer[..length]);
        }
    }

    /// Returns the line with every form of `values` masked, or `None` if there is no line that can be shown.
    pub(super) fn without(&self, values: &[&str]) -> Option<String> {
        if self.line.len() > MAX_LINE_BYTES {
            return None;
        }
        let line = Zeroizing::new(String::from_utf8_lossy(&self.line).into_owned());
        // Replacing one form after another would miss those that overlap.
        let mut is_hidden = vec![false; line.len()];
        for form in forms(values) {
            for (start, found) in line.match_indices(form.as_str()) {
                is_hidden[start..start + found.len()].fill(true);
            }
        }
        let mut message = String::new();
        for (position, character) in line.char_indices() {
            if !is_hidden[position] {
                message.push(character);
            } else if position == 0 || !is_hidden[position - 1] {
                message.push_str(MASK);
            }
        }
        Some(message.trim().to_owned()).filter(|message| !message.is_empty())
    }

    fn push(&mut self, bytes: &[u8]) {
        for &byte in bytes {
            if byte == b'\n' {
                self.has_ended = true;
            } else if self.has_ended && !byte.is_ascii_whitespace() {
                self.has_ended = false;
                self.line.clear();
            }
            if !self.has_ended && self.line.len() <= MAX_LINE_BYTES {
                self.line.push(byte);
            }
        }
    }
}

/// Cuts a message to the length that the cluster stores.
pub(super) fn shorten(message: &str) -> String {
    message.chars().take(ROTATION_FAILURE_CHARS).collect()
}

/// Returns the texts that would reveal the values. None of them is empty.
fn forms(values: &[&str]) -> Vec<Zeroizing<String>> {
    let mut forms = Vec::new();
    for value in values {
        let mut texts = printed_forms(value);
        // A value that is too short to mask in a whole log is still removed from one line.
        texts.push(Zeroizing::new(value.trim().to_owned()));
        for text in texts.into_iter().filter(|text| !text.is_empty()) {
            // The program may print its input, in which the value is a JSON string.
            let quoted = Zeroizing::new(serde_json::to_string(text.as_str()).unwrap_or_default());
            if let Some(escaped) = quoted.get(1..quoted.len().saturating_sub(1)).filter(|escaped| *escaped != *text) {
                forms.push(Zeroizing::new(escaped.to_owned()));
            }
            forms.push(text);
        }
    }
    forms
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message(stderr: &str, values: &[&str]) -> Option<String> {
        let mut last_line = LastLine::default();
        for chunk in stderr.as_bytes().chunks(3) {
            last_line.push(chunk);
        }
        last_line.without(values)
    }

    #[test]
    fn last_line_that_is_not_blank_is_kept() {
        assert_eq!(message("first\n  second one\r\n \n", &[]).unwrap(), "second one");
        assert_eq!(message(" \n", &[]), None);
    }

    #[test]
    fn values_are_masked_in_every_form() {
        for (stderr, values, expected) in [
            ("rejected abc", &["abc", ""][..], "rejected ***"),
            ("bad hunter2!", &[r#"{"user":"a","password":"hunter2"}"#], "bad ***!"),
            (r#"{"current":"a\"b\\c"}"#, &[r#"a"b\c"#], r#"{"current":"***"}"#),
            ("near MIIEvQ", &["BEGIN\nMIIEvQ\nEND\n"], "near ***"),
            ("got abcdefgh", &["abcde", "defgh"], "got ***"),
            ("GET /?key=p%40ss", &["p@ss"], "GET /?key=***"),
        ] {
            assert_eq!(message(stderr, values).unwrap(), expected);
        }
    }

    #[test]
    fn line_that_was_cut_is_not_shown() {
        let long = "x".repeat(MAX_LINE_BYTES + 1);
        assert_eq!(message(&long, &[]), None);
        assert_eq!(message(&format!("{long}\nshort"), &[]).unwrap(), "short");
    }
}
