//! The identity of this process, and the state of others.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::{fs, io};

/// Returns a path that executes the running binary. Unlike [`std::env::current_exe`], it remains valid after an upgrade
/// replaces the file, and needs no access to the file's directory.
pub fn executable() -> PathBuf {
    "/proc/self/exe".into()
}

/// Names the process, which would be `exe` if it was started through [`executable`].
pub fn set_name(name: &str) {
    let _only_cosmetic = fs::write("/proc/self/comm", name);
}

/// rustix's `getsid` cannot represent a session that is outside this PID namespace.
pub fn is_session_leader() -> bool {
    let stat = fs::read_to_string("/proc/self/stat").unwrap_or_default();
    // The session is the fourth field after the command name, which ends at the last parenthesis.
    stat.rsplit_once(") ").is_some_and(|(start, rest)| start.split(' ').next() == rest.split(' ').nth(3))
}

/// Fails if processes cannot be inspected. They would all appear to have exited.
pub fn check_can_inspect() -> io::Result<()> {
    fs::metadata("/proc/self/cmdline")
        .map(drop)
        .map_err(|error| io::Error::other(format!("cannot read /proc: {error}")))
}

/// Returns whether a process is running with this argument. A zombie has no arguments.
pub fn has_argument(pid: u32, argument: &OsStr) -> bool {
    let Ok(command_line) = fs::read(format!("/proc/{pid}/cmdline")) else { return false };
    command_line.split(|byte| *byte == 0).any(|word| word == argument.as_encoded_bytes())
}

/// Returns whether every thread of a process has stopped after SIGSTOP.
pub fn is_stopped(pid: u32) -> bool {
    let Ok(threads) = fs::read_dir(format!("/proc/{pid}/task")) else { return false };
    threads.flatten().all(|thread| has_state(thread.path().join("stat"), &['T', 't']))
}

/// Returns whether a process has begun to exit, but may still hold its ports and locks.
pub fn is_exiting(pid: u32) -> bool {
    is_zombie(format!("/proc/{pid}/stat")) && has_live_threads(pid)
}

fn has_live_threads(pid: u32) -> bool {
    let threads = fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten();
    threads.map(|thread| thread.path().join("stat")).any(|stat| stat.exists() && !is_zombie(stat))
}

fn is_zombie(stat: impl AsRef<Path>) -> bool {
    has_state(stat, &['Z', 'X'])
}

/// Parses proc_pid_stat(5). The state follows the name, which is in parentheses and may contain any character.
fn has_state(stat: impl AsRef<Path>, states: &[char]) -> bool {
    let text = fs::read_to_string(stat).unwrap_or_default();
    text.rsplit_once(')').is_some_and(|(_, rest)| rest.trim_start().starts_with(states))
}
