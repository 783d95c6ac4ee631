//! The system's signals, including the real-time signals that rustix cannot name.

use rustix::process::Signal;
use rustix_libc_wrappers::process::SignalExt;

pub fn all() -> impl Iterator<Item = Signal> {
    (1..=Signal::rt_max().as_raw()).filter_map(from_number)
}

pub fn from_number(number: i32) -> Option<Signal> {
    Signal::from_raw(number)
}

/// Returns whether a container manager uses the signal instead of SIGTERM. systemd's containers stop with `SIGRTMIN+3`.
pub fn stops_container(signal: Signal) -> bool {
    signal == Signal::POWER || Some(signal) == Signal::rt(3)
}

/// Returns whether the terminal sent a signal of a kind that it can send.
pub fn is_from_terminal(is_from_kernel: bool) -> bool {
    is_from_kernel
}

/// Returns the signals that this process ignores.
pub fn ignored() -> Vec<Signal> {
    let mask = ignored_mask();
    all().filter(|signal| mask >> (signal.as_raw() - 1) & 1 == 1).collect()
}

/// Returns a mask with one bit for each signal that this process ignores, starting at signal 1.
fn ignored_mask() -> u128 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    status.lines().find_map(|line| u128::from_str_radix(line.strip_prefix("SigIgn:")?.trim(), 16).ok()).unwrap_or(0)
}
