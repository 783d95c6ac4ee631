//! `--wait`: follows a rotation, connection test, rollback or retirement to its outcome.

use std::ops::ControlFlow::{self, Break, Continue};
use std::time::Duration;

use anyhow::anyhow;
use clap::Args;
use client::{Client, RotationProgress, RotationReport};
use tokio::time::{Instant, sleep, timeout};
use types::shell::quoted;

use super::report::cause;
use crate::error::with_hint;
use crate::output::Output;
use crate::output::progress::report_progress;

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// How long a status must last before it is printed.
const QUIET_PERIOD: Duration = Duration::from_secs(2);

/// Options for waiting.
#[derive(Debug, Args)]
pub(crate) struct WaitArgs {
    /// Wait for the outcome and print it. Exits 1 if a step fails or the wait times out.
    #[arg(long)]
    pub(super) wait: bool,
    /// Maximum time to wait, in seconds.
    #[arg(long, value_name = "SECONDS", default_value_t = 120, requires = "wait")]
    #[arg(value_parser = clap::value_parser!(u64).range(1..=86_400))]
    wait_timeout: u64,
}

impl WaitArgs {
    pub(super) const fn timeout(&self) -> Duration {
        Duration::from_secs(self.wait_timeout)
    }
}

/// The rotation, test or rollback that a command waits for.
#[derive(Clone, Debug)]
pub(super) struct Job {
    pub(super) version_id: String,
    /// As in [`RotationProgress::task`].
    pub(super) task: String,
}

/// The latest report, and either a sentence that describes the success or the error.
pub(super) type Outcome = (RotationReport, anyhow::Result<String>);

/// Polls until `job` has finished or has failed a step. If `job` is `None`, follows the secret's latest job.
///
/// # Errors
/// Fails if the cluster rejects the request, or if no outcome is known within `limit`.
pub(super) async fn follow(
    client: &Client,
    secret_id: &str,
    mut job: Option<Job>,
    limit: Duration,
    output: Output,
) -> anyhow::Result<Outcome> {
    let check = |report: &RotationReport| {
        let Some(progress) = &report.progress else {
            return Break(Err(anyhow!("{secret_id} has no rotation or connection test to wait for")));
        };
        let job =
            job.get_or_insert_with(|| Job { version_id: progress.version_id.clone(), task: progress.task.clone() });
        result(report, progress, job).map_or_else(|| Continue(describe_step(&progress.step)), Break)
    };
    poll(client, secret_id, limit, "--wait", output, check).await
}

/// Like [`follow`], for the retirement of the credential in a version.
pub(super) async fn follow_retirement(
    client: &Client,
    secret_id: &str,
    version_id: &str,
    limit: Duration,
    output: Output,
) -> anyhow::Result<Outcome> {
    let check = |report: &RotationReport| {
        retirement_result(report, version_id).map_or_else(|| Continue(describe_step("retireSecret")), Break)
    };
    poll(client, secret_id, limit, "--retire-now --wait", output, check).await
}

/// Polls until `check` breaks with a result. Until then, it returns what the command is waiting for.
async fn poll(
    client: &Client,
    secret_id: &str,
    limit: Duration,
    wait_options: &str,
    output: Output,
    mut check: impl FnMut(&RotationReport) -> ControlFlow<anyhow::Result<String>, String>,
) -> anyhow::Result<Outcome> {
    let mut status = "the cluster has not responded".to_owned();
    let polling = async {
        let mut report_at = None;
        loop {
            let latest = match client.describe_rotation(secret_id).await {
                Ok(report) => match check(&report) {
                    Break(result) => return Ok((report, result)),
                    Continue(latest) => latest,
                },
                Err(error @ client::Error::Refused(_)) => return Err(error.into()),
                // The next leader resumes the job.
                Err(error) => error.to_string(),
            };
            if latest != status {
                status = latest;
                report_at = Some(Instant::now() + QUIET_PERIOD);
            } else if report_at.take_if(|due| *due <= Instant::now()).is_some() {
                report_progress(output, &format!("waiting: {status}"));
            }
            sleep(POLL_INTERVAL).await;
        }
    };
    let outcome = timeout(limit, Box::pin(polling)).await;
    outcome.unwrap_or_else(|_| {
        let error = anyhow!("stopped waiting after {} seconds: {status}", limit.as_secs());
        let command = format!("conclave secret rotation {} {wait_options}", quoted(secret_id));
        let hint = format!("nothing was canceled; `{command}` waits again");
        Err(with_hint(error, hint))
    })
}

