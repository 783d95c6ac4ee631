//! The result of a run, and the files that present it.
//!
//! Times are durations since the start of the run, on the clock of [`crate::history::Recorder::elapsed`].

mod counterexample;
mod figure;
mod html;
mod junit;
mod timeline;

#[cfg(test)]
mod tests;

use std::fs::{self, File};
use std::io::{BufWriter, Write};
use std::path::Path;
use std::time::Duration;
use std::{fmt, io};

use anyhow::{Context, Result};
use serde::{Serialize, Serializer};

use crate::history::{History, Tally};
use crate::linearizable::{self, Failure, Violation};

/// The exit code of every `chaos` command that found no violation but could not check everything.
pub const EXIT_INCONCLUSIVE: u8 = 6;

/// Everything that a run found. Its serialized form, [`Report::summary`], is `report.json`.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Report {
    pub run: Run,
    pub guarantees: Vec<Guarantee>,
    pub faults: Vec<Fault>,
    pub leaders: Vec<LeaderChange>,
    /// The user's test command, if there was one.
    pub command: Option<CommandStatus>,
}

/// What was run.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Run {
    /// The subcommand: `run`, `verify` or `check`.
    pub mode: String,
    /// The version of the binary.
    pub version: String,
    /// The start time in RFC 3339 format.
    pub started_at: Option<String>,
    #[serde(rename = "duration_seconds", serialize_with = "seconds")]
    pub duration: Duration,
    pub seed: Option<u64>,
    pub nodes: Option<usize>,
    /// The number of standbys that `chaos run` added to `nodes`.
    pub standbys: Option<usize>,
    /// The endpoints or the file that was checked.
    pub target: Option<String>,
    /// The shell command that repeats the run.
    pub replay: Option<String>,
    /// The names of the guarantees that were left out on purpose. They do not affect the verdict.
    pub skipped: Vec<String>,
    /// The selected kinds of faults that were never injected successfully.
    pub faults_not_injected: Vec<String>,
    /// What the verdict does not cover, as phrases for people.
    pub not_tested: Vec<String>,
}

/// The result of checking one guarantee.
#[derive(Clone, Debug, Serialize)]
pub struct Guarantee {
    /// A stable identifier for scripts, such as `linearizability`.
    pub name: String,
    /// The promise, such as "Every returned value has an audit record".
    pub title: String,
    pub verdict: Verdict,
    /// One sentence: how much was checked, what went wrong, or why there is no verdict.
    pub summary: String,
    /// Details, one observation per entry.
    pub evidence: Vec<String>,
    /// The shortest failing history, which `report.html` draws.
    pub counterexample: Option<Violation>,
}

/// Ordered by severity, so the verdict of a run is the maximum.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Verdict {
    Held,
    Inconclusive,
    Violated,
}

/// An injected fault.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Fault {
    /// The name that `--faults` accepts, such as `kill`.
    pub kind: String,
    /// What was done, such as "kill node 2 (leader)".
    pub description: String,
    #[serde(rename = "start_seconds", serialize_with = "seconds")]
    pub start: Duration,
    /// When the fault was healed.
    #[serde(rename = "end_seconds", serialize_with = "seconds")]
    pub end: Duration,
    /// The longest time without an acknowledged write. [`Report::measure_downtime`] sets it.
    #[serde(rename = "downtime_seconds", serialize_with = "seconds")]
    pub downtime: Duration,
    /// The same for the node that was unavailable longest, which is what a client with one address can see.
    #[serde(rename = "worst_node_downtime_seconds", serialize_with = "seconds")]
    pub worst_node_downtime: Duration,
}

/// An observation that the leader changed.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct LeaderChange {
    #[serde(rename = "at_seconds", serialize_with = "seconds")]
    pub at: Duration,
    /// `None` if no leader was known from then on.
    pub leader: Option<u64>,
}

/// How the user's test command exited.
#[derive(Clone, Debug, Serialize)]
pub struct CommandStatus {
    pub command: String,
    /// `None` if it was killed by a signal or could not be started.
    pub exit_code: Option<i32>,
    /// Such as "exited with status 3".
    pub description: String,
}

/// A report with its derived fields: the contents of `report.json`, and the output of `--output json`.
#[derive(Debug, Serialize)]
pub struct Summary<'a> {
    pub verdict: Verdict,
    pub exit_code: u8,
    pub operations: Tally,
    #[serde(flatten)]
    pub report: &'a Report,
}

impl Report {
    /// Returns the worst verdict. A run that checked nothing is inconclusive.
    pub fn verdict(&self) -> Verdict {
        self.guarantees.iter().map(|guarantee| guarantee.verdict).max().unwrap_or(Verdict::Inconclusive)
    }

