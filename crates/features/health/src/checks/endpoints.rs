//! Checks the client ports. Only a client can tell whether it reaches them, so the CLI runs these checks.

use std::collections::BTreeMap;

use types::NodeId;

pub use super::availability::START;
use super::sealed;
use crate::facts::{Endpoint, EndpointFailure};
use crate::finding::{Check, Finding, Severity};
use crate::format::host;

/// The history that an endpoint serves.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct History {
    pub id: String,
    pub is_drill: bool,
}

/// Reports addresses that lead to different clusters, or to different histories of one cluster.
pub fn mixed_histories<'a>(endpoints: impl IntoIterator<Item = (&'a str, &'a History)>) -> Option<Finding> {
    let mut groups: BTreeMap<&History, Vec<&str>> = BTreeMap::new();
    for (address, history) in endpoints {
        groups.entry(history).or_default().push(address);
    }
    if groups.len() < 2 {
        return None;
    }
    let describe = |(history, addresses): (&History, Vec<&str>)| {
        format!("{} at {}", if history.is_drill { "a restore drill" } else { "a cluster" }, addresses.join(", "))
    };
    let groups: Vec<String> = groups.into_iter().map(describe).collect();
    let message = format!("the endpoints do not share their data: there is {}", groups.join(", and "));
    let action = "Stop the nodes that do not belong at these addresses, or correct CONCLAVE_ENDPOINTS. Repeat any \
                  writes that went to the wrong side";
    Some(Finding::problem(Check::History, message, action))
}

/// Returns the findings of a client that got none from the cluster.
pub fn no_response(endpoints: &[Endpoint]) -> Vec<Finding> {
    let action = "Repair the nodes listed below, and check that CONCLAVE_ENDPOINTS lists the current members";
    let summary = Finding::problem(Check::Quorum, "none of the nodes that were asked can serve requests", action);
    let each: Vec<Finding> = endpoints.iter().map(failure).collect();
    // Failed handshakes say nothing about the quorum.
    let is_down = each.iter().any(|finding| !finding.is(Check::Certificate));
    is_down.then_some(summary).into_iter().chain(each).collect()
}

/// Returns whether the cluster's findings already explain a failure of the endpoint of `node`, or of an endpoint whose
/// node is unknown.
pub fn is_explained(findings: &[Finding], node: Option<NodeId>) -> bool {
    findings.iter().filter(|finding| node.is_none() || finding.node == node).any(|finding| {
        let is_stalled = finding.severity == Severity::Problem && finding.is(Check::Lag);
        is_stalled || finding.is(Check::NodeDown) || finding.is(Check::Sealed)
    })
}

/// Reports an endpoint that failed although another one returned `findings`.
///
/// `is_direct` is false if the client is configured with none of the members' own addresses. It is then probably behind
/// a load balancer, and not meant to reach them.
pub fn unusable(endpoint: &Endpoint, findings: &[Finding], is_direct: bool) -> Option<Finding> {
    let Endpoint { address, node, .. } = endpoint;
    let severity = if node.is_some() && is_direct { Severity::Problem } else { Severity::Warning };
    let is_joining = findings.iter().any(|finding| finding.is(Check::Join) && finding.node == *node);
    let (severity, error, action) = match &endpoint.failure {
        EndpointFailure::Expired => return Some(Finding { severity, ..failure(endpoint) }),
        _ if is_joining || is_explained(findings, *node) => return None,
        EndpointFailure::Unreachable(error) => {
            (severity, error.as_str(), "Check the firewall, the host name, and `listen` in the node's [client] section")
        }
        EndpointFailure::Certificate(error) => {
            (severity, error.as_str(), "Check the node's server certificate and client CA, and your CONCLAVE_CA")
        }
        EndpointFailure::Unavailable(error) => (Severity::Warning, error.as_str(), "If this persists, read its log"),
        EndpointFailure::Sealed => (Severity::Warning, "it is sealed", "If this persists, read its log"),
    };
    Some(match node {
        Some(id) => {
            let message = format!("this machine cannot use the client port of node {id} at {address}: {error}");
            Finding::new(Check::Endpoint, severity, message, action).on(*id)
        }
        None => {
            let message = format!("this machine cannot use the endpoint {address}: {error}");
            Finding::warning(Check::Endpoint, message, "Repair it, or remove it from CONCLAVE_ENDPOINTS")
        }
    })
}

