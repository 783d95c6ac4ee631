//! Hidden input from a Windows console. Echo is disabled only while a line is read.

use std::io;

use zeroize::Zeroizing;

use super::write_prompt;

pub(super) fn read_hidden(prompt: &str, max: usize) -> io::Result<Option<Zeroizing<String>>> {
    write_prompt(prompt)?;
    let line = platform::read_hidden_line()?.map(Zeroizing::new);
    write_prompt("\n")?;
    if line.as_ref().is_some_and(|line| line.len() > max) {
        return Err(io::Error::new(io::ErrorKind::InvalidData, format!("the line has more than {max} bytes")));
    }
    Ok(line)
}

pub(super) const fn restore_echo() {}

/// Ctrl-C ends the process without a message.
pub(super) fn set_interrupt_message(_words: Option<String>) -> io::Result<()> {
    Ok(())
}
