//! `cargo xtask sim`: runs the deterministic simulation, which is part of the tests of `consensus`.

use std::ffi::OsStr;
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio, exit};

use anyhow::{Context, Result};
use cargo_metadata::Message;
use clap::{Args, value_parser};

use crate::debug_build;
use crate::step::Step;

const TEST: &str = "tests::sim::seeds_hold_all_guarantees";
const DEFAULT_SEEDS: u64 = 100;
/// Optimizes the crates in which a long run spends its time, and keeps their assertions. A separate Cargo profile would
/// compile all dependencies again.
const OPTIMIZED_PROFILE: [&str; 1] = ["--config=profile.dev.package.consensus.opt-level=2"];

#[derive(Debug, Args)]
pub(crate) struct SimArgs {
    /// First seed. Alone, it runs that one seed and prints its events
    #[arg(long, value_name = "N")]
    seed: Option<u64>,
    /// Number of seeds to run [default: 100]
    #[arg(long, value_name = "COUNT", value_parser = value_parser!(u64).range(1..))]
    seeds: Option<u64>,
    /// Run the scenario with a standby site: joins, interrupted switches and a takeover
    #[arg(long)]
    standbys: bool,
}

pub(crate) fn run(args: &SimArgs) -> Result<()> {
    let count = args.seeds.unwrap_or(if args.seed.is_some() { 1 } else { DEFAULT_SEEDS });
    let mut arguments = debug_build::test_targets(&["consensus".to_owned()])?;
    if count > 1 {
        arguments.extend(OPTIMIZED_PROFILE.map(String::from));
    }
    let binary = build(arguments)?;
    let mut command = command(&binary, args.seed.unwrap_or(1), count);
    let status = command.env("CONCLAVE_SIM_STANDBYS", args.standbys.to_string()).stderr(io::stdout()).status()?;
    // The simulator's verdict must remain the last line.
    exit(i32::from(!status.success()))
}

/// Builds the tests that the Cargo `arguments` select, and returns the path of the binary that holds the simulator.
pub(crate) fn build(arguments: impl IntoIterator<Item: AsRef<OsStr>>) -> Result<PathBuf> {
    let step = Step::cargo("build").args(["test", "--locked", "--no-run"]).args(arguments);
    let messages = step.args(["--message-format=json-render-diagnostics"]).output()?;
    let binary = Message::parse_stream(messages.as_bytes()).find_map(|message| match message {
        Ok(Message::CompilerArtifact(artifact)) if artifact.target.name == "consensus" => artifact.executable,
        _ => None,
    });
    Ok(binary.context("Cargo did not report the test binary")?.into())
}

/// Returns the command that runs `count` seeds. It writes its report to stderr.
pub(crate) fn command(binary: &Path, first: u64, count: u64) -> Command {
    let mut command = Command::new(binary);
    command.args(["--exact", TEST, "--nocapture"]);
    command.env("CONCLAVE_SIM_SEEDS", format!("{first} {count}")).stdout(Stdio::null());
    command
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::step::root;

    /// Neither libtest nor nextest complains about a name that matches no test.
    #[test]
    fn simulator_has_the_name_that_selects_it() {
        let read = |file| fs::read_to_string(root().join(file)).unwrap();
        let function = TEST.strip_prefix("tests::sim::").unwrap();
        assert!(read("crates/replication/consensus/src/tests/sim/mod.rs").contains(&format!("fn {function}(")));
        assert!(read(".config/nextest.toml").contains(&format!("test(={TEST})")));
    }
}
