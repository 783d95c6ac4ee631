//! The secrets that operators type in: passphrases and shares, never among the arguments.

mod shares;
mod terminal;

use std::io::{self, BufRead, IsTerminal};

use anyhow::Context;
use key_service::Share;
use zeroize::{Zeroize, Zeroizing};

use crate::output::{stdio, warn};

pub(crate) use self::shares::Shares;

/// Bytes of one line that are read.
const MAX_LINE_BYTES: u64 = 4 << 10;
/// The first character of a file that was saved with a byte-order mark.
const MARK: char = '\u{feff}';
/// Bytes that a new passphrase has at least; the nodes insist on it too.
const SHORTEST_PASSPHRASE: usize = 12;

/// One line, without its end; `None` at the end of stdin. At a terminal the prompt is shown and what is typed is not.
pub(crate) fn line(prompt: &str) -> anyhow::Result<Option<Zeroizing<String>>> {
    if io::stdin().is_terminal() {
        return hidden(prompt, usize::try_from(MAX_LINE_BYTES)?);
    }
    from(io::stdin().lock())
}

/// One line from the terminal, of `most` bytes at most, which is not shown.
pub(crate) fn hidden(prompt: &str, most: usize) -> anyhow::Result<Option<Zeroizing<String>>> {
    terminal::read_hidden(prompt, most).context("cannot read what is typed")
}

/// Sets the last words of the command if it is interrupted while something is typed; `None` for none.
pub(crate) fn if_interrupted(words: Option<String>) {
    terminal::if_interrupted(words);
}

/// Ends the hiding of what is typed, at the end of a command.
pub(crate) fn end() {
    terminal::show();
}

/// The next line of `source` with its line break; `None` at the end.
fn raw_line(source: impl BufRead) -> anyhow::Result<Option<Zeroizing<Vec<u8>>>> {
    let mut bytes = Zeroizing::new(Vec::with_capacity(usize::try_from(MAX_LINE_BYTES)?));
    let read = source.take(MAX_LINE_BYTES).read_until(b'\n', &mut bytes).context("cannot read a line of stdin")?;
    Ok((read > 0).then_some(bytes))
}

fn from(source: impl BufRead) -> anyhow::Result<Option<Zeroizing<String>>> {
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

/// Returns whether a person sits at the terminal and sees the output. A script is asked nothing, also one that was
/// started from a terminal and keeps the output.
pub(crate) fn is_a_person() -> bool {
    io::stdin().is_terminal() && stdio::stdout_is_terminal() && stdio::stderr_is_terminal()
}

/// Asks a person whether to go on, who has to type `word` for it. Scripts go on.
///
/// # Errors
/// When anything else is typed.
pub(crate) fn confirm(question: &str, word: &str) -> anyhow::Result<()> {
    if !is_a_person() {
        return Ok(());
    }
    terminal::ask(&format!("{question}\nType `{word}` to go on: "))?;
    let typed = from(io::stdin().lock())?;
    anyhow::ensure!(typed.is_some_and(|typed| typed.trim() == word), "nothing was changed");
    Ok(())
}

/// Says something to a person who is about to type; scripts are told nothing.
pub(crate) fn tell(text: &str) -> anyhow::Result<()> {
    if io::stdin().is_terminal() {
        terminal::ask(&format!("{text}\n"))?;
    }
    Ok(())
}

/// A passphrase that is in use.
pub(crate) fn passphrase() -> anyhow::Result<Zeroizing<Vec<u8>>> {
    let typed = line("Passphrase (not shown): ")?.context("stdin has no passphrase")?;
    anyhow::ensure!(!typed.is_empty(), "the line for the passphrase is empty");
    if let Some(addition) = invisible_addition(&typed) {
        warn(addition);
    }
    Ok(Zeroizing::new(typed.as_bytes().to_vec()))
}

/// A warning about characters that an editor may have added. They are never removed: that would change the key.
fn invisible_addition(passphrase: &str) -> Option<&'static str> {
    if passphrase.starts_with(MARK) {
        Some("the passphrase on stdin begins with a byte-order mark, which counts: save the file without one")
    } else if passphrase.contains('\0') {
        Some("the passphrase on stdin has NUL characters, as UTF-16 has: save the file as UTF-8")
    } else if passphrase.trim().len() < passphrase.len() {
        Some("the passphrase begins or ends with a space, which counts")
    } else {
        None
    }
}

