//! Finds, starts and stops other programs.

use std::ffi::{OsStr, OsString};
use std::os::windows::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{self, Command};
use std::{env, io};

use super::stop;
use crate::{ExecLimits, System};

const CREATE_NEW_PROCESS_GROUP: u32 = 0x200;

pub fn find(program: &OsStr) -> Option<PathBuf> {
    find_with(program, &[])
}

/// By itself, the standard library would find only `.exe` files. It does quote the arguments of a batch file safely.
pub fn command(program: &OsStr, variables: &[(&OsStr, &OsStr)]) -> Command {
    let found = find_with(program, variables);
    let mut command = Command::new(found.as_deref().map_or(program, Path::as_os_str));
    command.envs(variables.iter().copied());
    command
}

fn find_with(program: &OsStr, variables: &[(&OsStr, &OsStr)]) -> Option<PathBuf> {
    let variable = |name: &str| -> Option<OsString> {
        let own = variables.iter().find(|(own, _)| own.eq_ignore_ascii_case(name));
        own.map(|(_, value)| value.into()).or_else(|| env::var_os(name))
    };
    let directories: Vec<PathBuf> = variable("PATH").iter().flat_map(env::split_paths).collect();
    let extensions = variable("PATHEXT");
    let extensions = extensions.as_deref().and_then(OsStr::to_str);
    let candidates = System::Windows.program_candidates(program, &directories, extensions);
    std::path::absolute(candidates.into_iter().find(|candidate| candidate.is_file())?).ok()
}

pub const fn exec_limits() -> ExecLimits {
    ExecLimits::WINDOWS
}

/// Windows cannot replace a process, so this waits for the program and exits with all 32 bits of its exit code.
pub fn exec(command: &mut Command) -> io::Error {
    // The console sends Ctrl-C to the program too. If this process exited first, the shell and the program would
    // compete for the console.
    let status = stop::interrupt().and_then(|_interrupt| {
        let _quit = stop::quit()?;
        command.status()
    });
    match status {
        Ok(status) => process::exit(status.code().unwrap_or(1)),
        Err(error) => error,
    }
}

pub fn in_new_group(command: &mut Command) -> &mut Command {
    command.creation_flags(CREATE_NEW_PROCESS_GROUP)
}

pub fn kill_group(child: u32) -> io::Result<()> {
    Command::new("taskkill.exe").args(["/F", "/T", "/PID", &child.to_string()]).output().map(drop)
}

pub const fn is_already_reaped(_error: &io::Error) -> bool {
    false
}

pub const fn reap_orphans() {}
