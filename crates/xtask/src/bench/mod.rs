//! `cargo xtask bench`: figures. They have bounds nowhere; a test never asserts a duration.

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

/// Options of the load generator that are looked at here.
const WITHOUT_ETCD: &str = "--without-etcd";
const ETCD: &str = "--etcd";
/// Compares with another build instead.
const AGAINST: &str = "--against";
const SESSIONS: &str = "sessions";
const MONITORING: &str = "monitoring";
const HELP: [&str; 3] = ["--help", "-h", "help"];

#[derive(Debug, Args)]
#[command(disable_help_flag = true)]
pub(crate) struct BenchArgs {
    /// The options of the load generator: `cargo xtask bench --help` shows them, and `--quick` is for a first figure. A
    /// name in the first place measures something else: `failover` the loss of leaders, `network` a bad network,
    /// `budget` the effect of the most expensive requests on others and the memory that strangers can take, `growth`
    /// the processor time of each operation with ten times the data, `stored` the memory and disk that policies and
    /// deleted secrets take, `audit` lookups in a long audit trail, `audit-cost` the load against a build without that
    /// trail, `watch` the cost of watches, `backup` that of backups, `scale` many secrets, `sessions` gets with a
    /// session token, `monitoring` gets with metrics and alarms, `crypto` encryption and reads under a customer's key,
    /// `policies` reads by a user with policies.
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    options: Vec<OsString>,
}

impl BenchArgs {
    fn has(&self, option: &str) -> bool {
        let with_value = format!("{option}=");
        self.options.iter().any(|given| given == option || given.to_string_lossy().starts_with(&with_value))
    }
}

/// Measures what is asked for.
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

/// Builds Conclave and the load generator in release, provides etcd, and measures.
fn load(args: &BenchArgs) -> Result<()> {
    let target = target()?;
    let release = target.join("release");
    Step::cargo("build").args(["build", "--release", "--locked", "--package", "bench", "--bin", "load"]).run()?;
    let mut load = Step::new("bench", release.join("load")).args(&args.options);
    if !HELP.iter().any(|help| args.has(help)) {
        Step::cargo("build").args(["build", "--release", "--locked", "--package", "conclave"]).run()?;
        // Behind what is given, which may begin with `scale`.
        if ![SESSIONS, MONITORING, WITHOUT_ETCD, ETCD, AGAINST].iter().any(|option| args.has(option)) {
            load = load.args([OsString::from(ETCD), etcd(&target)?.into()]);
        }
    }
    // Beside what was built, for the system's folder of temporary files may be in memory.
    let files = target.join("bench");
    fs::create_dir_all(&files)?;
    load.env("CONCLAVE_BIN", release.join("conclave")).env("TMPDIR", files).run()
}

/// etcd's server: the one on the path, or Debian's, unpacked under `target/`.
fn etcd(target: &Path) -> Result<PathBuf> {
    let found = PathBuf::from("etcd");
    if exists(&found, "--version") {
        return Ok(found);
    }
    let programs = provision::unpacked(target, "etcd-server", "etcd")
        .with_context(|| format!("{WITHOUT_ETCD} measures without etcd"))?;
    Ok(programs.join("etcd"))
}
