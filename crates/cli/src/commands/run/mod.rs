//! `conclave run`: starts a program with secrets in its environment.

mod children;
mod environment;
mod supervisor;

use std::ffi::OsString;
use std::io;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Command, ExitCode};

use anyhow::Context;
use clap::{ArgGroup, Args, ValueEnum};
use inject::Reference;
use inject::variables::Naming;
use rustix::process::{DumpableBehavior, set_dumpable_behavior};

pub(crate) use self::children::exec_if_supervised;
use self::environment::{Environment, Plan};
use super::{block_on, connect};
use crate::connection::Connection;
use crate::error;
use crate::output::{Output, warn};

/// Exit codes for failures before the program starts, as used by `env` and `docker run`.
const NOT_STARTED: u8 = 125;
const NOT_EXECUTABLE: u8 = 126;
const NOT_FOUND: u8 = 127;

#[derive(Debug, Args)]
#[command(group = ArgGroup::new("sources").multiple(true).required(true))]
pub(crate) struct RunArgs {
    /// Set one variable for each key of a JSON secret (repeatable).
    #[arg(long = "secret", value_name = "NAME", group = "sources")]
    secrets: Vec<Reference>,
    /// Set variables for all secrets in a path, named after the secrets (repeatable).
    #[arg(long = "path", value_name = "PREFIX/", group = "sources")]
    paths: Vec<String>,
    /// Set a variable to a secret or to one of its keys (repeatable). Append `?version=VERSION` to select a version.
    #[arg(long = "env", value_name = "VAR=NAME#KEY", group = "sources")]
    assignments: Vec<String>,
    /// Read variables from a dotenv file, and resolve values of the form `conclave://NAME#KEY` (repeatable).
    #[arg(long = "env-file", value_name = "FILE", group = "sources")]
    env_files: Vec<PathBuf>,
    #[command(flatten)]
    naming: NamingArgs,
    /// Do not pass on the current environment.
    #[arg(long)]
    only: bool,
    /// Keep running as the program's parent, and act when a variable changes.
    #[arg(long, value_enum, value_name = "ACTION", ignore_case = true)]
    on_change: Option<OnChange>,
    /// Program to run, and its arguments.
    #[arg(last = true, required = true, value_name = "COMMAND")]
    command: Vec<OsString>,
    #[command(flatten)]
    connection: Connection,
}

/// Options for variable names that are derived from secrets.
#[derive(Debug, Args)]
pub(crate) struct NamingArgs {
    /// Put this text before variable names that are derived from secret names and keys.
    #[arg(long, alias = "prefix", value_name = "TEXT")]
    env_prefix: Option<String>,
    /// Convert keys to upper case, and replace their punctuation with underscores.
    #[arg(long)]
    upper: bool,
}

impl From<&NamingArgs> for Naming {
    fn from(args: &NamingArgs) -> Self {
        Self { prefix: args.env_prefix.clone().unwrap_or_default(), upper: args.upper }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum OnChange {
    /// Stop the program and start it with the new values.
    Restart,
    /// Send SIGHUP. The program's environment keeps the old values.
    #[value(name = "HUP", alias = "SIGHUP")]
    Hup,
    /// Stop the program and exit, so that a service manager restarts it.
    Exit,
}

/// Returns whether this process runs `conclave run`, before its arguments are parsed.
pub fn is_run_command() -> bool {
    let is_output_option = |word: &OsString| {
        word.to_str().is_some_and(|word| word.starts_with('-') || Output::from_str(word, true).is_ok())
    };
    std::env::args_os().skip(1).find(|word| !is_output_option(word)).is_some_and(|word| word == "run")
}

pub(crate) fn run(args: &RunArgs, output: Output) -> ExitCode {
    start(args, output).unwrap_or_else(|error| fail(&error, output, NOT_STARTED))
}

fn start(args: &RunArgs, output: Output) -> anyhow::Result<ExitCode> {
    // Unlike a resource limit, this does not carry over to the program.
    set_dumpable_behavior(DumpableBehavior::NotDumpable).context("cannot disable core dumps")?;
    let plan = Plan::new(args)?;
    block_on(async {
        let client = connect(&args.connection)?;
        let environment = plan.resolve(&client).await?;
        environment.warnings.iter().for_each(|message| warn(message));
        let Some(action) = args.on_change else {
            return Ok(exec(&args.command, output, |command| set_environment(command, &environment, args.only)));
        };
        Box::pin(supervisor::supervise(args, action, &client, &plan, environment)).await
    })
}

fn set_environment(command: &mut Command, environment: &Environment, only: bool) {
    if only {
        command.env_clear();
    }
    command.envs(environment.variables.iter().map(|(name, value)| (name, value.as_str())));
}

/// Replaces this process with a program. Returns only on failure.
fn exec(words: &[OsString], output: Output, configure: impl FnOnce(&mut Command)) -> ExitCode {
    let Some((program, arguments)) = words.split_first() else { return ExitCode::from(NOT_STARTED) };
    let mut command = Command::new(program);
    configure(command.args(arguments));
    let error = command.exec();
    let code = if error.kind() == io::ErrorKind::NotFound { NOT_FOUND } else { NOT_EXECUTABLE };
    fail(&anyhow::Error::from(error).context(format!("cannot run {}", program.display())), output, code)
}

/// Reports an error with an exit code that cannot be mistaken for an ordinary one of the program.
fn fail(error: &anyhow::Error, output: Output, code: u8) -> ExitCode {
    let _general_code = error::report(error, output);
    ExitCode::from(code)
}
