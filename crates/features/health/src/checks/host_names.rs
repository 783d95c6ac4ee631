//! Checks that every node's server certificate has the names in the setting `cluster.hosts`.

use crate::facts::ClusterFacts;
use crate::finding::{Check, Finding};
use crate::format::causes;

/// This is only a warning, because a site may have one load balancer for each data center.
pub(super) fn missing(facts: &ClusterFacts) -> Vec<Finding> {
    let affected = facts.reports().filter(|(_, report)| !report.missing_hosts.is_empty());
    let findings = affected.map(|(id, report)| {
        let message = format!(
            "the certificate of node {id} lacks {}, so clients that use that name reject it{}",
            report.missing_hosts.join(", "),
            causes(&report.certificate_failures)
        );
        let action = "If your own CA issued it, replace it. If no client uses the name, remove it from `cluster.hosts`";
        Finding::warning(Check::HostName, message, action).on(id)
    });
    findings.collect()
}

#[cfg(test)]
mod tests {
    use crate::checks::testing::{cluster, found, report};

    #[test]
    fn missing_name_is_a_warning() {
        let mut facts = cluster(3);
        report(&mut facts, 3).missing_hosts = vec!["lb".to_owned()];
        assert_eq!(found(&facts), ["warning host-name 3"]);
    }
}
