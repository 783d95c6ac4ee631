//! `conclave cluster resume`: resumes the work that is paused after a restore, and repairs outdated passwords.

use std::collections::BTreeSet;
use std::io::{self, Write};

use cli::commands::connect;
use cli::connection::Connection;
use cli::output::Output;
use cli::output::format::format_timestamp;
use cli::prompt;
use client::{Client, ClusterHold, RotationTrial};
use serde_json::{Value, json};
use types::Timestamp;
use types::format::counted;

pub(super) const DRILL_NOTICE: &str =
    "this cluster is a restore drill: backups, audit sinks, notifications and rotation are disabled";
/// Maximum number of secrets to rotate per request.
const ROTATION_BATCH_SIZE: usize = 100;

const REPAIR_STEPS: &str = "\
For each of them, starting with master secrets:
  1. Check that the nodes can reach the database. `conclave secret rotation ARN` shows why the rotation failed.
  2. As a database administrator, set the user's password to the one in `conclave secret get ARN`. If you know the
     password that works, store it with `conclave secret put ARN --force` instead.
  3. Run `conclave cluster resume` again";
const RETEST_STEPS: &str = "\
Their passwords were not changed. Fix the cause, and run `conclave cluster resume` again";

/// The ARN and error of each secret that failed its test.
type Failures = Vec<(String, String)>;

/// Confirms due deletions, releases the restored cluster's hold and repairs the passwords that databases reject.
///
/// # Errors
/// Fails if a password still does not work or could not be tested. Running the command again repeats the repair.
pub(crate) async fn run(yes: bool, connection: &Connection, output: Output) -> anyhow::Result<()> {
    let client = connect(connection)?;
    let hold = client.cluster_hold().await?;
    if let Some(question) = deletion_prompt(&hold).filter(|_| hold.held && !yes) {
        prompt::confirm(&question, "resume")?;
    }
    let is_drill = client.cluster_health().await?.drill;
    let RotationTrial { tried, failures, rejected, skipped, withheld, .. } = client.try_rotations().await?;
    if hold.held && rejected.is_empty() {
        client.resume_cluster(hold.epoch, Vec::new()).await?;
    }
    for batch in rejected.chunks(ROTATION_BATCH_SIZE) {
        client.resume_cluster(hold.epoch, batch.to_vec()).await?;
    }
    let outdated: BTreeSet<_> = rejected.into_iter().collect();
    let unrepaired = unrepaired(&client, &outdated).await?;
    let (rejected, untested) = failures.into_iter().partition(|(secret, _)| outdated.contains(secret));
    let report = Report { hold, tried, rejected, unrepaired, untested, skipped, withheld, is_drill };
    output.print(&report.json(), |out| report.write(out))?;
    report.check()
}

/// Returns the `outdated` secrets that still fail. Others may fail briefly while they rotate on schedule.
async fn unrepaired(client: &Client, outdated: &BTreeSet<String>) -> anyhow::Result<Failures> {
    let mut failures = if outdated.is_empty() { Vec::new() } else { client.try_rotations().await?.failures };
    failures.retain(|(secret, _)| outdated.contains(secret));
    Ok(failures)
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

struct Report {
    hold: ClusterHold,
    tried: u64,
    /// The secrets whose database rejected the password, and which were therefore rotated.
    rejected: Failures,
    /// Those of `rejected` that still cannot log in.
    unrepaired: Failures,
    /// The secrets whose test failed for another reason.
    untested: Failures,
    /// The secrets that have no built-in rotator.
    skipped: Vec<String>,
    /// The number of other accounts' secrets, which only root can test.
    withheld: u64,
    is_drill: bool,
}

impl Report {
    fn json(&self) -> Value {
        let list = |failures: &Failures| -> Value {
            failures.iter().map(|(secret, why)| json!({ "secret": secret, "why": why })).collect()
        };
        json!({
            "held": false,
            "epoch": self.hold.epoch,
            "drill": self.is_drill,
            "deletions": self.hold.due_count,
            "tried": self.tried,
            "rotated_anew": list(&self.rejected),
            "unrepaired": list(&self.unrepaired),
            "untested": list(&self.untested),
            "skipped": self.skipped,
            "withheld": self.withheld,
        })
    }

    fn write(&self, out: &mut dyn Write) -> io::Result<()> {
        let Self { hold, tried, rejected, unrepaired, untested, skipped, withheld, is_drill } = self;
        let deletions = counted(hold.due_count, "deletion");
        let secrets = counted(hold.rotating, "secret");
        match (hold.held, is_drill) {
            (true, true) => {
                writeln!(out, "resumed: {deletions} due")?;
                return writeln!(out, "{DRILL_NOTICE}");
            }
            (false, true) => return writeln!(out, "background work is not paused: {DRILL_NOTICE}"),
            (true, false) => {
                writeln!(out, "resumed: backups and deliveries, {deletions} due, {secrets} with a rotation schedule")?;
            }
            (false, false) => {
                writeln!(out, "background work is not paused: rotations and deletions are running normally")?
            }
        }
        if *tried > 0 {
            let failing = u64::try_from(unrepaired.len() + untested.len()).unwrap_or(u64::MAX);
            writeln!(out, "working database passwords: {} of {tried}", tried.saturating_sub(failing))?;
        }
        for secret in skipped {
            writeln!(
                out,
                "skipped {secret}: only a built-in rotator can test it; its owner can run `conclave rotator test ROTATOR ARN`"
            )?;
        }
        if *withheld > 0 {
            let secrets = counted(*withheld, "rotating secret");
            writeln!(out, "not tested: {secrets} of other accounts. Run the command as root to test and repair them")?;
        }
        let mut repaired = rejected.iter().filter(|(secret, _)| unrepaired.iter().all(|(it, _)| it != secret));
        repaired.try_for_each(|(secret, _)| writeln!(out, "rotated {secret}: its new password works"))
    }

    /// Fails if the operator has work left.
    fn check(&self) -> anyhow::Result<()> {
        let mut problems = Vec::new();
        for (failures, problem, steps) in
            [(&self.unrepaired, "still cannot log in", REPAIR_STEPS), (&self.untested, "are untested", RETEST_STEPS)]
        {
            if !failures.is_empty() {
                let lines: Vec<_> = failures.iter().map(|(secret, why)| format!("  {secret}: {why}\n")).collect();
                problems.push(format!("these secrets {problem}:\n{}{steps}", lines.concat()));
            }
        }
        anyhow::ensure!(problems.is_empty(), "the cluster has resumed, but {}", problems.join(".\nIn addition, "));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repaired_password_counts_as_working() {
        let failure = || vec![("db".to_owned(), "rejected".to_owned())];
        for (unrepaired, count) in [(Vec::new(), "1 of 1"), (failure(), "0 of 1")] {
            let report = Report {
                hold: ClusterHold::default(),
                tried: 1,
                rejected: failure(),
                unrepaired,
                untested: Vec::new(),
                skipped: Vec::new(),
                withheld: 0,
                is_drill: false,
            };
            let mut out = Vec::new();
            report.write(&mut out).unwrap();
            assert!(String::from_utf8(out).unwrap().contains(count));
        }
    }
}
