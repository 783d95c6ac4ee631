//! Selects and measures rows, and prints them.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{Seek, read_to_string};
use std::process::Stdio;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use parking_lot::Mutex;
use testkit::process::resident;
use testkit::{Program, until};
use types::format::grouped;

use super::Args;
use super::node::Process;
use crate::output::{print_line, verdict};

/// The size of the trail to which the results are extrapolated.
const FULL_BYTES: f64 = (16_u64 << 30) as f64;
const SAMPLE_INTERVAL: Duration = Duration::from_millis(20);
/// The interval between commands that poll for a result. Each takes CPU time from the node.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How much longer a start may take than with an empty trail, and how much more memory.
const START_SECONDS: f64 = 1.0;
const START_MEGABYTES: f64 = 50.0;

/// How the time of a row should depend on the size of the trail.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Cost {
    /// Close to that of an empty trail.
    Baseline,
    /// At most this many seconds.
    Within(f64),
    /// No target, but short enough to run at every size.
    Moderate,
    /// Proportional, because the row reads the whole trail.
    Linear,
}

#[derive(Clone, Copy)]
struct Sample {
    seconds: f64,
    /// The peak resident memory of the largest process.
    megabytes: f64,
}

struct Row {
    name: String,
    cost: Cost,
    /// The result for each number of records, or `None` for a failure.
    samples: BTreeMap<u64, Option<Sample>>,
}

/// The measurement of a row in progress.
pub(super) struct Probe {
    pids: Mutex<Vec<u32>>,
    /// The fraction of the work that the row has done. Its time is scaled up to the whole.
    fraction: Mutex<f64>,
    pub(super) timeout: Duration,
}

impl Probe {
    /// Includes a process in the peak memory.
    pub(super) fn watch(&self, pid: Option<u32>) {
        self.pids.lock().extend(pid);
    }

    pub(super) fn set_fraction(&self, fraction: f64) {
        *self.fraction.lock() = fraction;
    }

    /// Runs a command, which must succeed, and returns its output.
    pub(super) fn run(&self, program: &Program) -> Result<String> {
        let stdout = tempfile::tempfile()?;
        let stderr = tempfile::tempfile()?;
        let mut process = Process(
            program.command().stdin(Stdio::null()).stdout(stdout.try_clone()?).stderr(stderr.try_clone()?).spawn()?,
        );
        self.watch(Some(process.0.id()));
        let status = until("the command", self.timeout, || Ok(process.0.try_wait()?))?;
        let read = |mut file: File| file.rewind().and_then(|()| read_to_string(file));
        ensure!(status.success(), "{status}: {}", read(stderr)?.trim());
        Ok(read(stdout)?)
    }

    pub(super) fn poll(&self, what: &str, mut is_done: impl FnMut() -> Result<bool>) -> Result<()> {
        until(what, self.timeout, || {
            thread::sleep(POLL_INTERVAL);
            Ok(is_done()?.then_some(()))
        })
    }

    fn largest(&self) -> usize {
        self.pids.lock().iter().filter_map(|pid| resident(*pid).ok()).max().unwrap_or(0)
    }

    fn measure(&self, work: impl FnOnce(&Self) -> Result<()>) -> Result<Sample> {
        let (running, stopped) = mpsc::channel::<()>();
        thread::scope(|scope| {
            let sampler = scope.spawn(move || {
                let mut peak = 0;
                while stopped.recv_timeout(SAMPLE_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                    peak = peak.max(self.largest());
                }
                peak.max(self.largest())
            });
            let began = Instant::now();
            let result = work(self);
            let seconds = began.elapsed().as_secs_f64() / *self.fraction.lock();
            drop(running);
            let peak = sampler.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
            result.map(|()| Sample { seconds, megabytes: peak as f64 / 1e6 })
        })
    }
}

pub(super) struct Report<'a> {
    args: &'a Args,
    rows: Vec<Row>,
    /// The size of the trail that is being measured.
    pub(super) records: u64,
    /// The number of records in a full trail.
    full_records: f64,
}

impl<'a> Report<'a> {
    pub(super) const fn new(args: &'a Args) -> Self {
        Self { args, rows: Vec::new(), records: 0, full_records: 0.0 }
    }

