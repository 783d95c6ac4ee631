//! Formats benchmark results as a table or as JSON.

use std::fmt::Write;

use serde_json::{Value, json};

use crate::args::Plan;
use crate::driver::{Operation, Run};
use crate::etcd;
use crate::resource_usage;
use crate::scenario::{Cell, OperationResults, Pair};
use crate::target::Frontend;

/// A named metric of a run, for which medians and ratios are reported.
type Metric = (&'static str, fn(&Run) -> Option<f64>);

const METRICS: [Metric; 8] = [
    ("per_second", |run| Some(run.per_second)),
    ("p50_ms", |run| Some(run.p50_ms)),
    ("p99_ms", |run| Some(run.p99_ms)),
    ("server_cpu_us", |run| Some(run.server_cpu_us)),
    ("client_cpu_us", |run| Some(run.client_cpu_us)),
    ("resident_mb", |run| Some(run.resident as f64 / 1e6)),
    ("written_bytes", |run| run.written_bytes),
    ("others", |run| Some(run.others)),
];

#[derive(Debug, Default)]
pub(crate) struct Report {
    cells: Vec<Cell>,
}

impl Report {
    pub(crate) fn push(&mut self, cell: Cell) {
        self.cells.push(cell);
    }

    /// Returns all measurements, with medians and ratios.
    pub(crate) fn json(&self, plan: &Plan) -> Value {
        json!({
            "cpus": resource_usage::cpus(),
            "etcd": plan.etcd.as_deref().and_then(|program| etcd::version(program).ok()),
            "cells": self.cells.iter().map(cell_json).collect::<Vec<_>>(),
        })
    }
}

pub(crate) fn table(cell: &Cell) -> String {
    let mut text = String::new();
    // Writing to a `String` cannot fail.
    let _written = write_table(&mut text, cell);
    text
}

fn write_table(text: &mut String, cell: &Cell) -> std::fmt::Result {
    writeln!(
        text,
        "\n{} B, {} clients, {} secrets, {} s per run, three nodes each, {} CPUs in total",
        cell.value_bytes,
        cell.clients,
        cell.secrets,
        cell.run.as_secs(),
        resource_usage::cpus()
    )?;
    writeln!(
        text,
        "{:<26} {:>7} {:>7} {:>7} {:>14} {:>14} {:>7} {:>10} {:>10} {:>7}",
        "medians",
        "req/s",
        "p50 ms",
        "p99 ms",
        "server ms/1000",
        "client ms/1000",
        "RSS MB",
        "disk B/req",
        "syncs/req",
        "errors"
    )?;
    for measured in &cell.operations {
        for (number, front) in cell.fronts.iter().enumerate() {
            let median =
                |figure: usize| median(measured.pairs.iter().filter_map(|pair| METRICS[figure].1(&pair.runs[number])));
            let show = |figure: usize, digits: usize| format_value(median(figure), digits);
            let errors: usize = measured.pairs.iter().map(|pair| pair.runs[number].errors).sum();
            writeln!(
                text,
                "{:<26} {:>7} {:>7} {:>7} {:>14} {:>14} {:>7} {:>10} {:>10} {:>7}",
                format!("{} {}", measured.operation.name(), front.name()),
                show(0, 0),
                show(1, 2),
                show(2, 2),
                show(3, 1),
                show(4, 1),
                show(5, 0),
                format_value(median(6).filter(|_| measured.operation == Operation::Put), 0),
                format_value(measured.syncs.get(number).copied(), 3),
                errors
            )?;
        }
    }
    for measured in &cell.operations {
        let rival = if cell.fronts.contains(&Frontend::Etcd) { "etcd" } else { "other" };
        for (front, ratios) in ratios(cell, measured) {
            let show = |figure: usize| format_value(ratios[figure], 2);
            writeln!(
                text,
                "{:<26} {:>7} {:>7} {:>7} {:>14} {:>14} {:>7} {:>10}",
                format!("{} {} / {rival}", measured.operation.name(), front.name().trim_start_matches("conclave ")),
                show(0),
                show(1),
                show(2),
                show(3),
                show(4),
                show(5),
                format_value(ratios[6].filter(|_| measured.operation == Operation::Put), 2)
            )?;
        }
    }
    for (state, memory) in ["empty", "filled", "at the end"].iter().zip(&cell.memory) {
        let mb = |bytes: u64| bytes as f64 / 1e6;
        write!(text, "RSS {state}: conclave {:.0} MB", mb(memory.conclave))?;
        match memory.etcd {
            Some(etcd) => writeln!(text, ", etcd {:.0} MB, ratio {:.2}", mb(etcd), mb(memory.conclave) / mb(etcd))?,
            None => writeln!(text)?,
        }
    }
    let (conclave, etcd) = (cell.puts.conclave.turns(), cell.puts.etcd.turns());
    writeln!(text, "total puts: conclave {conclave}, etcd {etcd}")?;
    for measured in &cell.operations {
        let runs = || measured.pairs.iter().flat_map(|pair| &pair.runs);
        let sync = median(measured.pairs.iter().map(sync_ms)).unwrap_or_default();
        let others = median(runs().map(|run| run.others * 100.0)).unwrap_or_default();
        writeln!(
            text,
            "{}: {} pairs, {} discarded; raw fdatasync p50 {sync:.2} ms; other processes used {others:.0} % of the CPUs",
            measured.operation.name(),
            measured.pairs.len(),
            measured.discarded
        )?;
        if let Some(error) = runs().find_map(|run| run.first_error.as_ref()) {
            writeln!(text, "{}: first error: {error}", measured.operation.name())?;
        }
    }
    Ok(())
}

fn cell_json(cell: &Cell) -> Value {
    let memory = |number: usize| json!({"conclave": cell.memory[number].conclave, "etcd": cell.memory[number].etcd});
    json!({
        "value_bytes": cell.value_bytes,
        "clients": cell.clients,
        "secrets": cell.secrets,
        "run_seconds": cell.run.as_secs(),
        "resident_bytes": {"empty": memory(0), "filled": memory(1), "end": memory(2)},
        "puts": {"conclave": cell.puts.conclave.turns(), "etcd": cell.puts.etcd.turns()},
        "operations": cell.operations.iter().map(|measured| operation_json(cell, measured)).collect::<Vec<_>>(),
    })
}

fn operation_json(cell: &Cell, measured: &OperationResults) -> Value {
    let frontends = cell.fronts.iter().enumerate().map(|(number, front)| {
        let runs = || measured.pairs.iter().map(move |pair| &pair.runs[number]);
        let medians = METRICS.iter().map(|(name, of)| ((*name).to_owned(), json!(median(runs().filter_map(of)))));
        json!({
            "front": front.name(),
            "medians": medians.collect::<serde_json::Map<_, _>>(),
            "syncs_per_request": measured.syncs.get(number),
            "runs": runs().map(run_json).collect::<Vec<_>>(),
        })
    });
    let ratios = ratios(cell, measured).into_iter().map(|(front, ratios)| {
        let named = METRICS.iter().zip(ratios).map(|((name, _), ratio)| ((*name).to_owned(), json!(ratio)));
        (front.name().to_owned(), Value::Object(named.filter(|(name, _)| name != "others").collect()))
    });
    json!({
        "operation": measured.operation.name(),
        "fronts": frontends.collect::<Vec<_>>(),
        (if cell.fronts.contains(&Frontend::Etcd) { "ratios_to_etcd" } else { "ratios_to_other_build" }): ratios.collect::<serde_json::Map<_, _>>(),
        "fdatasync_p50_ms": measured.pairs.iter().map(sync_ms).collect::<Vec<_>>(),
        "discarded_pairs": measured.discarded,
    })
}

fn run_json(run: &Run) -> Value {
    let mut metrics: serde_json::Map<String, Value> =
        METRICS.iter().map(|(name, of)| ((*name).to_owned(), json!(of(run)))).collect();
    metrics.insert("requests".to_owned(), json!(run.requests));
    metrics.insert("errors".to_owned(), json!(run.errors));
    metrics.insert("first_error".to_owned(), json!(run.first_error));
    Value::Object(metrics)
}

/// Returns the index of the baseline for `frontend`: etcd, or the same frontend of the other build.
fn baseline_index(cell: &Cell, frontend: Frontend) -> Option<usize> {
    let other = match frontend {
        Frontend::Grpc => Frontend::OtherGrpc,
        Frontend::Http => Frontend::OtherHttp,
        Frontend::Session | Frontend::Etcd | Frontend::OtherGrpc | Frontend::OtherHttp => return None,
    };
    cell.fronts.iter().position(|frontend| *frontend == Frontend::Etcd || *frontend == other)
}

/// Returns, for each Conclave frontend and metric, the median of the per-pair ratios to its baseline.
fn ratios(cell: &Cell, measured: &OperationResults) -> Vec<(Frontend, [Option<f64>; METRICS.len()])> {
    let ours = cell.fronts.iter().enumerate();
    let ours = ours.filter_map(|(number, front)| Some((number, front, baseline_index(cell, *front)?)));
    ours.map(|(number, front, rival)| {
        let of = |figure: fn(&Run) -> Option<f64>| {
            median(measured.pairs.iter().filter_map(|pair| {
                let (ours, theirs) = (figure(&pair.runs[number])?, figure(&pair.runs[rival])?);
                (theirs > 0.0).then_some(ours / theirs)
            }))
        };
        (*front, METRICS.map(|(_, figure)| of(figure)))
    })
    .collect()
}

fn sync_ms(pair: &Pair) -> f64 {
    pair.sync_p50.as_secs_f64() * 1e3
}

pub(crate) fn median(values: impl Iterator<Item = f64>) -> Option<f64> {
    let mut values: Vec<f64> = values.collect();
    values.sort_unstable_by(f64::total_cmp);
    let (lower, upper) = (values.len().checked_sub(1)? / 2, values.len() / 2);
    Some((values[lower] + values[upper]) / 2.0)
}

fn format_value(value: Option<f64>, digits: usize) -> String {
    value.map_or_else(|| "-".to_owned(), |value| format!("{value:.digits$}"))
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
}
