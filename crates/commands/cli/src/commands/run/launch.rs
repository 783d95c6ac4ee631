//! Finds and executes the program. A supervised program is started by the same code as an unsupervised one.

use std::ffi::{OsStr, OsString};
use std::path::Path;
use std::process::{Command, ExitCode};
use std::{env, io};

use anyhow::bail;
use platform::{Excess, System, programs};

use super::environment::Environment;
use super::{NOT_EXECUTABLE, NOT_FOUND, NOT_STARTED, RunArgs, fail};
use crate::error::with_hint;
use crate::output::Output;

const USE_A_FILE: &str = "write large values to files with `conclave render`";
const MISSING_INTERPRETER: &str = "the file exists, so its interpreter may be missing: check its #! line, and that its \
                                   lines end with LF instead of CRLF";

/// Fails if the variables are too large for the system to start the program.
pub(super) fn check(args: &RunArgs, environment: &Environment) -> anyhow::Result<()> {
    let variables = variables(environment);
    let Some(command) = command(&args.command, &variables, withheld(environment), args.only) else { return Ok(()) };
    check_size(&command, "")
}

/// Checks a command that gives some of its variables a `prefix`, which the user should not see.
pub(super) fn check_size(command: &Command, prefix: &str) -> anyhow::Result<()> {
    let shown = |name: &str| name.strip_prefix(prefix).unwrap_or(name).to_owned();
    match programs::exec_limits().check(command, env::vars_os()) {
        Ok(()) => Ok(()),
        Err(Excess::Variable { name, limit }) => {
            let limit = limit.div_ceil(1 << 10);
            bail!("{} exceeds the system's limit of {limit} KiB for one variable: {USE_A_FILE}", shown(&name))
        }
        Err(Excess::Total { largest, limit }) => bail!(
            "the variables and arguments exceed the system's limit of {} KiB, and the largest is {}: pass fewer of them, \
             or {USE_A_FILE}",
            limit >> 10,
            shown(&largest)
        ),
    }
}

/// Replaces this process with the program. Returns only on failure.
pub(super) fn exec(args: &RunArgs, environment: &Environment, output: Output) -> ExitCode {
    exec_with(&args.command, &variables(environment), withheld(environment), args.only, output)
}

pub(super) fn exec_with<'a>(
    words: &[OsString],
    variables: &[(&OsStr, &OsStr)],
    withheld: impl Iterator<Item = &'a OsStr>,
    only: bool,
    output: Output,
) -> ExitCode {
    let Some((program, mut command)) = words.first().zip(command(words, variables, withheld, only)) else {
        return ExitCode::from(NOT_STARTED);
    };
    let error = programs::exec(&mut command);
    let code = if error.kind() == io::ErrorKind::NotFound { NOT_FOUND } else { NOT_EXECUTABLE };
    let mut error = anyhow::Error::from(error).context(format!("cannot run {}", program.display()));
    let exists = has_directory(program) && Path::new(program).is_file() || programs::find(program).is_some();
    if cfg!(unix) && code == NOT_FOUND && exists {
        error = with_hint(error, MISSING_INTERPRETER.to_owned());
    }
    fail(&error, output, code)
}

pub(super) fn has_directory(program: &OsStr) -> bool {
    program.as_encoded_bytes().contains(&b'/')
}

fn variables(environment: &Environment) -> Vec<(&OsStr, &OsStr)> {
    environment.variables.iter().map(|(name, value)| (name.as_ref(), value.as_str().as_ref())).collect()
}

fn withheld(environment: &Environment) -> impl Iterator<Item = &OsStr> {
    environment.withheld.iter().map(OsStr::new)
}

/// Returns `None` if there are no words.
fn command<'a>(
    words: &[OsString],
    variables: &[(&OsStr, &OsStr)],
    withheld: impl Iterator<Item = &'a OsStr>,
    only: bool,
) -> Option<Command> {
    let (program, arguments) = words.split_first()?;
    // Without a `PATH`, the lookup would use the system's default, and Python would not find its virtual environment.
    let is_path = |name: &OsStr| name.to_str().is_some_and(|name| System::CURRENT.is_same_variable(name, "PATH"));
    let has_path = !only || variables.iter().any(|(name, _)| is_path(name));
    let found = if has_path || has_directory(program) { None } else { programs::find(program) };
    let mut command = programs::command(found.as_deref().map_or(program.as_os_str(), Path::as_os_str), variables);
    for (name, _) in env::vars_os().filter(|(name, _)| only && !System::CURRENT.is_essential_variable(name)) {
        command.env_remove(name);
    }
    for name in withheld {
        command.env_remove(name);
    }
    // A variable that the program gets may have the name of one that was just removed.
    command.args(arguments).envs(variables.iter().copied());
    Some(command)
}
