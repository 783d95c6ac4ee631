//! Collects results and formats them as Markdown or JSON.

use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use types::format::grouped;

use super::args::Output;
use super::driver::Run;
use super::systems::Api;
use crate::output::print_line;

/// The share of the CPUs that other processes may use. They slow down the contestants unequally.
pub(crate) const MAX_OTHERS_PERCENT: f64 = 8.0;

/// A measured quantity. The variants are in display order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Metric {
    Rate,
    DuringBackup,
    Memory,
    AnonymousMemory,
    FileMemory,
    PeakMemory,
    DiskSpace,
    StartTime,
    Failover,
    Checkpoint,
    P99,
    ServerCpu,
    // The remaining metrics help to explain the results, and go into a separate table.
    P50,
    GeneratorCpu,
    Written,
    Syncs,
}

impl Metric {
    fn is_detail(self) -> bool {
        self >= Self::P50
    }
}

/// The results of all contestants for one metric of one subject.
#[derive(Debug)]
struct Row {
    api: Api,
    metric: Metric,
    /// The workload or the nodes that the metric refers to.
    subject: String,
    /// Each contestant's value in each round. Empty for a contestant that did not take part.
    values: Vec<Vec<f64>>,
}

impl Row {
    fn label(&self) -> String {
        let subject = &self.subject;
        match self.metric {
            Metric::Rate => format!("{subject}: requests per second"),
            Metric::Memory => format!("Memory per node after a restart{subject} (MB)"),
            Metric::DuringBackup => "Puts per second during a backup (normal = 1)".to_owned(),
            Metric::AnonymousMemory => format!("Anonymous memory per node after a restart{subject} (MB)"),
            Metric::FileMemory => format!("File-backed memory per node after a restart{subject} (MB)"),
            Metric::PeakMemory => format!("Peak memory per node {subject} (MB)"),
            Metric::Failover => "Time from killing the leader to the next put (s)".to_owned(),
            Metric::StartTime => format!("Time to the first get after starting {subject} (s)"),
            Metric::Checkpoint => "Checkpoint of all nodes (s)".to_owned(),
            Metric::P99 => format!("{subject}: p99 latency (ms)"),
            Metric::ServerCpu => format!("{subject}: server CPU per request (µs)"),
            Metric::P50 => format!("{subject}: median latency (ms)"),
            Metric::GeneratorCpu => format!("{subject}: generator CPU per request (µs)"),
            Metric::Written => format!("{subject}: disk writes per request (bytes)"),
            Metric::Syncs => format!("{subject}: sync calls per request"),
            Metric::DiskSpace => format!("Disk space per node{subject} (MB)"),
        }
    }

    /// Returns the median of the per-round ratios of two contestants.
    fn ratio(&self, numerator: usize, denominator: usize) -> Option<f64> {
        median(self.ratios(numerator, denominator).into_iter())
    }

    fn ratios(&self, numerator: usize, denominator: usize) -> Vec<f64> {
        let rounds = self.values[numerator].iter().zip(&self.values[denominator]);
        rounds.filter(|(_, base)| **base > 0.0).map(|(value, base)| value / base).collect()
    }

    fn median(&self, contestant: usize) -> Option<f64> {
        median(self.values[contestant].iter().copied())
    }
}

#[derive(Debug, Default)]
pub(crate) struct Report {
    contestants: Vec<String>,
    /// The contestants to compare, as indexes of the numerator and the denominator.
    ratios: Vec<(usize, usize)>,
    rows: Vec<Row>,
    notes: Vec<String>,
    /// One message for each run with failed requests.
    errors: Vec<String>,
    sync_latencies_ms: Vec<f64>,
    /// The fraction of the CPUs that other processes used in each run.
    others: Vec<f64>,
}

impl Report {
    pub(crate) fn new(contestants: Vec<String>, ratios: Vec<(usize, usize)>) -> Self {
        Self { contestants, ratios, ..Self::default() }
    }

    pub(crate) fn note(&mut self, note: String) {
        self.notes.push(note);
    }

    /// Adds a contestant's value for the next round.
    pub(crate) fn record(&mut self, api: Api, metric: Metric, subject: &str, contestant: usize, value: f64) {
        let found = self.rows.iter().position(|row| (row.api, row.metric, &*row.subject) == (api, metric, subject));
        let index = found.unwrap_or_else(|| {
            let index = self.rows.partition_point(|row| (row.api, row.metric) <= (api, metric));
            let values = vec![Vec::new(); self.contestants.len()];
            self.rows.insert(index, Row { api, metric, subject: subject.to_owned(), values });
            index
        });
        self.rows[index].values[contestant].push(value);
    }

