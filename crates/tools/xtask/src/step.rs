//! Runs external commands as named steps, printing each one first.

use std::env;
use std::ffi::{OsStr, OsString};
use std::fmt;
use std::io::Write;
use std::panic::resume_unwind;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::thread;
use std::time::Instant;

use anyhow::{Context, Result, bail};

/// The length in bytes above which an argument, such as a list of test names, is not printed.
const MAX_PRINTED_ARGUMENT: usize = 200;

/// A command, with a name for reporting failures.
#[derive(Clone, Debug)]
pub(crate) struct Step {
    name: &'static str,
    program: OsString,
    arguments: Vec<OsString>,
    /// Variables to set, or to remove if they have no value.
    environment: Vec<(&'static str, Option<OsString>)>,
    directory: PathBuf,
}

impl Step {
    pub(crate) fn new(name: &'static str, program: impl AsRef<OsStr>) -> Self {
        let program = program.as_ref().to_owned();
        Self { name, program, arguments: Vec::new(), environment: Vec::new(), directory: root() }
    }

    /// Creates a step that runs the same Cargo that started this process.
    pub(crate) fn cargo(name: &'static str) -> Self {
        Self::new(name, env::var_os("CARGO").unwrap_or_else(|| "cargo".into()))
    }

    pub(crate) fn args<A: AsRef<OsStr>>(mut self, arguments: impl IntoIterator<Item = A>) -> Self {
        self.arguments.extend(arguments.into_iter().map(|argument| argument.as_ref().to_owned()));
        self
    }

    pub(crate) fn env(mut self, name: &'static str, value: impl AsRef<OsStr>) -> Self {
        self.environment.push((name, Some(value.as_ref().to_owned())));
        self
    }

    pub(crate) fn env_remove(mut self, name: &'static str) -> Self {
        self.environment.push((name, None));
        self
    }

    /// Puts `directories` before the inherited `PATH`.
    pub(crate) fn prepend_path(self, directories: &[&Path]) -> Result<Self> {
        let inherited = env::var_os("PATH").unwrap_or_default();
        let directories = directories.iter().map(PathBuf::from).chain(env::split_paths(&inherited));
        Ok(self.env("PATH", env::join_paths(directories)?))
    }

    /// Speeds up a Cargo step whose output nobody will debug.
    pub(crate) fn without_debug_info(self) -> Self {
        self.env("CARGO_PROFILE_DEV_DEBUG", "false")
    }

    /// Sets the working directory. The default is the workspace root.
    pub(crate) fn in_directory(mut self, directory: &Path) -> Self {
        directory.clone_into(&mut self.directory);
        self
    }

    /// Runs the step with inherited stdout and stderr.
    pub(crate) fn run(&self) -> Result<()> {
        self.run_with_stdin(Stdio::null())
    }

    /// Runs the step with inherited stdin too, so that it can prompt for a password.
    pub(crate) fn run_interactively(&self) -> Result<()> {
        self.run_with_stdin(Stdio::inherit())
    }

    fn run_with_stdin(&self, stdin: Stdio) -> Result<()> {
        print_status(format_args!("{}: {self}", self.name))?;
        let started = Instant::now();
        let status =
            self.command().stdin(stdin).status().with_context(|| format!("{}: cannot start {self}", self.name))?;
        if !status.success() {
            bail!("{}: `{self}` failed with {status}", self.name);
        }
        print_status(format_args!("{}: ok, {} s", self.name, started.elapsed().as_secs()))
    }

    /// Runs the step, and shows its output only on failure.
    pub(crate) fn run_quietly(&self) -> Result<()> {
        let started = Instant::now();
        let (has_succeeded, printed) = self.capture()?;
        if !has_succeeded {
            bail!("{}: `{self}` failed:\n{printed}", self.name);
        }
        print_status(format_args!("{}: ok, {} s", self.name, started.elapsed().as_secs()))
    }

    /// Runs the step and returns whether it succeeded, along with its stdout followed by its stderr.
    pub(crate) fn capture(&self) -> Result<(bool, String)> {
        print_status(format_args!("{}: {self}", self.name))?;
        let output = self.command().output().with_context(|| format!("{}: cannot start {self}", self.name))?;
        let printed = [output.stdout, output.stderr].concat();
        Ok((output.status.success(), String::from_utf8_lossy(&printed).into_owned()))
    }

