//! What the client needs, for Linux and macOS.

pub mod files;
pub mod programs;
mod project_trust;

use std::io;
use std::os::fd::AsFd;
use std::process::ExitCode;

use rustix::fs::{FileType, fstat};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use crate::{MAX_OPEN_FILES, hardening};

/// The file that leads to the user's terminal, even if the standard streams are redirected.
pub const TERMINAL: &str = "/dev/tty";

/// Listeners for the signals that ask a command to stop. A signal that has a listener no longer ends the process.
pub mod stop {
    use std::io;

    use tokio::signal::unix::{Signal, SignalKind, signal};

    pub type Hangup = Signal;

    /// Ctrl-C.
    pub fn interrupt() -> io::Result<Signal> {
        signal(SignalKind::interrupt())
    }

    pub fn quit() -> io::Result<Signal> {
        signal(SignalKind::quit())
    }

    pub fn terminate() -> io::Result<Signal> {
        signal(SignalKind::terminate())
    }

    /// The terminal was closed.
    pub fn hangup() -> io::Result<Hangup> {
        signal(SignalKind::hangup())
    }
}

/// Runs `main` with a stack of the usual size for Unix.
pub fn run_main(main: fn() -> ExitCode) -> ExitCode {
    main()
}

/// Keeps a client's memory away from core dumps, debuggers and swap as far as the system permits, and raises its limit
/// on open files towards `open_files`.
pub fn harden_client(open_files: u64) {
    let _best_effort = hardening::protect_memory();
    if !hardening::is_swap_forbidden() {
        let _best_effort = hardening::lock_all_pages();
    }
    let _best_effort = raise_open_file_limit(open_files);
}

/// Raises the soft limit on open files to `wanted`, or to the hard limit if that is lower.
pub fn raise_open_file_limit(wanted: u64) -> io::Result<()> {
    let limit = getrlimit(Resource::Nofile);
    let allowed = limit.maximum.unwrap_or(MAX_OPEN_FILES).min(wanted);
    if limit.current.is_some_and(|current| current < allowed) {
        setrlimit(Resource::Nofile, Rlimit { current: Some(allowed), ..limit })?;
    }
    Ok(())
}

/// Returns whether a standard stream is redirected to a regular file.
pub fn is_redirected_to_file(stream: impl AsFd) -> bool {
    fstat(stream).is_ok_and(|it| FileType::from_raw_mode(it.st_mode).is_file())
}

/// Returns the system's time zone, as a value for `TZ`.
pub fn time_zone() -> String {
    "/etc/localtime".to_owned()
}
