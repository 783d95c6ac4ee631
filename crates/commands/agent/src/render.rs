//! Keeps the configured files up to date, and reports their problems in the status and the log.

use std::path::PathBuf;

use anyhow::ensure;
use client::Client;
use inject::Template;
use inject::file::FileOptions;
use inject::follow::{self, Event};
use inject::group::{FileGroup, RenderedFile, Stage};
use tasks::Spawner;
use tokio::signal::unix::{Signal, SignalKind, signal};
use types::report::Usage;

use crate::config::FileConfig;
use crate::readiness::{Readiness, Step};

/// The configured files. The ID of a file is its index in the configuration.
#[derive(Debug)]
pub(crate) struct Files {
    groups: Vec<FileGroup>,
    paths: Vec<PathBuf>,
    hangup: Signal,
}

impl Files {
    /// Reads the templates and checks their syntax. From now on, SIGHUP does not terminate the process.
    pub(crate) fn load(files: &[FileConfig]) -> anyhow::Result<Self> {
        let load = |(id, file): (usize, &FileConfig)| {
            let template_path = file.template.clone();
            let path = file.path.clone();
            let template = Template::read(&template_path)?;
            let output = path.canonicalize().ok();
            let is_template =
                output.is_some() && files.iter().any(|other| other.template.canonicalize().ok() == output);
            ensure!(!is_template, "rendering would overwrite the template {}: choose another `path`", path.display());
            let options = FileOptions { mode: file.mode.unwrap_or(0o600), owner: file.owner, group: file.group };
            Ok(FileGroup::new(RenderedFile { id, template_path, template, path, options }, file.on_change.clone()))
        };
        let groups = files.iter().enumerate().map(load).collect::<anyhow::Result<Vec<_>>>();
        Ok(Self {
            groups: FileGroup::merge(groups.map_err(|error| Usage(format!("{error:#}")))?),
            paths: files.iter().map(|file| file.path.clone()).collect(),
            hangup: signal(SignalKind::hangup())?,
        })
    }

    /// Starts following the secrets. Adds a step for each file, which completes when the file is first up to date.
    pub(crate) fn spawn(self, client: Client, readiness: &mut Readiness, spawner: &Spawner) {
        let reporter = |(position, path)| {
            let step = readiness.file_step(format!("`[[file]]` {position} is not written yet"));
            Reporter { position, path, step, update_problem: None, template_problem: None }
        };
        let mut reporters: Vec<Reporter> = (1..).zip(self.paths).map(reporter).collect();
        let report = move |id: usize, event| reporters[id].report(event);
        spawner.spawn("file rendering", async move {
            match follow::follow(client, self.groups, self.hangup, report).await {}
        });
    }
}

/// Reports on one file. The status needs no token, so it identifies the file only by its position.
struct Reporter {
    position: usize,
    path: PathBuf,
    step: Step,
    update_problem: Option<String>,
    template_problem: Option<String>,
}

impl Reporter {
    fn report(&mut self, event: Event) {
        let position = self.position;
        let path = &self.path;
        let is_written = matches!(event, Event::Written(_));
        match event {
            Event::Written(written) => {
                if written.is_changed {
                    tracing::info!(?path, "wrote the file");
                }
            }
            Event::Delivered => self.update_problem = None,
            // Only the outermost message, the template's name and line, is logged. Its causes name secrets.
            Event::Failed(Stage::Render, error) => {
                let code = error.chain().find_map(|cause| cause.downcast_ref::<client::Error>()?.code());
                let code = code.map(client::ErrorCode::aws_name);
                self.update_problem =
                    Some(format!("cannot render `[[file]]` {position}: {}", code.unwrap_or("see the log")));
                tracing::warn!(code, "cannot render {error}; retrying. `conclave render --check` shows the cause");
            }
            Event::Failed(Stage::Write, error) => {
                self.update_problem = Some(format!("cannot write `[[file]]` {position}: {}", error.root_cause()));
                tracing::warn!("{error:#}; retrying");
            }
            Event::Failed(Stage::Reload, error) => {
                self.update_problem = Some(format!("`[[file]]` {position} has not been reloaded: {error}"));
                tracing::warn!(?path, "{error:#}; retrying");
            }
            Event::TemplateRead(Ok(())) => {
                self.template_problem = None;
                tracing::info!(?path, "read the template again");
            }
            Event::TemplateRead(Err(error)) => {
                self.template_problem =
                    Some(format!("cannot read the new template of `[[file]]` {position}: see the log"));
                tracing::warn!("{error:#}; the previous template stays in use");
            }
        }
        let problems = self.update_problem.iter().chain(&self.template_problem).cloned().collect();
        if is_written { self.step.complete(problems) } else { self.step.set_problems(problems) }
    }
}
