//! While a node has a disk or clock fault, `cluster health` names it and the cause, and blames no healthy node.

use std::time::Duration;

use proto::cluster::v1::HealthFinding;
use types::format::counted;

use super::Finding;

/// The checks that send an operator to repair a node's machine or network.
const BLAMING_CHECKS: [&str; 4] = ["node-down", "network", "disk", "clock"];

/// How the health check must report a fault.
#[derive(Debug)]
pub(crate) struct Symptom {
    pub(crate) node: u64,
    /// The checks that name the cause correctly.
    pub(crate) checks: &'static [&'static str],
    /// The findings from before the fault. They come from earlier faults or from the real machine.
    pub(crate) earlier: Vec<HealthFinding>,
}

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
    /// The check reported this problem on a healthy node.
    Blamed(String),
    /// The check could not be run.
    Failed(String),
}

impl Symptom {
    /// Judges the findings of one health check, `elapsed` after the fault began.
    pub(crate) fn assess(&self, findings: &[HealthFinding], elapsed: Duration) -> Response {
        if !findings.iter().any(|finding| self.is_named_by(finding)) {
            return Response::Missed(elapsed);
        }
        match findings.iter().find(|finding| self.is_misplaced(finding)) {
            Some(finding) => Response::Blamed(finding.message.clone()),
            None => Response::Named(elapsed),
        }
    }

    fn is_named_by(&self, finding: &HealthFinding) -> bool {
        finding.node == Some(self.node) && finding.severity != "unknown" && self.checks.contains(&&*finding.check)
    }

    fn is_misplaced(&self, finding: &HealthFinding) -> bool {
        let is_same =
            |old: &HealthFinding| old.node == finding.node && old.check == finding.check && old.severity == "problem";
        finding.node.is_some_and(|node| node != self.node)
            && finding.severity == "problem"
            && BLAMING_CHECKS.contains(&&*finding.check)
            && !self.earlier.iter().any(is_same)
    }
}

pub(super) fn check(diagnoses: &[Diagnosis]) -> Finding {
    let mut slowest = None;
    let mut missed = Vec::new();
    let mut failed = Vec::new();
    for Diagnosis { node, fault, response } in diagnoses {
        match response {
            Response::Named(after) => slowest = Some(*after).max(slowest),
            Response::Missed(after) => missed.push(format!("{fault} on node {node}, for {} s", after.as_secs())),
            Response::Blamed(problem) => missed.push(format!("{fault} on node {node}, but it also said: {problem}")),
            Response::Failed(error) => failed.push(format!("{fault} on node {node}: {error}")),
        }
    }
    let faults = counted(diagnoses.len(), "fault");
    match slowest {
        _ if !missed.is_empty() => {
            Finding::violated(format!("it missed or misattributed {} of {faults}", missed.len())).with(missed)
        }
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
        assert_eq!(verdict(Response::Blamed("node 2 is down".to_owned())), Verdict::Violated);
        assert_eq!(verdict(Response::Failed("timed out".to_owned())), Verdict::Inconclusive);
    }

    #[test]
    fn finding_must_name_the_cause_and_no_healthy_node() {
        let problem = |check: &str, node| HealthFinding {
            check: check.to_owned(),
            severity: "problem".to_owned(),
            node: Some(node),
            ..HealthFinding::default()
        };
        let symptom = Symptom { node: 1, checks: &["disk"], earlier: vec![problem("clock", 3)] };
        let assess = |findings: &[HealthFinding]| symptom.assess(findings, Duration::ZERO);
        assert!(matches!(assess(&[problem("node-down", 1)]), Response::Missed(_)));
        assert!(matches!(assess(&[problem("disk", 1), problem("network", 2)]), Response::Blamed(_)));
        assert!(matches!(assess(&[problem("disk", 1), problem("clock", 3)]), Response::Named(_)));
    }
}
