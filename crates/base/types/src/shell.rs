//! Shell quoting for commands that users copy and paste.

use std::path::Path;

/// Quotes `value` for a POSIX shell, unless it needs no quoting.
pub fn quoted(value: &str) -> String {
    let plain = |b: u8| b.is_ascii_alphanumeric() || b"-_./:,+=@".contains(&b);
    if !value.is_empty() && value.bytes().all(plain) {
        value.to_owned()
    } else {
        format!("'{}'", value.replace('\'', "'\\''"))
    }
}

/// Converts a path to a string, replacing invalid UTF-8.
pub fn path_text(path: &Path) -> String {
    path.display().to_string()
}