/// A new passphrase, typed twice at a terminal.
pub(crate) fn new_passphrase() -> anyhow::Result<Zeroizing<Vec<u8>>> {
    let prompt = format!("New passphrase, {SHORTEST_PASSPHRASE} characters or more (not shown): ");
    let typed = line(&prompt)?.context("stdin has no passphrase")?;
    // Nobody could type such a passphrase later. A zero is half of a character of UTF-16.
    anyhow::ensure!(
        !typed.starts_with(MARK) && !typed.contains('\0'),
        "stdin is UTF-16, or has a byte-order mark: save the file as UTF-8 without one"
    );
    anyhow::ensure!(
        typed.len() >= SHORTEST_PASSPHRASE,
        "a passphrase has {SHORTEST_PASSPHRASE} bytes or more; nothing was changed"
    );
    anyhow::ensure!(
        Share::parse(&typed).is_err(),
        "the line for the new passphrase is a share: remove the empty lines between the shares. Nothing was changed"
    );
    if let Some(addition) = invisible_addition(&typed) {
        warn(addition);
    }
    if io::stdin().is_terminal() {
        let again = line("The same again: ")?;
        anyhow::ensure!(again.is_some_and(|again| *again == *typed), "the two are not the same; nothing was changed");
    }
    Ok(Zeroizing::new(typed.as_bytes().to_vec()))
}

#[cfg(test)]
mod tests {
    use key_service::{Keyring, Passphrase, PassphraseCost};
    use types::{ClusterId, Timestamp};

    use super::*;

    #[test]
    fn lines_are_read_one_by_one_without_their_ends() {
        let mut source = &b"first\r\nsecond\n\nlast"[..];
        let mut next = || from(&mut source).unwrap().map(|line| line.to_string());
        assert_eq!(next().as_deref(), Some("first"));
        assert_eq!(next().as_deref(), Some("second"));
        assert_eq!(next().as_deref(), Some(""));
        assert_eq!(next().as_deref(), Some("last"));
        assert_eq!(next(), None);
    }

    #[test]
    fn a_line_that_is_not_utf8_is_refused_and_not_repeated() {
        for line in [&b"p\xe4ss\n"[..], b"\xff\xfep\0a\0s\0s\0\n\0"] {
            assert_eq!(from(line).unwrap_err().to_string(), "stdin is not UTF-8 text: save the file as UTF-8");
        }
    }

    #[test]
    fn the_shortest_passphrase_is_the_one_that_keyrings_take() {
        let takes = |bytes: usize| {
            let passphrase = Zeroizing::new(vec![b'x'; bytes]);
            let provider = Passphrase::new(Passphrase::draw_id(), passphrase, PassphraseCost::FLOOR).unwrap();
            Keyring::create(ClusterId([1; 16]), &[&provider], Timestamp::from_millis(1)).is_ok()
        };
        assert!(takes(SHORTEST_PASSPHRASE) && !takes(SHORTEST_PASSPHRASE - 1));
    }

    #[test]
    fn invisible_parts_of_a_passphrase_are_reported() {
        assert_eq!(invisible_addition("correct horse"), None);
        for (passphrase, cause) in [("\u{feff}pass", "byte-order"), ("p\0a\0", "UTF-16"), ("pass ", "space")] {
            assert!(invisible_addition(passphrase).unwrap().contains(cause), "{passphrase:?}");
        }
    }
}
