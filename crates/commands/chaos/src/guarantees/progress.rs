//! After the last fault, every node serves writes and reads again, and no node has exited on its own.

use std::collections::BTreeMap;
use std::time::Duration;

use types::format::counted;

use super::Finding;

#[derive(Debug, Default)]
pub(crate) struct Observed {
    /// How long each node took to acknowledge a write and serve a read after the last fault, or why it did not.
    pub(crate) recoveries: BTreeMap<u64, Result<Duration, String>>,
    /// `None` if somebody else controls the faults. An unavailable node may then just be unplugged.
    pub(crate) own_faults: Option<OwnFaults>,
    /// Problems that prevent a verdict, such as a member that the clients cannot reach.
    pub(crate) obstacles: Vec<String>,
}

#[derive(Debug, Default)]
pub(crate) struct OwnFaults {
    pub(crate) injected: usize,
    /// The kinds of faults for which every attempt failed.
    pub(crate) failed_kinds: Vec<&'static str>,
    pub(crate) crashes: Vec<String>,
}

pub(super) fn check(observed: &Observed) -> Finding {
    let describe = |(node, result): (&u64, &Result<Duration, String>)| {
        result.as_ref().err().map(|error| format!("node {node}: {error}"))
    };
    let stuck: Vec<String> = observed.recoveries.iter().filter_map(describe).collect();
    let finding = match (&observed.own_faults, observed.recoveries.values().flatten().max()) {
        (Some(OwnFaults { crashes, .. }), _) if !crashes.is_empty() => {
            Finding::violated("a node crashed").with(crashes.iter().cloned())
        }
        (Some(_), _) if !stuck.is_empty() => Finding::violated("not every node recovered after the faults were healed"),
        (None, _) if !stuck.is_empty() => Finding::inconclusive("not every node was available at the end"),
        (Some(OwnFaults { injected: 0, .. }), _) => Finding::inconclusive("no fault was injected"),
        (Some(OwnFaults { failed_kinds, .. }), _) if !failed_kinds.is_empty() => {
            Finding::inconclusive(format!("these faults could not be injected: {}", failed_kinds.join(", ")))
        }
        (_, None) => Finding::inconclusive("not checked"),
        _ if !observed.obstacles.is_empty() => Finding::inconclusive("not checked on every node"),
        (Some(faults), Some(slowest)) => Finding::held(format!(
            "after {}, every node served a write and a read within {:.1} s",
            counted(faults.injected, "fault"),
            slowest.as_secs_f64()
        )),
        (None, Some(_)) => Finding::held("every node served a write and a read at the end"),
    };
    finding.with(stuck).with(observed.obstacles.iter().cloned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::Verdict;

    fn verdict(own_faults: Option<OwnFaults>, second_node: Result<Duration, String>) -> Verdict {
        let recoveries = [(1, Ok(Duration::ZERO)), (2, second_node)].into();
        check(&Observed { recoveries, own_faults, obstacles: Vec::new() }).verdict
    }

    fn faults(injected: usize) -> Option<OwnFaults> {
        Some(OwnFaults { injected, ..OwnFaults::default() })
    }

    #[test]
    fn stuck_node_is_a_violation_only_if_the_faults_are_known_to_be_healed() {
        assert_eq!(verdict(faults(3), Ok(Duration::ZERO)), Verdict::Held);
        assert_eq!(verdict(faults(3), Err("no quorum".to_owned())), Verdict::Violated);
        assert_eq!(verdict(None, Err("no quorum".to_owned())), Verdict::Inconclusive);
    }

    #[test]
    fn crash_is_a_violation_even_after_recovery() {
        let faults = OwnFaults { injected: 3, crashes: vec!["node 2 panicked".to_owned()], failed_kinds: Vec::new() };
        assert_eq!(verdict(Some(faults), Ok(Duration::ZERO)), Verdict::Violated);
    }

    #[test]
    fn fault_that_always_failed_is_inconclusive() {
        let faults = OwnFaults { injected: 3, failed_kinds: vec!["replace"], crashes: Vec::new() };
        assert_eq!(verdict(Some(faults), Ok(Duration::ZERO)), Verdict::Inconclusive);
    }

    #[test]
    fn run_without_faults_is_inconclusive() {
        assert_eq!(verdict(faults(0), Ok(Duration::ZERO)), Verdict::Inconclusive);
    }
}
