//! Hidden terminal input. Echo is disabled from the first prompt until the command exits.
//!
//! Echo stays off between prompts because pasted text arrives while the command is still processing the previous line.
//! Unread input is discarded on exit; otherwise the shell would display it, run it and save it in its history.

use std::io;

use parking_lot::{Mutex, MutexGuard};
use rustix::termios::{LocalModes, OptionalActions, SpecialCodeIndex, Termios, tcgetattr, tcsetattr};
use zeroize::{Zeroize, Zeroizing};

use super::write_prompt;
use crate::interrupt::watch_signals;

/// The terminal settings from before the first prompt, or `None` while echo is enabled.
static SAVED_SETTINGS: Mutex<Option<Termios>> = Mutex::new(None);

/// The message to print if the command is interrupted.
static INTERRUPT_MESSAGE: Mutex<Option<String>> = Mutex::new(None);

const DELETE: u8 = 0x7f;
const BACKSPACE: u8 = 0x08;
/// Ctrl-D.
const END: u8 = 0x04;
/// Ctrl-U.
const CLEAR: u8 = 0x15;

/// Disables echo until [`restore_echo`] is called or the process exits, including by signal or panic.
fn disable_echo() -> io::Result<()> {
    let mut shown = lock();
    if shown.is_some() {
        return Ok(());
    }
    let before = tcgetattr(io::stdin())?;
    watch_signals()?;
    let default_hook = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        restore_echo();
        default_hook(panic);
    }));
    tcsetattr(io::stdin(), OptionalActions::Now, &without_echo(&before))?;
    *shown = Some(before);
    Ok(())
}

/// Restores the original terminal settings and discards unread input.
pub(super) fn restore_echo() {
    if let Some(before) = lock().take() {
        // Nothing needs restoring if the terminal is gone.
        let _gone = tcsetattr(io::stdin(), OptionalActions::Flush, &before);
    }
}

pub(super) fn set_interrupt_message(words: Option<String>) -> io::Result<()> {
    let needs_handler = words.is_some();
    *INTERRUPT_MESSAGE.lock() = words;
    if needs_handler { watch_signals() } else { Ok(()) }
}

fn lock() -> MutexGuard<'static, Option<Termios>> {
    SAVED_SETTINGS.lock()
}

/// Returns settings with echo and canonical mode disabled. Canonical mode silently truncates lines at 4095 bytes.
fn without_echo(before: &Termios) -> Termios {
    let mut hidden = before.clone();
    hidden.local_modes -= LocalModes::ECHO | LocalModes::ECHONL | LocalModes::ICANON;
    hidden.special_codes[SpecialCodeIndex::VMIN] = 1;
    hidden.special_codes[SpecialCodeIndex::VTIME] = 0;
    hidden
}

/// Restores the terminal before the process exits on a signal.
pub(crate) fn on_interrupt() {
    restore_echo();
    if let Some(words) = INTERRUPT_MESSAGE.lock().take() {
        let _gone = write_prompt(&format!("\n{words}\n"));
    }
}

/// Disables echo again after Ctrl-Z and `fg`.
pub(crate) fn on_continue() {
    if let Some(before) = &*lock() {
        let _gone = tcsetattr(io::stdin(), OptionalActions::Now, &without_echo(before));
    }
}

/// Prompts for a hidden line of at most `max` bytes. Returns `None` for Ctrl-D on an empty line.
pub(super) fn read_hidden(prompt: &str, max: usize) -> io::Result<Option<Zeroizing<String>>> {
    disable_echo()?;
    write_prompt(prompt)?;
    let line = read_line(max, || {
        let mut byte = [0];
        let read = rustix::io::retry_on_intr(|| rustix::io::read(io::stdin(), &mut byte))?;
        Ok((read > 0).then_some(byte[0]))
    });
    write_prompt("\n")?;
    line
}

/// Reads a line from the bytes that `next` returns, handling the line editing keys.
fn read_line(max: usize, mut next: impl FnMut() -> io::Result<Option<u8>>) -> io::Result<Option<Zeroizing<String>>> {
    // Preallocated, because a reallocation would leave a copy of the secret in freed memory.
    let mut line = Zeroizing::new(Vec::with_capacity(max));
    loop {
        match next()? {
            Some(b'\n' | b'\r') => break,
            None | Some(END) if line.is_empty() => return Ok(None),
            None | Some(END) => break,
            Some(DELETE | BACKSPACE) => {
                // Remove the whole character: its UTF-8 continuation bytes (10xxxxxx) and its leading byte.
                while line.pop().is_some_and(|byte| byte & 0xc0 == 0x80) {}
            }
            Some(CLEAR) => line.zeroize(),
            Some(byte) if line.len() < max => line.push(byte),
            Some(_) => {
                return Err(io::Error::new(io::ErrorKind::InvalidData, format!("the line has more than {max} bytes")));
            }
        }
    }
    match String::from_utf8(std::mem::take(&mut *line)) {
        Ok(line) => Ok(Some(Zeroizing::new(line))),
        Err(error) => {
            error.into_bytes().zeroize();
            Err(io::Error::new(io::ErrorKind::InvalidData, "the line is not UTF-8 text"))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn typed(keys: &[u8]) -> io::Result<Option<String>> {
        let mut keys = keys.iter().copied();
        Ok(read_line(8, || Ok(keys.next()))?.map(|line| line.to_string()))
    }

    #[test]
    fn line_editing_keys_work() {
        for (keys, line) in [
            (&b"abc\ndef"[..], Some("abc")),
            (b"\n", Some("")),
            (b"ab\x7f\x7f\x7fc\r", Some("c")),
            ("aé\u{8}b\n".as_bytes(), Some("ab")),
            (b"abc\x15de\n", Some("de")),
            (b"ab\x04", Some("ab")),
            (b"\x04", None),
            (b"", None),
            (b"12345678\n", Some("12345678")),
        ] {
            assert_eq!(typed(keys).unwrap().as_deref(), line, "{keys:?}");
        }
    }

    #[test]
    fn overlong_or_invalid_line_is_rejected() {
        assert!(typed(b"123456789\n").unwrap_err().to_string().contains("more than 8 bytes"));
        assert!(typed(b"\xff\n").unwrap_err().to_string().contains("not UTF-8"));
    }
}
