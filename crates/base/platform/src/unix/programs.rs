//! Finds, starts and stops other programs.

use std::ffi::OsStr;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::Command;
use std::{env, io};

use rustix::fs::{Access, access};
use rustix::io::Errno;
use rustix::process::{Pid, Resource, Signal, WaitOptions, getrlimit, kill_process_group};

use crate::{ExecLimits, System, children};

/// Returns the file that a shell would run, with this process's `PATH`.
pub fn find(program: &OsStr) -> Option<PathBuf> {
    find_in(program, env::var_os("PATH").as_deref())
}

/// Like [`find`], with another value of `PATH`.
pub fn find_in(program: &OsStr, path: Option<&OsStr>) -> Option<PathBuf> {
    let directories: Vec<PathBuf> = path.into_iter().flat_map(env::split_paths).collect();
    let candidates = System::Unix.program_candidates(program, &directories, None);
    let mut candidates = candidates.into_iter().filter_map(|candidate| std::path::absolute(candidate).ok());
    candidates.find(|candidate| candidate.is_file() && access(candidate, Access::EXEC_OK).is_ok())
}

/// Returns a command that finds `program` as a shell would, and adds `variables` to its environment.
pub fn command(program: &OsStr, variables: &[(&OsStr, &OsStr)]) -> Command {
    let mut command = Command::new(program);
    command.envs(variables.iter().copied());
    command
}

/// Returns the limits for the programs that this process starts.
pub fn exec_limits() -> ExecLimits {
    if cfg!(target_os = "linux") { ExecLimits::linux(getrlimit(Resource::Stack).current) } else { ExecLimits::MACOS }
}

/// Runs the command in place of this process. Returns only if it cannot be started.
pub fn exec(command: &mut Command) -> io::Error {
    command.exec()
}

/// Makes the command start a process group, which Ctrl-C does not reach.
pub fn in_new_group(command: &mut Command) -> &mut Command {
    command.process_group(0)
}

/// Kills a child that was started [`in_new_group`], and its descendants.
pub fn kill_group(child: u32) -> io::Result<()> {
    let group = i32::try_from(child).ok().and_then(Pid::from_raw).ok_or(io::ErrorKind::InvalidInput)?;
    Ok(kill_process_group(group, Signal::KILL)?)
}

/// Returns whether waiting for a child failed because another part of this process has reaped it.
pub fn is_already_reaped(error: &io::Error) -> bool {
    Errno::from_io_error(error) == Some(Errno::CHILD)
}

/// Reaps the exited processes that the first process of a container inherits. No other child may be running.
pub fn reap_orphans() {
    while std::process::id() == 1 && children::next_status(WaitOptions::empty()).is_some() {}
}
