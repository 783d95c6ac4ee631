//! Reads a secret value from stdin, a file or a prompt.

use std::fs::File;
use std::io::{self, IsTerminal, Read};
use std::path::PathBuf;

use anyhow::Context;
use clap::Args;
use client::ErrorCode;
use types::report::Usage;
use types::{Plaintext, limits, value_text};
use zeroize::Zeroizing;

use crate::error::refused;
use crate::prompt;

const VALUE_IN_ARGUMENTS_MESSAGE: &str = "a value on the command line is refused, because it would be visible in the process list and saved in the shell \
     history: pass it on stdin, with --from-file FILE, or at the prompt";
const UTF16: &str = "the value is UTF-16 text, which few programs expect in a password: save it as UTF-8, or pass --binary to store \
     the bytes as they are";
/// Leaves room for the line breaks that are removed from a value of the maximum size.
const READ_BYTES: usize = limits::SECRET_VALUE_BYTES + 64;

/// Names a source that held no bytes.
#[derive(Debug, thiserror::Error)]
#[error("{0} is empty; a value must have at least one byte")]
pub(crate) struct EmptyValue(String);

/// Options for reading a value from stdin, a file or a hidden prompt.
#[derive(Debug, Args)]
pub struct ValueArgs {
    /// Read the value from a file, or `-` for stdin [default: stdin, or a prompt on a terminal].
    #[arg(long, value_name = "FILE")]
    pub(crate) from_file: Option<PathBuf>,
    /// Store the value as binary.
    #[arg(long)]
    pub(crate) binary: bool,
    /// Store text unchanged [default: remove a byte-order mark, and the line ending of a one-line value].
    #[arg(long, conflicts_with_all = ["binary", "trim"])]
    pub(crate) exact: bool,
    /// Remove the final line ending from a value of several lines too.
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
/// Returns [`Usage`] if the value was passed as an argument, or if it is unclear which text was meant. No error includes any part of the value.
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
    let value = if args.binary { value } else { as_text(value.expose_secret(), args)? };
    anyhow::ensure!(!value.is_empty(), EmptyValue(source));
    anyhow::ensure!(value.len() <= limits::SECRET_VALUE_BYTES, too_large());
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
    refused(ErrorCode::Validation, format!("the value exceeds the limit of {} bytes", limits::SECRET_VALUE_BYTES))
}

fn as_text(bytes: &[u8], args: &ValueArgs) -> Result<Plaintext, Usage> {
    let not_text = if is_utf16(bytes) { UTF16 } else { "the value is not UTF-8 text; use --binary" };
    let mut text = str::from_utf8(bytes).map_err(|_| Usage(not_text.to_owned()))?;
    if !args.exact {
        text = value_text::intended(text).map_err(|unclear| {
            Usage(format!("the value {unclear}. Correct it, or pass --exact to store it unchanged"))
        })?;
    }
    if args.trim {
        text = value_text::without_line_end(text);
    }
    Ok(Plaintext::copy_from(text.as_bytes()))
}

fn is_utf16(value: &[u8]) -> bool {
    value.starts_with(b"\xff\xfe") || value.starts_with(b"\xfe\xff")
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
                exact: false,
                trim: false,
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
    fn options_decide_what_is_stored() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("value");
        let read = |value: &[u8], option| {
            std::fs::write(&path, value).unwrap();
            let [binary, exact, trim] = ["binary", "exact", "trim"].map(|name| name == option);
            let args =
                ValueArgs { from_file: Some(path.clone()), binary, exact, trim, refused: InlineValueArgs::default() };
            read(&args).map(|value| value.expose_secret().to_vec())
        };
        let utf16 = &b"\xff\xfep\0w\0"[..];
        for (value, option, stored) in [
            (&b"\xef\xbb\xbfpw\r\n"[..], "", &b"pw"[..]),
            (b"a\nb\n", "", b"a\nb\n"),
            (b"a\nb\n", "trim", b"a\nb"),
            (b"\xef\xbb\xbf p\0w\r\n", "exact", b"\xef\xbb\xbf p\0w\r\n"),
            (utf16, "binary", utf16),
        ] {
            assert_eq!(read(value, option).unwrap(), stored, "{value:?} {option}");
        }
        for (value, cause) in [(utf16, "UTF-16"), (b"pw \n", "--exact"), (b"p\0w\0", "NUL"), (b"\xe4", "--binary")] {
            let refused = read(value, "").unwrap_err().downcast::<Usage>().unwrap();
            assert!(refused.to_string().contains(cause), "{refused}");
        }
        for value in [&b""[..], b"\n"] {
            let refused = read(value, "").unwrap_err().to_string();
            assert!(refused.starts_with(&format!("{} is empty", path.display())), "{refused}");
        }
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
