//! Measures how long it takes to parse and check histories the size of a ten-minute run, and how much memory it needs.
//!
//! `cargo run --release -p chaos --example check_time [OPERATIONS]`
#![expect(clippy::print_stdout, reason = "the example prints its measurements")]

use std::fs::{self, File};
use std::io::{BufReader, BufWriter, Write};
use std::time::Instant;

use anyhow::{Context, Result};
use chaos::history::{History, Outcome, Simulation, Value};
use chaos::report::Guarantee;

fn main() -> Result<()> {
    let operations = std::env::args().nth(1).map_or(Ok(1_000_000), |count| count.parse())?;
    let base = Simulation { operations, clients: 24, keys: 36, values: None, unknown_percent: 5 };
    let repeated = Simulation { values: Some(5), ..base };
    let hot = Simulation { operations: operations / 100, clients: 10, keys: 1, ..repeated };
    for (name, simulation) in [
        ("unique values", base),
        ("5 values", repeated),
        ("5 values, 30% unknown", Simulation { unknown_percent: 30, ..repeated }),
        ("1 key, 10 clients, 5 values", hot),
        ("1 key, 24 clients, unique values", Simulation { clients: 24, values: None, ..hot }),
    ] {
        measure(name, simulation.run(1))?;
        measure(name, with_wrong_read(simulation.run(1))?)?;
    }
    let status = fs::read_to_string("/proc/self/status")?;
    println!("{}", status.lines().find(|line| line.starts_with("VmHWM")).context("no peak memory")?);
    Ok(())
}

/// Makes the last read return a value that was never written, which takes a search of the whole history to find.
fn with_wrong_read(mut history: History) -> Result<History> {
    let read = history.operations.iter_mut().rfind(|operation| matches!(operation.outcome, Outcome::Found(_)));
    read.context("no read")?.outcome = Outcome::Found(Value::from("wrong"));
    Ok(history)
}

fn measure(name: &str, history: History) -> Result<()> {
    let file = tempfile::NamedTempFile::new()?;
    let mut out = BufWriter::new(file.as_file());
    history.write(&mut out)?;
    out.flush()?;
    drop(history);

    let started = Instant::now();
    let history = History::read(BufReader::new(File::open(file.path())?))?;
    let parsed = started.elapsed();
    let verdict = Guarantee::linearizability(&history).verdict;
    let (count, checked) = (history.operations.len(), started.elapsed() - parsed);
    println!("{name:34} {count:>8} operations  {verdict:12}  parse {parsed:>7.2?}  check {checked:>7.2?}");
    Ok(())
}
