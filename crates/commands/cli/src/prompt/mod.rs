//! Prompts for passwords, passphrases and unseal shares, which are never accepted as command-line arguments.

pub(crate) mod password;
mod shares;
mod terminal;

use std::io::{self, BufRead, IsTerminal};

use anyhow::Context;
use key_service::Share;
use zeroize::{Zeroize, Zeroizing};

use crate::output::{stdio, warn};

pub use self::shares::ShareReader;
pub(crate) use self::terminal::{on_continue, on_interrupt};

const MAX_LINE_BYTES: usize = 4 << 10;
/// The byte-order mark.
const BYTE_ORDER_MARK: char = '\u{feff}';
/// The minimum length of a new passphrase, in bytes. Nodes enforce the same limit.
const MIN_PASSPHRASE_BYTES: usize = 12;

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
    terminal::set_interrupt_message(Some(message));
    Ok(crate::interrupt::watch_signals()?)
}

pub fn clear_interrupt_message() {
    terminal::set_interrupt_message(None);
}

/// Restores terminal echo when the command finishes.
pub fn restore_terminal() {
    terminal::restore_echo();
}

/// Reads the next line, including its line ending. Returns `None` at end of input.
fn raw_line(source: impl BufRead) -> anyhow::Result<Option<Zeroizing<Vec<u8>>>> {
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

/// Returns whether stdin, stdout and stderr are all terminals. Checking all three ensures that scripts are never
/// prompted, even if they run from a terminal and capture the output.
pub fn is_interactive() -> bool {
    io::stdin().is_terminal() && stdio::stdout_is_terminal() && stdio::stderr_is_terminal()
}

/// Asks an interactive user to confirm by typing `word`, and fails on any other input. Non-interactive runs proceed
/// without asking.
pub fn confirm(question: &str, word: &str) -> anyhow::Result<()> {
    if !is_interactive() {
        return Ok(());
    }
    terminal::write_prompt(&format!("{question}\nType `{word}` to continue: "))?;
    let typed = read_utf8_line(io::stdin().lock())?;
    anyhow::ensure!(typed.is_some_and(|typed| typed.trim() == word), "nothing was changed");
    Ok(())
}

/// Prints instructions ahead of a prompt, if stdin is a terminal.
pub fn print_hint(text: &str) -> anyhow::Result<()> {
    if io::stdin().is_terminal() {
        terminal::write_prompt(&format!("{text}\n"))?;
    }
    Ok(())
}

/// Reads an existing passphrase.
pub fn passphrase() -> anyhow::Result<Zeroizing<Vec<u8>>> {
    let typed = line("Passphrase (not shown): ")?.context("no passphrase on stdin")?;
    anyhow::ensure!(!typed.is_empty(), "the passphrase is empty");
    if let Some(addition) = invisible_character_warning(&typed) {
        warn(addition);
    }
    Ok(Zeroizing::new(typed.as_bytes().to_vec()))
}

/// Returns a warning about invisible characters that an editor may have added. They are never stripped, because that
/// would change the derived key.
fn invisible_character_warning(passphrase: &str) -> Option<&'static str> {
    if passphrase.starts_with(BYTE_ORDER_MARK) {
        Some(
            "the passphrase on stdin begins with a byte-order mark, which is treated as part of the passphrase: \
             save the file without one",
        )
    } else if passphrase.contains('\0') {
        Some("the passphrase on stdin contains NUL characters and may be UTF-16: save the file as UTF-8")
    } else if passphrase.trim().len() < passphrase.len() {
        Some("the passphrase begins or ends with a space, which is treated as part of the passphrase")
    } else {
        None
    }
}

/// Reads and validates a new passphrase. On a terminal, it must be entered twice.
pub fn new_passphrase() -> anyhow::Result<Zeroizing<Vec<u8>>> {
    let prompt = format!("New passphrase, at least {MIN_PASSPHRASE_BYTES} characters (not shown): ");
    let typed = line(&prompt)?.context("no passphrase on stdin")?;
    // Such a passphrase could never be typed in later. NUL bytes indicate UTF-16.
    anyhow::ensure!(
        !typed.starts_with(BYTE_ORDER_MARK) && !typed.contains('\0'),
        "stdin is UTF-16 or has a byte-order mark: save the file as UTF-8 without a byte-order mark"
    );
    anyhow::ensure!(
        typed.len() >= MIN_PASSPHRASE_BYTES,
        "the passphrase must be at least {MIN_PASSPHRASE_BYTES} bytes long; nothing was changed"
    );
    anyhow::ensure!(
        Share::parse(&typed).is_err(),
        "expected the new passphrase but found a share: remove the empty lines between the shares. Nothing was \
         changed"
    );
    if let Some(addition) = invisible_character_warning(&typed) {
        warn(addition);
    }
    if io::stdin().is_terminal() {
        let again = line("Repeat the passphrase: ")?;
        anyhow::ensure!(
            again.is_some_and(|again| *again == *typed),
            "the passphrases do not match; nothing was changed"
        );
    }
    Ok(Zeroizing::new(typed.as_bytes().to_vec()))
}

#[cfg(test)]
mod tests {
    use key_service::{Keyring, Passphrase, PassphraseCost};
    use types::{ClusterId, Timestamp};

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
    fn minimum_passphrase_length_matches_keyring() {
        let takes = |bytes: usize| {
            let passphrase = Zeroizing::new(vec![b'x'; bytes]);
            let provider = Passphrase::new(Passphrase::generate_id(), passphrase, PassphraseCost::FLOOR).unwrap();
            Keyring::create(ClusterId([1; 16]), &[&provider], Timestamp::from_millis(1)).is_ok()
        };
        assert!(takes(MIN_PASSPHRASE_BYTES) && !takes(MIN_PASSPHRASE_BYTES - 1));
    }

    #[test]
    fn invisible_passphrase_characters_are_reported() {
        assert_eq!(invisible_character_warning("correct horse"), None);
        for (passphrase, cause) in [("\u{feff}pass", "byte-order"), ("p\0a\0", "UTF-16"), ("pass ", "space")] {
            assert!(invisible_character_warning(passphrase).unwrap().contains(cause), "{passphrase:?}");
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
