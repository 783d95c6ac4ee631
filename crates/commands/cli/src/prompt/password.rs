//! Prompts for console passwords.

use std::io::{self, IsTerminal};

use anyhow::{Context, ensure};
use clap::Args;
use types::limits;
use types::report::Usage;
use types::text::BYTE_ORDER_MARK;
use zeroize::Zeroizing;

use super::line;

/// A hidden option that catches a password on the command line, so that it can be rejected with an explanation.
#[derive(Debug, Args)]
pub struct InlinePassword {
    #[arg(long = "password", aliases = ["old-password", "new-password"], hide = true, action = clap::ArgAction::Append)]
    #[arg(num_args = 0..=1, default_missing_value = "", allow_hyphen_values = true, value_parser = discard)]
    refused_passwords: Vec<bool>,
}

#[allow(clippy::unnecessary_wraps, reason = "clap requires this signature")]
const fn discard(_: &str) -> Result<bool, String> {
    Ok(true)
}

impl InlinePassword {
    pub(crate) fn refuse(&self) -> Result<(), Usage> {
        if self.refused_passwords.is_empty() {
            return Ok(());
        }
        let text = "passwords are not accepted as arguments, which other users and the shell history can see: omit \
                    the option, and enter the password at the prompt or on stdin";
        Err(Usage(text.to_owned()))
    }
}

/// Reads an existing password. `what` starts the prompt.
pub(crate) fn read(what: &str) -> anyhow::Result<Zeroizing<String>> {
    let typed = line(&format!("{what} (not shown): "))?.filter(|typed| !typed.is_empty());
    let typed = typed.with_context(|| format!("{what} is missing: enter it at the prompt or as a line on stdin"))?;
    ensure!(
        !typed.starts_with(BYTE_ORDER_MARK) && !typed.contains('\0'),
        "stdin is UTF-16 or has a byte-order mark: save the file as UTF-8 without a byte-order mark"
    );
    Ok(typed)
}

/// Reads and validates a new password. On a terminal, it must be entered twice.
pub(crate) fn read_new() -> anyhow::Result<Zeroizing<String>> {
    let typed = read("New password")?;
    let (min, max) = limits::LOGIN_PASSWORD_CHARS.into_inner();
    ensure!(
        limits::LOGIN_PASSWORD_CHARS.contains(&typed.chars().count()),
        "a password must have {min} to {max} characters; nothing was changed"
    );
    if io::stdin().is_terminal() {
        ensure!(*read("Repeated password")? == *typed, "the passwords do not match; nothing was changed");
    }
    Ok(typed)
}
