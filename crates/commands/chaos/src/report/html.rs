//! `report.html`: a single file without scripts or external resources.

use std::io::{self, Write};
use std::time::Duration;

use askama::Template;
use types::format::grouped;

use super::figure::{self, Figure, WIDTH};
use super::timeline::{self, MAX_MARKS};
use super::{Guarantee, Report, Verdict, counterexample};
use crate::history::History;

/// The number of evidence lines that are shown for a guarantee. `report.json` has all of them.
const MAX_EVIDENCE: usize = 50;
const MAX_EVIDENCE_CHARS: usize = 1_000;

#[derive(Debug, Template)]
#[template(path = "report.html")]
struct Page<'a> {
    report: &'a Report,
    verdict: Verdict,
    headline: String,
    facts: Vec<(&'static str, String)>,
    findings: Vec<Finding<'a>>,
    timeline: Option<Figure>,
    faults: Vec<FaultRow<'a>>,
    /// "fault" or "outage".
    fault_noun: String,
    width: f64,
}

/// The details of a guarantee that has evidence.
#[derive(Debug)]
struct Finding<'a> {
    guarantee: &'a Guarantee,
    drawing: Option<Figure>,
    evidence: Vec<String>,
}

#[derive(Debug)]
struct FaultRow<'a> {
    description: &'a str,
    start: String,
    length: String,
    downtime: String,
    worst_node: String,
    /// The downtime as a percentage of the longest one.
    share: f64,
}

pub(super) fn write(report: &Report, history: &History, out: &mut impl Write) -> io::Result<()> {
    let page = Page {
        report,
        verdict: if report.exit_code() == 1 { Verdict::Violated } else { report.verdict() },
        headline: headline(report),
        facts: facts(report, history),
        findings: report.guarantees.iter().filter(|it| !it.evidence.is_empty()).map(finding).collect(),
        timeline: timeline::draw(report, history),
        faults: fault_rows(report),
        fault_noun: report.run.fault_label().to_lowercase(),
        width: WIDTH,
    };
    page.write_into(out)
}

fn headline(report: &Report) -> String {
    let verdict = report.verdict();
    let total = report.guarantees.len();
    let count = report.guarantees.iter().filter(|guarantee| guarantee.verdict == verdict).count();
    let guarantees = match verdict {
        Verdict::Held if report.run.mode == "check" => "The history is linearizable".to_owned(),
        Verdict::Violated if report.run.mode == "check" => "The history is not linearizable".to_owned(),
        Verdict::Inconclusive if total <= 1 => "The check is inconclusive".to_owned(),
        Verdict::Held if !report.run.skipped.is_empty() => "All selected guarantees held".to_owned(),
        Verdict::Held if !report.run.not_tested.is_empty() => {
            "All guarantees held under the injected faults".to_owned()
        }
        Verdict::Held => "All guarantees held".to_owned(),
        Verdict::Violated => format!("{count} of {total} guarantees violated"),
        Verdict::Inconclusive => format!("Inconclusive: {count} of {total} guarantees could not be checked"),
    };
    match &report.command {
        Some(command) if !command.succeeded() => format!("Your command failed. {guarantees}"),
        _ => guarantees,
    }
}

fn facts(report: &Report, history: &History) -> Vec<(&'static str, String)> {
    let run = &report.run;
    let tally = history.tally();
    let downtime = report.faults.iter().map(|fault| fault.downtime).max();
    let facts = [
        ("Duration", Some(run.duration).filter(|duration| !duration.is_zero()).map(figure::duration)),
        ("Nodes", run.nodes.map(grouped)),
        ("Standbys", run.standbys.filter(|count| *count > 0).map(grouped)),
        (run.faults_label(), downtime.map(|_| grouped(report.faults.len()))),
        ("Longest downtime", downtime.map(figure::duration)),
        ("Operations", Some(grouped(tally.operations))),
        ("Failed", Some(grouped(tally.failed))),
        ("Unknown outcome", Some(grouped(tally.unknown))),
        ("Seed", run.seed.map(|seed| seed.to_string())),
        ("Faults not injected", Some(run.faults_not_injected.join(", ")).filter(|names| !names.is_empty())),
        ("Skipped checks", Some(run.skipped.join(", ")).filter(|names| !names.is_empty())),
    ];
    facts.into_iter().filter_map(|(name, value)| Some((name, value?))).collect()
}

fn finding(guarantee: &Guarantee) -> Finding<'_> {
    let shown = guarantee.evidence.iter().take(MAX_EVIDENCE).map(|line| figure::abbreviate(line, MAX_EVIDENCE_CHARS));
    let omitted = guarantee.evidence.len().checked_sub(MAX_EVIDENCE).filter(|omitted| *omitted > 0);
    let evidence = shown.chain(omitted.map(|omitted| format!("({omitted} more in report.json)"))).collect();
    Finding { guarantee, drawing: guarantee.counterexample.as_ref().map(counterexample::draw), evidence }
}

fn fault_rows(report: &Report) -> Vec<FaultRow<'_>> {
    let longest = report.faults.iter().map(|fault| fault.downtime).fold(Duration::from_secs(1), Duration::max);
    let rows = report.faults.iter().take(MAX_MARKS).map(|fault| FaultRow {
        description: &fault.description,
        start: figure::duration(fault.start),
        length: figure::duration(fault.end.saturating_sub(fault.start)),
        downtime: figure::duration(fault.downtime),
        worst_node: figure::duration(fault.worst_node_downtime),
        share: (100.0 * fault.downtime.div_duration_f64(longest)).ceil(),
    });
    rows.collect()
}
