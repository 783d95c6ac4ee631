//! Runs every operation that touches the audit trail on clusters with a long past: `cargo xtask bench aged`.
//!
//! Every node stores the whole trail, so one node gives the cost per node. Only recovery and replacement add another.

mod fixture;
mod lifecycle;
mod node;
mod queries;
mod report;
mod traffic;

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use types::format::{grouped, size};

use self::fixture::{Site, Template};
use self::report::Report;
use crate::output::print_line;

/// Measure every operation that touches the audit trail, on clusters with 90 days of records.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct Args {
    /// Numbers of records in the trails. An empty trail is always measured as the baseline.
    #[arg(long, value_delimiter = ',', default_value = "2000000,20000000")]
    #[arg(value_parser = clap::value_parser!(u64).range(50_000..=1_000_000_000))]
    sizes: Vec<u64>,
    /// Run only the rows whose names contain one of these texts.
    #[arg(long, value_delimiter = ',', value_name = "TEXT")]
    rows: Vec<String>,
    /// Skip the rows whose names contain one of these texts. The restores need the first backup, which then still runs.
    #[arg(long, value_delimiter = ',', value_name = "TEXT")]
    skip: Vec<String>,
    /// Skip the rows that read the whole trail if it has more records than this.
    #[arg(long, default_value_t = 5_000_000, value_name = "RECORDS")]
    linear_up_to: u64,
    /// Fail a row after this many seconds.
    #[arg(long, default_value_t = 600, value_name = "SECONDS")]
    timeout: u32,
    /// Number of secrets.
    #[arg(long, default_value_t = 5_000, value_parser = clap::value_parser!(u16).range(100..))]
    secrets: u16,
    /// Measure nothing: build a stopped cluster of the first size in this new directory, and print how to use it.
    #[arg(long, value_name = "DIR")]
    build_only: Option<PathBuf>,
}

impl Args {
    fn timeout(&self) -> Duration {
        Duration::from_secs(self.timeout.into())
    }
}

pub(crate) fn run(args: &Args) -> Result<()> {
    if let Some(dir) = &args.build_only {
        return build_only(args, &std::path::absolute(dir)?);
    }
    let dir = tempfile::tempdir()?;
    let template = Template::create(dir.path(), args.secrets)?;
    let mut report = Report::new(args);
    for records in std::iter::once(0).chain(args.sizes.iter().copied()) {
        if let Err(error) = measure(&template, records, &mut report) {
            print_line(format_args!("the remaining rows of this size cannot run: {error:#}"))?;
        }
    }
    report.print_table()
}

fn measure(template: &Template, records: u64, report: &mut Report<'_>) -> Result<()> {
    let dir = tempfile::tempdir()?;
    let mut site = build(template, dir.path(), records)?;
    report.begin_size(records, site.record_bytes);
    lifecycle::start(&mut site, report)?;
    if records > 0 {
        queries::run(&site, report)?;
        lifecycle::run(&mut site, report)?;
    }
    Ok(())
}

fn build(template: &Template, dir: &Path, records: u64) -> Result<Site> {
    let began = Instant::now();
    let site = template.age(dir, records)?;
    print_line(format_args!(
        "\n{} records: {} archived at {:.0} bytes each, built in {:.0} s",
        grouped(records),
        size(site.archive_bytes),
        site.record_bytes,
        began.elapsed().as_secs_f64()
    ))?;
    Ok(site)
}

fn build_only(args: &Args, dir: &Path) -> Result<()> {
    ensure!(!dir.exists(), "{} already exists", dir.display());
    std::fs::create_dir_all(dir)?;
    let site = build(&Template::create(dir, args.secrets)?, dir, args.sizes[0])?;
    let env = dir.join("env");
    site.write_env(&env)?;
    print_line(format_args!("start:       conclave server --config {}", site.node.config().display()))?;
    print_line(format_args!("connect:     . {}", env.display()))?;
    print_line(format_args!("keyfile:     {}", site.keyfile().display()))?;
    print_line(traffic::describe_planted())
}
