//! `conclave run`: starts a program with secrets in its environment.

mod assignments;
mod budget;
#[cfg(unix)]
mod children;
mod environment;
mod expired_login;
mod isolation;
mod launch;
mod mask;
mod selection;
#[cfg(unix)]
mod signals;
mod sources;
#[cfg(unix)]
mod supervised;
#[cfg(unix)]
mod supervisor;

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, ensure};
use clap::{Args, ValueEnum};
use inject::variables::Naming;
use inject::{Reference, listing};
use platform::System;
use types::report::Usage;

use self::environment::{Inheritance, Plan};
use self::mask::Masks;
pub(crate) use self::mask::printed_forms;
use self::selection::Selection;
use self::sources::Sources;
#[cfg(unix)]
pub use self::supervised::exec_if_supervised;
use super::{block_on, connect};
use crate::connection::choice::{Facts, choose};
use crate::connection::project::Project;
use crate::connection::{Connection, ConnectionOptions, Environment};
use crate::error;
use crate::output::{Output, note, stdio, warn};
use crate::values::parse_duration;

/// The description in `--help`. A doc comment would lose the examples' line breaks.
pub const LONG_ABOUT: &str = r#"Run a command with secrets in its environment.

It reads the nearest .conclave.toml, or the one that --project names:

  cluster = "acme"      # optional: the NAME from `conclave login --cluster NAME`
  environment = "dev"   # the default for --environment
  secrets = ["${CONCLAVE_ENVIRONMENT}/shop"]   # there is also `paths`
  env_files = ["shop.env", ".env.local"]

An env file can refer to secrets, and build values from them and from the keys of `secrets`:

  DB_PASSWORD=conclave://${CONCLAVE_ENVIRONMENT}/db#password
  DATABASE_URL=postgres://shop:${DB_PASSWORD|urlencode}@${DB_HOST}/shop

In a project, --env adds a variable. --secret, --path and --env-file need --project to add to the file, or --no-project to replace it.

Env files override secrets, later files override earlier ones, and all override your shell's variables. To override a variable for yourself, put NAME=value in a listed file whose name ends in .local. That file is optional; do not commit it.

The program inherits the chosen cluster and environment, but not Conclave's credential. On GitHub Actions, its values are masked in the log.

The command replaces this process, so it receives signals directly and its exit code is its own. On Windows, this process waits for it instead. Exits 125 if the secrets cannot be read, 126 if the command is not executable, and 127 if it is not found."#;

/// Exit codes for failures before the program starts, as used by `env` and `docker run`.
const NOT_STARTED: u8 = 125;
const NOT_EXECUTABLE: u8 = 126;
const NOT_FOUND: u8 = 127;
const NO_SOURCE: &str = "no .conclave.toml lists any `secrets`, `paths` or `env_files`: create one as `conclave run \
                         --help` shows, or pass --secret, --path, --env or --env-file";

#[derive(Debug, Args)]
pub struct RunArgs {
    /// Set one variable for each key of a JSON secret (repeatable).
    #[arg(long = "secret", value_name = "NAME")]
    secrets: Vec<Reference>,
    /// Set variables for all secrets in a path, named after the secrets (repeatable).
    #[arg(long = "path", value_name = "PREFIX/")]
    paths: Vec<String>,
    /// Set a variable to a secret or to one of its keys (repeatable). Append `?version=VERSION` to select a version.
    #[arg(long = "env", value_name = "VAR=NAME#KEY")]
    assignments: Vec<String>,
    /// Read variables from a dotenv file, and resolve `conclave://NAME#KEY` and `${VAR}` in it (repeatable).
    #[arg(long = "env-file", value_name = "FILE")]
    env_files: Vec<PathBuf>,
    /// Use this name, such as staging, for `${CONCLAVE_ENVIRONMENT}` in names and env files [env: CONCLAVE_ENVIRONMENT]
    /// [default: `environment` in .conclave.toml].
    #[arg(long, value_name = "NAME")]
    environment: Option<String>,
    #[command(flatten)]
    naming: NamingArgs,
    /// Withhold Conclave's credential and AWS settings even if the project file has `isolate = false`.
    #[arg(long)]
    isolate: bool,
    /// Pass on Conclave's credential and AWS settings, for a program that calls Conclave itself.
    #[arg(long, conflicts_with_all = ["isolate", "only"])]
    no_isolate: bool,
    /// Do not pass on any of the current variables.
    #[arg(long)]
    only: bool,
    /// Choose how the CI runner learns the values to hide in its log [default: on GitHub Actions, through standard error].
    #[arg(long, value_enum, value_name = "MODE")]
    mask: Option<mask::Mode>,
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
    connection: ConnectionOptions,
}

impl RunArgs {
    fn has_source(&self) -> bool {
        !(self.secrets.is_empty() && self.paths.is_empty() && self.assignments.is_empty() && self.env_files.is_empty())
    }
}

/// Options for variable names that are derived from secrets.
#[derive(Debug, Args)]
pub(crate) struct NamingArgs {
    /// Put this text before variable names that are derived from secret names and keys.
    #[arg(long, value_name = "TEXT")]
    env_prefix: Option<String>,
    /// Convert keys to upper case, and replace their punctuation with underscores.
    #[arg(long)]
    upper: bool,
    /// Let a secret, or in `run` a project's env file, set this variable although it can control which code a program runs (repeatable).
    #[arg(long = "allow-variable", value_name = "NAME")]
    allowed: Vec<String>,
}

