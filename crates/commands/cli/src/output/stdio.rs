//! Access to stdout and stderr. Clippy rejects any other access to them (see `clippy.toml`).
//!
//! Descriptions, tags, labels and error messages are written by other users, and a terminal would execute any control
//! sequences in them. All text therefore passes through [`Escaped`], which writes control characters as JSON escapes
//! (`\n`, `\u001b`), so JSON documents keep their meaning. Only [`raw_stdout`] and `raw_stderr` are exempt.
#![expect(clippy::disallowed_methods, reason = "this module is the only access point for the standard streams")]

use std::fmt::{self, Write as _};
use std::io::{self, IsTerminal, StderrLock, StdoutLock, Write};

use zeroize::Zeroizing;

/// A writer that escapes control characters.
///
/// * Each `write!` or `writeln!` produces at most one line. Embedded line feeds and tabs are escaped, so interpolated
///   text cannot forge a line or a column.
/// * [`Write::write_all`] treats its input as a document and preserves line breaks and tabs. See `write_document`.
#[derive(Debug)]
pub struct Escaped<W>(pub(crate) W);

impl<W: Write> Write for Escaped<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let text = String::from_utf8_lossy(bytes);
        let mut escaped = Zeroizing::new(String::with_capacity(text.len()));
        let mut characters = text.chars().peekable();
        while let Some(character) = characters.next() {
            match character {
                // On its own, a carriage return would overwrite the current line.
                '\r' if characters.peek() != Some(&'\n') => escaped.push('\n'),
                '\r' | '\n' | '\t' => escaped.push(character),
                _ => push_escaped(&mut escaped, character),
            }
        }
        self.0.write_all(escaped.as_bytes())?;
        Ok(bytes.len())
    }

    fn write_fmt(&mut self, arguments: fmt::Arguments<'_>) -> io::Result<()> {
        let text = Zeroizing::new(fmt::format(arguments));
        let (line, end) = text.strip_suffix('\n').map_or((text.as_str(), ""), |line| (line, "\n"));
        let mut escaped = Zeroizing::new(escape(line));
        escaped.push_str(end);
        self.0.write_all(escaped.as_bytes())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

pub fn stdout() -> Escaped<StdoutLock<'static>> {
    Escaped(io::stdout().lock())
}

pub fn stderr() -> Escaped<StderrLock<'static>> {
    Escaped(io::stderr().lock())
}

/// Returns standard output without escaping, for secret values, backups and output that contains no user-supplied text.
pub fn raw_stdout() -> StdoutLock<'static> {
    io::stdout().lock()
}

/// Returns stderr without escaping, for the commands that a CI runner reads there.
pub(crate) fn raw_stderr() -> StderrLock<'static> {
    io::stderr().lock()
}

pub fn stdout_is_terminal() -> bool {
    io::stdout().is_terminal()
}

pub(crate) fn stderr_is_terminal() -> bool {
    io::stderr().is_terminal()
}

/// Writes text that may span several lines, such as a policy, followed by a line feed.
pub fn write_document(out: &mut dyn Write, text: &str) -> io::Result<()> {
    out.write_all(text.as_bytes())?;
    out.write_all(b"\n")
}

/// Writes one line of tab-separated fields.
pub fn write_fields(out: &mut dyn Write, fields: &[String]) -> io::Result<()> {
    write_document(out, &fields.iter().map(|field| escape(field)).collect::<Vec<_>>().join("\t"))
}

/// Returns `text` as a single line without control characters.
pub(crate) fn escape(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len() + 1);
    text.chars().for_each(|character| push_escaped(&mut escaped, character));
    escaped
}

fn push_escaped(text: &mut String, character: char) {
    // Unicode's line and paragraph separators, and the bidirectional overrides and isolates, which reorder a line.
    let changes_layout = matches!(character, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    match character {
        '\n' => text.push_str("\\n"),
        '\r' => text.push_str("\\r"),
        '\t' => text.push_str("\\t"),
        _ if character.is_control() || changes_layout => {
            let _infallible = write!(text, "\\u{:04x}", u32::from(character));
        }
        _ => text.push(character),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    const HOSTILE: &str = "ü\x1b[2K\rforged\nline\t\u{9b}\u{202e}";
    const ESCAPED: &str = r"ü\u001b[2K\rforged\nline\t\u009b\u202e";

    fn written(write: impl FnOnce(&mut dyn Write) -> io::Result<()>) -> String {
        let mut out = Escaped(Vec::new());
        write(&mut out).unwrap();
        String::from_utf8(out.0).unwrap()
    }

    #[test]
    fn interpolated_text_stays_on_its_line() {
        assert_eq!(written(|out| writeln!(out, "description  {HOSTILE}")), format!("description  {ESCAPED}\n"));
        assert_eq!(written(|out| writeln!(out, "{}", "last\n".to_owned())), "last\\n\n");
    }

    #[test]
    fn fields_cannot_forge_columns() {
        let fields = ["name".to_owned(), HOSTILE.to_owned()];
        assert_eq!(written(|out| write_fields(out, &fields)), format!("name\t{ESCAPED}\n"));
    }

    #[test]
    fn documents_keep_line_breaks_and_tabs() {
        assert_eq!(written(|out| write_document(out, "a\r\n\tb\rc\x1b")), "a\r\n\tb\nc\\u001b\n");
    }

    #[test]
    fn json_keeps_its_meaning() {
        let value = json!({ "text": HOSTILE });
        let text = written(|out| Ok(serde_json::to_writer_pretty(out, &value)?));
        assert!(!text.contains(['\u{9b}', '\u{202e}']), "{text}");
        assert_eq!(serde_json::from_str::<Value>(&text).unwrap(), value);
    }
}
