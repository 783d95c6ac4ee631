//! `conclave secret rotate`, `conclave secret rotation` and `conclave secret cancel-rotate`.

mod report;
mod wait;

use std::time::Duration;

use clap::Args;
use client::{Client, ErrorCode, RotateSecret, RotatedSecret, RotationDescription};
use serde_json::{Value, json};
use types::limits::RETIRE_AFTER_SECONDS;
use types::shell::quoted;

use self::report::{report_json, show};
use self::wait::{Job, Outcome, WaitArgs};
use crate::error::{from_new_operation, node_too_old, with_hint};
use crate::output::Output;
use crate::output::progress::report_progress;
use crate::period;
use crate::values::parse_duration;

const RETIRE: &str = "retire a credential";

/// Rotator and schedule options.
#[derive(Debug, Args)]
pub struct RotationArgs {
    /// Rotator to use, by name or ARN [default: the secret's current rotator].
    #[arg(long = "rotator", value_name = "ROTATOR")]
    pub(crate) rotation_lambda_arn: Option<String>,
    /// Rotation interval in days, 1 to 1000.
    #[arg(long, value_name = "DAYS", conflicts_with = "schedule_expression")]
    pub(crate) automatically_after_days: Option<i64>,
    /// Rotation schedule, as `rate(...)` or `cron(...)`.
    #[arg(long, value_name = "EXPRESSION")]
    pub(crate) schedule_expression: Option<String>,
    /// Length of the rotation window in hours, such as `3h`.
    #[arg(long, value_name = "HOURS")]
    pub(crate) duration: Option<String>,
    /// Longest time for which this and later rotations keep the previous credential valid, 10s to 30d. It is retired
    /// sooner once all consumers have moved [default: 24h, or until the next rotation with alternating users].
    #[arg(long, value_name = "DURATION", value_parser = parse_retire_after)]
    pub(crate) retire_after: Option<Duration>,
    /// Save the configuration and test the connection, but do not rotate until the next rotation window.
    #[arg(long)]
    pub(crate) no_rotate_immediately: bool,
    /// ID of the version that the rotation creates [default: a random UUID].
    #[arg(long, value_name = "TOKEN")]
    pub(crate) client_request_token: Option<String>,
    #[command(flatten)]
    wait: WaitArgs,
}

/// Actions on a rotation. If none is given, the command shows its status.
#[derive(Debug, Args)]
pub struct ProgressArgs {
    /// Retry a waiting or failed rotation now.
    #[arg(long, group = "action")]
    pub(crate) retry: bool,
    /// Cancel the rotation and disable future rotations. The version created by the canceled rotation is kept.
    #[arg(long, group = "action", conflicts_with = "wait")]
    pub(crate) cancel: bool,
    /// Roll back an unfinished rotation: restore the AWSCURRENT value and discard the rotation's changes.
    #[arg(long, group = "action")]
    pub(crate) rollback: bool,
    /// Test the connection with the current value, and record the result as the rotation status.
    #[arg(long, group = "action")]
    pub(crate) dry_run: bool,
    /// Revoke the credential that the last rotation left valid, even if consumers still hold it.
    #[arg(long, group = "action")]
    pub(crate) retire_now: bool,
    #[command(flatten)]
    wait: WaitArgs,
}

fn parse_retire_after(text: &str) -> anyhow::Result<Duration> {
    let limit = parse_duration(text)?;
    let is_allowed = i64::try_from(limit.as_secs()).is_ok_and(|seconds| RETIRE_AFTER_SECONDS.contains(&seconds));
    anyhow::ensure!(is_allowed, "expected a duration from 10s to 30d");
    Ok(limit)
}

/// Expands the name of a rotator in the secret's account and region to its ARN.
async fn rotator_arn(client: &Client, secret_id: &str, rotator: String) -> anyhow::Result<String> {
    if rotator.is_empty() || rotator.contains(':') {
        return Ok(rotator);
    }
    let secret_arn = client.describe_secret(secret_id).await?.arn;
    let location: Vec<&str> = secret_arn.split(':').skip(3).take(2).collect();
    Ok(format!("arn:aws:lambda:{}:function:{rotator}", location.join(":")))
}

