//! `cargo xtask bench`: builds and runs the benchmarks in `crates/tools/bench`. No result fails a run, and no test asserts a
//! duration.

mod binaries;
mod options;
mod rivals;

use std::ffi::OsString;
use std::fs;

use anyhow::Result;
use clap::Args;

use crate::debug_build;
use crate::step::{Step, print_status, target};
use crate::test::nextest;
use options::Options;

/// The environment variable that tells a benchmark where the server is.
const SERVER: &str = "CONCLAVE_BIN";
const HELP: [&str; 3] = ["--help", "-h", "help"];
const BUILD_HELP: &str = "every benchmark also accepts --profile NAME (default: release), --debug (the dev profile), \
    --conclave BINARY (a prebuilt server) and --prebuilt DIRECTORY (the directory of a prebuilt bench binary)";

#[derive(Debug, Args)]
#[command(disable_help_flag = true)]
pub(crate) struct BenchArgs {
    /// Benchmark name and options
    ///
    /// Without a name, compares Conclave with etcd and Vault. `cargo xtask bench --help` lists its options, and
    /// `--quick` gives a first estimate. A leading name selects another benchmark.
    ///
    /// Faults: `fleet` (thousands of clients during a simultaneous start, restarts and overload).
    ///
    /// Resource usage: `backup` (the cost of backups) and `listings` (who has access, and a developer's secrets).
    ///
    /// Worst cases: `routes` (the longest CPU time without a yield, and the peak allocation, of every route).
    ///
    /// Audit: `aged` (every operation that touches the audit trail, on an old cluster).
    ///
    /// `--profile NAME` selects the Cargo profile, and `--debug` is short for `--profile dev`. `--conclave BINARY` uses
    /// a prebuilt server, and `--prebuilt DIRECTORY` uses the `bench` binary in that directory.
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    pub(crate) options: Vec<OsString>,
}

/// Runs the selected benchmark.
pub(crate) fn run(arguments: &[OsString]) -> Result<()> {
    let options = Options::parse(arguments)?;
    let name = options.rest.first().and_then(|name| name.to_str()).unwrap_or_default();
    if name == "routes" {
        return routes(&options);
    }
    // Any other first argument is for the load generator.
    let subcommand = (!matches!(name, "aged" | "backup" | "listings")).then_some("load");
    let step = Step::new("bench", binaries::bench(&options)?).args(subcommand).args(&options.rest);
    if options.has(&HELP) {
        step.run()?;
        return print_status(BUILD_HELP);
    }
    prepare(name, step, &options)?.run()
}

/// Runs the worst-case tests one at a time, and shows their reports.
fn routes(options: &Options) -> Result<()> {
    if options.has(&HELP) {
        return print_status(BUILD_HELP);
    }
    Step::new("bench routes", nextest::find(&target()?)?)
        .args(["nextest", "run", "--locked", "--cargo-profile", &options.profile])
        .args(debug_build::test_targets(&["server", "service"].map(String::from))?)
        .args(["--run-ignored=all", "--no-capture", "worst_case_"])
        .env(SERVER, binaries::server(options)?)
        .run()
}

/// Builds or installs what the benchmark `name` needs, and passes it to `step`.
fn prepare(name: &str, mut step: Step, options: &Options) -> Result<Step> {
    match name {
        "fleet" => step = step.args(rivals::provide_etcd(options)?),
        _ if name.is_empty() || name.starts_with('-') => step = step.args(rivals::provide(options)?),
        _ => {}
    }
    on_disk(step.env(SERVER, binaries::server(options)?))
}

/// Puts the step's files into the target directory, because the system's temporary directory may be in memory.
fn on_disk(step: Step) -> Result<Step> {
    let files = target()?.join("bench");
    fs::create_dir_all(&files)?;
    Ok(step.env("TMPDIR", files))
}
