//! Finds and executes the program. A supervised program is started by the same code as an unsupervised one.

use std::ffi::{OsStr, OsString};
use std::path::Path;
use std::process::ExitCode;
use std::{env, io};

use platform::{System, programs};

use super::environment::Environment;
use super::{NOT_EXECUTABLE, NOT_FOUND, NOT_STARTED, RunArgs, fail};
use crate::error::with_hint;
use crate::output::Output;

const MISSING_INTERPRETER: &str = "the file exists, so its interpreter may be missing: check its #! line, and that its \
                                   lines end with LF instead of CRLF";

/// Replaces this process with the program. Returns only on failure.
pub(super) fn exec(args: &RunArgs, environment: &Environment, output: Output) -> ExitCode {
    let variables = environment.variables.iter().map(|(name, value)| (name.as_ref(), value.as_str().as_ref()));
    exec_with(
        &args.command,
        &variables.collect::<Vec<_>>(),
        environment.withheld.iter().map(OsStr::new),
        args.only,
        output,
    )
}

pub(super) fn exec_with<'a>(
    words: &[OsString],
    variables: &[(&OsStr, &OsStr)],
    withheld: impl Iterator<Item = &'a OsStr>,
    only: bool,
    output: Output,
) -> ExitCode {
    let Some((program, arguments)) = words.split_first() else { return ExitCode::from(NOT_STARTED) };
    // Without a `PATH`, the lookup would use the system's default, and Python would not find its virtual environment.
    let is_path = |name: &OsStr| name.to_str().is_some_and(|name| System::CURRENT.is_same_variable(name, "PATH"));
    let has_path = !only || variables.iter().any(|(name, _)| is_path(name));
    let has_directory = program.as_encoded_bytes().contains(&b'/');
    let found = if has_path || has_directory { None } else { programs::find(program) };
    let mut command = programs::command(found.as_deref().map_or(program.as_os_str(), Path::as_os_str), variables);
    for (name, _) in env::vars_os().filter(|(name, _)| only && !System::CURRENT.is_essential_variable(name)) {
        command.env_remove(name);
    }
    for name in withheld {
        command.env_remove(name);
    }
    // A variable that the program gets may have the name of one that was just removed.
    let error = programs::exec(command.args(arguments).envs(variables.iter().copied()));
    let code = if error.kind() == io::ErrorKind::NotFound { NOT_FOUND } else { NOT_EXECUTABLE };
    let mut error = anyhow::Error::from(error).context(format!("cannot run {}", program.display()));
    let exists = has_directory && Path::new(program).is_file() || programs::find(program).is_some();
    if cfg!(unix) && code == NOT_FOUND && exists {
        error = with_hint(error, MISSING_INTERPRETER.to_owned());
    }
    fail(&error, output, code)
}
