//! The proofs for the simulator.

use std::path::Path;

use anyhow::{Result, bail};

use super::patched_copy;
use crate::sim;
use crate::step::print_status;

const MAX_SEEDS: usize = 300;
/// The checks that notice a lost write. "One leader per term" fails when a committed entry is replaced.
const LOST_WRITE: &[&str] = &["durability", "linearizability", "one leader per term"];

/// A bug, and the guarantee that it violates.
#[derive(Debug)]
pub(super) struct Proof {
    /// The name of the patch.
    pub(super) name: &'static str,
    /// At least one of these must be violated.
    guarantees: &'static [&'static str],
}

/// The patches of `consensus`. The simulator does not run the log's writer or the service.
pub(super) const PROOFS: [Proof; 10] = [
    Proof { name: "diverging-state", guarantees: &["digest"] },
    Proof { name: "unconfirmed-leader", guarantees: &["linearizability"] },
    Proof { name: "early-acknowledgement", guarantees: LOST_WRITE },
    Proof { name: "skipped-epoch-check", guarantees: &["epoch check"] },
    Proof { name: "ignored-rollback", guarantees: LOST_WRITE },
    Proof { name: "cancelled-election", guarantees: &["availability"] },
    Proof { name: "unnoticed-suspension", guarantees: &["epoch check"] },
    Proof { name: "pinned-log", guarantees: &["log size"] },
    Proof { name: "smallest-voter-quota", guarantees: &["availability"] },
    Proof { name: "unrestricted-refill-vote", guarantees: LOST_WRITE },
];

impl Proof {
    /// Builds the simulator with the bug, and returns the first expected violation that it finds.
    pub(super) fn detect(&self, directory: &Path, first_seed: u64) -> Result<String> {
        let arguments = ["--package=consensus".into(), "--lib".into()];
        let binary = sim::build(patched_copy(self.name, directory)?.into_iter().chain(arguments))?;
        for seed in (first_seed..=u64::MAX).take(MAX_SEEDS) {
            let report = String::from_utf8(sim::command(&binary, seed, 1).output()?.stderr)?;
            let Some(violation) = report.lines().find_map(|line| line.strip_prefix("violation: ")) else { continue };
            if self.expects(violation) {
                return Ok(format!("by simulator seed {seed}: {violation}"));
            }
            print_status(format_args!("{}: seed {seed} failed for another reason: {violation}", self.name))?;
        }
        bail!("{MAX_SEEDS} seeds of the simulator found no violation of {}", self.guarantees.join(" or "))
    }

    fn expects(&self, violation: &str) -> bool {
        violation.split_once(": ").is_some_and(|(guarantee, _)| self.guarantees.contains(&guarantee))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_violation_of_the_right_guarantee_counts() {
        let proof = PROOFS.iter().find(|proof| proof.name == "early-acknowledgement").unwrap();
        assert!(proof.expects("one leader per term: entry 107 of T5-N4 contradicts another node"));
        assert!(!proof.expects("timed out waiting until progress: the boot is registered"));
        assert!(!proof.expects("the simulation ended with signal: 6 (SIGABRT)"));
    }
}
