//! A complete test from setup to report: [`run`] on a throwaway cluster, or [`verify`] on an existing one.

mod interrupts;
mod members;
pub mod run;
mod user_command;
pub mod verify;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};

pub use self::interrupts::Interrupts;
pub use self::user_command::UserCommand;

use crate::guarantees::Check;
use crate::history::{History, Recorder};
use crate::report::{Fault, Report, Run, Verdict, create_directory};
use crate::workload::Workload;

/// The longest workload. After a day, the cluster may discard old versions, which would look like lost writes.
pub const MAX_DURATION: Duration = Duration::from_hours(12);
/// The largest product of duration and rate. The history is held in memory.
pub const MAX_REQUESTS: u64 = 3_000_000;

/// The result of a test.
#[derive(Debug)]
pub struct Outcome {
    pub report: Report,
    pub history: History,
    /// The directory with the report files, if they were requested or a guarantee was violated.
    pub directory: Option<PathBuf>,
    /// Why the report files could not be written.
    pub write_error: Option<anyhow::Error>,
}

impl Outcome {
    /// Judges the observations of a workload that has stopped.
    async fn judge(
        workload: &Workload,
        recorder: Recorder,
        checks: BTreeSet<Check>,
        run: Run,
        faults: Vec<Fault>,
    ) -> Result<Self> {
        let observations = std::mem::take(&mut *workload.observations());
        let history = recorder.finish();
        let judge = move || {
            let guarantees = checks.into_iter().map(|check| observations.judge(check, &history)).collect();
            let mut report = Report { run, guarantees, faults, leaders: observations.leaders, command: None };
            report.measure_downtime(&history);
            Self { report, history, directory: None, write_error: None }
        };
        Ok(tokio::task::spawn_blocking(judge).await?)
    }

    /// Writes the report to `requested`. Without one, the evidence of a violation goes to a new temporary directory.
    fn save(&mut self, requested: Option<&Path>, add_files: impl FnOnce(&Path) -> Result<()>) {
        let write = || {
            let directory = match requested {
                Some(directory) => directory.to_owned(),
                None if self.report.verdict() != Verdict::Violated => return Ok(None),
                None => tempfile::Builder::new().prefix("conclave-chaos-report-").tempdir()?.keep(),
            };
            self.report.write(&directory, &self.history)?;
            add_files(&directory)?;
            anyhow::Ok(Some(directory))
        };
        match write() {
            Ok(directory) => self.directory = directory,
            Err(error) => self.write_error = Some(error),
        }
    }
}

/// Checks that a report can be written, so that a long test does not end with this error.
///
/// # Errors
/// Fails if the directory cannot be created or is not writable.
pub fn prepare_report_directory(directory: &Path) -> Result<()> {
    let prepared = create_directory(directory).and_then(|()| tempfile::tempfile_in(directory));
    prepared.map(drop).with_context(|| format!("cannot write the report to {}", directory.display()))
}

fn started_at(origin: Instant) -> String {
    (jiff::Timestamp::now() - origin.elapsed()).strftime("%Y-%m-%dT%H:%M:%SZ").to_string()
}