    /// Runs the step with inherited stderr, and returns its exit code and stdout.
    pub(crate) fn stdout(&self) -> Result<(Option<i32>, Vec<u8>)> {
        print_status(format_args!("{}: {self}", self.name))?;
        let output = self.command().stderr(Stdio::inherit()).output();
        let output = output.with_context(|| format!("{}: cannot start {self}", self.name))?;
        Ok((output.status.code(), output.stdout))
    }

    /// Runs the step with inherited stderr, and returns its trimmed stdout. Fails if the command does.
    pub(crate) fn output(&self) -> Result<String> {
        let (code, stdout) = self.stdout()?;
        if code != Some(0) {
            bail!("{}: `{self}` failed", self.name);
        }
        Ok(String::from_utf8_lossy(&stdout).trim().to_owned())
    }

    /// Runs the step silently, and returns its stdout if it succeeds.
    pub(crate) fn probe(&self) -> Option<String> {
        let output = self.command().output().ok().filter(|output| output.status.success())?;
        Some(String::from_utf8_lossy(&output.stdout).into_owned())
    }

    fn command(&self) -> Command {
        let mut command = Command::new(&self.program);
        command.args(&self.arguments).current_dir(&self.directory).stdin(Stdio::null());
        for (name, value) in &self.environment {
            match value {
                Some(value) => command.env(name, value),
                None => command.env_remove(name),
            };
        }
        // Keep Python from writing bytecode into the source tree.
        command.env("PYTHONDONTWRITEBYTECODE", "1");
        // Cargo sets these for this process. A nested Cargo would rebuild dependencies if it inherited them.
        for (name, _) in env::vars_os() {
            if name.to_str().is_some_and(|n| n.starts_with("CARGO_PKG_") || n.starts_with("CARGO_MANIFEST_")) {
                command.env_remove(name);
            }
        }
        command
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let program = Path::new(&self.program).file_name().unwrap_or(&self.program);
        write!(f, "{}", program.to_string_lossy())?;
        self.arguments.iter().try_for_each(|argument| match argument.len() {
            0..=MAX_PRINTED_ARGUMENT => write!(f, " {}", argument.to_string_lossy()),
            _ => write!(f, " ..."),
        })
    }
}

/// Runs two closures in parallel and returns both results.
pub(crate) fn in_parallel<A, B: Send>(here: impl FnOnce() -> A, beside: impl FnOnce() -> B + Send) -> (A, B) {
    thread::scope(|scope| {
        let beside = scope.spawn(beside);
        (here(), beside.join().unwrap_or_else(|panic| resume_unwind(panic)))
    })
}

/// Prints a highlighted status line to stderr. Stdout is reserved for the steps.
pub(crate) fn print_status(line: impl fmt::Display) -> Result<()> {
    Ok(writeln!(std::io::stderr().lock(), "==> {line}")?)
}

/// Returns the workspace root.
pub(crate) fn root() -> PathBuf {
    let manifest = Path::new(env!("CARGO_MANIFEST_DIR"));
    manifest.ancestors().nth(3).unwrap_or(manifest).to_owned()
}

/// Returns Cargo's target directory.
pub(crate) fn target() -> Result<PathBuf> {
    Ok(metadata()?.target_directory.into_std_path_buf())
}

pub(crate) fn cargo_home() -> Result<PathBuf> {
    let home = env::var_os("CARGO_HOME").map(PathBuf::from).or_else(|| Some(env::home_dir()?.join(".cargo")));
    home.context("cannot find Cargo's home directory; set CARGO_HOME")
}

/// Describes the workspace's own packages.
pub(crate) fn metadata() -> Result<cargo_metadata::Metadata> {
    Ok(cargo_metadata::MetadataCommand::new().current_dir(root()).no_deps().exec()?)
}

/// Returns whether `program` runs successfully with `argument`.
pub(crate) fn exists(program: impl AsRef<OsStr>, argument: &str) -> bool {
    Step::new("probe", program).args([argument]).probe().is_some()
}
