//! The command that makes a service load its changed files.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, ensure};
use tokio::process::Command;
use tokio::time::timeout;

const SHELL: &str = "/bin/sh";
/// A command that runs for longer is killed, because it blocks further updates of its files.
const TIMEOUT: Duration = Duration::from_mins(5);

/// A command to run after files have changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reload {
    program: String,
    arguments: Vec<String>,
}

impl Reload {
    /// Creates a command that the shell interprets. Fails if there is no shell, as in the container image.
    pub fn shell(line: &str) -> anyhow::Result<Self> {
        ensure!(
            Path::new(SHELL).exists(),
            "the on-change command needs {SHELL}, which is missing. In the agent's configuration, `on_change` can \
             instead be a list of a program and its arguments"
        );
        Ok(Self { program: SHELL.to_owned(), arguments: vec!["-c".to_owned(), line.to_owned()] })
    }

    /// Creates a command from a program and its arguments.
    pub fn program(words: &[String]) -> anyhow::Result<Self> {
        let (program, arguments) = words.split_first().context("the list must start with a program")?;
        Ok(Self { program: program.clone(), arguments: arguments.to_vec() })
    }

    pub(crate) async fn run(&self) -> anyhow::Result<()> {
        let status = Command::new(&self.program).args(&self.arguments).kill_on_drop(true).status();
        let status = timeout(TIMEOUT, status).await.context("the on-change command timed out")?;
        let status = status.context("cannot start the on-change command")?;
        ensure!(status.success(), "the on-change command failed ({status})");
        Ok(())
    }
}
