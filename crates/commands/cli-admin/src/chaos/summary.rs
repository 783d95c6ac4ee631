//! Prints the result of `chaos run` and `chaos verify`.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::process::ExitCode;
use std::time::Duration;

use chaos::guarantees::Check;
use chaos::report::{Fault, Report, Verdict};
use chaos::session::Outcome;
use cli::output::{Output, warn};

/// The width of the verdict column.
const INDENT: usize = 16;

/// Prints an outcome and returns its exit code. `skipped` lists the checks that were left out, and why.
pub(super) fn conclude(outcome: Outcome, skipped: &[(Check, &str)], output: Output) -> anyhow::Result<ExitCode> {
    let code = super::conclude(&outcome.report, &outcome.history, output, |out| print(&outcome, skipped, out));
    match outcome.write_error {
        Some(error) if outcome.report.exit_code() == 0 => return Err(error),
        Some(error) => warn(&format!("{error:#}")),
        None => {}
    }
    Ok(code)
}

fn print(outcome: &Outcome, skipped: &[(Check, &str)], out: &mut dyn Write) -> io::Result<()> {
    let report = &outcome.report;
    if report.run.mode == "verify" {
        print_outages(report, out)?;
        print_leaders(report, out)?;
    } else {
        print_faults(report, out)?;
        section(out, "Not tested")?;
        report.run.not_tested.iter().try_for_each(|line| writeln!(out, "  {line}"))?;
    }
    // The verdicts come last, so that they stay on the screen.
    print_guarantees(report, skipped, out)?;
    let tally = outcome.history.tally();
    section(out, &format!("operations: {} ({} failed, {} unknown)", tally.operations, tally.failed, tally.unknown))?;
    if !report.run.faults_not_injected.is_empty() {
        writeln!(out, "untested:   {} (selected, but not injected)", report.run.faults_not_injected.join(", "))?;
    }
    if let Some(replay) = &report.run.replay {
        writeln!(out, "replay:     {replay}")?;
    }
    if let Some(directory) = &outcome.directory {
        writeln!(out, "report:     {}", directory.join("report.html").display())?;
    }
    if let Some(command) = &report.command {
        writeln!(out, "command:    {} ({})", command.description, command.command)?;
    }
    let verdict = match report.verdict() {
        Verdict::Held if skipped.is_empty() => "all guarantees held",
        Verdict::Held => "all selected guarantees held",
        Verdict::Inconclusive => "inconclusive",
        Verdict::Violated => "a guarantee was violated",
    };
    let has_failed_command = report.command.as_ref().is_some_and(|command| !command.succeeded());
    writeln!(out, "verdict:    {verdict}{}", if has_failed_command { "; the command failed" } else { "" })
}

fn print_guarantees(report: &Report, skipped: &[(Check, &str)], out: &mut dyn Write) -> io::Result<()> {
    let row =
        |out: &mut dyn Write, verdict: &str, text: &str| writeln!(out, "{:INDENT$}{text}", format!("  {verdict}"));
    section(out, "Guarantees")?;
    for guarantee in &report.guarantees {
        let verdict =
            if guarantee.verdict == Verdict::Violated { "VIOLATED".into() } else { guarantee.verdict.to_string() };
        row(out, &verdict, &guarantee.title)?;
        for line in std::iter::once(&guarantee.summary).chain(&guarantee.evidence).flat_map(|text| text.lines()) {
            row(out, "", &format!("  {line}"))?;
        }
    }
    for (check, reason) in skipped {
        row(out, "skipped", check.title())?;
        row(out, "", &format!("  {reason}"))?;
    }
    Ok(())
}

/// Prints one row for each kind of fault. The report files list every fault.
fn print_faults(report: &Report, out: &mut dyn Write) -> io::Result<()> {
    if report.faults.is_empty() {
        return section(out, "Faults: none");
    }
    let mut kinds = BTreeMap::<&str, Vec<&Fault>>::new();
    for fault in &report.faults {
        kinds.entry(fault.kind.as_str()).or_default().push(fault);
    }
    section(out, "Faults (downtime is the longest time without an acknowledged write)")?;
    writeln!(out, "  {:<14}{:>6}{:>18}{:>10}{:>12}", "kind", "count", "median downtime", "longest", "worst node")?;
    for (kind, mut faults) in kinds {
        faults.sort_unstable_by_key(|fault| fault.downtime);
        let count = faults.len();
        let worst = faults.iter().map(|fault| fault.worst_node_downtime).fold(Duration::ZERO, Duration::max);
        let [median, longest, worst] = [faults[count / 2].downtime, faults[count - 1].downtime, worst].map(seconds);
        writeln!(out, "  {kind:<14}{count:>6}{median:>18}{longest:>10}{worst:>12}")?;
    }
    Ok(())
}

fn print_outages(report: &Report, out: &mut dyn Write) -> io::Result<()> {
    let heading = report.run.faults_label();
    if report.faults.is_empty() {
        return section(out, &format!("{heading}: none"));
    }
    section(out, &format!("{heading} (downtime is the longest time without an acknowledged write)"))?;
    writeln!(out, "{:>10}{:>10}{:>10}", "start", "length", "downtime")?;
    for fault in &report.faults {
        let [start, length, downtime] =
            [fault.start, fault.end.saturating_sub(fault.start), fault.downtime].map(seconds);
        writeln!(out, "{start:>10}{length:>10}{downtime:>10}  {}", fault.description)?;
    }
    Ok(())
}

fn print_leaders(report: &Report, out: &mut dyn Write) -> io::Result<()> {
    section(out, &format!("Leaders{}", if report.leaders.is_empty() { ": unknown" } else { "" }))?;
    for change in &report.leaders {
        let leader = change.leader.map_or_else(|| "none".to_owned(), |id| format!("node {id}"));
        writeln!(out, "{:>10}  {leader}", seconds(change.at))?;
    }
    Ok(())
}

/// Writes a blank line and then `line`. The writer would escape a line feed inside a format string.
fn section(out: &mut dyn Write, line: &str) -> io::Result<()> {
    writeln!(out)?;
    writeln!(out, "{line}")
}

fn seconds(duration: Duration) -> String {
    format!("{:.1} s", duration.as_secs_f64())
}