/// Withdraws the advice to start a node that has responded on its client port.
pub fn note_running(findings: &mut [Finding], node: NodeId) {
    for finding in findings.iter_mut().filter(|it| it.node == Some(node) && it.command.as_deref() == Some(START)) {
        finding.action = "It is running. Check its peer address, and the network between the peer ports".to_owned();
        finding.command = None;
    }
}

fn failure(Endpoint { address, node, failure }: &Endpoint) -> Finding {
    let name = node.map_or_else(|| format!("the node at {address}"), |id| format!("node {id} at {address}"));
    let finding = match failure {
        EndpointFailure::Sealed => sealed::unexplained(&name, Severity::Problem),
        EndpointFailure::Unreachable(error) => {
            let action = format!("Check the network, or start it on {}", host(address));
            Finding::problem(Check::NodeDown, format!("{name} is not responding: {error}"), action).run(START)
        }
        EndpointFailure::Expired => {
            let action = "Check the clocks. If the node is sealed, see \"Unseal after certificates have expired\" in the \
                          manual. If your own CA issued the certificate, replace it";
            Finding::problem(Check::Certificate, format!("the server certificate of {name} has expired"), action)
        }
        EndpointFailure::Certificate(error) => {
            let action =
                "Check that CONCLAVE_CA and CONCLAVE_CERT belong to this cluster, and that the clocks are right";
            Finding::problem(Check::Certificate, format!("the TLS handshake with {name} failed: {error}"), action)
        }
        EndpointFailure::Unavailable(error) => {
            let action = format!("Read its log on {}", host(address));
            Finding::problem(Check::NodeDown, format!("{name} is unavailable: {error}"), action)
        }
    };
    Finding { node: *node, ..finding }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checks::testing::summarize;

    fn endpoint(node: Option<u64>, failure: EndpointFailure) -> Endpoint {
        Endpoint { address: "n:1".into(), node: node.map(NodeId), failure }
    }

    fn closed(node: Option<u64>) -> Endpoint {
        endpoint(node, EndpointFailure::Unreachable("refused".into()))
    }

    #[test]
    fn every_silent_endpoint_is_named() {
        let findings = no_response(&[
            endpoint(Some(1), EndpointFailure::Sealed),
            closed(None),
            endpoint(None, EndpointFailure::Certificate("unknown issuer".into())),
            endpoint(Some(4), EndpointFailure::Unavailable("removed".into())),
        ]);
        assert_eq!(
            summarize(&findings),
            ["problem quorum", "problem sealed 1", "problem node-down", "problem certificate", "problem node-down 4"]
        );
    }

    #[test]
    fn expired_certificate_is_not_a_lost_quorum() {
        assert_eq!(summarize(&no_response(&[endpoint(None, EndpointFailure::Expired)])), ["problem certificate"]);
    }

    #[test]
    fn closed_port_is_a_problem_only_for_direct_clients() {
        let found = |node, is_direct| summarize(unusable(&closed(node), &[], is_direct).as_slice());
        assert_eq!(found(Some(2), true), ["problem endpoint 2"]);
        assert_eq!(found(Some(2), false), ["warning endpoint 2"]);
        assert_eq!(found(None, true), ["warning endpoint"]);
    }

    #[test]
    fn stopped_node_is_reported_once() {
        let down = [failure(&closed(Some(2)))];
        assert_eq!(unusable(&closed(Some(2)), &down, true), None);
        assert!(unusable(&closed(Some(3)), &down, true).is_some());
    }

    #[test]
    fn running_node_needs_no_start() {
        let mut down = [2, 3].map(|id| failure(&closed(Some(id))));
        note_running(&mut down, NodeId(2));
        assert_eq!(down.map(|finding| finding.command.is_some()), [false, true]);
    }

    #[test]
    fn endpoints_must_share_one_history() {
        let [production, clone, drill] =
            [("a", false), ("b", false), ("a/1", true)].map(|(id, is_drill)| History { id: id.into(), is_drill });
        assert_eq!(mixed_histories([("n:1", &drill), ("n:2", &drill)]), None);
        assert_eq!(summarize(mixed_histories([("n:1", &production), ("n:2", &clone)]).as_slice()), ["problem history"]);
        let mixed = mixed_histories([("n:1", &production), ("n:2", &drill), ("n:3", &production)]).unwrap();
        assert!(mixed.message.ends_with("a cluster at n:1, n:3, and a restore drill at n:2"), "{mixed:?}");
    }
}
