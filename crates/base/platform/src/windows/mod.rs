//! What the client needs, for Windows.

pub mod files;
pub mod programs;

use std::fs::File;
use std::os::windows::io::AsHandle;
use std::process::ExitCode;
use std::{io, panic, thread};

use jiff::tz::TimeZone;

/// Unlike `start`, this involves no shell that could interpret the URL.
pub const URL_OPENER: (&str, &[&str]) = ("rundll32.exe", &["url.dll,FileProtocolHandler"]);
pub const TERMINAL: &str = "CONOUT$";
/// The main thread has only 1 MiB, which the parser can exhaust in a build without optimization.
const STACK_BYTES: usize = 8 << 20;

pub mod stop {
    pub use tokio::signal::windows::{
        CtrlClose as Hangup, ctrl_break as quit, ctrl_c as interrupt, ctrl_close as hangup, ctrl_shutdown as terminate,
    };
}

/// Windows writes crash dumps only if it is configured to, and a process cannot refuse them.
pub mod hardening {
    pub const fn protect_memory_until_exec() -> std::io::Result<()> {
        Ok(())
    }
}

pub mod fs {
    pub const fn is_in_memory(_path: &std::path::Path) -> bool {
        false
    }
}

pub mod process {
    /// If the path is unknown, executing the result fails.
    pub fn executable() -> std::path::PathBuf {
        std::env::current_exe().unwrap_or_default()
    }
}

pub fn run_main(main: fn() -> ExitCode) -> ExitCode {
    match thread::Builder::new().stack_size(STACK_BYTES).spawn(main) {
        Ok(thread) => thread.join().unwrap_or_else(|cause| panic::resume_unwind(cause)),
        Err(_) => main(),
    }
}

pub const fn harden_client(_open_files: u64) {}

pub fn is_redirected_to_file(stream: impl AsHandle) -> bool {
    // Metadata describes a pipe as a regular file.
    let file = stream.as_handle().try_clone_to_owned().map(File::from);
    file.and_then(|file| winapi_util::file::typ(&file)).is_ok_and(|kind| kind.is_disk())
}

pub fn time_zone() -> String {
    TimeZone::system().iana_name().unwrap_or("UTC").to_owned()
}

/// Reads a line from the console without showing it or its line break. Returns `None` at end of input.
pub fn read_hidden_line() -> io::Result<Option<String>> {
    // The library would print a NUL character after its line break.
    let config = rpassword::ConfigBuilder::new().output_discard().build();
    match rpassword::read_password_with_config(config) {
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(None),
        line => line.map(Some),
    }
}
