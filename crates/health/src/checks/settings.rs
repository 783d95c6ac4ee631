//! Checks that all nodes run with the same settings.

use types::NodeId;

use crate::facts::ClusterFacts;
use crate::finding::{Check, Finding};

const SHOW: &str = "conclave cluster config get";

pub(super) fn differences(facts: &ClusterFacts) -> Vec<Finding> {
    let action = "Store the section in the cluster, or correct each node's conclave.toml. To compare the values";
    let finding = |difference: &String| Finding::problem(Check::Settings, difference, action).run(SHOW);
    facts.settings.differences.iter().map(finding).collect()
}

pub(super) fn unapplied(facts: &ClusterFacts) -> Vec<Finding> {
    let finding = |(id, reason): &(NodeId, String)| {
        let message = format!("node {id} cannot apply {reason}");
        Finding::problem(Check::Settings, message, "Fix the cause on the node, or change the setting").run(SHOW).on(*id)
    };
    facts.settings.unapplied.iter().map(finding).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checks::testing::{cluster, found};

    #[test]
    fn differing_and_unapplied_settings_are_problems() {
        let mut facts = cluster(3);
        facts.settings.differences.push("[audit.file] is set on node 1 but not on nodes 2, 3".to_owned());
        facts.settings.unapplied.push((NodeId(2), "[audit.file]: no such directory".to_owned()));
        assert_eq!(found(&facts), ["problem settings", "problem settings 2"]);
    }
}
