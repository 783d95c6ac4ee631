//! Formats the results of `bench scale` as tables or as JSON.

use std::io::Write as _;

use anyhow::Result;
use serde_json::{Value, json};

use crate::driver::{Operation, Run};
use crate::etcd;
use crate::report::median;
use crate::resource_usage;
use crate::scale::{LOOKUPS, ScaleArgs, Size, SystemResults};
use crate::target::Frontend;

/// Minimum ratio of get throughput at the largest size to get throughput at the smallest size.
const GETS_TARGET: f64 = 0.7;
/// Maximum ratio of Conclave's startup time to etcd's, at the largest size.
const START_TARGET: f64 = 1.0;

/// Maximum ratio of lookup time at a larger size to lookup time at the smallest size.
const LOOKUPS_TARGET: f64 = 1.3;
/// The largest number of secrets to which [`LOOKUPS_TARGET`] applies.
const LOOKUPS_TARGET_SECRETS: usize = 100_000;

/// A table row: its label, its number of decimal places, and a function that extracts the value.
type Line = (&'static str, usize, fn(&SystemResults) -> Option<f64>);

const LINES: [Line; 23] = [
    ("fill, secrets/s", 0, |f| Some(f.fill.per_second)),
    ("first reads of the day, req/s", 0, |f| f.first_reads.as_ref().map(|run| run.per_second)),
    ("gets gRPC, req/s", 0, |f| rate(f, &[Frontend::Grpc, Frontend::Etcd])),
    ("gets gRPC, p99 ms", 2, |f| median_of_gets(f, &[Frontend::Grpc, Frontend::Etcd], |run| run.p99_ms)),
    ("gets gRPC, server ms/1000", 1, |f| median_of_gets(f, &[Frontend::Grpc, Frontend::Etcd], |run| run.server_cpu_us)),
    ("gets HTTP+SigV4, req/s", 0, |f| rate(f, &[Frontend::Http])),
    ("gets HTTP+SigV4, p99 ms", 2, |f| median_of_gets(f, &[Frontend::Http], |run| run.p99_ms)),
    ("puts, req/s", 0, |f| median(f.puts.iter().map(|run| run.per_second))),
    ("puts, p99 ms", 2, |f| median(f.puts.iter().map(|run| run.p99_ms))),
    ("gets by name in turn, req/s", 0, |f| lookup(f, Operation::Get, |run| run.per_second)),
    ("gets by name, server ms/1000", 1, |f| lookup(f, Operation::Get, |run| run.server_cpu_us)),
    ("gets by ARN in turn, req/s", 0, |f| lookup(f, Operation::GetByArn, |run| run.per_second)),
    ("gets by ARN, server ms/1000", 1, |f| lookup(f, Operation::GetByArn, |run| run.server_cpu_us)),
    ("lists by prefix in turn, req/s", 0, |f| lookup(f, Operation::ListByPrefix, |run| run.per_second)),
    ("lists by prefix, server ms/1000", 1, |f| lookup(f, Operation::ListByPrefix, |run| run.server_cpu_us)),
    ("node RSS after filling, MB", 0, |f| Some(mb(f.resident[1]))),
    ("node RSS after the load, MB", 0, |f| Some(mb(f.resident[2]))),
    ("node RSS after restart, MB", 0, |f| Some(mb(f.resident[3]))),
    ("node disk usage, MB", 0, |f| Some(mb(f.disk))),
    ("start of all to the first get, s", 2, |f| Some(f.start.as_secs_f64())),
    ("start of one to its first get, s", 2, |f| Some(f.start_one.as_secs_f64())),
    ("checkpoint of the log, s", 2, |f| f.checkpoints.map(|times| times[0].as_secs_f64())),
    ("checkpoint of 1000 changes, s", 2, |f| f.checkpoints.map(|times| times[1].as_secs_f64())),
];

pub(crate) fn table(size: &Size) -> String {
    let head = format!(
        "\n{} secrets of {} B, 64 clients, three nodes each, {} CPUs in total\n{:<36} {:>10} {:>10} {:>7}\n",
        size.secrets,
        size.value_bytes,
        resource_usage::cpus(),
        "",
        "conclave",
        "etcd",
        "ratio"
    );
    let lines = LINES.iter().map(|(name, digits, of)| {
        let (ours, theirs) = (of(&size.conclave), size.etcd.as_ref().and_then(of));
        let ratio = ours.zip(theirs).map(|(ours, theirs)| ours / theirs);
        let show =
            |value: Option<f64>, digits: usize| value.map_or("-".to_owned(), |value| format!("{value:.digits$}"));
        format!("{name:<36} {:>10} {:>10} {:>7}\n", show(ours, *digits), show(theirs, *digits), show(ratio, 2))
    });
    let errors = format!("errors: conclave {}, etcd {}\n", errors(Some(&size.conclave)), errors(size.etcd.as_ref()));
    let per_secret = format!("resident bytes per secret after restart: {:.0}\n", per_secret(size));
    head + &lines.collect::<String>() + &per_secret + &errors
}

/// Compares the scaling ratios, and the startup time relative to etcd, with their targets.
pub(crate) fn verdict(sizes: &[Size]) -> String {
    let mut text = "\n".to_owned();
    for (name, ratio) in gets_ratios(sizes) {
        text += &verdict_line(
            &format!("gets {name}, most secrets / fewest"),
            ratio,
            ratio >= GETS_TARGET,
            "at least",
            GETS_TARGET,
        );
    }
    for (secrets, fewest, operation, [time, cpu]) in lookup_costs(sizes) {
        let what =
            format!("{} with {secrets} secrets relative to {fewest}: server CPU {cpu:.2}, time", operation.name());
        text += &match secrets <= LOOKUPS_TARGET_SECRETS {
            true => verdict_line(&what, time, time <= LOOKUPS_TARGET, "at most", LOOKUPS_TARGET),
            false => format!("{what}: {time:.2}\n"),
        };
    }
    if let Some(ratio) = start_ratio(sizes) {
        text += &verdict_line(
            "startup time with the most secrets, relative to etcd",
            ratio,
            ratio <= START_TARGET,
            "at most",
            START_TARGET,
        );
    }
    text
}

fn verdict_line(what: &str, ratio: f64, met: bool, side: &str, bar: f64) -> String {
    format!("{what}: {ratio:.2} ({side} {bar:.1}: {})\n", if met { "met" } else { "NOT met" })
}

/// Returns all results, including the ratios and their targets.
pub(crate) fn json(args: &ScaleArgs, sizes: &[Size]) -> Value {
    let gets = gets_ratios(sizes).into_iter().map(|(name, ratio)| (name.to_owned(), json!(ratio)));
    json!({
        "cpus": resource_usage::cpus(),
        "etcd": args.etcd().and_then(|program| etcd::version(program).ok()),
        "sizes": sizes.iter().map(size_json).collect::<Vec<_>>(),
        "lookups_to_fewest": lookup_costs(sizes).map(|(secrets, fewest, operation, [time, cpu])| json!({
            "operation": operation.name(), "secrets": secrets, "fewest": fewest, "time": time, "server_cpu": cpu,
        })).collect::<Vec<_>>(),
        "gets_most_to_fewest": gets.collect::<serde_json::Map<_, _>>(),
        "start_to_etcd": start_ratio(sizes),
        "bars": {"gets_most_to_fewest": GETS_TARGET, "start_to_etcd": START_TARGET, "lookups_to_fewest": LOOKUPS_TARGET},
    })
}

fn size_json(size: &Size) -> Value {
    json!({
        "secrets": size.secrets,
        "value_bytes": size.value_bytes,
        "resident_bytes_a_secret": per_secret(size),
        "conclave": results_json(&size.conclave),
        "etcd": size.etcd.as_ref().map(results_json),
    })
}

fn results_json(metrics: &SystemResults) -> Value {
    let medians: serde_json::Map<String, Value> =
        LINES.iter().map(|(name, _, of)| ((*name).to_owned(), json!(of(metrics)))).collect();
    let rates = |runs: &[Run]| runs.iter().map(|run| run.per_second).collect::<Vec<_>>();
    let gets = metrics.gets.iter().map(|(front, runs)| (front.name().to_owned(), json!(rates(runs))));
    let starts = [metrics.start, metrics.start_one].map(|time| time.as_secs_f64());
    json!({
        "medians": medians,
        "gets_per_second": gets.collect::<serde_json::Map<_, _>>(),
        "puts_per_second": rates(&metrics.puts),
        "resident_bytes": metrics.resident,
        "start_seconds": starts,
        "errors": errors(Some(metrics)),
    })
}

pub(crate) fn show(text: &str) -> Result<()> {
    Ok(write!(std::io::stdout().lock(), "{text}")?)
}

fn gets_ratios(sizes: &[Size]) -> Vec<(&'static str, f64)> {
    let fewest = sizes.iter().min_by_key(|size| size.secrets);
    let most = sizes.iter().max_by_key(|size| size.secrets);
    let (Some(fewest), Some(most)) = (fewest, most) else { return Vec::new() };
    let ratio = |frontend: Frontend| {
        let of = |size: &Size| rate(&size.conclave, &[frontend]);
        Some((frontend.name(), of(most)? / of(fewest)?))
    };
    [Frontend::Grpc, Frontend::Http].into_iter().filter_map(ratio).collect()
}

/// Returns the cost of each lookup at each size, relative to the smallest size: the time per request at saturation, and
/// the server CPU time.
fn lookup_costs(sizes: &[Size]) -> impl Iterator<Item = (usize, usize, Operation, [f64; 2])> {
    let fewest = sizes.iter().min_by_key(|size| size.secrets);
    let more = sizes.iter().filter(move |size| fewest.is_some_and(|fewest| size.secrets > fewest.secrets));
    let of_operations = more.flat_map(|size| LOOKUPS.map(|operation| (size, operation)));
    of_operations.filter_map(move |(size, operation)| {
        let of = |size: &Size, of| lookup(&size.conclave, operation, of);
        let ratio = |cost: fn(&Run) -> f64| Some(of(size, cost)? / of(fewest?, cost)?);
        let costs = [ratio(|run| 1.0 / run.per_second)?, ratio(|run| run.server_cpu_us)?];
        Some((size.secrets, fewest?.secrets, operation, costs))
    })
}

/// Returns the median of a metric for a lookup operation.
fn lookup(metrics: &SystemResults, operation: Operation, of: fn(&Run) -> f64) -> Option<f64> {
    let (_, runs) = metrics.lookups.iter().find(|(known, _)| *known == operation)?;
    median(runs.iter().map(of))
}

fn start_ratio(sizes: &[Size]) -> Option<f64> {
    let most = sizes.iter().max_by_key(|size| size.secrets)?;
    Some(most.conclave.start.as_secs_f64() / most.etcd.as_ref()?.start.as_secs_f64())
}

fn rate(metrics: &SystemResults, frontends: &[Frontend]) -> Option<f64> {
    median_of_gets(metrics, frontends, |run| run.per_second)
}

/// Returns the median of a metric for gets, using the first measured frontend that is in `frontends`.
fn median_of_gets(metrics: &SystemResults, frontends: &[Frontend], of: fn(&Run) -> f64) -> Option<f64> {
    let (_, runs) = metrics.gets.iter().find(|(front, _)| frontends.contains(front))?;
    median(runs.iter().map(of))
}

fn per_secret(size: &Size) -> f64 {
    let [empty, .., again] = size.conclave.resident;
    again.saturating_sub(empty) as f64 / size.secrets as f64
}

fn errors<'a>(metrics: Option<&'a SystemResults>) -> usize {
    let lookups = |f: &'a SystemResults| f.lookups.iter().flat_map(|(_, runs)| runs);
    let runs =
        metrics.into_iter().flat_map(|f| f.gets.iter().flat_map(|(_, runs)| runs).chain(&f.puts).chain(lookups(f)));
    runs.map(|run| run.errors).sum()
}