    pub(crate) fn record_run(&mut self, api: Api, subject: &str, contestant: usize, run: &Run) {
        let metrics = [
            (Metric::Rate, run.per_second),
            (Metric::P99, run.p99_ms),
            (Metric::ServerCpu, run.server_cpu_us),
            (Metric::P50, run.p50_ms),
            (Metric::GeneratorCpu, run.client_cpu_us),
        ];
        for (metric, value) in metrics.into_iter().chain(run.written_bytes.map(|bytes| (Metric::Written, bytes))) {
            self.record(api, metric, subject, contestant, value);
        }
        self.others.push(run.others);
        self.record_errors(contestant, subject, run);
    }

    pub(crate) fn record_errors(&mut self, contestant: usize, subject: &str, run: &Run) {
        if let Some(first) = &run.first_error {
            let name = &self.contestants[contestant];
            let errors = run.errors;
            let sent = run.errors + run.requests;
            self.errors.push(format!("{subject}, {name}: {errors} of {sent} requests failed, first: {first}"));
        }
    }

    pub(crate) fn record_sync_latency(&mut self, latency: Duration) {
        self.sync_latencies_ms.push(latency.as_secs_f64() * 1e3);
    }

    /// Fails if any request failed.
    pub(crate) fn check_errors(&self) -> Result<()> {
        ensure!(self.errors.is_empty(), "requests failed in {} runs; see the report", self.errors.len());
        Ok(())
    }

    pub(crate) fn print(&self, output: Output) -> Result<()> {
        match output {
            Output::Markdown => print_line(self.markdown()),
            Output::Json => print_line(format_args!("{:#}", self.json())),
        }
    }

    fn markdown(&self) -> String {
        let mut blocks = Vec::new();
        for (is_detail, suffix) in [(false, ""), (true, ", details")] {
            for api in [Api::Grpc, Api::Https] {
                let rows = self.rows.iter().filter(|row| row.api == api && row.metric.is_detail() == is_detail);
                let rows: Vec<_> = rows.collect();
                if !rows.is_empty() {
                    blocks.push(self.table(&format!("{}{suffix}", api_name(api)), &rows));
                }
            }
        }
        let notes = self.notes.iter().cloned().chain(self.conditions()).chain(self.errors.iter().cloned());
        blocks.push(notes.map(|note| format!("* {note}")).collect::<Vec<_>>().join("\n"));
        blocks.join("\n\n")
    }

    /// Formats `rows`, leaving out the columns that would be empty.
    fn table(&self, title: &str, rows: &[&Row]) -> String {
        let names = &self.contestants;
        let medians = names.iter().enumerate().map(|(contestant, name)| {
            (name.clone(), rows.iter().map(|row| with_range(&row.values[contestant], rounded)).collect::<Vec<_>>())
        });
        let ratios = self.ratios.iter().map(|&(numerator, denominator)| {
            let cells =
                rows.iter().map(|row| with_range(&row.ratios(numerator, denominator), |ratio| format!("{ratio:.2}")));
            (format!("{} / {}", names[numerator], names[denominator]), cells.collect())
        });
        let columns: Vec<_> = medians.chain(ratios).filter(|(_, cells)| cells.iter().any(Option::is_some)).collect();

        let line = |label: &str, cells: Vec<&str>| format!("| {label} | {} |", cells.join(" | "));
        let mut lines = vec![
            line(title, columns.iter().map(|(heading, _)| heading.as_str()).collect()),
            format!("|---|{}", "--:|".repeat(columns.len())),
        ];
        lines.extend(rows.iter().enumerate().map(|(index, row)| {
            line(&row.label(), columns.iter().map(|(_, cells)| cells[index].as_deref().unwrap_or_default()).collect())
        }));
        lines.join("\n")
    }

    /// Describes what else affected the results.
    fn conditions(&self) -> Vec<String> {
        let sync = median(self.sync_latencies_ms.iter().copied());
        let others = median(self.others.iter().map(|fraction| fraction * 100.0));
        let conditions = [
            sync.map(|latency| format!("An append with fdatasync took {latency:.2} ms (median).")),
            others.map(|share| format!("Idle clusters and other processes used {share:.0}% of the CPUs (median).")),
            self.is_disturbed().then(|| {
                format!("**This run is unfit for publication**, because that is more than {MAX_OTHERS_PERCENT}%.")
            }),
            others.filter(|_| self.errors.is_empty()).map(|_| "No request failed.".to_owned()),
        ];
        conditions.into_iter().flatten().collect()
    }

