//! Writers for dotenv, shell, PowerShell and Docker files.

use std::collections::HashSet;
use std::fmt::Write;

use zeroize::Zeroizing;

use crate::name::{self, System};
use crate::parse::has_interpolation;

/// The longest line that Docker reads from an env file, including the line feed.
const DOCKER_LINE_BYTES: usize = 64 << 10;

/// The syntax of an environment file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// `NAME='value'`, limited to what POSIX shells and the dotenv libraries for Node.js and Python all read alike.
    Dotenv,
    /// Dotenv for Docker Compose only.
    Compose,
    /// Dotenv for Node's dotenv package only.
    Node,
    /// Dotenv for python-dotenv only.
    Python,
    /// `export NAME='value'`, for POSIX shells.
    Shell,
    /// `$env:NAME = 'value'`, for PowerShell.
    PowerShell,
    /// `NAME=value`, for `docker run --env-file`. Docker has no quoting, so a shell must never source this format.
    Docker,
}

/// A variable that a format cannot represent.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("cannot write the variable {name:?}: {reason}")]
pub struct FormatError {
    /// The variable's name.
    pub name: String,
    /// Why it cannot be represented.
    pub reason: &'static str,
}

impl Format {
    /// Writes one assignment per variable.
    ///
    /// # Errors
    /// Fails if a name is invalid or repeated, or if a reader would not get a value back unchanged.
    pub fn write<'v>(
        self,
        variables: impl IntoIterator<Item = (&'v str, &'v str)>,
    ) -> Result<Zeroizing<String>, FormatError> {
        let mut text = Zeroizing::new(String::new());
        let mut seen = HashSet::new();
        let system = if self == Self::PowerShell { System::Windows } else { System::Unix };
        for (name, value) in variables {
            let line = if seen.insert(system.variable_key(name)) {
                self.line(name, value)
            } else {
                Err("it is defined twice")
            };
            text.push_str(&line.map_err(|reason| FormatError { name: name.to_owned(), reason })?);
        }
        Ok(text)
    }

    fn line(self, name: &str, value: &str) -> Result<Zeroizing<String>, &'static str> {
        if !name::is_valid(name) {
            return Err("its name is not a valid variable name");
        }
        if value.contains('\0') {
            return Err("its value contains a NUL character");
        }
        Ok(Zeroizing::new(match self {
            Self::Shell => ["export ", name, "=", &shell_quote(value), "\n"].concat(),
            Self::PowerShell => ["$env:", name, " = ", &powershell_quote(value), "\n"].concat(),
            Self::Dotenv => {
                let quote = dotenv_quote(value)?;
                [name, "=", quote, value, quote, "\n"].concat()
            }
            Self::Compose => [name, "=\"", &escape(value, "$"), "\"\n"].concat(),
            Self::Node => {
                let quote = node_quote(value)?;
                [name, "=", quote, value, quote, "\n"].concat()
            }
            Self::Python if has_interpolation(value) => return Err("python-dotenv expands ${...} even in quotes"),
            // python-dotenv takes the closing quote after an escaped backslash for an escaped quote.
            Self::Python if value.ends_with('\\') && is_plain_word(value) => [name, "=", value, "\n"].concat(),
            Self::Python if value.ends_with('\\') => return Err("python-dotenv cannot quote a trailing backslash"),
            Self::Python => [name, "=\"", &escape(value, ""), "\"\n"].concat(),
            Self::Docker if value.contains(['\n', '\r']) => return Err("Docker env files cannot contain line breaks"),
            Self::Docker if name.len() + value.len() + 2 > DOCKER_LINE_BYTES => {
                return Err("it exceeds Docker's limit of 64 KiB per line");
            }
            Self::Docker => [name, "=", value, "\n"].concat(),
        }))
    }
}

/// Quotes a value as one word for a POSIX shell. The value must not contain NUL.
pub fn shell_quote(value: &str) -> Zeroizing<String> {
    let escaped = Zeroizing::new(value.replace('\'', "'\\''"));
    Zeroizing::new(["'", &escaped, "'"].concat())
}

/// Quotes a value for PowerShell, as one line of ASCII.
///
/// PowerShell takes typographic quotes for quotes, and its version 5 decodes scripts and pipes with a legacy code page,
/// in which the bytes of other characters become such quotes. It also splits a pipe into lines.
fn powershell_quote(value: &str) -> Zeroizing<String> {
    if value.bytes().all(|byte| matches!(byte, b' '..=b'~')) {
        let escaped = Zeroizing::new(value.replace('\'', "''"));
        return Zeroizing::new(["'", &escaped, "'"].concat());
    }
    let mut quoted = Zeroizing::new(String::with_capacity(value.len() * "$([char]0x0000)".len() + 2));
    quoted.push('"');
    for unit in value.encode_utf16() {
        match u8::try_from(unit).map(char::from) {
            Ok('\n') => quoted.push_str("`n"),
            Ok('\r') => quoted.push_str("`r"),
            Ok(special @ ('`' | '$' | '"')) => quoted.extend(['`', special]),
            Ok(plain @ ' '..='~') => quoted.push(plain),
            _ => {
                let _infallible = write!(quoted, "$([char]0x{unit:04x})");
            }
        }
    }
    quoted.push('"');
    quoted
}

