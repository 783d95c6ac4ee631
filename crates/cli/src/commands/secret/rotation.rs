//! `conclave secret rotate`, `conclave secret rotation` and `conclave secret cancel-rotate`.

use std::io::{self, Write};

use clap::Args;
use client::{Client, RotateSecret, RotatedSecret, RotationDescription, RotationProgress, RotationReport};
use serde_json::{Value, json};

use crate::output::Output;
use crate::output::format::date;

/// Rotator and schedule options.
#[derive(Debug, Args)]
pub(crate) struct RotationArgs {
    /// Rotator to use, by name or ARN [default: the secret's current rotator].
    #[arg(long = "rotator", visible_alias = "rotation-lambda-arn", value_name = "ROTATOR")]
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
    /// Save the configuration, but do not rotate until the next rotation window.
    #[arg(long)]
    pub(crate) no_rotate_immediately: bool,
    /// ID of the version that the rotation creates [default: a random UUID].
    #[arg(long, value_name = "TOKEN")]
    pub(crate) client_request_token: Option<String>,
}

/// Actions on a rotation. If none is given, the command shows its status.
#[derive(Debug, Args)]
#[group(multiple = false)]
pub(crate) struct ProgressArgs {
    /// Retry a waiting or failed rotation now.
    #[arg(long)]
    pub(crate) retry: bool,
    /// Cancel the rotation and disable future rotations. The version created by the canceled rotation is kept.
    #[arg(long)]
    pub(crate) cancel: bool,
    /// Roll back an unfinished rotation: restore the AWSCURRENT value and discard the rotation's changes.
    #[arg(long)]
    pub(crate) rollback: bool,
    /// Test the current value with the rotator, without rotating.
    #[arg(long)]
    pub(crate) dry_run: bool,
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
    if let Some(rotator) = args.rotation_lambda_arn {
        request = request.rotation_lambda_arn(rotator_arn(client, &secret_id, rotator).await?);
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
    print(&client.rotate_secret(request).await?, output)
}

pub(crate) async fn cancel(client: &Client, secret_id: String, output: Output) -> anyhow::Result<()> {
    print(&client.cancel_rotate_secret(secret_id).await?, output)
}

const DRY_RUN_REFUSED: &str = "rotation is disabled or unfinished for this secret, and a dry run would restart it; use `conclave rotator \
     test` to test the value without side effects";

/// Retries, cancels, rolls back or tests a rotation, or shows its status.
pub(crate) async fn progress(
    client: &Client,
    secret_id: String,
    args: ProgressArgs,
    output: Output,
) -> anyhow::Result<()> {
    if args.cancel {
        return cancel(client, secret_id, output).await;
    }
    if args.dry_run {
        // Without this check, the request would re-enable rotation or resume an unfinished rotation.
        let report = client.describe_rotation(secret_id.as_str()).await?;
        let is_at_rest = report.enabled == Some(true) && report.pending_version_id.is_none();
        anyhow::ensure!(is_at_rest, "{}", DRY_RUN_REFUSED);
        client.rotate_secret(RotateSecret::new(secret_id.as_str()).not_immediately()).await?;
    } else if args.retry {
        client.retry_rotation(secret_id.as_str()).await?;
    } else if args.rollback {
        client.roll_back_rotation(secret_id.as_str()).await?;
    }
    let report = client.describe_rotation(secret_id).await?;
    output.print(&report_json(&report), |out| show(out, &report))
}

fn report_json(report: &RotationReport) -> Value {
    let progress = report.progress.as_ref().map(|progress| {
        let done = progress.done.iter().map(|done| json!({ "step": done.step, "at": date(done.at) }));
        let failure = progress.last_failure.as_ref();
        json!({
            "version_id": progress.version_id,
            "task": progress.task,
            "began": date(progress.began),
            "until": progress.until.map(date),
            "step": progress.step,
            "failures": progress.failures,
            "retry_at": progress.retry_at.map(date),
            "done": done.collect::<Vec<_>>(),
            "last_failure": failure.map(|it| json!({ "step": it.step, "at": date(it.at), "reason": it.reason })),
            "ended": progress.ended.as_ref().map(|(at, _)| date(*at)),
            "result": progress.ended.as_ref().map(|(_, result)| result),
        })
    });
    json!({
        "arn": report.arn,
        "name": report.name,
        "enabled": report.enabled,
        "lambda_arn": report.lambda_arn,
        "last_rotated_date": report.last_rotated_date.map(date),
        "next_rotation_date": report.next_rotation_date.map(date),
        "pending_version_id": report.pending_version_id,
        "progress": progress,
    })
}

fn show(out: &mut dyn Write, report: &RotationReport) -> io::Result<()> {
    let Some(enabled) = report.enabled else {
        return writeln!(out, "{} was never configured for rotation", report.name);
    };
    let function = report.lambda_arn.as_deref().unwrap_or("-");
    writeln!(out, "{}: {} by {function}", report.name, if enabled { "rotated" } else { "no longer rotated" })?;
    if let Some(next) = report.next_rotation_date {
        writeln!(out, "next rotation by {}", date(next))?;
    }
    let Some(progress) = &report.progress else { return Ok(()) };
    writeln!(out, "{} of version {}, started {}", progress.task, progress.version_id, date(progress.began))?;
    for done in &progress.done {
        writeln!(out, "  {:<13} done {}", done.step, date(done.at))?;
    }
    write_state(out, report, progress)
}

/// Prints a rotation's current state and, if it is stuck, how to proceed.
fn write_state(out: &mut dyn Write, report: &RotationReport, progress: &RotationProgress) -> io::Result<()> {
    if let Some(failure) = &progress.last_failure {
        writeln!(out, "  {:<13} failed {}: {}", failure.step, date(failure.at), failure.reason)?;
    }
    match (&progress.ended, progress.retry_at) {
        (None, Some(at)) => writeln!(
            out,
            "{} has failed {} times; next attempt at {}, or use --retry to retry now",
            progress.step,
            progress.failures,
            date(at)
        ),
        (None, None) => writeln!(out, "{} is in progress", progress.step),
        (Some((at, result)), _) => {
            writeln!(out, "{result} {}", date(*at))?;
            let Some(version) = &report.pending_version_id else { return Ok(()) };
            let by_itself = report.next_rotation_date.map_or("", |_| "it will be retried in the next window; ");
            writeln!(
                out,
                "version {version} is still labeled AWSPENDING: {by_itself}use --retry to retry now or --rollback \
                 to discard it"
            )
        }
    }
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
