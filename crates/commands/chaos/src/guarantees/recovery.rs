//! After a fault, a node returns to service with no more help than a restart by its supervisor.
//!
//! The exception is damage to a file of which the peers have no copy. The node may then refuse to start.

use types::format::counted;

use super::{Finding, gaps, progress};

#[derive(Debug, Default)]
pub(crate) struct Observed {
    /// The number of faults that stopped a node, or affected its disk or clock.
    pub(crate) faults: usize,
    /// Nodes that should have returned, but did not.
    pub(crate) failures: Vec<String>,
    /// Nodes that were replaced because of damage that they need not repair.
    pub(crate) refusals: Vec<String>,
    /// Why a power failure could not be simulated.
    pub(crate) obstacles: Vec<String>,
}

pub(super) fn check(observed: &Observed, progress: &progress::Observed) -> Finding {
    let nodes: Vec<u64> = progress.recoveries.keys().copied().collect();
    let failures = [observed.failures.clone(), gaps(&progress.recoveries, &nodes)].concat();
    let returned = format!("every node returned after {}", counted(observed.faults, "fault"));
    if !failures.is_empty() {
        Finding::violated("a node did not return without help").with(failures)
    } else if !observed.obstacles.is_empty() {
        Finding::inconclusive("a power failure could not be simulated").with(observed.obstacles.iter().cloned())
    } else if observed.faults == 0 || nodes.is_empty() {
        Finding::inconclusive("not checked")
    } else if observed.refusals.is_empty() {
        Finding::held(returned)
    } else {
        let replaced = counted(observed.refusals.len(), "replacement");
        Finding::held(format!("{returned}, except for {replaced} after damage to a file that peers cannot restore"))
            .with(observed.refusals.iter().cloned())
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::report::Verdict;

    fn verdict(observed: Observed, recovery: Result<Duration, String>) -> Verdict {
        let progress = progress::Observed { recoveries: [(1, recovery)].into(), ..Default::default() };
        check(&Observed { faults: 1, ..observed }, &progress).verdict
    }

    #[test]
    fn only_unrepairable_damage_may_need_help() {
        let one = || vec!["node 1".to_owned()];
        let served = || Ok(Duration::ZERO);
        assert_eq!(verdict(Observed { refusals: one(), ..Observed::default() }, served()), Verdict::Held);
        assert_eq!(verdict(Observed { failures: one(), ..Observed::default() }, served()), Verdict::Violated);
        assert_eq!(verdict(Observed { obstacles: one(), ..Observed::default() }, served()), Verdict::Inconclusive);
        assert_eq!(verdict(Observed::default(), Err("sealed".to_owned())), Verdict::Violated);
    }
}
