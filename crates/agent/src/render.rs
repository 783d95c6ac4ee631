//! Keeps the configured files up to date.

use anyhow::ensure;
use client::Client;
use inject::Template;
use inject::file::FileOptions;
use inject::follow::{Event, Follower, RenderedFile, UpdateError};
use types::report::Usage;

use crate::config::FileConfig;
use crate::readiness::Step;

/// Reads the templates and checks their syntax.
pub(crate) fn load(files: &[FileConfig]) -> Result<Vec<RenderedFile>, Usage> {
    let load = |file: &FileConfig| {
        let template = Template::parse(&file.template.to_string_lossy(), &files::read_text(&file.template)?)?;
        let output = file.path.canonicalize().ok();
        let is_template = output.is_some() && files.iter().any(|other| other.template.canonicalize().ok() == output);
        ensure!(!is_template, "rendering would overwrite the template {}", file.path.display());
        let options = FileOptions { mode: file.mode.unwrap_or(0o600), owner: file.owner, group: file.group };
        Ok(RenderedFile { template, path: file.path.clone(), options, command: file.on_change.clone() })
    };
    files.iter().map(load).collect::<anyhow::Result<_>>().map_err(|error| Usage(format!("{error:#}")))
}

/// `step` completes when the file is first up to date. `position` identifies the file in the status.
pub(crate) async fn follow(client: Client, file: RenderedFile, position: usize, step: Step) {
    let path = file.path.clone();
    let report = move |event: Event| match event {
        Event::Rendered { is_changed } => {
            step.complete(Vec::new());
            if is_changed {
                tracing::info!(?path, "wrote the file");
            }
        }
        // Only the outermost message, the template's name and line, is logged. Its causes name secrets.
        Event::Failed(UpdateError::Render(error)) => {
            let code = error.chain().find_map(|cause| cause.downcast_ref::<client::Error>()?.code());
            let code = code.map(client::ErrorCode::aws_name);
            let cause = code.unwrap_or("see the log");
            step.fail(format!("cannot render `[[file]]` {position}: {cause}"));
            tracing::warn!(code, "cannot render {error}; retrying. `conclave render --check` shows the cause");
        }
        Event::Failed(UpdateError::Apply(error)) => tracing::warn!(?path, "{error:#}; retrying"),
    };
    Follower::new(client, file).run(report).await;
}
