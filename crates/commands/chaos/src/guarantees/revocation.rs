//! After a permission is revoked or a key is disabled, no node allows a later request.
//!
//! A denial alone proves nothing, since the request might never have worked. It counts only if the same node allowed the
//! same request just before the revocation. A denial after a grant is never a violation, because a revocation with an
//! unknown outcome may have taken effect late.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use types::format::counted;

use super::{Check, Finding, node_list, time};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mechanism {
    Permission,
    Key,
}

#[derive(Debug, Default)]
pub(crate) struct Observed {
    /// Acknowledged changes, and grants with an unknown outcome. Each was sent after the previous one had completed.
    pub(crate) changes: Vec<Change>,
    pub(crate) probes: Vec<Probe>,
    /// The error that ended the rounds, such as a missing permission.
    pub(crate) obstacle: Option<String>,
}

#[derive(Clone, Debug)]
pub(crate) struct Change {
    /// The secret whose permission or key changed.
    pub(crate) subject: String,
    pub(crate) grants: bool,
    pub(crate) node: u64,
    pub(crate) sent: Duration,
    /// `None` if the outcome is unknown.
    pub(crate) acknowledged: Option<Duration>,
}

/// A request that needs the permission or the key.
#[derive(Clone, Debug)]
pub(crate) struct Probe {
    pub(crate) subject: String,
    pub(crate) node: u64,
    /// The operation and the API.
    pub(crate) request: String,
    pub(crate) sent: Duration,
    pub(crate) completed: Duration,
    /// The request ID if the request was allowed, and `None` if it was denied.
    pub(crate) allowed_as: Option<String>,
}

#[derive(Debug, Default)]
struct Analysis<'a> {
    /// Allowed probes, each with the revocation that forbids it.
    violations: Vec<(&'a Probe, &'a Change)>,
    /// The node of each denial that followed a successful control.
    confirmations: Vec<u64>,
}

impl Mechanism {
    pub(crate) const fn check(self) -> Check {
        match self {
            Self::Permission => Check::Revocation,
            Self::Key => Check::DisabledKey,
        }
    }

    const fn event(self) -> &'static str {
        match self {
            Self::Permission => "the permission was revoked",
            Self::Key => "the key was disabled",
        }
    }
}

pub(super) fn check(observed: &Observed, mechanism: Mechanism, nodes: &[u64]) -> Finding {
    let analysis = observed.analyze();
    let event = mechanism.event();
    let untested = analysis.untested(nodes);
    if !analysis.violations.is_empty() {
        let summary = format!("{} succeeded after {event}", counted(analysis.violations.len(), "request"));
        Finding::violated(summary)
            .with(analysis.violations.iter().map(|(probe, change)| describe(probe, change, event)))
    } else if let Some(obstacle) = &observed.obstacle {
        Finding::inconclusive(format!("not checked: {obstacle}"))
    } else if !untested.is_empty() {
        Finding::inconclusive(format!("no request was allowed and then denied on {}", node_list(untested)))
    } else {
        let requests = counted(analysis.confirmations.len(), "request");
        Finding::held(format!("access was correctly denied to {requests} sent after {event}"))
    }
}

fn describe(probe: &Probe, change: &Change, event: &str) -> String {
    let Probe { subject, node, request, .. } = probe;
    let id = probe.allowed_as.as_deref().unwrap_or_default();
    let revoked = change.acknowledged.unwrap_or_default();
    let sent = time(probe.sent);
    let revoked = time(revoked);
    let by = change.node;
    format!(
        "node {node} allowed {request} for {subject}, sent at {sent} (request {id}), although node {by} had \
         acknowledged at {revoked} that {event}"
    )
}

impl Observed {
    /// Returns whether further rounds could turn an inconclusive verdict into a definite one.
    pub(crate) fn needs_more_rounds(&self, nodes: &[u64]) -> bool {
        let analysis = self.analyze();
        self.obstacle.is_none() && analysis.violations.is_empty() && !analysis.untested(nodes).is_empty()
    }

