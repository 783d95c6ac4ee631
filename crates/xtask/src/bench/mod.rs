//! `cargo xtask bench`: runs benchmarks. Results have no thresholds, and no test asserts a duration.

mod audit;
mod failover;
mod network;
mod node;
mod reads;

use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use clap::Args;

use crate::provision;
use crate::step::{Step, exists, target};

/// Load generator options that this command also inspects.
const WITHOUT_ETCD: &str = "--without-etcd";
const ETCD: &str = "--etcd";
/// Compares against another build instead of etcd.
const AGAINST: &str = "--against";
const SESSIONS: &str = "sessions";
const MONITORING: &str = "monitoring";
const HELP: [&str; 3] = ["--help", "-h", "help"];

#[derive(Debug, Args)]
#[command(disable_help_flag = true)]
pub(crate) struct BenchArgs {
    /// Benchmark name and options
    ///
    /// Without a name, runs the load generator. `cargo xtask bench --help` lists its options, and `--quick` gives a
    /// first estimate. A leading name selects another benchmark.
    ///
    /// Faults: `failover` (leader loss) and `network` (a degraded network).
    ///
    /// Resource usage: `budget` (the effect of the most expensive requests on other clients, and the memory that
    /// unauthenticated clients can consume), `growth` (CPU time per operation with ten times the data), `stored`
    /// (memory and disk space used by policies and deleted secrets), `watch` (the cost of watches), `backup` (the cost
    /// of backups) and `scale` (many secrets).
    ///
    /// Audit: `audit` (lookups in a long audit trail) and `audit-cost` (the standard load, against a build without the
    /// audit trail).
    ///
    /// Reads: `sessions` (with a session token), `monitoring` (with metrics and alarms), `policies` (by a user with
    /// policies) and `crypto` (with a customer managed key, plus raw encryption speed).
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    options: Vec<OsString>,
}

impl BenchArgs {
    fn has(&self, option: &str) -> bool {
        let with_value = format!("{option}=");
        self.options.iter().any(|given| given == option || given.to_string_lossy().starts_with(&with_value))
    }
}

/// Runs the selected benchmark.
pub(crate) fn run(args: &BenchArgs) -> Result<()> {
    match args.options.split_first() {
        Some((first, options)) if first == audit::NAME => audit::run(options),
        Some((first, options)) if first == audit::COST => load(&BenchArgs { options: audit::against(options)? }),
        Some((first, options)) if first == failover::NAME => failover::run(options),
        Some((first, options)) if first == node::BUDGET => node::run(node::BUDGET, options),
        Some((first, options)) if first == node::GROWTH => node::run(node::GROWTH, options),
        Some((first, options)) if first == node::STORED => node::run(node::STORED, options),
        Some((first, options)) if first == node::WATCH => node::run(node::WATCH, options),
        Some((first, options)) if first == node::BACKUP => node::run(node::BACKUP, options),
        Some((first, options)) if first == network::NAME => network::run(options),
        Some((first, options)) if first == reads::CRYPTO => reads::run(reads::CRYPTO, options),
        Some((first, options)) if first == reads::POLICIES => reads::run(reads::POLICIES, options),
        _ => load(args),
    }
}

/// Builds Conclave and the load generator in release mode, provisions etcd, and runs the benchmark.
fn load(args: &BenchArgs) -> Result<()> {
    let target = target()?;
    let release = target.join("release");
    Step::cargo("build").args(["build", "--release", "--locked", "--package", "bench", "--bin", "load"]).run()?;
    let mut load = Step::new("bench", release.join("load")).args(&args.options);
    if !HELP.iter().any(|help| args.has(help)) {
        Step::cargo("build").args(["build", "--release", "--locked", "--package", "conclave"]).run()?;
        // Append after the user's options, which may start with a subcommand such as `scale`.
        if ![SESSIONS, MONITORING, WITHOUT_ETCD, ETCD, AGAINST].iter().any(|option| args.has(option)) {
            load = load.args([OsString::from(ETCD), etcd(&target)?.into()]);
        }
    }
    // Use the target directory, because the system's temporary directory may be in memory.
    let files = target.join("bench");
    fs::create_dir_all(&files)?;
    load.env("CONCLAVE_BIN", release.join("conclave")).env("TMPDIR", files).run()
}

/// Returns the etcd binary on `PATH`. If there is none, unpacks the Debian package under `target/`.
fn etcd(target: &Path) -> Result<PathBuf> {
    let found = PathBuf::from("etcd");
    if exists(&found, "--version") {
        return Ok(found);
    }
    let programs = provision::unpacked(target, "etcd-server", "etcd")
        .with_context(|| format!("cannot provision etcd; pass {WITHOUT_ETCD} to benchmark without it"))?;
    Ok(programs.join("etcd"))
}
