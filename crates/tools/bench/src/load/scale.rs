//! Compares Conclave clusters with different numbers of secrets: `cargo xtask bench scale`.
//!
//! All clusters run at the same time and take turns, so a change in the machine's speed affects every size alike.

use std::time::Duration;

use anyhow::{Context, Result};
use clap::Args;
use types::format::grouped;

use super::args::{self, Measure, NodeArgs, PlanArgs, Preset};
use super::dataset::Dataset;
use super::progress;
use super::report::{Metric, Report};
use super::rounds::{self, Contestant};
use super::systems::{Conclave, System};

const PRESET: Preset = Preset {
    measures: &[Measure::Restart, Measure::Gets],
    clients: &[64],
    rounds: 5,
    restarts: Some(1),
    run: Duration::from_secs(2),
    put_run: Duration::from_secs(15),
    whole_cycles: true,
};
/// The minimum ratio of a read rate at the largest size to the rate at the smallest size.
const READS_TARGET: f64 = 0.9;

#[derive(Debug, Args)]
pub(crate) struct ScaleArgs {
    /// Numbers of secrets, with suffix `k` for thousands or `M` for millions.
    #[arg(long, value_delimiter = ',', default_values = ["1k", "100k", "1M"], value_parser = args::size)]
    sizes: Vec<usize>,
    #[command(flatten)]
    plan: PlanArgs,
    #[command(flatten)]
    nodes: NodeArgs,
}

pub(crate) async fn run(args: &ScaleArgs) -> Result<()> {
    let mut sizes = args.sizes.clone();
    sizes.sort_unstable();
    sizes.dedup();
    let plan = args.plan.resolve(&PRESET, *sizes.first().context("no sizes were given")?)?;
    let binary = args.nodes.binary()?;
    progress("starting the clusters")?;
    let mut contestants = Vec::new();
    for &secrets in &sizes {
        let system = System::Conclave(Conclave::start(&binary, args.nodes.threads, &[]).await?.into());
        let name = format!("{} secrets", grouped(secrets));
        contestants.push(Contestant::new(name, system, &Dataset::new(secrets, plan.value_bytes)));
    }

    let largest = sizes.len() - 1;
    let ratios = (0..largest).map(|smaller| (largest, smaller)).collect();
    let mut report = Report::new(contestants.iter().map(|contestant| contestant.name.clone()).collect(), ratios);
    report.note(rounds::method(&plan, &args.nodes));
    let measured = Box::pin(rounds::measure(&plan, &mut contestants, &mut report)).await;
    for verdict in verdicts(&report, &sizes) {
        report.note(verdict);
    }
    report.print(plan.output)?;
    measured.and_then(|()| report.check_errors())
}

/// Checks the largest size against the targets. Gets should keep their rate at the smallest size. Memory, disk space
/// and start time should grow no faster than the data from the second largest size, where fixed costs matter least.
fn verdicts(report: &Report, sizes: &[usize]) -> Vec<String> {
    let [.., previous, max] = *sizes else { return Vec::new() };
    let largest = sizes.len() - 1;
    let growth = max as f64 / previous as f64;
    let verdicts = report.rows().iter().filter_map(|row| {
        let (base, is_minimum, target) = match row.metric {
            Metric::Rate if row.subject.starts_with(rounds::GETS) => (0, true, READS_TARGET),
            Metric::Memory | Metric::DiskSpace | Metric::StartTime => (largest - 1, false, growth),
            _ => return None,
        };
        let ratio = row.ratio(largest, base)?;
        let (bound, is_met) = if is_minimum { ("at least", ratio >= target) } else { ("at most", ratio <= target) };
        let label = row.label();
        let base = grouped(sizes[base]);
        let verdict = if is_met { "met" } else { "NOT met" };
        Some(format!("{label}: {ratio:.2} times the result for {base} secrets; target {bound} {target:.2}: {verdict}."))
    });
    verdicts.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::load::systems::Api;

    #[test]
    fn targets_use_the_right_baselines() {
        let mut report = Report::new(vec![String::new(); 3], Vec::new());
        let results = [
            (Metric::Rate, rounds::GETS, [100.0, 10.0, 89.0]),
            (Metric::Rate, "Puts", [1.0, 1.0, 1.0]),
            (Metric::Memory, "", [1.0, 100.0, 1_000.0]),
            (Metric::StartTime, "", [9.0, 1.0, 11.0]),
        ];
        for (metric, subject, values) in results {
            (0..).zip(values).for_each(|(size, value)| report.record(Api::Grpc, metric, subject, size, value));
        }
        let verdicts = verdicts(&report, &[10, 100, 1_000]);
        let endings = ["at least 0.90: NOT met.", "at most 10.00: met.", "at most 10.00: NOT met."];
        assert_eq!(verdicts.len(), endings.len());
        assert!(verdicts.iter().zip(endings).all(|(verdict, end)| verdict.ends_with(end)), "{verdicts:?}");
    }
}