fn mb(bytes: u64) -> f64 {
    bytes as f64 / 1e6
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn run(per_second: f64) -> Run {
        Run {
            requests: 1,
            errors: 0,
            first_error: None,
            per_second,
            p50_ms: 1.0,
            p99_ms: 2.0,
            server_cpu_us: 3.0,
            client_cpu_us: 4.0,
            others: 0.0,
            written_bytes: None,
            resident: 5,
        }
    }

    fn size(secrets: usize, gets: f64, start: u64) -> Size {
        let figures = |frontend, start| SystemResults {
            fill: run(1.0),
            first_reads: None,
            gets: vec![(frontend, vec![run(gets)])],
            puts: vec![run(2.0)],
            lookups: vec![(Operation::GetByArn, vec![run(gets)])],
            resident: [1_000, 2_000, 3_000, 4_000],
            disk: 1,
            start: Duration::from_secs(start),
            start_one: Duration::from_secs(1),
            checkpoints: None,
        };
        let (conclave, etcd) = (figures(Frontend::Grpc, start), Some(figures(Frontend::Etcd, 2)));
        Size { secrets, value_bytes: 256, conclave, etcd }
    }

    #[test]
    fn lookup_target_applies_up_to_size_limit() {
        let sizes = [size(LOOKUPS_TARGET_SECRETS, 50.0, 1), size(1_000, 100.0, 1), size(1_000_000, 25.0, 1)];
        let costs: Vec<_> = lookup_costs(&sizes).collect();
        let arn = Operation::GetByArn;
        assert_eq!(costs, [(100_000, 1_000, arn, [2.0, 1.0]), (1_000_000, 1_000, arn, [4.0, 1.0])]);
        let verdict = verdict(&sizes);
        let at_limit = "get by ARN with 100000 secrets relative to 1000: server CPU 1.00, time: 2.00";
        assert!(verdict.contains(&format!("{at_limit} (at most 1.3: NOT met)")), "{verdict}");
        assert!(
            verdict.contains("get by ARN with 1000000 secrets relative to 1000: server CPU 1.00, time: 4.00\n"),
            "{verdict}"
        );
    }

    #[test]
    fn targets_compare_largest_and_smallest_size() {
        let sizes = [size(3_000, 60.0, 3), size(1_000, 100.0, 9), size(2_000, 1.0, 9)];
        assert_eq!(gets_ratios(&sizes), vec![(Frontend::Grpc.name(), 0.6)]);
        assert_eq!(start_ratio(&sizes), Some(1.5));
        assert_eq!(verdict(&sizes).matches("NOT met").count(), 4);
        let good = [size(1_000, 100.0, 9), size(2_000, 90.0, 2)];
        assert_eq!((verdict(&good).matches("NOT").count(), verdict(&good).matches("met").count()), (0, 3));
        assert_eq!(size_json(&sizes[0])["resident_bytes_a_secret"], 1.0);
    }
}
