//! Keeps a rendered file up to date, and runs a command after each update.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, ensure};
use client::Client;
use tokio::process::Command;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use crate::file::{self, FileOptions};
use crate::{Changes, Template};

/// A command that runs for longer is killed, because it blocks further updates.
const COMMAND_TIMEOUT: Duration = Duration::from_mins(5);

/// A file and the template that produces it.
#[derive(Debug)]
pub struct RenderedFile {
    pub template: Template,
    pub path: PathBuf,
    pub options: FileOptions,
    /// A shell command to run after the file has changed. It is retried until it succeeds.
    pub command: Option<String>,
}

/// A failed update.
#[derive(Debug)]
pub enum UpdateError {
    /// The template cannot be rendered. The outermost message is the template's name and line.
    Render(anyhow::Error),
    /// The file cannot be written, or the command failed.
    Apply(anyhow::Error),
}

/// What a [`Follower`] reports.
#[derive(Debug)]
pub enum Event {
    /// The file is up to date.
    Rendered { is_changed: bool },
    /// An update failed and will be retried. The same error is not reported twice in a row.
    Failed(UpdateError),
}

/// Keeps a rendered file up to date.
#[derive(Debug)]
pub struct Follower {
    client: Client,
    file: RenderedFile,
    /// The secrets that the last successful rendering read.
    secrets: BTreeSet<String>,
    /// Whether the file has changed since the command last succeeded.
    is_command_due: bool,
}

impl UpdateError {
    pub fn into_inner(self) -> anyhow::Error {
        let (Self::Render(error) | Self::Apply(error)) = self;
        error
    }

    fn summary(&self) -> String {
        let (Self::Render(error) | Self::Apply(error)) = self;
        error.to_string()
    }
}

impl Follower {
    pub const fn new(client: Client, file: RenderedFile) -> Self {
        Self { client, file, secrets: BTreeSet::new(), is_command_due: false }
    }

    /// Returns the secrets that the last successful rendering read.
    pub const fn secrets(&self) -> &BTreeSet<String> {
        &self.secrets
    }

    /// Renders the file once, without running the command. Returns whether the file changed.
    pub async fn write(&mut self) -> Result<bool, UpdateError> {
        let rendered = self.file.template.render(&self.client).await.map_err(UpdateError::Render)?;
        self.secrets = rendered.secret_ids();
        let (path, options) = (self.file.path.clone(), self.file.options);
        let written = spawn_blocking(move || file::replace(&path, &rendered.content, options)).await;
        let is_changed = written.unwrap_or_else(|error| Err(error.into())).map_err(UpdateError::Apply)?;
        self.is_command_due |= is_changed;
        Ok(is_changed)
    }

    /// Updates the file now, and again whenever one of its secrets changes.
    pub async fn run(mut self, mut report: impl FnMut(Event)) -> Infallible {
        let mut followed = BTreeSet::new();
        let mut changes = Changes::new(&self.client, BTreeSet::new(), Vec::new());
        let mut last_failure = None;
        loop {
            let result = match self.write().await {
                Ok(is_changed) => {
                    report(Event::Rendered { is_changed });
                    self.run_command().await.map_err(UpdateError::Apply)
                }
                Err(error) => Err(error),
            };
            if followed != self.secrets {
                followed.clone_from(&self.secrets);
                changes = Changes::new(&self.client, followed.clone(), Vec::new());
            }
            let previous = std::mem::replace(&mut last_failure, result.as_ref().err().map(UpdateError::summary));
            if let Err(error) = result {
                changes.retry();
                if last_failure != previous {
                    report(Event::Failed(error));
                }
            }
            changes.wait().await;
        }
    }

    async fn run_command(&mut self) -> anyhow::Result<()> {
        if let Some(command) = self.file.command.as_ref().filter(|_| self.is_command_due) {
            let status = Command::new("/bin/sh").arg("-c").arg(command).kill_on_drop(true).status();
            let status = timeout(COMMAND_TIMEOUT, status).await.context("the on-change command timed out")?;
            let status = status.context("cannot start the on-change command")?;
            ensure!(status.success(), "the on-change command failed ({status})");
            self.is_command_due = false;
        }
        Ok(())
    }
}