    fn is_disturbed(&self) -> bool {
        median(self.others.iter().copied()).is_some_and(|fraction| fraction * 100.0 > MAX_OTHERS_PERCENT)
    }

    fn json(&self) -> Value {
        let names = &self.contestants;
        let rows = self.rows.iter().map(|row| {
            let results = (0..names.len()).filter_map(|contestant| {
                let name = &names[contestant];
                let rounds = &row.values[contestant];
                Some(json!({"contestant": name, "median": row.median(contestant)?, "rounds": rounds}))
            });
            let ratios = self
                .ratios
                .iter()
                .filter_map(|&(of, to)| Some(json!({"of": names[of], "to": names[to], "median": row.ratio(of, to)?})));
            json!({
                "api": api_name(row.api),
                "measurement": row.label(),
                "results": results.collect::<Vec<_>>(),
                "ratios": ratios.collect::<Vec<_>>(),
            })
        });
        json!({
            "measurements": rows.collect::<Vec<_>>(),
            "notes": self.notes,
            "errors": self.errors,
            "fdatasync_ms": self.sync_latencies_ms,
            "other_processes_cpu_fraction": self.others,
            "unfit_for_publication": self.is_disturbed(),
        })
    }
}

fn api_name(api: Api) -> &'static str {
    match api {
        Api::Grpc => "gRPC",
        Api::Https => "HTTPS",
    }
}

fn median(values: impl Iterator<Item = f64>) -> Option<f64> {
    let mut values: Vec<f64> = values.collect();
    values.sort_unstable_by(f64::total_cmp);
    let lower = values.len().checked_sub(1)? / 2;
    let upper = values.len() / 2;
    Some(f64::midpoint(values[lower], values[upper]))
}

/// Formats the median, followed by the lowest and highest value unless they look the same.
fn with_range(values: &[f64], format: impl Fn(f64) -> String) -> Option<String> {
    let extreme = |pick| values.iter().copied().reduce(pick).map(&format);
    let lowest = extreme(f64::min as fn(f64, f64) -> f64)?;
    let highest = extreme(f64::max)?;
    let middle = format(median(values.iter().copied())?);
    Some(if lowest == highest { middle } else { format!("{middle} ({lowest}-{highest})") })
}

/// Formats a value with about three significant digits, but keeps the whole integer part.
fn rounded(value: f64) -> String {
    match value {
        ..10.0 => format!("{value:.2}"),
        ..100.0 => format!("{value:.1}"),
        _ => grouped(format!("{value:.0}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn median_handles_odd_even_and_empty() {
        assert_eq!(median([].into_iter()), None);
        assert_eq!(median([3.0].into_iter()), Some(3.0));
        assert_eq!(median([9.0, 1.0, 4.0].into_iter()), Some(4.0));
        assert_eq!(median([9.0, 1.0, 4.0, 5.0].into_iter()), Some(4.5));
    }

    #[test]
    fn busy_machine_is_unfit_for_publication() {
        for (others, is_unfit) in [([0.13, 0.09, 0.02], true), ([0.13, 0.07, 0.02], false)] {
            let report = Report { others: others.into(), ..Report::new(Vec::new(), Vec::new()) };
            assert_eq!(report.markdown().contains("unfit for publication"), is_unfit);
        }
    }

    #[test]
    fn numbers_are_rounded_and_grouped() {
        let values = [0.5, 12.34, 123.4, 1_234.0, 100_000.0, 1_000_000.0];
        assert_eq!(values.map(rounded), ["0.50", "12.3", "123", "1,234", "100,000", "1,000,000"]);
    }

    #[test]
    fn table_has_per_round_ratios_and_no_empty_columns() {
        let mut report = Report::new(["A", "B", "C"].map(str::to_owned).to_vec(), vec![(0, 1), (0, 2)]);
        report.record(Api::Grpc, Metric::Memory, "", 0, 300.0);
        for (a, b) in [(100.0, 50.0), (200.0, 400.0), (900.0, 300.0)] {
            report.record(Api::Grpc, Metric::Rate, "Gets", 0, a);
            report.record(Api::Grpc, Metric::Rate, "Gets", 1, b);
        }
        let expected = "\
| gRPC | A | B | A / B |
|---|--:|--:|--:|
| Gets: requests per second | 200 (100-900) | 300 (50.0-400) | 2.00 (0.50-3.00) |
| Memory per node after a restart (MB) | 300 |  |  |";
        assert_eq!(report.markdown().trim_end(), expected);
    }
}
