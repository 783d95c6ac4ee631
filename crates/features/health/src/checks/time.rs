//! Checks for the clock errors that comparing the nodes with each other does not reveal.

use std::time::Duration;

use types::format::rounded_duration;
use types::limits;

use super::resources;
use crate::facts::ClusterFacts;
use crate::finding::{Check, Finding, Severity};

pub(super) fn log_time(facts: &ClusterFacts) -> Vec<Finding> {
    let lead = facts.log_time.since(facts.now);
    if lead <= limits::LOG_TIME_LEAD {
        return Vec::new();
    }
    let message = format!(
        "the cluster's time is {} in the future, so new dates are wrong and lockouts do not \
            expire",
        rounded_duration(lead)
    );
    let action = "Check that the nodes' clocks are right, and then repair the time";
    vec![Finding::problem(Check::Clock, message, action).run("conclave cluster repair-time")]
}

/// Reports the jumps that nodes are ignoring, unless the clock is already reported as differing from the others.
pub(super) fn jumps(facts: &ClusterFacts) -> Vec<Finding> {
    let known = resources::clocks(facts);
    let is_known = |id| known.iter().any(|finding| finding.node == Some(id) && finding.severity == Severity::Problem);
    let findings = facts.reports().filter_map(|(id, report)| {
        let jump = report.clock_jump_ms.filter(|jump| *jump != 0 && !is_known(id))?;
        let direction = if jump > 0 { "ahead" } else { "back" };
        let distance = rounded_duration(Duration::from_millis(jump.unsigned_abs()));
        let message = format!("the clock of node {id} has jumped {distance} {direction}");
        let action = "Correct it if it is wrong. Dates and schedules adopt the new time once most voters have agreed \
            on it for a minute";
        Some(Finding::problem(Check::Clock, message, action).on(id))
    });
    findings.collect()
}

#[cfg(test)]
mod tests {
    use crate::checks::testing::{NOW, cluster, command, found, node, report};
    use crate::facts::ClockOffset;

    #[test]
    fn future_log_time_names_the_repair() {
        let mut facts = cluster(3);
        facts.log_time = NOW.plus_days(1);
        assert_eq!(found(&facts), ["problem clock"]);
        assert_eq!(command(&facts), "conclave cluster repair-time");
    }

    #[test]
    fn jump_is_reported_once() {
        let mut facts = cluster(3);
        report(&mut facts, 2).clock_jump_ms = Some(60_000);
        assert_eq!(found(&facts), ["problem clock 2"]);
        node(&mut facts, 2).clock = Some(ClockOffset { ahead_ms: 60_000, error_ms: 1 });
        assert_eq!(found(&facts), ["problem clock 2"]);
    }
}
