//! `cargo xtask prove`: checks that `conclave chaos run` and the simulator can detect violations of the guarantees.
//!
//! Each bug is a patch in `crates/tools/xtask/bugs/`. It is applied to a copy of the source under `target/prove`, which has
//! its own target directory, so neither the product's source nor its build output ever contains a deliberate bug.

mod patch;
mod simulator;
mod source;

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use clap::Args;
use clap::builder::PossibleValuesParser;
use serde_json::Value;

use crate::step::{Step, print_status, root, target};

/// How long each broken binary runs under faults.
const DURATION: &str = "20s";

/// A bug, and the guarantee that it violates.
#[derive(Debug)]
struct Proof {
    /// The name of the patch.
    name: &'static str,
    /// At least one of these must be violated.
    guarantees: &'static [&'static str],
    /// The faults that expose the bug without masking it. For example, a restart would clear a broken cache.
    faults: &'static str,
}

/// Ordered by the patched crate, from the bottom of the dependency graph up, to minimize rebuilding.
const PROOFS: [Proof; 12] = [
    // In these two, nodes that notice the loss refuse to serve, which prevents the durability check from inspecting them.
    Proof { name: "lost-write", guarantees: &["durability", "linearizability"], faults: "kill-all" },
    Proof { name: "missing-sync", guarantees: &["durability", "recovery"], faults: "power-all" },
    Proof { name: "diverging-state", guarantees: &["digest"], faults: "delay,transfer" },
    Proof { name: "unconfirmed-leader", guarantees: &["linearizability"], faults: "partition" },
    Proof { name: "cancelled-election", guarantees: &["availability"], faults: "disk-slow-all" },
    Proof { name: "stale-read", guarantees: &["linearizability"], faults: "partition,delay" },
    Proof { name: "ignored-condition", guarantees: &["linearizability"], faults: "delay,transfer" },
    Proof { name: "cached-permission", guarantees: &["revocation"], faults: "transfer" },
    Proof { name: "disabled-key", guarantees: &["disabled-key"], faults: "transfer" },
    Proof { name: "sampled-audit", guarantees: &["audit"], faults: "transfer" },
    Proof { name: "missed-change", guarantees: &["watch"], faults: "transfer" },
    Proof { name: "stuck-former-leader", guarantees: &["progress"], faults: "transfer" },
];

#[derive(Debug, Args)]
pub(crate) struct ProveArgs {
    /// Bugs to inject (default: all)
    #[arg(value_name = "NAME", value_parser = PossibleValuesParser::new(bug_names()))]
    names: Vec<String>,
    /// Seed of the faults and the workload
    #[arg(long, default_value_t = Self::default().seed)]
    seed: u64,
}

impl Default for ProveArgs {
    fn default() -> Self {
        Self { names: Vec::new(), seed: 1 }
    }
}

/// Runs the selected proofs, and fails at the end if any of them did.
pub(crate) fn run(args: &ProveArgs) -> Result<()> {
    let directory = target()?.join("prove");
    let is_selected = |name: &&str| args.names.is_empty() || args.names.iter().any(|selected| selected == name);
    let by_chaos = PROOFS.iter().filter(|proof| is_selected(&proof.name)).map(|proof| {
        (proof.name, proof.build(&directory).and_then(|binary| proof.detect(&binary, &directory, args.seed)))
    });
    let by_simulator = simulator::PROOFS
        .iter()
        .filter(|proof| is_selected(&proof.name))
        .map(|proof| (proof.name, proof.detect(&directory, args.seed)));
    let mut summary = Vec::new();
    let mut failed = Vec::new();
    for (name, result) in by_chaos.chain(by_simulator) {
        let line = match result {
            Ok(violation) => format!("{name}: detected, {violation}"),
            Err(error) => {
                failed.push(name);
                format!("{name}: FAILED: {error:#}")
            }
        };
        print_status(&line)?;
        summary.push(line);
    }
    print_status(format_args!(
        "summary, with reports in {}:\n{}",
        directory.join("reports").display(),
        summary.join("\n")
    ))?;
    ensure!(failed.is_empty(), "not proven; retry with `cargo xtask prove {}`", failed.join(" "));
    Ok(())
}

fn bug_names() -> BTreeSet<&'static str> {
    PROOFS.iter().map(|proof| proof.name).chain(simulator::PROOFS.iter().map(|proof| proof.name)).collect()
}

/// Returns the new contents of the files that the patch changes.
fn patched_files(name: &str) -> Result<BTreeMap<PathBuf, String>> {
    let read =
        |file: &Path| fs::read_to_string(root().join(file)).with_context(|| format!("cannot read {}", file.display()));
    let file = PathBuf::from(format!("crates/tools/xtask/bugs/{name}.patch"));
    patch::apply(&read(&file)?, read).with_context(|| format!("{} no longer applies", file.display()))
}

/// Applies a patch to the copy of the source, and returns the Cargo arguments that select the copy.
fn patched_copy(name: &str, directory: &Path) -> Result<[OsString; 4]> {
    let copy = directory.join("source");
    source::synchronize(&copy, &patched_files(name)?)?;
    Ok([
        "--manifest-path".into(),
        copy.join("Cargo.toml").into(),
        "--target-dir".into(),
        directory.join("target").into(),
    ])
}

impl Proof {
    /// Builds the broken binary and returns its path.
    fn build(&self, directory: &Path) -> Result<PathBuf> {
        let build =
            Step::cargo("broken build").args(["build", "--package", "conclave", "--locked"]).without_debug_info();
        build.args(patched_copy(self.name, directory)?).run()?;
        Ok(directory.join("target/debug/conclave"))
    }

    /// Runs `chaos run` and returns its description of the violation.
    fn detect(&self, binary: &Path, directory: &Path, seed: u64) -> Result<String> {
        let chaos = Step::new("chaos", binary).args(["chaos", "run", "--output", "json", "--duration", DURATION]);
        let chaos = chaos.args(["--seed", &seed.to_string(), "--faults", self.faults, "--report"]);
        let (code, stdout) = chaos.args([directory.join("reports").join(self.name)]).stdout()?;
        let report = serde_json::from_slice(&stdout).with_context(|| format!("no report, exit code {code:?}"))?;
        let violation = self.violation_in(&report)?;
        ensure!(code == Some(1), "the violation was reported, but the exit code is {code:?}");
        Ok(violation)
    }

    fn violation_in(&self, report: &Value) -> Result<String> {
        let results = || report["guarantees"].as_array().into_iter().flatten();
        let violation = self.guarantees.iter().find_map(|name| {
            let found = results().find(|result| result["name"] == *name && result["verdict"] == "violated")?;
            Some(format!("{name} is violated: {}", found["summary"].as_str().unwrap_or_default()))
        });
        violation.with_context(|| format!("the report shows no violation of {}", self.guarantees.join(" or ")))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn every_patch_applies() {
        for name in bug_names() {
            patched_files(name).unwrap();
        }
        assert_eq!(fs::read_dir(root().join("crates/tools/xtask/bugs")).unwrap().count(), bug_names().len());
    }

    #[test]
    fn only_a_violation_of_the_right_guarantee_counts() {
        let report = |name: &str, verdict: &str| json!({"guarantees": [{"name": name, "verdict": verdict}]});
        let proof = &PROOFS[0];
        assert!(proof.violation_in(&report(proof.guarantees[0], "violated")).is_ok());
        assert!(proof.violation_in(&report(proof.guarantees[0], "inconclusive")).is_err());
        assert!(proof.violation_in(&report("other", "violated")).is_err());
    }
}
