//! The standard signals. macOS has no real-time signals.

use std::fs::File;

use rustix::process::{Signal, getpgrp};
use rustix::termios::tcgetpgrp;

const LAST_SIGNAL: i32 = 31;

pub fn all() -> impl Iterator<Item = Signal> {
    (1..=LAST_SIGNAL).filter_map(from_number)
}

pub fn from_number(number: i32) -> Option<Signal> {
    Signal::from_named_raw(number)
}

pub fn stops_container(_signal: Signal) -> bool {
    false
}

/// macOS does not mark the kernel's signals, so this assumes the terminal whenever the process is in its foreground.
pub fn is_from_terminal(_is_from_kernel: bool) -> bool {
    File::open("/dev/tty").is_ok_and(|terminal| tcgetpgrp(terminal) == Ok(getpgrp()))
}

/// Detects only SIGHUP, which `nohup` ignores. A child inherits that, and then survives the signal.
pub fn ignored() -> Vec<Signal> {
    let has_survived = super::output_of("/bin/sh", &["-c", "kill -HUP $$"]).is_ok();
    if has_survived { vec![Signal::HUP] } else { Vec::new() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hangup_probe_agrees_with_the_kernel() {
        assert_eq!(ignored().contains(&Signal::HUP), crate::signals::ignored().contains(&Signal::HUP));
    }
}
