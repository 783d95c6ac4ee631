//! Checks that a shared host name, such as a load balancer's, is in every node's server certificate.

use std::collections::BTreeSet;
use std::net::IpAddr;

use crate::facts::ClusterFacts;
use crate::finding::{Check, Finding};
use crate::format::{host, list};

/// This is only a warning, because a site may have one load balancer for each data center.
pub(super) fn missing(facts: &ClusterFacts) -> Vec<Finding> {
    let names = facts.reports().flat_map(|(_, report)| &report.hosts);
    let shared: BTreeSet<&String> = names.filter(|name| is_shared(facts, name)).collect();
    let findings = facts.reports().filter(|(_, report)| !report.hosts.is_empty()).filter_map(|(id, report)| {
        let missing: Vec<&String> = shared.iter().copied().filter(|name| !contains(&report.hosts, name)).collect();
        let message = format!(
            "the certificate of node {id} lacks {}, which other nodes have, so clients that use that name reject it",
            list(&missing)
        );
        let hosts: Vec<&String> = report.hosts.iter().chain(missing.iter().copied()).collect();
        let action = format!(
            "If your own CA issued it, replace it. Otherwise set `hosts = {hosts:?}` in the node's [client] section, \
             and restart it"
        );
        (!missing.is_empty())
            .then(|| Finding::warning(Check::HostName, message, action).on(id).run("systemctl restart conclave"))
    });
    findings.collect()
}

/// A name that only one node has cannot be distinguished from an alias of its machine.
fn is_shared(facts: &ClusterFacts, name: &str) -> bool {
    let is_local = name == "localhost" || name.parse::<IpAddr>().is_ok_and(|address| address.is_loopback());
    let is_member = facts.members.iter().any(|member| host(&member.address).eq_ignore_ascii_case(name));
    !is_local && !is_member && facts.reports().filter(|(_, report)| contains(&report.hosts, name)).count() > 1
}

fn contains(hosts: &[String], name: &str) -> bool {
    hosts.iter().any(|host| host.eq_ignore_ascii_case(name))
}

#[cfg(test)]
mod tests {
    use crate::checks::testing::{cluster, found, report};

    #[test]
    fn only_shared_names_are_compared() {
        let mut facts = cluster(5);
        for (id, hosts) in [(1, "n1 lb localhost alias"), (2, "n2 lb localhost n1"), (3, "n3"), (4, "n4 lb")] {
            report(&mut facts, id).hosts = hosts.split(' ').map(str::to_owned).collect();
        }
        assert_eq!(found(&facts), ["warning host-name 3"]);
        assert!(super::missing(&facts)[0].action.contains(r#"`hosts = ["n3", "lb"]`"#));
    }
}
