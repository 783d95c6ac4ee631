//! Reads a secret value from stdin, a file or a prompt.
//!
//! Values are stored byte for byte. Bytes that an editor or shell may have added trigger a warning but are not removed
//! automatically.

use std::fs::File;
use std::io::{self, IsTerminal, Read};
use std::path::PathBuf;

use anyhow::Context;
use clap::Args;
use client::{ErrorCode, Refusal};
use types::report::Usage;
use types::text::BYTE_ORDER_MARK;
use types::{Plaintext, limits};
use zeroize::Zeroizing;

use crate::output::warn;
use crate::prompt;

const VALUE_IN_ARGUMENTS_MESSAGE: &str = "a value on the command line is refused, because it would be visible in the process list and saved in the shell \
     history: pass it on stdin, with --from-file FILE, or at the prompt";
const UTF16: &str = "the value is UTF-16 text, which few programs expect in a password: save it as UTF-8, or pass --binary to store \
     the bytes as they are";
/// Leaves room for line breaks that `--trim` removes from a value of the maximum size.
const READ_BYTES: usize = limits::SECRET_VALUE_BYTES + 64;

/// Names a source that held no bytes.
#[derive(Debug, thiserror::Error)]
#[error("{0} is empty; a value must have at least one byte")]
pub(crate) struct EmptyValue(String);

/// Options for reading a value from stdin, a file or a hidden prompt.
#[derive(Debug, Args)]
pub struct ValueArgs {
    /// Read the value verbatim from a file, or `-` for stdin [default: stdin, or a prompt on a terminal].
    #[arg(long, value_name = "FILE")]
    pub(crate) from_file: Option<PathBuf>,
    /// Store the value as binary.
    #[arg(long)]
    pub(crate) binary: bool,
    /// Remove trailing line breaks and blank lines, such as those added by `echo` and editors.
    #[arg(long, conflicts_with = "binary")]
    pub(crate) trim: bool,
    #[command(flatten)]
    pub(crate) refused: InlineValueArgs,
}

/// Hidden arguments that catch a secret value on the command line, so that it can be rejected with an explanation.
#[derive(Debug, Default, Args)]
pub struct InlineValueArgs {
    /// Value passed as a trailing positional argument.
    #[arg(hide = true, value_name = "VALUE")]
    refused_value: Option<String>,
    /// Value passed with an option that other tools accept.
    #[arg(long = "value", alias = "secret-string", alias = "secret-binary", hide = true, value_name = "VALUE")]
    refused_option: Option<String>,
}

impl InlineValueArgs {
    /// Returns whether a value was passed as an argument.
    pub(crate) const fn is_present(&self) -> bool {
        self.refused_value.is_some() || self.refused_option.is_some()
    }
}

/// Reads the value from the source that `args` selects.
///
/// # Errors
/// Returns [`Usage`] if the value was passed as an argument or is UTF-16 text. No error includes any part of the value.
pub(crate) fn read(args: &ValueArgs) -> anyhow::Result<Plaintext> {
    refuse_on_command_line(&args.refused)?;
    let file = args.from_file.as_deref().filter(|path| path.as_os_str() != "-");
    let is_typed = args.from_file.is_none() && io::stdin().is_terminal();
    let (value, source) = match file {
        Some(path) => {
            let file = File::open(path).with_context(|| format!("cannot open {}", path.display()))?;
            let value = read_bounded(file).with_context(|| format!("cannot read the value from {}", path.display()))?;
            (value, path.display().to_string())
        }
        None if is_typed => {
            let typed = prompt::read_hidden_line("Value (not shown): ", limits::SECRET_VALUE_BYTES + 1)?;
            (Plaintext::copy_from(typed.unwrap_or_default().as_bytes()), "the input".to_owned())
        }
        None => (read_bounded(io::stdin().lock()).context("cannot read the value from stdin")?, "stdin".to_owned()),
    };
    let value = if args.trim { Plaintext::copy_from(without_line_end(value.expose_secret())) } else { value };
    anyhow::ensure!(!value.is_empty(), EmptyValue(source));
    anyhow::ensure!(value.len() <= limits::SECRET_VALUE_BYTES, too_large());
    if !args.binary {
        if is_utf16(value.expose_secret()) {
            return Err(Usage(UTF16.to_owned()).into());
        }
        invisible_byte_warnings(value.expose_secret()).for_each(warn);
    }
    Ok(value)
}

/// Rejects a value that was passed as a command-line argument.
pub(crate) fn refuse_on_command_line(rejected: &InlineValueArgs) -> anyhow::Result<()> {
    if rejected.is_present() {
        return Err(Usage(VALUE_IN_ARGUMENTS_MESSAGE.to_owned()).into());
    }
    Ok(())
}

fn read_bounded(source: impl Read) -> anyhow::Result<Plaintext> {
    let mut bytes = Zeroizing::new(Vec::with_capacity(READ_BYTES));
    source.take(READ_BYTES as u64).read_to_end(&mut bytes)?;
    anyhow::ensure!(bytes.len() < READ_BYTES, too_large());
    Ok(Plaintext::copy_from(&bytes))
}

/// Has the error code with which the cluster would reject the value.
fn too_large() -> client::Error {
    let code = ErrorCode::Validation;
    let message = format!("the value exceeds the limit of {} bytes", limits::SECRET_VALUE_BYTES);
    client::Error::Refused(Refusal { code: Some(code), reason: code.aws_name().to_owned(), message, request_id: None })
}

