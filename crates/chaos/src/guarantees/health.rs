//! While a node has a disk or clock fault, `cluster health` names it.

use std::time::Duration;

use types::format::counted;

use super::Finding;

/// What the health check reported during one fault.
#[derive(Debug)]
pub(crate) struct Diagnosis {
    pub(crate) node: u64,
    pub(crate) fault: &'static str,
    pub(crate) response: Response,
}

#[derive(Debug)]
pub(crate) enum Response {
    /// The check named the node this long after the fault began.
    Named(Duration),
    /// The check still did not name the node after this long.
    Missed(Duration),
    /// The check could not be run.
    Failed(String),
}

pub(super) fn check(diagnoses: &[Diagnosis]) -> Finding {
    let (mut slowest, mut missed, mut failed) = (None, Vec::new(), Vec::new());
    for Diagnosis { node, fault, response } in diagnoses {
        match response {
            Response::Named(after) => slowest = Some(*after).max(slowest),
            Response::Missed(after) => missed.push(format!("{fault} on node {node}, for {} s", after.as_secs())),
            Response::Failed(error) => failed.push(format!("{fault} on node {node}: {error}")),
        }
    }
    let faults = counted(diagnoses.len(), "fault");
    match slowest {
        _ if !missed.is_empty() => Finding::violated(format!("it missed {} of {faults}", missed.len())).with(missed),
        Some(slowest) if failed.is_empty() => {
            Finding::held(format!("it reported {faults}, each within {:.1} s", slowest.as_secs_f64()))
        }
        _ => Finding::inconclusive("the health check did not respond").with(failed),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::Verdict;

    #[test]
    fn every_fault_must_be_reported() {
        let verdict = |second: Response| {
            let responses = [Response::Named(Duration::ZERO), second];
            check(&responses.map(|response| Diagnosis { node: 1, fault: "clock", response })).verdict
        };
        assert_eq!(verdict(Response::Named(Duration::ZERO)), Verdict::Held);
        assert_eq!(verdict(Response::Missed(Duration::ZERO)), Verdict::Violated);
        assert_eq!(verdict(Response::Failed("timed out".to_owned())), Verdict::Inconclusive);
    }
}
