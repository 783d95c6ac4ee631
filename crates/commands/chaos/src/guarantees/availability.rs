//! While a tolerated fault is in place, the healthy nodes acknowledge a write and serve a read.

use types::format::counted;

use super::Finding;

/// The result of a write and a read on each healthy node, all sent after a fault had taken effect.
#[derive(Debug)]
pub(crate) struct Probe {
    /// The description of the fault.
    pub(crate) fault: String,
    /// One entry for each node that did not serve in time.
    pub(crate) failures: Vec<String>,
}

pub(super) fn check(probes: &[Probe]) -> Finding {
    let faults = counted(probes.len(), "tolerated fault");
    let outages: Vec<&Probe> = probes.iter().filter(|probe| !probe.failures.is_empty()).collect();
    if probes.is_empty() {
        Finding::inconclusive("not checked")
    } else if outages.is_empty() {
        Finding::held(format!("the healthy nodes served a write and a read during {faults}"))
    } else {
        let evidence = outages
            .iter()
            .flat_map(|probe| probe.failures.iter().map(|failure| format!("during {}, {failure}", probe.fault)));
        Finding::violated(format!("a healthy node did not serve during {} of {faults}", outages.len())).with(evidence)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::Verdict;

    #[test]
    fn one_outage_is_a_violation() {
        let served = || Probe { fault: "kill 1".to_owned(), failures: Vec::new() };
        assert_eq!(check(&[served(), served()]).verdict, Verdict::Held);
        let outage = Probe { fault: "pause 2".to_owned(), failures: vec!["node 3: no quorum".to_owned()] };
        let finding = check(&[served(), outage]);
        assert_eq!(finding.verdict, Verdict::Violated);
        assert_eq!(finding.evidence, ["during pause 2, node 3: no quorum"]);
    }
}