fn describe_step(step: &str) -> String {
    let reason = match step {
        "setSecret" => {
            ". After a leader change or an unfinished rotation, it first waits up to 10 seconds, so that a late \
             statement cannot overwrite the password"
        }
        _ => "",
    };
    format!("{step} is still in progress{reason}")
}

/// Returns the result of `job`, or `None` while it is running.
fn result(report: &RotationReport, progress: &RotationProgress, job: &Job) -> Option<anyhow::Result<String>> {
    let name = &report.name;
    let version = &job.version_id;
    let command = format!("conclave secret rotation {}", quoted(name));
    let what = format!("the {} of {name}", if job.task == "test" { "connection test" } else { &job.task });
    let failed = |message: String, hint: String| Some(Err(with_hint(anyhow!(message), hint)));
    if (&progress.version_id, &progress.task) != (version, &job.task) {
        let message = format!("the outcome of {what} is unknown, because a later {} replaced it", progress.task);
        return failed(message, format!("`{command}` shows the current status"));
    }
    let reason = progress.last_failure.as_ref().map(|failure| cause(failure, progress.rotator_message.as_deref()));
    let reason = reason.as_deref().unwrap_or("no cause was recorded");
    match (progress.ended.as_ref().map(|(_, result)| result.as_str()), job.task.as_str()) {
        (None, _) if progress.retry_at.is_none() => None,
        (Some("succeeded"), "test") => Some(Ok(format!("{name}: the connection test succeeded"))),
        (Some("succeeded"), _) => Some(Ok(format!("{name}: rotated to version {version}"))),
        (Some("rolled back"), _) => Some(Ok(format!("{name}: rolled back to its current value"))),
        (Some("failed"), "test") => {
            failed(format!("{what} failed: {reason}"), format!("fix the cause, then run `{command} --dry-run --wait`"))
        }
        (None | Some("failed"), task) => {
            let resume = match task {
                "rollback" if progress.ended.is_some() => format!("{command} --rollback"),
                _ if report.pending_version_id.is_none() && progress.ended.is_some() => {
                    format!("conclave secret rotate {}", quoted(name))
                }
                _ => format!("{command} --retry"),
            };
            let hint = format!(
                "fix the cause, then run `{resume} --wait`; if the secret's value is wrong, correct it with \
                 `conclave secret set {name} KEY --force`, then run `conclave secret rotate {name} --wait` instead",
                name = quoted(name)
            );
            failed(format!("{what} failed at {}: {reason}", progress.step), hint)
        }
        (Some(other), _) => failed(format!("{what} was {other}"), format!("`{command}` shows the current status")),
    }
}

/// Returns the result of retiring the credential in a version, or `None` while that is in progress.
fn retirement_result(report: &RotationReport, version_id: &str) -> Option<anyhow::Result<String>> {
    let name = &report.name;
    let command = format!("conclave secret rotation {}", quoted(name));
    let Some(retirement) = report.retirement.as_ref().filter(|retirement| retirement.version_id == version_id) else {
        let error = anyhow!("the outcome of the retirement is unknown, because the versions of {name} have changed");
        return Some(Err(with_hint(error, format!("`{command}` shows the current status"))));
    };
    if retirement.retired_at.is_some() {
        return Some(Ok(format!("{name}: the credential of version {version_id} is retired")));
    }
    let reason = cause(retirement.last_failure.as_ref()?, retirement.rotator_message.as_deref());
    let error = anyhow!("the retirement failed, so the previous credential of {name} may still be valid: {reason}");
    Some(Err(with_hint(error, format!("fix the cause, then run `{command} --retire-now --wait`"))))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_delayed_step_explains_the_delay() {
        assert!(describe_step("setSecret").contains("late statement"));
        assert_eq!(describe_step("testSecret"), "testSecret is still in progress");
    }
}
