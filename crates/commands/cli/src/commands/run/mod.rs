//! `conclave run`: starts a program with secrets in its environment.

mod children;
mod environment;
mod launch;
mod signals;
mod supervisor;

use std::ffi::OsString;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::Context;
use clap::{ArgGroup, Args, ValueEnum};
use inject::variables::Naming;
use inject::{Reference, listing};

use self::environment::Plan;
pub use self::launch::exec_if_supervised;
use super::{block_on, connect};
use crate::connection::Connection;
use crate::error;
use crate::output::{Output, note, warn};
use crate::values::parse_duration;

/// Exit codes for failures before the program starts, as used by `env` and `docker run`.
const NOT_STARTED: u8 = 125;
const NOT_EXECUTABLE: u8 = 126;
const NOT_FOUND: u8 = 127;

#[derive(Debug, Args)]
#[command(group = ArgGroup::new("sources").multiple(true).required(true))]
pub struct RunArgs {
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
    /// Wait a random time up to this long, such as 30s, before acting on a change, so that instances restart in turn.
    #[arg(long, value_name = "DURATION", value_parser = parse_duration, requires = "on_change")]
    restart_delay: Option<Duration>,
    /// Time between SIGTERM and SIGKILL when the program is stopped after a change [default: 10s].
    #[arg(long, value_name = "DURATION", value_parser = parse_duration, requires = "on_change")]
    grace_period: Option<Duration>,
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
    /// Let a secret set this variable although it can control which code a program runs (repeatable).
    #[arg(long = "allow-variable", value_name = "NAME")]
    allowed: Vec<String>,
}

impl From<&NamingArgs> for Naming {
    fn from(args: &NamingArgs) -> Self {
        Self { prefix: args.env_prefix.clone().unwrap_or_default(), upper: args.upper, allowed: args.allowed.clone() }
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

pub fn run(args: &RunArgs, output: Output) -> ExitCode {
    start(args, output).unwrap_or_else(|error| fail(&error, output, NOT_STARTED))
}

fn start(args: &RunArgs, output: Output) -> anyhow::Result<ExitCode> {
    platform::hardening::protect_memory_until_exec().context("cannot disable core dumps")?;
    let plan = Plan::new(args)?;
    block_on(async {
        let client = connect(&args.connection)?;
        let environment = plan.resolve(&client, None).await?;
        if environment.is_limited {
            note(listing::LIMITED);
        }
        environment.warnings.iter().for_each(|message| warn(message));
        let Some(action) = args.on_change else {
            return Ok(launch::exec(args, &environment, output));
        };
        Box::pin(supervisor::supervise(args, action, &client, &plan, environment)).await
    })
}

/// Reports an error with an exit code that cannot be mistaken for an ordinary one of the program.
fn fail(error: &anyhow::Error, output: Output, code: u8) -> ExitCode {
    let _general_code = error::report(error, output);
    ExitCode::from(code)
}
