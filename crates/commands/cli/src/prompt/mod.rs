//! Prompts for confirmations, and for secrets, which are never accepted as command-line arguments.

pub(crate) mod password;
#[cfg_attr(windows, path = "windows_console.rs")]
mod terminal;

use std::fs::OpenOptions;
use std::io::{self, BufRead, IsTerminal, Write};

use anyhow::Context;
use clap::{ArgAction, Args};
use types::report::Usage;
use zeroize::{Zeroize, Zeroizing};

use crate::output::stdio;

#[cfg(unix)]
pub(crate) use self::terminal::{on_continue, on_interrupt};

const MAX_LINE_BYTES: usize = 4 << 10;

/// Credentials that the operator enters at a prompt or passes on stdin, one per line: the passphrase, then the shares,
/// then any new passphrase. Once enough shares have been entered, an empty line ends the list of shares.
#[derive(Clone, Copy, Debug, Default, Args)]
pub struct AttendedArgs {
    /// Prompt for a passphrase; repeat the option to enter two passphrases.
    #[arg(long, action = ArgAction::Count)]
    pub with_passphrase: u8,
    /// Prompt for unseal shares, one at a time.
    #[arg(long)]
    pub with_shares: bool,
}

/// Reads one line without its line ending, or returns `None` at end of input. On a terminal, shows `prompt` and
/// disables echo.
pub fn line(prompt: &str) -> anyhow::Result<Option<Zeroizing<String>>> {
    if io::stdin().is_terminal() {
        return read_hidden_line(prompt, MAX_LINE_BYTES);
    }
    read_utf8_line(io::stdin().lock())
}

/// Reads a line of at most `max` bytes from the terminal, with echo disabled.
pub(crate) fn read_hidden_line(prompt: &str, max: usize) -> anyhow::Result<Option<Zeroizing<String>>> {
    terminal::read_hidden(prompt, max).context("cannot read terminal input")
}

/// Sets the message to print if a signal interrupts the command from now on.
pub fn set_interrupt_message(message: String) -> anyhow::Result<()> {
    Ok(terminal::set_interrupt_message(Some(message))?)
}

pub fn clear_interrupt_message() {
    let _infallible = terminal::set_interrupt_message(None);
}

/// Restores terminal echo when the command finishes.
pub fn restore_terminal() {
    terminal::restore_echo();
}

/// Reads the next line, including its line ending. Returns `None` at end of input.
pub fn raw_line(source: impl BufRead) -> anyhow::Result<Option<Zeroizing<Vec<u8>>>> {
    let with_ending = MAX_LINE_BYTES + "\r\n".len();
    let mut bytes = Zeroizing::new(Vec::with_capacity(with_ending));
    let mut source = source.take(u64::try_from(with_ending)?);
    let read = source.read_until(b'\n', &mut bytes).context("cannot read a line from stdin")?;
    let content = bytes.strip_suffix(b"\r\n").or_else(|| bytes.strip_suffix(b"\n")).unwrap_or(&bytes);
    anyhow::ensure!(content.len() <= MAX_LINE_BYTES, "a line on stdin is longer than {MAX_LINE_BYTES} bytes");
    Ok((read > 0).then_some(bytes))
}

fn read_utf8_line(source: impl BufRead) -> anyhow::Result<Option<Zeroizing<String>>> {
    let Some(mut bytes) = raw_line(source)? else { return Ok(None) };
    let mut line = match String::from_utf8(std::mem::take(&mut *bytes)) {
        Ok(line) => Zeroizing::new(line),
        Err(error) => {
            error.into_bytes().zeroize();
            anyhow::bail!("stdin is not UTF-8 text: save the file as UTF-8");
        }
    };
    let end = line.trim_end_matches(['\n', '\r']).len();
    line.truncate(end);
    Ok(Some(line))
}

/// Returns whether stdin, stdout and stderr are all terminals. It decides whether to ask a question that a script
/// may skip, such as the preview of a change that can be rolled back.
pub fn is_interactive() -> bool {
    io::stdin().is_terminal() && stdio::stdout_is_terminal() && stdio::stderr_is_terminal()
}

/// Asks the user to confirm by typing `word`, and fails on any other input. Callers skip it if `--yes` is given.
///
/// # Errors
/// Returns [`Usage`] if stdin is not a terminal, because piped input is data and not an answer.
pub fn confirm(question: &str, word: &str) -> anyhow::Result<()> {
    if !io::stdin().is_terminal() {
        let message =
            format!("{question}\nNothing was changed, because there is no terminal to ask. Pass --yes to confirm");
        return Err(Usage(message).into());
    }
    write_prompt(&format!("{question}\nType `{word}` to continue: "))?;
    let typed = read_utf8_line(io::stdin().lock())?;
    anyhow::ensure!(typed.is_some_and(|typed| typed.trim() == word), "nothing was changed");
    Ok(())
}

/// Prints instructions ahead of a prompt, if stdin is a terminal.
pub fn print_hint(text: &str) -> anyhow::Result<()> {
    if io::stdin().is_terminal() {
        write_prompt(&format!("{text}\n"))?;
    }
    Ok(())
}

/// Tells the user how to end a document that is typed into the terminal.
pub(crate) fn print_reading_hint(document: &str) -> anyhow::Result<()> {
    let keys = platform::System::CURRENT.end_of_input();
    print_hint(&format!("Reading the {document} from the terminal; press {keys} on an empty line to finish"))
}

/// Writes to the user's terminal, even if stderr is redirected.
fn write_prompt(prompt: &str) -> io::Result<()> {
    let mut terminal: Box<dyn Write> = if stdio::stderr_is_terminal() {
        Box::new(stdio::stderr())
    } else {
        match OpenOptions::new().write(true).open(platform::TERMINAL) {
            Ok(terminal) => Box::new(stdio::Escaped(terminal)),
            Err(_) => Box::new(stdio::stderr()),
        }
    };
    terminal.write_all(prompt.as_bytes())?;
    terminal.flush()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn line_endings_are_stripped() {
        let mut source = &b"first\r\nsecond\n\nlast"[..];
        let mut next = || read_utf8_line(&mut source).unwrap().map(|line| line.to_string());
        assert_eq!(next().as_deref(), Some("first"));
        assert_eq!(next().as_deref(), Some("second"));
        assert_eq!(next().as_deref(), Some(""));
        assert_eq!(next().as_deref(), Some("last"));
        assert_eq!(next(), None);
    }

    #[test]
    fn invalid_utf8_is_rejected_without_echo() {
        for line in [&b"p\xe4ss\n"[..], b"\xff\xfep\0a\0s\0s\0\n\0"] {
            assert_eq!(
                read_utf8_line(line).unwrap_err().to_string(),
                "stdin is not UTF-8 text: save the file as UTF-8"
            );
        }
    }

    #[test]
    fn long_line_is_rejected_instead_of_truncated() {
        let longest = "x".repeat(MAX_LINE_BYTES);
        for ending in ["", "\n", "\r\n"] {
            let input = format!("{longest}{ending}");
            let mut source = input.as_bytes();
            assert_eq!(*read_utf8_line(&mut source).unwrap().unwrap(), longest);
            assert_eq!(source, b"");
            assert!(read_utf8_line(format!("x{input}").as_bytes()).unwrap_err().to_string().contains("longer than"));
        }
    }
}
