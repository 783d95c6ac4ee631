//! `conclave cluster resume`: resumes the work that is paused after a restore, and repairs outdated passwords.

use std::collections::BTreeSet;
use std::io::{self, Write};

use client::{Client, ClusterHold, RotationTrial};
use serde_json::{Value, json};
use types::Timestamp;
use types::format::counted;

use crate::commands::connect;
use crate::connection::Connection;
use crate::output::Output;
use crate::output::format::format_timestamp;
use crate::prompt;

pub(super) const DRILL_NOTICE: &str =
    "this cluster is a restore drill: backups, audit sinks, notifications and rotation are disabled";
/// Maximum number of secrets to rotate per request.
const ROTATION_BATCH_SIZE: usize = 100;

const REPAIR_STEPS: &str = "\
For each of them, starting with master secrets:
  1. Check that the nodes can reach the database. `conclave secret rotation ARN` shows why the rotation failed.
  2. As a database administrator, set the user's password to the one in `conclave secret get ARN`. If you know the
     password that works, store it with `conclave secret put ARN` instead.
  3. Run `conclave cluster resume` again";

/// Confirms due deletions, releases the restored cluster's hold and repairs outdated passwords.
///
/// # Errors
/// Fails if a password still does not work. Running the command again repeats the repair.
pub(crate) async fn run(yes: bool, connection: &Connection, output: Output) -> anyhow::Result<()> {
    let client = connect(connection)?;
    let hold = client.cluster_hold().await?;
    if let Some(question) = deletion_prompt(&hold).filter(|_| hold.held && !yes) {
        prompt::confirm(&question, "resume")?;
    }
    let is_drill = client.cluster_health().await?.drill;
    let trial = if hold.epoch > 1 { client.try_rotations().await? } else { RotationTrial::default() };
    if !hold.held && trial.failures.is_empty() {
        return output.print(&json!({ "held": false, "epoch": hold.epoch, "drill": is_drill }), |out| {
            let running = if is_drill { DRILL_NOTICE } else { "rotations and deletions are running normally" };
            writeln!(out, "the cluster is not on hold: {running}")
        });
    }
    resume(&client, hold.epoch, &trial).await?;
    let unrepaired = unrepaired(&client, &trial).await?;
    let report = Report { hold, trial, unrepaired, is_drill };
    output.print(&report.json(), |out| report.write(out))?;
    let failed: Vec<_> = report.unrepaired.iter().map(|(secret, why)| format!("  {secret}: {why}\n")).collect();
    anyhow::ensure!(
        failed.is_empty(),
        "the cluster has resumed, but these secrets still cannot log in:\n{}{REPAIR_STEPS}",
        failed.concat()
    );
    Ok(())
}

/// Returns the secrets that failed in `before` and still fail. Others may fail briefly while they rotate on schedule.
async fn unrepaired(client: &Client, before: &RotationTrial) -> anyhow::Result<Vec<(String, String)>> {
    let outdated: BTreeSet<_> = before.failures.iter().map(|(secret, _)| secret).collect();
    let mut failures = if outdated.is_empty() { Vec::new() } else { client.try_rotations().await?.failures };
    failures.retain(|(secret, _)| outdated.contains(secret));
    Ok(failures)
}

async fn resume(client: &Client, epoch: u64, trial: &RotationTrial) -> anyhow::Result<()> {
    let failed: Vec<String> = trial.failures.iter().map(|(secret, _)| secret.clone()).collect();
    client.resume_cluster(epoch, failed.iter().take(ROTATION_BATCH_SIZE).cloned().collect()).await?;
    for more in failed.chunks(ROTATION_BATCH_SIZE).skip(1) {
        client.resume_cluster(epoch, more.to_vec()).await?;
    }
    Ok(())
}

/// Returns the confirmation prompt, if anything would be permanently deleted.
fn deletion_prompt(hold: &ClusterHold) -> Option<String> {
    let mut text = String::new();
    for deletion in &hold.due {
        let due = format_timestamp(Timestamp::from_millis(deletion.due_ms));
        text += &format!("  {} {}, due {due}\n", deletion.kind, deletion.name);
    }
    let shown = u64::try_from(hold.due.len()).unwrap_or(u64::MAX);
    if hold.due_count > shown {
        text += &format!("  and {} more\n", hold.due_count - shown);
    }
    let ask = "If you still need a secret, restore it first with `conclave secret restore NAME`.";
    (hold.due_count > 0).then(|| format!("The following will be permanently deleted within minutes:\n{text}{ask}"))
}

pub(crate) fn format_minute(ms: u64) -> String {
    let moment = i64::try_from(ms).ok().and_then(|ms| jiff::Timestamp::from_millisecond(ms).ok());
    moment.map_or_else(|| "-".to_owned(), |moment| moment.strftime("%Y-%m-%dT%H:%MZ").to_string())
}

struct Report {
    hold: ClusterHold,
    trial: RotationTrial,
    /// The ARN and error of each secret that still cannot log in.
    unrepaired: Vec<(String, String)>,
    is_drill: bool,
}

impl Report {
    fn json(&self) -> Value {
        let list = |failures: &[(String, String)]| -> Value {
            failures.iter().map(|(secret, why)| json!({ "secret": secret, "why": why })).collect()
        };
        json!({
            "held": false,
            "epoch": self.hold.epoch,
            "drill": self.is_drill,
            "deletions": self.hold.due_count,
            "tried": self.trial.tried,
            "rotated_anew": list(&self.trial.failures),
            "unrepaired": list(&self.unrepaired),
        })
    }

    fn write(&self, out: &mut dyn Write) -> io::Result<()> {
        let Self { hold, trial, unrepaired, is_drill } = self;
        let (deletions, secrets) = (counted(hold.due_count, "deletion"), counted(hold.rotating, "secret"));
        if *is_drill {
            writeln!(out, "resumed: {deletions} due")?;
            return writeln!(out, "{DRILL_NOTICE}");
        }
        writeln!(out, "resumed: backups and deliveries, {deletions} due, {secrets} with a rotation schedule")?;
        let accepted = trial.tried.saturating_sub(u64::try_from(trial.failures.len()).unwrap_or(u64::MAX));
        writeln!(out, "the databases accepted {accepted} of {}", counted(trial.tried, "secret"))?;
        let mut repaired = trial.failures.iter().filter(|(secret, _)| unrepaired.iter().all(|(it, _)| it != secret));
        repaired.try_for_each(|(secret, _)| writeln!(out, "rotated {secret}: its new password works"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formats_time_to_the_minute() {
        assert_eq!(format_minute(1_798_077_600_000), "2026-12-24T02:00Z");
        assert_eq!(format_minute(u64::MAX), "-");
    }
}
