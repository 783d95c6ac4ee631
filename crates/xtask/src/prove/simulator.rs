//! The proofs for the simulator.

use std::path::Path;

use anyhow::{Result, bail};

use super::patched_copy;
use crate::sim;

/// The patches of `consensus`. The simulator does not run the log's writer or the service.
pub(super) const BUGS: [&str; 10] = [
    "diverging-state",
    "unconfirmed-leader",
    "early-acknowledgement",
    "skipped-epoch-check",
    "ignored-rollback",
    "cancelled-election",
    "unnoticed-suspension",
    "pinned-log",
    "smallest-voter-quota",
    "unrestricted-refill-vote",
];
const MAX_SEEDS: usize = 300;

/// Builds the simulator with a bug, and returns the first violation that it finds.
pub(super) fn detect(name: &str, directory: &Path, first_seed: u64) -> Result<String> {
    let arguments = ["--package=consensus".into(), "--lib".into()];
    let binary = sim::build(patched_copy(name, directory)?.into_iter().chain(arguments))?;
    for seed in (first_seed..=u64::MAX).take(MAX_SEEDS) {
        let report = String::from_utf8(sim::command(&binary, seed, 1).output()?.stderr)?;
        if let Some(violation) = report.lines().find_map(|line| line.strip_prefix("violation: ")) {
            return Ok(format!("by simulator seed {seed}: {violation}"));
        }
    }
    bail!("{MAX_SEEDS} seeds of the simulator found no violation")
}
