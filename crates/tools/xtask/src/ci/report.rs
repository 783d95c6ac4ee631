//! Times the stages of a CI run, and keeps their JUnit reports.

use std::cmp::Reverse;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use std::{fmt, fs};

use anyhow::{Context, Result};

use super::junit::{self, TestTime};

const SLOWEST_TESTS: usize = 20;

#[derive(Debug)]
pub(crate) struct Report {
    /// Holds one JUnit report for each stage of tests.
    directory: PathBuf,
    stages: Vec<Stage>,
    tests: Vec<TestTime>,
}

#[derive(Debug)]
struct Stage {
    name: &'static str,
    time: Duration,
    has_passed: bool,
}

impl Report {
    /// Creates `directory`, and deletes the reports of an earlier run.
    pub(super) fn new(directory: PathBuf) -> Result<Self> {
        if directory.exists() {
            fs::remove_dir_all(&directory).with_context(|| format!("cannot remove {}", directory.display()))?;
        }
        fs::create_dir_all(&directory).with_context(|| format!("cannot create {}", directory.display()))?;
        Ok(Self { directory, stages: Vec::new(), tests: Vec::new() })
    }

    pub(crate) fn stage<T>(&mut self, name: &'static str, run: impl FnOnce() -> Result<T>) -> Result<T> {
        let started = Instant::now();
        let result = run();
        self.stages.push(Stage { name, time: started.elapsed(), has_passed: result.is_ok() });
        result
    }

    /// Runs a stage that writes a JUnit report to `junit`, and keeps that report even if the stage fails.
    pub(crate) fn test_stage(
        &mut self,
        name: &'static str,
        junit: &Path,
        run: impl FnOnce() -> Result<()>,
    ) -> Result<()> {
        if junit.exists() {
            fs::remove_file(junit)?;
        }
        let result = self.stage(name, run);
        let kept = self.keep(name, junit).with_context(|| format!("cannot keep {}", junit.display()));
        result.and(kept)
    }

    fn keep(&mut self, stage: &str, junit: &Path) -> Result<()> {
        let report = fs::read_to_string(junit)?;
        fs::write(self.directory.join(format!("{stage}.xml")), &report)?;
        self.tests.extend(junit::test_times(&report)?);
        self.tests.sort_by_key(|test| Reverse(test.time));
        Ok(())
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "the slowest of {} tests, from the reports in {}:", self.tests.len(), self.directory.display())?;
        for test in self.tests.iter().take(SLOWEST_TESTS) {
            writeln!(f, "{:>8} s  {} {}", test.time.as_secs(), test.binary, test.name)?;
        }
        writeln!(f, "==> stages:")?;
        for stage in &self.stages {
            let outcome = if stage.has_passed { "" } else { ": FAILED" };
            writeln!(f, "{:>8} s  {}{outcome}", stage.time.as_secs(), stage.name)?;
        }
        let total: Duration = self.stages.iter().map(|stage| stage.time).sum();
        write!(f, "{:>8} s  in total", total.as_secs())
    }
}