    fn analyze(&self) -> Analysis<'_> {
        let mut changes = BTreeMap::<&str, Vec<&Change>>::new();
        for change in &self.changes {
            let earlier = changes.entry(&change.subject).or_default();
            // A grant with an unknown outcome may take effect after any later change.
            if earlier.last().is_none_or(|last| last.acknowledged.is_some()) {
                earlier.push(change);
            }
        }
        let mut analysis = Analysis::default();
        let mut controls = BTreeSet::new();
        let mut denials = Vec::new();
        for probe in &self.probes {
            let Some(changes) = changes.get(probe.subject.as_str()) else { continue };
            // The last change that could have affected the probe.
            let position = changes.partition_point(|change| change.sent <= probe.completed);
            let Some(change) = changes[..position].last() else { continue };
            let is_forbidden = !change.grants && change.acknowledged.is_some_and(|at| at < probe.sent);
            let key = |position: usize| (&probe.subject, position, probe.node, &probe.request);
            match (probe.allowed_as.is_some(), is_forbidden) {
                (true, true) => analysis.violations.push((probe, change)),
                (true, false) => drop(controls.insert(key(position))),
                (false, true) => denials.push((key(position - 1), probe.node)),
                (false, false) => {}
            }
        }
        let confirmed = denials.into_iter().filter(|(control, _)| controls.contains(control));
        analysis.confirmations = confirmed.map(|(_, node)| node).collect();
        analysis
    }
}

impl Analysis<'_> {
    fn untested(&self, nodes: &[u64]) -> Vec<u64> {
        nodes.iter().copied().filter(|node| !self.confirmations.contains(node)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::Verdict;

    fn change(grants: bool, sent: u64, acknowledged: Option<u64>) -> Change {
        let sent = Duration::from_secs(sent);
        let acknowledged = acknowledged.map(Duration::from_secs);
        Change { subject: "s".into(), grants, node: 1, sent, acknowledged }
    }

    fn probe(is_allowed: bool, sent: u64, completed: u64) -> Probe {
        let sent = Duration::from_secs(sent);
        let completed = Duration::from_secs(completed);
        let allowed_as = is_allowed.then(|| "id".to_owned());
        Probe { subject: "s".into(), node: 2, request: "Get".into(), sent, completed, allowed_as }
    }

    /// Access is granted from 1 to 10, revoked from 12 to 20, granted again, and revoked from 32 on.
    fn verdict(second_grant: Option<u64>, probes: &[Probe]) -> Verdict {
        let changes = vec![
            change(true, 0, Some(1)),
            change(false, 10, Some(12)),
            change(true, 20, second_grant),
            change(false, 30, Some(32)),
        ];
        check(&Observed { changes, probes: probes.to_vec(), obstacle: None }, Mechanism::Permission, &[2]).verdict
    }

    fn verdict_with(second_grant: Option<u64>, extra: Probe) -> Verdict {
        verdict(second_grant, &[probe(true, 2, 3), probe(false, 13, 14), extra])
    }

    #[test]
    fn request_allowed_after_revocation_is_a_violation() {
        assert_eq!(verdict_with(Some(21), probe(true, 13, 19)), Verdict::Violated);
        assert_eq!(verdict_with(Some(21), probe(true, 33, 34)), Verdict::Violated);
        assert_eq!(verdict_with(None, probe(true, 13, 19)), Verdict::Violated);
    }

    #[test]
    fn request_concurrent_with_a_change_may_be_allowed() {
        assert_eq!(verdict_with(Some(21), probe(true, 11, 14)), Verdict::Held);
        assert_eq!(verdict_with(Some(21), probe(true, 13, 20)), Verdict::Held);
        assert_eq!(verdict_with(Some(21), probe(true, 13, 40)), Verdict::Held);
    }

    #[test]
    fn unknown_grant_may_take_effect_after_later_revocation() {
        assert_eq!(verdict_with(None, probe(true, 33, 34)), Verdict::Held);
    }

    #[test]
    fn denial_counts_only_after_a_control_on_the_same_node() {
        assert_eq!(verdict(Some(21), &[probe(false, 2, 3), probe(false, 13, 14)]), Verdict::Inconclusive);
        let elsewhere = Probe { node: 3, ..probe(true, 2, 3) };
        assert_eq!(verdict(Some(21), &[elsewhere, probe(false, 13, 14)]), Verdict::Inconclusive);
    }
}
