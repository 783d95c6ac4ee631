//! Runs the user's own test command against a throwaway cluster.

use std::ffi::OsString;
use std::io;
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result};
use rustix::process::{Pid, Signal, kill_process_group};
use tokio::process::{Child, Command};

use crate::report::CommandStatus;

/// How long an interrupted command may take to exit before it is killed.
const EXIT_TIMEOUT: Duration = Duration::from_secs(5);
/// Variables with these prefixes could point the command at a real cluster or at AWS.
const REMOVED_PREFIXES: [&str; 2] = ["AWS_", "CONCLAVE_"];

/// A command to run while faults are injected.
#[derive(Clone, Debug)]
pub struct UserCommand {
    pub program: OsString,
    pub arguments: Vec<OsString>,
    /// The command line, quoted for a shell.
    pub display: String,
    /// Sends the command's stdout to stderr, because stdout is reserved for JSON.
    pub redirects_stdout: bool,
}

/// A running command. Dropping it kills the command and every process that it has started.
#[derive(Debug)]
pub(super) struct RunningCommand {
    child: Child,
    display: String,
    /// `None` once the group has been killed. Its ID may be reused after that.
    group: Option<Pid>,
}

impl UserCommand {
    /// Starts the command with the cluster's `variables`. Configuration files are looked up in `directory`, which has
    /// none.
    pub(super) fn spawn(&self, variables: Vec<(&str, OsString)>, directory: &Path) -> Result<RunningCommand> {
        let mut command = Command::new(&self.program);
        for (name, _) in std::env::vars_os() {
            if REMOVED_PREFIXES.iter().any(|prefix| name.as_encoded_bytes().starts_with(prefix.as_bytes())) {
                command.env_remove(name);
            }
        }
        command
            .args(&self.arguments)
            .env("AWS_CONFIG_FILE", directory.join("aws-config"))
            .env("AWS_SHARED_CREDENTIALS_FILE", directory.join("aws-credentials"))
            .envs(variables)
            // A process outside the terminal's foreground group would be stopped when it reads from the terminal.
            .stdin(Stdio::null())
            .process_group(0);
        if self.redirects_stdout {
            command.stdout(io::stderr());
        }
        let child = command.spawn().with_context(|| format!("cannot run {}", self.program.display()))?;
        let group = child.id().and_then(|id| Pid::from_raw(id.try_into().ok()?));
        Ok(RunningCommand { child, display: self.display.clone(), group })
    }
}

impl RunningCommand {
    /// Waits for the command to exit, then kills any processes that it left behind.
    pub(super) async fn wait(&mut self) -> CommandStatus {
        let status = self.child.wait().await;
        self.kill();
        let (exit_code, description) = match status.map(|status| (status.code(), status.signal())) {
            Ok((Some(code), _)) => (Some(code), format!("exited with status {code}")),
            Ok((None, signal)) => (None, format!("was killed by signal {}", signal.unwrap_or_default())),
            Err(error) => (None, format!("has an unknown status: {error}")),
        };
        CommandStatus { command: self.display.clone(), exit_code, description }
    }

    /// Asks the command to exit, and kills it if it does not.
    pub(super) async fn terminate(mut self) {
        self.signal(Signal::TERM);
        let _killed_on_drop = tokio::time::timeout(EXIT_TIMEOUT, self.wait()).await;
    }

    fn kill(&mut self) {
        self.signal(Signal::KILL);
        self.group = None;
    }

    fn signal(&self, signal: Signal) {
        let _already_exited = self.group.map(|group| kill_process_group(group, signal));
    }
}

impl Drop for RunningCommand {
    fn drop(&mut self) {
        self.kill();
    }
}
