//! `conclave cluster resume`: resumes rotations and deletions after a restore.

use std::io::{self, Write};

use client::{Client, ClusterHold, RotationTrial};
use serde_json::{Value, json};

use crate::commands::connect;
use crate::connection::Connection;
use crate::output::Output;
use crate::output::format::counted;
use crate::prompt;

pub(super) const DRILL_NOTICE: &str =
    "this cluster is a restore drill: backups, audit sinks, notifications and rotation are disabled";
/// Maximum number of secrets to rotate per request.
const ROTATION_BATCH_SIZE: usize = 100;

/// Lists due deletions, asks for confirmation and releases the restored cluster's hold.
pub(crate) async fn run(yes: bool, connection: &Connection, output: Output) -> anyhow::Result<()> {
    let client = connect(connection)?;
    let hold = client.cluster_hold().await?;
    if !hold.held {
        return output.print(&json!({ "held": false, "epoch": hold.epoch }), |out| {
            writeln!(out, "the cluster is not on hold: rotations and deletions are running normally")
        });
    }
    if let Some(question) = deletion_prompt(&hold).filter(|_| !yes) {
        prompt::confirm(&question, "resume")?;
    }
    let trial = client.try_rotations().await?;
    resume(&client, hold.epoch, &trial).await?;
    output.print(&report_json(&hold, &trial), |out| write(out, &hold, &trial))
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
        text += &format!("  {} {}, due {}\n", deletion.kind, deletion.name, format_minute(deletion.due_ms));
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

fn report_json(hold: &ClusterHold, trial: &RotationTrial) -> Value {
    let failures = trial.failures.iter().map(|(secret, why)| json!({ "secret": secret, "why": why }));
    json!({
        "held": false,
        "epoch": hold.epoch,
        "deletions": hold.due_count,
        "tried": trial.tried,
        "rotated_anew": failures.collect::<Vec<_>>(),
    })
}

fn write(out: &mut dyn Write, hold: &ClusterHold, trial: &RotationTrial) -> io::Result<()> {
    let (deletions, secrets) = (counted(hold.due_count, "deletion"), counted(hold.rotating, "secret"));
    writeln!(out, "resumed: {deletions} due, {secrets} with rotation enabled")?;
    let taken = trial.tried.saturating_sub(u64::try_from(trial.failures.len()).unwrap_or(u64::MAX));
    writeln!(out, "the databases accepted {taken} of {}", counted(trial.tried, "secret"))?;
    for (secret, why) in &trial.failures {
        writeln!(out, "rotating {secret} again: {why}")?;
    }
    Ok(())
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
