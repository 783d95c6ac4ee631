//! Registers values with GitHub's runner, which then hides them in the job's log.
//!
//! The runner reads stdout and stderr independently, accepts commands on both, and masks a line only with the values
//! that it knows by then. The commands contain the values, so they must reach nothing but the runner.

mod forms;
mod streams;

use std::io::Write;

use anyhow::{Context, ensure};
use clap::ValueEnum;
use zeroize::Zeroizing;

pub(crate) use self::forms::printed_forms;
use self::streams::{Kind, Streams};
use crate::connection::Environment;
use crate::output::stdio;

/// Passes `--mask off` on to nested commands, whose streams are redirected in the same way.
pub(super) const VARIABLE: &str = "CONCLAVE_MASK";
pub(super) const OFF: &str = "off";
const GITHUB_ACTIONS: &str = "GITHUB_ACTIONS";
/// Variables that CI systems set, including those that would print the commands into their logs.
const CI_MARKERS: [&str; 4] = ["CI", "GITLAB_CI", "JENKINS_URL", "TF_BUILD"];

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Mode {
    /// Also print the commands to standard output, and even if GITHUB_ACTIONS is not set.
    Github,
    /// Do not register masks.
    Off,
}

/// The streams that get the commands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Masks {
    stdout: bool,
    stderr: bool,
}

impl Masks {
    /// Returns `None` if nothing is to be masked.
    ///
    /// # Errors
    /// Fails if the commands would evidently be shown or kept instead of reaching the runner.
    pub(super) fn choose(mode: Option<Mode>, variables: Environment<'_>) -> anyhow::Result<Option<Self>> {
        Self::choose_among(mode, variables, Streams::inspect)
    }

    fn choose_among(
        mode: Option<Mode>,
        variables: Environment<'_>,
        inspect: impl FnOnce() -> Streams,
    ) -> anyhow::Result<Option<Self>> {
        let is_github = variables.text(GITHUB_ACTIONS).is_some_and(|value| value == "true");
        match mode {
            Some(Mode::Github) => {
                ensure!(
                    is_github || CI_MARKERS.iter().all(|name| variables.text(name).is_none()),
                    "--mask github would print the values into this log, because {GITHUB_ACTIONS} is not set"
                );
                let Streams { stdout, stderr, are_same } = inspect();
                ensure!(
                    stdout != Kind::FileOrTerminal,
                    "--mask github prints the values for the runner, so standard output cannot be a terminal or a file"
                );
                Ok(Some(Self { stdout: true, stderr: stderr != Kind::FileOrTerminal && !are_same }))
            }
            // Standard output may be captured by `$(...)` or a pipeline.
            None if is_github && variables.text(VARIABLE).as_deref() != Some(OFF) => {
                let Streams { stderr, are_same, .. } = inspect();
                ensure!(
                    stderr == Kind::Pipe && !are_same,
                    "cannot mask the values in the job's log, because standard error is redirected. Remove the \
                     redirection, or first register the masks with `-- true` as the command, and pass `--mask off` here"
                );
                Ok(Some(Self { stdout: false, stderr: true }))
            }
            Some(Mode::Off) | None => Ok(None),
        }
    }

    /// Returns once the runner has had time to learn the values.
    pub(super) async fn register(self, values: &[Zeroizing<String>]) -> anyhow::Result<()> {
        let commands = forms::commands(values);
        if commands.is_empty() {
            return Ok(());
        }
        if self.stdout {
            write(stdio::raw_stdout(), &commands)?;
        }
        if self.stderr {
            write(stdio::raw_stderr(), &commands)?;
            // If both streams have the commands, no output can overtake them.
            let is_read = streams::wait_until_stderr_is_read().await;
            ensure!(is_read || self.stdout, "cannot register the masks, because nothing reads standard error");
        }
        Ok(())
    }
}

fn write(mut stream: impl Write, commands: &str) -> anyhow::Result<()> {
    // The runner recognizes a command only at the start of a line, and earlier output may have left one unfinished.
    let written = stream.write_all(b"\n").and_then(|()| stream.write_all(commands.as_bytes()));
    written.and_then(|()| stream.flush()).context("cannot register the masks")
}

#[cfg(test)]
mod tests {
    use super::streams::Kind::{FileOrTerminal, Other, Pipe};
    use super::*;
    use crate::connection::tests::Home;

    #[test]
    fn commands_go_only_where_the_runner_reads_them() {
        let github = Some(Mode::Github);
        for (mode, marker, stdout, stderr, are_same, expected) in [
            (None, "CI", Pipe, Pipe, false, "none"),
            (None, GITHUB_ACTIONS, Pipe, Pipe, false, "stderr"),
            (None, GITHUB_ACTIONS, FileOrTerminal, Pipe, false, "stderr"),
            (None, GITHUB_ACTIONS, Pipe, Pipe, true, "error"),
            (None, GITHUB_ACTIONS, Pipe, FileOrTerminal, false, "error"),
            (None, GITHUB_ACTIONS, Pipe, Other, false, "error"),
            (Some(Mode::Off), GITHUB_ACTIONS, Pipe, Pipe, true, "none"),
            (github, GITHUB_ACTIONS, Pipe, Pipe, false, "both"),
            (github, GITHUB_ACTIONS, Pipe, Pipe, true, "stdout"),
            (github, GITHUB_ACTIONS, Pipe, FileOrTerminal, false, "stdout"),
            (github, GITHUB_ACTIONS, FileOrTerminal, Pipe, false, "error"),
            (github, "GITLAB_CI", Pipe, Pipe, false, "error"),
        ] {
            let streams = || Streams { stdout, stderr, are_same };
            let chosen = match Home::new(&[(marker, "true")]).with(|it| Masks::choose_among(mode, it, streams)) {
                Err(_) => "error",
                Ok(None) => "none",
                Ok(Some(Masks { stdout: true, stderr: true })) => "both",
                Ok(Some(Masks { stdout: true, .. })) => "stdout",
                Ok(Some(_)) => "stderr",
            };
            assert_eq!(chosen, expected, "{mode:?} {marker} {stdout:?} {stderr:?} {are_same}");
        }
    }
}