/// Selects the quotation mark within which all readers take `value` literally. They have no escape sequence in common.
fn dotenv_quote(value: &str) -> Result<&'static str, &'static str> {
    if value.contains('\r') {
        Err("dotenv readers convert carriage returns to line feeds")
    } else if has_interpolation(value) {
        Err("some dotenv readers expand ${...} even in single quotes")
    } else if value.contains("\\\\") || value.ends_with('\\') {
        Err("dotenv readers disagree on double and trailing backslashes")
    } else if !value.contains('\'') {
        Ok("'")
    } else if value.contains(['"', '$', '`', '\\']) {
        Err("dotenv cannot quote a single quote together with a double quote, dollar sign, backtick or backslash")
    } else {
        Ok("\"")
    }
}

/// Selects a quotation mark that `value` does not contain, or none. Node's dotenv cannot escape quotation marks.
fn node_quote(value: &str) -> Result<&'static str, &'static str> {
    if value.contains('\r') {
        return Err("Node's dotenv converts carriage returns to line feeds");
    }
    let has_escapes = value.contains("\\n") || value.contains("\\r");
    let fits = |quote: &&str| !(value.contains(quote) || value.ends_with('\\') || *quote == "\"" && has_escapes);
    let unquoted = (is_plain_word(value) && !value.contains('#')).then_some("");
    ["'", "`", "\""]
        .into_iter()
        .find(fits)
        .or(unquoted)
        .ok_or("its value cannot be quoted in a way that Node's dotenv reads correctly")
}

fn is_plain_word(value: &str) -> bool {
    !value.starts_with(['\'', '"', '`', '#']) && value.chars().all(|c| c.is_ascii_graphic())
}

/// Escapes a value for double quotes, including the characters in `extra`.
fn escape(value: &str, extra: &str) -> Zeroizing<String> {
    let mut escaped = Zeroizing::new(String::with_capacity(2 * value.len()));
    for c in value.chars() {
        match c {
            '\n' => escaped.push_str("\\n"),
            '\r' => escaped.push_str("\\r"),
            _ if c == '\\' || c == '"' || extra.contains(c) => escaped.extend(['\\', c]),
            _ => escaped.push(c),
        }
    }
    escaped
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use proptest::prelude::*;

    use super::*;
    use crate::parse;

    const AWKWARD: &str = "(\\$\\(touch ran\\)|`touch ran`|[ \t\r\n#='\"\\\\${}!;&*~anü\u{1}\u{7f}]|\\PC){0,8}";

    #[test]
    fn unrepresentable_variables_are_errors() {
        for format in [Format::Dotenv, Format::Shell, Format::Docker] {
            for variables in [&[("A", "a\0")][..], &[("A;id", "a")], &[("", "a")], &[("A", "a"), ("A", "b")]] {
                assert!(format.write(variables.iter().copied()).is_err(), "{format:?} {variables:?}");
            }
        }
        for value in ["a\nB=b", "a\r", &"a".repeat(DOCKER_LINE_BYTES)] {
            assert_eq!(Format::Docker.write([("A", value)]).unwrap_err().name, "A");
        }
        assert_eq!(*Format::Docker.write([("A", " 'a' #")]).unwrap(), "A= 'a' #\n");
    }

    #[test]
    fn powershell_gets_one_line_of_ascii() {
        for (value, quoted) in [
            ("it's $(x) `n \"", "'it''s $(x) `n \"'"),
            ("\u{2019};x", r#""$([char]0x2019);x""#),
            ("a\r\n$b`\"'", r#""a`r`n`$b```"'""#),
            ("🔑", r#""$([char]0xd83d)$([char]0xdd11)""#),
        ] {
            assert_eq!(*Format::PowerShell.write([("A", value)]).unwrap(), format!("$env:A = {quoted}\n"));
        }
        assert_eq!(Format::PowerShell.write([("A", "1"), ("a", "2")]).unwrap_err().reason, "it is defined twice");
    }

    proptest! {
        #[test]
        fn written_files_parse_to_the_same_value(value in AWKWARD) {
            // The parser reads CRLF as a line ending.
            let formats = if value.contains("\r\n") { &[Format::Dotenv, Format::Compose][..] } else { &[Format::Dotenv, Format::Compose, Format::Shell] };
            for text in formats.iter().filter_map(|format| format.write([("A", value.as_str()), ("B", "b")]).ok()) {
                let entries = parse(&text).unwrap();
                prop_assert_eq!(entries.iter().map(|entry| entry.value.as_str()).collect::<Vec<_>>(), [&value, "b"]);
            }
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(16))]

        #[test]
        fn shells_read_values_literally(values in prop::collection::vec(AWKWARD, 100)) {
            let dir = tempfile::tempdir().unwrap();
            for format in [Format::Dotenv, Format::Shell] {
                let mut script = String::new();
                let mut expected = String::new();
                for value in &values {
                    let Ok(line) = format.write([("A", value.as_str())]) else { continue };
                    script.extend([line.as_str(), "printf '%s\\0' \"$A\"\n"]);
                    expected.extend([value, "\0"]);
                }
                std::fs::write(dir.path().join("script"), script).unwrap();
                for shell in ["sh", "bash"] {
                    let output = Command::new(shell).args(["-c", ". ./script"]).current_dir(&dir).output().unwrap();
                    prop_assert_eq!(String::from_utf8_lossy(&output.stdout), expected.as_str());
                    prop_assert!(!dir.path().join("ran").exists());
                }
            }
        }
    }
}