    pub(super) fn begin_size(&mut self, records: u64, record_bytes: f64) {
        self.records = records;
        if record_bytes > 0.0 {
            self.full_records = FULL_BYTES / record_bytes;
        }
    }

    pub(super) fn is_selected(&self, name: &str, cost: Cost) -> bool {
        let Args { rows, skip, linear_up_to, .. } = self.args;
        let matches = |texts: &[String]| texts.iter().any(|text| name.contains(text));
        (rows.is_empty() || matches(rows)) && !matches(skip) && (cost != Cost::Linear || self.records <= *linear_up_to)
    }

    /// Measures a row if it is selected. `node` is the process ID of the node that does the work, if it is running.
    pub(super) fn row(
        &mut self,
        name: &str,
        cost: Cost,
        node: Option<u32>,
        work: impl FnOnce(&Probe) -> Result<()>,
    ) -> Result<()> {
        if self.is_selected(name, cost) { self.required_row(name, cost, node, work) } else { Ok(()) }
    }

    /// Measures and prints a row. A failure of `work` is printed instead of being returned.
    pub(super) fn required_row(
        &mut self,
        name: &str,
        cost: Cost,
        node: Option<u32>,
        work: impl FnOnce(&Probe) -> Result<()>,
    ) -> Result<()> {
        let probe =
            Probe { pids: Mutex::new(Vec::from_iter(node)), fraction: Mutex::new(1.0), timeout: self.args.timeout() };
        let result = probe.measure(work);
        let position = self.rows.iter().position(|row| row.name == name).unwrap_or_else(|| {
            self.rows.push(Row { name: name.to_owned(), cost, samples: BTreeMap::new() });
            self.rows.len() - 1
        });
        let row = &mut self.rows[position];
        row.samples.insert(self.records, result.as_ref().ok().copied());
        match result {
            Ok(_) => print_line(format_args!("  {name:<48} {}", row.cell(self.records))),
            Err(error) => print_line(format_args!("  {name:<48} FAILED: {error:#}")),
        }
    }

    pub(super) fn print_table(&self) -> Result<()> {
        let sizes = || std::iter::once(0).chain(self.args.sizes.iter().copied());
        let headings: Vec<String> = sizes().map(|records| format!("{} records", grouped(records))).collect();
        let full = format!("Full trail ({:.0} million), extrapolated", self.full_records / 1e6);
        print_line(format_args!("\n| Operation | {} | {full} |", headings.join(" | ")))?;
        print_line(format_args!("|---|{}", "--:|".repeat(headings.len() + 1)))?;
        for row in &self.rows {
            let cells: Vec<String> = sizes().map(|records| row.cell(records)).collect();
            let full = row.extrapolate(self.full_records).map(duration).unwrap_or_default();
            print_line(format_args!("| {} | {} | {full} |", row.name, cells.join(" | ")))?;
        }
        Ok(())
    }
}

impl Row {
    fn cell(&self, records: u64) -> String {
        let Some(sample) = self.samples.get(&records) else { return String::new() };
        let Some(Sample { seconds, megabytes }) = *sample else { return "FAILED".to_owned() };
        let is_met = match (self.cost, self.samples.get(&0)) {
            (Cost::Within(target), _) => seconds <= target,
            (Cost::Baseline, Some(Some(empty))) => {
                seconds <= empty.seconds + START_SECONDS && megabytes <= empty.megabytes + START_MEGABYTES
            }
            _ => true,
        };
        format!("{}, {megabytes:.0} MB{}", duration(seconds), verdict(is_met))
    }

    /// Extends the line through the two largest sizes. For a linear row, one size is enough.
    fn extrapolate(&self, records: f64) -> Option<f64> {
        let mut points = self.samples.range(1..).rev().map(|(size, sample)| Some((*size as f64, (*sample)?.seconds)));
        let (size, seconds) = points.next()??;
        let origin = (self.cost == Cost::Linear).then_some((0.0, 0.0));
        let (smaller, sooner) = points.next().flatten().or(origin)?;
        Some(seconds + ((seconds - sooner) / (size - smaller)).max(0.0) * (records - size).max(0.0))
    }
}

fn duration(seconds: f64) -> String {
    match seconds {
        ..10.0 => format!("{seconds:.2} s"),
        10.0..600.0 => format!("{seconds:.0} s"),
        _ => format!("{:.0} min", seconds / 60.0),
    }
}
