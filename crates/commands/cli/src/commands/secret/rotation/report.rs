//! The text and JSON forms of a secret's rotation status.

use std::io::{self, Write};

use client::{Retirement, RotationFailure, RotationProgress, RotationReport};
use serde_json::{Value, json};
use types::format::counted;
use types::shell::quoted;

use crate::output::format::date;
use crate::output::stdio;

pub(super) fn report_json(report: &RotationReport) -> Value {
    let progress = report.progress.as_ref().map(|progress| {
        let done = progress.done.iter().map(|done| json!({ "step": done.step, "at": date(done.at) }));
        json!({
            "version_id": progress.version_id,
            "task": progress.task,
            "began": date(progress.began),
            "until": progress.until.map(date),
            "step": progress.step,
            "failures": progress.failures,
            "retry_at": progress.retry_at.map(date),
            "done": done.collect::<Vec<_>>(),
            "last_failure": failure_json(progress.last_failure.as_ref(), progress.rotator_message.as_deref()),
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
        "status": report.statuses,
        "retire_after_seconds": report.retire_after.map(|limit| limit.as_secs()),
        "retirement": report.retirement.as_ref().map(retirement_json),
    })
}

pub(super) fn show(out: &mut dyn Write, report: &RotationReport) -> io::Result<()> {
    let Some(enabled) = report.enabled else {
        return writeln!(out, "{} was never configured for rotation", report.name);
    };
    let function = report.lambda_arn.as_deref().unwrap_or("-");
    writeln!(out, "{}: rotation is {}, with the rotator {function}", report.name, if enabled { "on" } else { "off" })?;
    if !report.statuses.is_empty() {
        writeln!(out, "status: {}", report.statuses.join(", "))?;
    }
    if let Some(last) = report.last_rotated_date {
        writeln!(out, "last rotated {}", date(last))?;
    }
    if let Some(next) = report.next_rotation_date {
        writeln!(out, "next rotation by {}", date(next))?;
    }
    if let Some(progress) = &report.progress {
        write_progress(out, report, progress)?;
    }
    if let Some(retirement) = &report.retirement {
        write_retirement(out, report, retirement)?;
    }
    Ok(())
}

fn write_progress(out: &mut dyn Write, report: &RotationReport, progress: &RotationProgress) -> io::Result<()> {
    writeln!(out, "{} of version {}, started {}", progress.task, progress.version_id, date(progress.began))?;
    for done in &progress.done {
        writeln!(out, "  {:<13} done {}", done.step, date(done.at))?;
    }
    write_state(out, report, progress)
}

/// Prints a rotation's current state and, if it is stuck, how to proceed.
fn write_state(out: &mut dyn Write, report: &RotationReport, progress: &RotationProgress) -> io::Result<()> {
    if let Some(failure) = &progress.last_failure {
        write_failure(out, failure, progress.rotator_message.as_deref())?;
    }
    match (&progress.ended, progress.retry_at) {
        (None, Some(at)) => writeln!(
            out,
            "{} has failed {}; next attempt at {}, or use --retry to retry now",
            progress.step,
            counted(progress.failures, "time"),
            date(at)
        ),
        (None, None) => writeln!(out, "{} is in progress", progress.step),
        (Some((at, result)), _) => {
            writeln!(out, "{result} {}", date(*at))?;
            if (progress.task.as_str(), result.as_str()) == ("test", "failed") {
                return writeln!(out, "fix the cause, then use --dry-run --wait to test again");
            }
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

fn write_retirement(out: &mut dyn Write, report: &RotationReport, retirement: &Retirement) -> io::Result<()> {
    let credential = format!("the previous credential (version {})", retirement.version_id);
    if let Some(at) = retirement.retired_at {
        let reason = match retirement.reason.as_deref() {
            Some("consumers") => ", because its consumers had moved",
            Some("deadline") => ", at its deadline",
            Some("requested") => ", on request",
            _ => "",
        };
        return writeln!(out, "{credential} was retired {}{reason}", date(at));
    }
    match retirement.deadline {
        Some(deadline) => {
            writeln!(out, "{credential} is valid until its consumers have moved, or until {}", date(deadline))?;
        }
        None => writeln!(out, "{credential} is valid until the next rotation")?,
    }
    if let Some(failure) = &retirement.last_failure {
        write_failure(out, failure, retirement.rotator_message.as_deref())?;
    }
    if let Some(at) = retirement.retry_at {
        writeln!(out, "next attempt at {}", date(at))?;
    }
    let name = quoted(&report.name);
    writeln!(out, "`conclave secret consumers {name}` shows who holds it; use --retire-now to revoke it now")
}

fn write_failure(out: &mut dyn Write, failure: &RotationFailure, rotator_message: Option<&str>) -> io::Result<()> {
    writeln!(out, "  {:<13} failed {}: {}", failure.step, date(failure.at), cause(failure, rotator_message))
}

/// Describes why a step failed, on one line.
pub(super) fn cause(failure: &RotationFailure, rotator_message: Option<&str>) -> String {
    match rotator_message {
        Some(message) => {
            format!("{}. The rotator says: {}", failure.reason.trim_end_matches('.'), stdio::escape(message))
        }
        None => failure.reason.clone(),
    }
}

fn failure_json(failure: Option<&RotationFailure>, rotator_message: Option<&str>) -> Option<Value> {
    let RotationFailure { step, at, reason } = failure?;
    Some(json!({ "step": step, "at": date(*at), "reason": reason, "rotator_message": rotator_message }))
}

fn retirement_json(retirement: &Retirement) -> Value {
    json!({
        "version_id": retirement.version_id,
        "deadline": retirement.deadline.map(date),
        "retired_at": retirement.retired_at.map(date),
        "last_failure": failure_json(retirement.last_failure.as_ref(), retirement.rotator_message.as_deref()),
        "retry_at": retirement.retry_at.map(date),
        "reason": retirement.reason,
    })
}

#[cfg(test)]
mod tests {
    use std::time::UNIX_EPOCH;

    use super::*;

    #[test]
    fn rotator_message_cannot_forge_a_line() {
        let failure = RotationFailure { step: String::new(), at: UNIX_EPOCH, reason: "It failed.".to_owned() };
        assert_eq!(cause(&failure, Some("quota\nhint: x")), r"It failed. The rotator says: quota\nhint: x");
    }
}