pub(crate) async fn rotate(
    client: &Client,
    secret_id: String,
    args: RotationArgs,
    output: Output,
) -> anyhow::Result<()> {
    let mut request = RotateSecret::new(secret_id.as_str());
    if let Some(token) = args.client_request_token {
        request = request.client_request_token(token);
    }
    let rotator = match args.rotation_lambda_arn {
        Some(rotator) => Some(rotator_arn(client, &secret_id, rotator).await?),
        None => None,
    };
    if let Some(rotator) = &rotator {
        request = request.rotation_lambda_arn(rotator);
    }
    if let Some(days) = args.automatically_after_days {
        request = request.automatically_after_days(days);
    }
    if let Some(expression) = args.schedule_expression {
        request = request.schedule_expression(expression);
    }
    if let Some(duration) = args.duration {
        request = request.duration(duration);
    }
    if args.no_rotate_immediately {
        request = request.not_immediately();
    }
    if let Some(limit) = args.retire_after {
        // An older node would start the rotation, and ignore the limit.
        period::cluster_time(client).await?.ok_or_else(|| node_too_old(RETIRE))?;
        request = request.retire_after(limit);
    }
    let mut started = client.rotate_secret(request.clone()).await;
    // After a corrected value was stored, the failed rotation has to be rolled back first.
    let is_rejected = started.as_ref().is_err_and(|error| error.code() == Some(ErrorCode::InvalidRequest));
    if args.wait.wait && is_rejected && is_rolling_back(client, &secret_id).await {
        report_progress(output, "waiting for the rollback of the previous rotation");
        let (_, rolled_back) = wait::follow(client, &secret_id, None, args.wait.timeout(), output).await?;
        rolled_back?;
        started = client.rotate_secret(request).await;
    }
    let started = match started {
        Ok(started) => started,
        Err(error) => {
            return Err(match rejection_hint(client, &secret_id, rotator, &error).await {
                Some(hint) => with_hint(error.into(), hint),
                None => error.into(),
            });
        }
    };
    if args.retire_after.is_some() {
        ensure_retire_after_is_stored(client, &secret_id).await?;
    }
    if !args.wait.wait {
        return print(&started, output);
    }
    let job = started.version_id.map(|version_id| Job { version_id, task: "rotation".to_owned() });
    print_outcome(wait::follow(client, &secret_id, job, args.wait.timeout(), output).await?, output)
}

/// Detects that a failover has taken the request to an older node.
async fn ensure_retire_after_is_stored(client: &Client, secret_id: &str) -> anyhow::Result<()> {
    match client.describe_rotation(secret_id).await {
        Ok(report) if report.retire_after.is_none() => {
            anyhow::bail!("the request has succeeded, but a node that is older than 0.8.0 has ignored --retire-after")
        }
        Ok(_) => Ok(()),
        // Starting a rotation does not require permission to describe it.
        Err(error) if error.code() == Some(ErrorCode::AccessDenied) => Ok(()),
        Err(error) => {
            Err(anyhow::Error::from(error).context("the request has succeeded, but --retire-after is unconfirmed"))
        }
    }
}

async fn is_rolling_back(client: &Client, secret_id: &str) -> bool {
    let progress = client.describe_rotation(secret_id).await.ok().and_then(|report| report.progress);
    progress.is_some_and(|progress| progress.task == "rollback")
}

/// Explains a rejected RotateSecret request, whose AWS message speaks of Lambda functions. The error codes are
/// ambiguous, so the cause is looked up.
async fn rejection_hint(
    client: &Client,
    secret_id: &str,
    rotator: Option<String>,
    error: &client::Error,
) -> Option<String> {
    let code = error.code().filter(|code| matches!(code, ErrorCode::InvalidRequest | ErrorCode::AccessDenied))?;
    if error.reason().is_some() {
        return None;
    }
    let report = client.describe_rotation(secret_id).await.ok()?;
    let rotator = rotator.filter(|arn| !arn.is_empty()).or(report.lambda_arn);
    match (code, rotator) {
        (ErrorCode::InvalidRequest, None) => Some(
            "the secret has no rotator yet: choose one with --rotator NAME; `conclave rotator list` lists them"
                .to_owned(),
        ),
        (ErrorCode::InvalidRequest, Some(_)) => report.pending_version_id.map(|_| {
            let name = quoted(secret_id);
            format!(
                "`conclave secret rotation {name}` shows the unfinished rotation. Run that command with --wait to wait \
                 for it, --retry to retry it now, or --cancel to give it up, as you must before you change the rotator"
            )
        }),
        (_, rotator) => {
            let arn = rotator?;
            let rotators = client.rotators(None).await.ok()?;
            let name = arn.rsplit(':').next()?;
            let is_missing = rotators.iter().all(|rotator| rotator.arn != arn);
            is_missing.then(|| format!("the rotator {name} does not exist; `conclave rotator list` lists the rotators"))
        }
    }
}