/// Removes the final line break and any blank lines after it. Keeps trailing spaces on the last line.
fn without_line_end(value: &[u8]) -> &[u8] {
    let (content, blank) = value.split_at(value.trim_ascii_end().len());
    let spaces = blank.iter().take_while(|byte| !b"\r\n".contains(byte)).count();
    &value[..content.len() + spaces]
}

fn is_utf16(value: &[u8]) -> bool {
    value.starts_with(b"\xff\xfe") || value.starts_with(b"\xfe\xff")
}

/// Returns warnings about invisible bytes that the user probably did not intend to store.
fn invisible_byte_warnings(value: &[u8]) -> impl Iterator<Item = &'static str> {
    let line = without_line_end(value);
    let found = [
        (
            line.len() < value.len() && !line.contains(&b'\n'),
            "the value ends with a newline, which will be stored; pass --trim to remove it",
        ),
        (
            !line.contains(&b'\n') && line.trim_ascii().len() < line.len(),
            "the value begins or ends with a space, which will be stored",
        ),
        (
            value.starts_with(BYTE_ORDER_MARK.as_bytes()),
            "the value begins with a byte-order mark, which will be stored; save the file as UTF-8 without one",
        ),
        (
            value.contains(&0),
            "the value contains NUL characters, which will be stored; it may be UTF-16 without a byte-order mark",
        ),
    ];
    found.into_iter().filter(|(is_there, _)| *is_there).map(|(_, warning)| warning)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::parse;
    use crate::commands::secret::args::SecretCommand;

    #[test]
    fn oversized_value_names_the_limit() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let read = |excess: &str| {
            std::fs::write(&file, "é".repeat(limits::SECRET_VALUE_BYTES / 2) + excess).unwrap();
            read(&ValueArgs {
                from_file: Some(file.path().into()),
                trim: true,
                binary: false,
                refused: InlineValueArgs::default(),
            })
        };
        assert_eq!(read("\r\n").unwrap().len(), 65_536);
        for excess in ["a", &"鍵".repeat(100), &format!("{}a", "\n".repeat(100))] {
            assert!(format!("{:#}", read(excess).unwrap_err()).contains("limit of 65536 bytes"));
        }
    }

    #[test]
    fn value_is_unchanged_unless_trimmed() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("value");
        let read = |value: &[u8], trim, binary| {
            std::fs::write(&path, value).unwrap();
            let args = ValueArgs { from_file: Some(path.clone()), trim, binary, refused: InlineValueArgs::default() };
            read(&args).map(|value| value.expose_secret().to_vec())
        };
        for (value, trimmed) in [
            (&b"pw\n"[..], &b"pw"[..]),
            (b"pw\r\n", b"pw"),
            (b"pw\n\n", b"pw"),
            (b"a\n\nb\r\n \r\n", b"a\n\nb"),
            (b" pw \r", b" pw "),
            (b"\xef\xbb\xbfpw", b"\xef\xbb\xbfpw"),
        ] {
            assert_eq!(read(value, false, false).unwrap(), value);
            assert_eq!(read(value, true, false).unwrap(), trimmed, "{value:?}");
        }
        let utf16 = b"\xff\xfep\0w\0";
        assert_eq!(read(utf16, false, true).unwrap(), utf16);
        let refused = read(utf16, false, false).unwrap_err();
        assert!(refused.is::<Usage>() && refused.to_string().contains("UTF-16"), "{refused}");
        for (value, trim) in [(&b""[..], false), (b"\n", true)] {
            let refused = read(value, trim, false).unwrap_err().to_string();
            assert!(refused.starts_with(&format!("{} is empty", path.display())), "{refused}");
        }
    }

    #[test]
    fn warns_only_about_invisible_bytes() {
        let warned =
            |value: &[u8]| invisible_byte_warnings(value).map(|warning| warning.contains("--trim")).collect::<Vec<_>>();
        for value in [&b"pw"[..], b"p w", b"-----BEGIN\nkey\n", b"{\n}\n"] {
            assert_eq!(warned(value), [false; 0], "{value:?}");
        }
        for value in [&b"pw\n"[..], b"pw\r\n", b"pw\r", b"pw\n\n", b"\n"] {
            assert_eq!(warned(value), [true], "{value:?}");
        }
        assert_eq!(warned(b"\xef\xbb\xbfpw\n"), [true, false]);
        assert_eq!(warned(b"pw "), [false]);
        assert_eq!(warned(b"p\0w\0"), [false]);
    }

    #[test]
    fn value_in_arguments_is_rejected() {
        for arguments in [
            &["create", "s", "hunter2"][..],
            &["put", "s", "--secret-string", "hunter2"],
            &["update", "s", "hunter2"],
            &["update", "s", "--value=hunter2", "--description", "d"],
        ] {
            let refused = match parse(arguments).unwrap() {
                SecretCommand::Create { value, .. } | SecretCommand::Put { value, .. } => read(&value).unwrap_err(),
                SecretCommand::Update { refused, .. } => refuse_on_command_line(&refused).unwrap_err(),
                other => panic!("{other:?}"),
            };
            assert!(refused.is::<Usage>());
            assert!(!format!("{refused:#}").contains("hunter2"));
        }
    }
}
