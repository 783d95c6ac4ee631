//! Checks that no background task has panicked on a node that keeps running.

use crate::facts::ClusterFacts;
use crate::finding::{Check, Finding};

pub(super) fn panicked(facts: &ClusterFacts) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (id, report) in facts.reports() {
        for task in &report.panicked_tasks {
            let message = format!("the {task} task of node {id} has panicked, so its work may have stopped");
            let action =
                "Restart the node. This is a bug: report it with the lines after \"panicked at\" in the node's log";
            findings.push(Finding::problem(Check::BackgroundTask, message, action).on(id));
        }
    }
    findings
}

#[cfg(test)]
mod tests {
    use crate::checks::testing::{cluster, found, report};

    #[test]
    fn panicked_task_is_a_problem() {
        let mut facts = cluster(3);
        report(&mut facts, 2).panicked_tasks = vec!["rotation".to_owned()];
        assert_eq!(found(&facts), ["problem background-task 2"]);
    }
}
