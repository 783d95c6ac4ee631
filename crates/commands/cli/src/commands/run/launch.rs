//! Finds and executes the program. A supervised program is started by the same code as an unsupervised one.
//!
//! A supervisor starts `conclave run --supervised-by PID MODE COMMAND...`, which asks the kernel to kill it when the
//! supervisor dies and then executes the program. Requesting that between `fork` and `exec` would need unsafe code.

use std::collections::BTreeSet;
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::{env, io};

use rustix::fs::{Access, access};
use rustix::process::{self, Pid};

use super::environment::Environment;
use super::{NOT_EXECUTABLE, NOT_FOUND, NOT_STARTED, RunArgs, fail};
use crate::error::with_hint;
use crate::output::Output;

const SUPERVISED_BY: &str = "--supervised-by";
/// The modes: whether the program gets only its own variables.
const ONLY: &str = "only";
const INHERIT: &str = "inherit";
/// Hides the program's variables, such as `LD_PRELOAD`, from the intermediate process.
const VARIABLE_PREFIX: &str = "CONCLAVE_RUN_SET_";
const MISSING_INTERPRETER: &str = "the file exists, so its interpreter may be missing: check its #! line, and that its \
                                   lines end with LF instead of CRLF";

/// Replaces this process with the program. Returns only on failure.
pub(super) fn exec(args: &RunArgs, environment: &Environment, output: Output) -> ExitCode {
    let variables = environment.variables.iter().map(|(name, value)| (name.as_ref(), value.as_str().as_ref()));
    exec_with(&args.command, &variables.collect::<Vec<_>>(), &environment.withheld, args.only, output)
}

/// Returns the command that starts the program as a child that dies with the calling thread.
pub(super) fn supervised(args: &RunArgs, environment: &Environment) -> Command {
    let mut command = Command::new(platform::process::executable());
    let mode = if args.only { ONLY } else { INHERIT };
    command.args(["run", SUPERVISED_BY, &std::process::id().to_string(), mode]).args(&args.command);
    for name in &environment.withheld {
        command.env_remove(name);
    }
    command
        .envs(environment.variables.iter().map(|(name, value)| (format!("{VARIABLE_PREFIX}{name}"), value.as_str())));
    command
}

/// If a supervisor started this process, replaces it with the program. Returns an exit code if that fails.
pub fn exec_if_supervised() -> Option<ExitCode> {
    let words: Vec<OsString> = env::args_os().collect();
    let [_, run, option, supervisor, mode, command @ ..] = words.as_slice() else { return None };
    if run != "run" || option != SUPERVISED_BY {
        return None;
    }
    let is_tied =
        platform::children::die_with_parent().is_ok() && *supervisor == *Pid::as_raw(process::getppid()).to_string();
    if !is_tied {
        return Some(ExitCode::from(NOT_STARTED));
    }
    let own: Vec<(OsString, OsString)> = env::vars_os().collect();
    let variables = own.iter().filter_map(|(name, value)| Some((without_prefix(name)?, value.as_os_str())));
    Some(exec_with(command, &variables.collect::<Vec<_>>(), &BTreeSet::new(), mode == ONLY, Output::default()))
}

fn without_prefix(name: &OsStr) -> Option<&OsStr> {
    name.as_bytes().strip_prefix(VARIABLE_PREFIX.as_bytes()).map(OsStr::from_bytes)
}

fn exec_with(
    words: &[OsString],
    variables: &[(&OsStr, &OsStr)],
    withheld: &BTreeSet<String>,
    only: bool,
    output: Output,
) -> ExitCode {
    let Some((program, arguments)) = words.split_first() else { return ExitCode::from(NOT_STARTED) };
    // Without a `PATH`, the lookup would use the system's default, and Python would not find its virtual environment.
    let has_path = !only || variables.iter().any(|(name, _)| *name == "PATH");
    let found = if has_path { None } else { find_on_path(program) };
    let mut command = Command::new(found.as_deref().map_or(program.as_os_str(), Path::as_os_str));
    for (name, _) in env::vars_os().filter(|(name, _)| only || without_prefix(name).is_some()) {
        command.env_remove(name);
    }
    for name in withheld {
        command.env_remove(name);
    }
    let error = command.args(arguments).envs(variables.iter().copied()).exec();
    let code = if error.kind() == io::ErrorKind::NotFound { NOT_FOUND } else { NOT_EXECUTABLE };
    let mut error = anyhow::Error::from(error).context(format!("cannot run {}", program.display()));
    let exists = program.as_bytes().contains(&b'/') && Path::new(program).is_file() || find_on_path(program).is_some();
    if code == NOT_FOUND && exists {
        error = with_hint(error, MISSING_INTERPRETER.to_owned());
    }
    fail(&error, output, code)
}

/// Looks a command up in this process's `PATH`, as a shell does.
fn find_on_path(program: &OsStr) -> Option<PathBuf> {
    let path = env::var_os("PATH").filter(|_| !program.as_bytes().contains(&b'/'))?;
    let mut candidates = env::split_paths(&path).filter_map(|dir| std::path::absolute(dir.join(program)).ok());
    candidates.find(|candidate| candidate.is_file() && access(candidate, Access::EXEC_OK).is_ok())
}