    /// Returns 1 for a violation or a failed command, [`EXIT_INCONCLUSIVE`], or 0.
    pub fn exit_code(&self) -> u8 {
        match self.verdict() {
            _ if self.command.as_ref().is_some_and(|command| !command.succeeded()) => 1,
            Verdict::Violated => 1,
            Verdict::Inconclusive => EXIT_INCONCLUSIVE,
            Verdict::Held => 0,
        }
    }

    pub fn summary(&self, history: &History) -> Summary<'_> {
        Summary { verdict: self.verdict(), exit_code: self.exit_code(), operations: history.tally(), report: self }
    }

    /// Sets each fault's downtime: the longest time without an acknowledged write between its start and the start of
    /// the next fault, or the last invocation of a write. The faults must be in order.
    pub fn measure_downtime(&mut self, history: &History) {
        let writes = timeline::Writes::of(history);
        let nodes = timeline::Writes::by_node(history);
        let mut until = writes.last_invoked;
        for fault in self.faults.iter_mut().rev() {
            let end = until.max(fault.end);
            fault.downtime = writes.longest_gap(fault.start, end);
            let of_nodes = nodes.values().map(|writes| writes.longest_gap_in_use(fault.start, end));
            fault.worst_node_downtime = of_nodes.fold(fault.downtime, Duration::max);
            until = fault.start;
        }
    }

    /// Writes `history.jsonl`, `report.json`, `junit.xml` and `report.html`, and creates `directory` if necessary.
    ///
    /// # Errors
    /// Fails if a file cannot be written.
    pub fn write(&self, directory: &Path, history: &History) -> Result<()> {
        write_file(directory, "history.jsonl", |file| history.write(file))?;
        self.write_without_history(directory, history)
    }

    /// Like [`Self::write`], but leaves `history.jsonl` as it is.
    ///
    /// # Errors
    /// Fails if a file cannot be written.
    pub fn write_without_history(&self, directory: &Path, history: &History) -> Result<()> {
        write_file(directory, "report.json", |file| {
            serde_json::to_writer_pretty(&mut *file, &self.summary(history))?;
            writeln!(file)
        })?;
        write_file(directory, "junit.xml", |file| junit::write(self, file))?;
        write_file(directory, "report.html", |file| html::write(self, history, file))
    }
}

impl Run {
    /// Returns what the entries of [`Report::faults`] are. `verify` injects nothing and only observes outages.
    fn fault_label(&self) -> &'static str {
        if self.mode == "verify" { "Outage" } else { "Fault" }
    }

    /// Returns the heading for [`Report::faults`].
    pub fn faults_label(&self) -> &'static str {
        if self.mode == "verify" { "Outages" } else { "Faults" }
    }
}

impl Guarantee {
    /// Creates a result without evidence.
    pub fn new(name: &str, title: &str, verdict: Verdict, summary: impl Into<String>) -> Self {
        let name = name.to_owned();
        let title = title.to_owned();
        let summary = summary.into();
        Self { name, title, verdict, summary, evidence: Vec::new(), counterexample: None }
    }

    /// Runs the linearizability checker, which can take seconds of CPU time.
    pub fn linearizability(history: &History) -> Self {
        let title = "Reads and writes are linearizable";
        let result = |verdict, summary: String| Self::new("linearizability", title, verdict, summary);
        match linearizable::check(history) {
            Ok(stats) => result(Verdict::Held, stats.to_string()),
            Err(Failure::Violation(violation)) => Self {
                evidence: violation.lines(),
                counterexample: Some((*violation).clone()),
                ..result(Verdict::Violated, violation.headline())
            },
            Err(failure) => result(Verdict::Inconclusive, failure.to_string()),
        }
    }
}

impl CommandStatus {
    pub fn succeeded(&self) -> bool {
        self.exit_code == Some(0)
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Held => "held",
            Self::Inconclusive => "inconclusive",
            Self::Violated => "violated",
        })
    }
}

/// Like [`fs::create_dir_all`], but reports a file at `path` as "not a directory" rather than "File exists".
pub(crate) fn create_directory(path: &Path) -> io::Result<()> {
    fs::create_dir_all(path).map_err(|error| match error.kind() {
        io::ErrorKind::AlreadyExists => io::ErrorKind::NotADirectory.into(),
        _ => error,
    })
}

fn write_file(directory: &Path, name: &str, fill: impl FnOnce(&mut BufWriter<File>) -> io::Result<()>) -> Result<()> {
    let path = directory.join(name);
    let write = || {
        create_directory(directory)?;
        let mut file = BufWriter::new(File::create(&path)?);
        fill(&mut file)?;
        file.flush()
    };
    write().with_context(|| format!("cannot write {}", path.display()))
}

fn seconds<S: Serializer>(duration: &Duration, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_f64(duration.as_secs_f64())
}
