//! Starts a supervised program so that it dies with its supervisor.
//!
//! A supervisor starts `conclave run --supervised-by PID MODE COMMAND...`, which asks the kernel to kill it when the
//! supervisor dies and then executes the program. Requesting that between `fork` and `exec` would need unsafe code.

use std::env;
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt;
use std::process::{Command, ExitCode};

use rustix::process::{self, Pid};

use super::environment::Environment;
use super::launch::{check_size, exec_with};
use super::{NOT_STARTED, RunArgs};
use crate::output::Output;

const SUPERVISED_BY: &str = "--supervised-by";
/// The modes: whether the program gets only its own variables.
const ONLY: &str = "only";
const INHERIT: &str = "inherit";
/// Hides the program's variables, such as `LD_PRELOAD`, from the intermediate process.
const VARIABLE_PREFIX: &str = "CONCLAVE_RUN_SET_";

/// Returns the command that starts the program as a child that dies with the calling thread.
pub(super) fn command(args: &RunArgs, environment: &Environment) -> Command {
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

/// Fails if the variables are too large for [`command`]. The program itself gets less than that command does.
pub(super) fn check(args: &RunArgs, environment: &Environment) -> anyhow::Result<()> {
    check_size(&command(args, environment), VARIABLE_PREFIX)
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
    let hidden = own.iter().map(|(name, _)| name.as_os_str()).filter(|name| without_prefix(name).is_some());
    Some(exec_with(command, &variables.collect::<Vec<_>>(), hidden, mode == ONLY, Output::default()))
}

fn without_prefix(name: &OsStr) -> Option<&OsStr> {
    name.as_bytes().strip_prefix(VARIABLE_PREFIX.as_bytes()).map(OsStr::from_bytes)
}