impl From<&NamingArgs> for Naming {
    fn from(args: &NamingArgs) -> Self {
        Self {
            prefix: args.env_prefix.clone().unwrap_or_default(),
            upper: args.upper,
            allowed: args.allowed.clone(),
            system: System::CURRENT,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum OnChange {
    /// Stop the program and start it with the new values.
    Restart,
    /// Send SIGHUP. The program's environment keeps the old values.
    #[value(name = "HUP")]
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
    if cfg!(windows) && args.on_change.is_some() {
        return error::report(&Usage("--on-change is not available on Windows".to_owned()).into(), output);
    }
    let facts = Facts::collect(&args.connection, Environment::from_process());
    if !args.has_source() && facts.project().is_ok_and(|project| !project.is_some_and(Project::has_sources)) {
        return error::report(&Usage(NO_SOURCE.to_owned()).into(), output);
    }
    start(args, &facts, output).unwrap_or_else(|error| fail(&error, output, NOT_STARTED))
}

fn start(args: &RunArgs, facts: &Facts<'_>, output: Output) -> anyhow::Result<ExitCode> {
    platform::hardening::protect_memory_until_exec().context("cannot disable core dumps")?;
    let project = facts.project().map_err(Usage)?;
    let choice = choose(&args.connection, args.environment.as_deref(), facts).map_err(Usage)?;
    let masks = Masks::choose(args.mask, facts.variables)?;
    let connection = Connection::of(&choice, args.connection.clone(), facts.variables);
    let variables = inherited_variables();
    let withheld = if is_isolated(args, project) || isolation::shell_has_other_cluster(&variables, &choice) {
        isolation::own_variables(&variables, &isolation::Facts::collect(&connection, facts.variables))
    } else {
        isolation::outdated_choices()
    };
    let mut choices = if args.only {
        BTreeMap::new()
    } else {
        isolation::choices(&choice, &args.connection, &connection, &variables)
    };
    if args.mask == Some(mask::Mode::Off) && !args.only {
        choices.insert(mask::VARIABLE, mask::OFF.to_owned());
    }
    let inheritance = Inheritance { variables, withheld, choices };
    let plan = plan(args, project, choice.environment, inheritance)?;
    expired_login::log_in_if_expired(&connection, facts.variables)?;
    block_on(async {
        let client = connect(&connection)?;
        let reader = if args.on_change.is_some() { client.watching() } else { client.clone() };
        let environment = plan.resolve(&reader, None).await.map_err(|error| plan.with_selection(error))?;
        launch::check(args, &environment)?;
        if let Some(masks) = masks {
            masks.register(&environment.secret_values).await?;
        }
        if environment.is_limited {
            note(listing::LIMITED);
        }
        environment.warnings.iter().for_each(|message| warn(message));
        #[cfg(unix)]
        if let Some(action) = args.on_change {
            return Box::pin(supervisor::supervise(args, action, &client, &plan, environment, masks)).await;
        }
        super::login::members::finish_refresh().await;
        Ok(launch::exec(args, &environment, output))
    })
}

/// Reads the env files.
fn plan(
    args: &RunArgs,
    project: Option<&Project>,
    selection: Option<Selection>,
    inheritance: Inheritance,
) -> anyhow::Result<Plan> {
    selection.as_ref().map(selection::check).transpose()?;
    let sources = Sources::collect(args, project, selection.as_ref())?;
    ensure!(
        sources.uses_selection || args.environment.is_none(),
        "--environment would have no effect, because no name or env file contains ${{CONCLAVE_ENVIRONMENT}}: use that in \
         the secrets' names, or omit the option"
    );
    if let Some(Selection { name, origin }) = selection.as_ref().filter(|_| sources.uses_selection)
        && stdio::stderr_is_terminal()
    {
        note(&format!("conclave: using the environment {name}, from {origin}"));
    }
    Plan::new(sources, selection, Naming::from(&args.naming), inheritance)
}

fn is_isolated(args: &RunArgs, project: Option<&Project>) -> bool {
    args.isolate || !args.no_isolate && project.and_then(|project| project.settings.isolate).unwrap_or(true)
}

/// Returns the variables of this process that hold Conclave's connection settings or credentials.
pub(crate) fn own_variables(connection: &Connection) -> BTreeSet<String> {
    let facts = isolation::Facts::collect(connection, Environment::from_process());
    isolation::own_variables(&inherited_variables(), &facts)
}

/// Returns a copy for making decisions. The program inherits the originals, which need not be Unicode.
fn inherited_variables() -> BTreeMap<String, String> {
    let text = |text: OsString| text.to_string_lossy().into_owned();
    std::env::vars_os()
        .map(|(name, value)| (System::CURRENT.variable_key(&text(name)).into_owned(), text(value)))
        .collect()
}

/// Reports an error with an exit code that cannot be mistaken for an ordinary one of the program.
fn fail(error: &anyhow::Error, output: Output, code: u8) -> ExitCode {
    let _general_code = error::report(error, output);
    ExitCode::from(code)
}