/// JSON output has the rotation's status even if the job failed.
fn print_outcome((report, result): Outcome, output: Output) -> anyhow::Result<()> {
    output.print(&report_json(&report), |out| result.iter().try_for_each(|sentence| writeln!(out, "{sentence}")))?;
    result.map(drop)
}

pub(crate) async fn cancel(client: &Client, secret_id: String, output: Output) -> anyhow::Result<()> {
    print(&client.cancel_rotate_secret(secret_id).await?, output)
}

/// Starts a connection test, as the console's "Test connection" button does.
async fn start_test(client: &Client, secret_id: &str) -> anyhow::Result<()> {
    // Without these checks, the request would re-enable rotation or resume an unfinished rotation.
    let report = client.describe_rotation(secret_id).await?;
    let name = quoted(secret_id);
    let (cause, remedy) = if report.enabled != Some(true) {
        ("rotation is disabled", format!("enable it with `conclave secret rotate {name} --rotator ROTATOR`"))
    } else if report.pending_version_id.is_some() {
        ("a rotation is unfinished", format!("run `conclave secret rotation {name}` with --retry or --rollback"))
    } else {
        client.rotate_secret(RotateSecret::new(secret_id).not_immediately()).await?;
        return Ok(());
    };
    let rotator = report.lambda_arn.as_deref().and_then(|arn| arn.split_once(":function:"));
    let rotator = quoted(rotator.map_or("ROTATOR", |(_, rotator)| rotator));
    let hint = format!("{remedy}, or test without updating the status: `conclave rotator test {rotator} {name}`");
    Err(with_hint(anyhow::anyhow!("cannot start a dry run for {secret_id}: {cause}"), hint))
}

/// Retries, cancels, rolls back or tests a rotation, retires the previous credential, or shows the status.
pub(crate) async fn progress(
    client: &Client,
    secret_id: String,
    args: ProgressArgs,
    output: Output,
) -> anyhow::Result<()> {
    if args.cancel {
        return cancel(client, secret_id, output).await;
    }
    if args.retire_now {
        let retiring = client.retire_credential(secret_id.as_str()).await;
        let version_id = retiring.map_err(|error| from_new_operation(error, RETIRE))?;
        if args.wait.wait {
            let outcome = wait::follow_retirement(client, &secret_id, &version_id, args.wait.timeout(), output).await?;
            return print_outcome(outcome, output);
        }
    } else if args.dry_run {
        start_test(client, &secret_id).await?;
    } else if args.retry {
        client.retry_rotation(secret_id.as_str()).await?;
    } else if args.rollback {
        client.roll_back_rotation(secret_id.as_str()).await?;
    }
    if args.wait.wait {
        return print_outcome(wait::follow(client, &secret_id, None, args.wait.timeout(), output).await?, output);
    }
    let report = client.describe_rotation(secret_id).await?;
    output.print(&report_json(&report), |out| show(out, &report))
}

fn print(rotated: &RotatedSecret, output: Output) -> anyhow::Result<()> {
    let mut json = json!({ "ARN": rotated.arn, "Name": rotated.name });
    if let Some(version) = &rotated.version_id {
        json["VersionId"] = json!(version);
    }
    output.print(&json, |out| writeln!(out, "{}", rotated.version_id.as_ref().unwrap_or(&rotated.arn)))
}

/// Converts rotation rules to JSON, omitting unset fields.
pub(crate) fn rules_json(rotation: &RotationDescription) -> Option<Value> {
    let rules = rotation.rules.as_ref()?;
    let days = rules.automatically_after_days.map(|days| ("AutomaticallyAfterDays", json!(days)));
    let duration = rules.duration.as_ref().map(|duration| ("Duration", json!(duration)));
    let expression = rules.schedule_expression.as_ref().map(|expression| ("ScheduleExpression", json!(expression)));
    let members = [days, duration, expression].into_iter().flatten();
    Some(members.map(|(name, value)| (name.to_owned(), value)).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retirement_limit_is_bounded() {
        let accepted = ["9s", "10s", "30d", "31d", "10"].map(|text| parse_retire_after(text).is_ok());
        assert_eq!(accepted, [false, true, true, false, false]);
    }
}
