//! Asks one node for its findings.

use std::time::SystemTime;

use ::health::endpoints::History;
use ::health::production::Checklist;
use ::health::{BackupFacts, Check, ClusterFacts, EndpointFailure, Finding, Member, NodeState, Running, Severity};
use cli::tls_failure::TlsFailure;
use client::health::{CheckHealthRequest, HealthEndpoint, HealthFinding};
use client::{Client, ClusterHealth, ErrorCode, NodeStatus, Reason, Role, Why};
use types::{NodeId, Timestamp};

use super::timestamp;

/// One node's findings.
pub(super) struct View {
    /// `None` if the node's release has no health checks.
    pub(super) node: Option<u64>,
    pub(super) has_quorum: bool,
    pub(super) findings: Vec<Finding>,
    /// Empty if the node's release has no production checklist.
    pub(super) checklist: Checklist,
    /// Empty if the node's release does not list them.
    pub(super) endpoints: Vec<HealthEndpoint>,
    /// `None` if the node has no data yet, or its release does not report it.
    pub(super) history: Option<History>,
}

pub(super) async fn view(client: &Client) -> Result<View, client::Error> {
    let response = match client.health_checks().check_health(CheckHealthRequest {}).await {
        Err(error) if error.code() == Some(ErrorCode::UnknownOperation) => {
            return Ok(view_from_status(client.cluster_health().await?));
        }
        response => response?,
    };
    let mut findings: Vec<Finding> = response.findings.into_iter().map(finding).collect();
    findings.extend(::health::client_clock(timestamp(SystemTime::now()), Timestamp::from_millis(response.checked_ms)));
    let is_drill = findings.iter().any(|finding| finding.is(Check::Drill));
    let history = Some(History { id: response.history, is_drill }).filter(|history| !history.id.is_empty());
    Ok(View {
        node: Some(response.node),
        has_quorum: response.quorum,
        findings,
        checklist: Checklist {
            findings: response.checklist.into_iter().map(finding).collect(),
            observed: response.observed,
        },
        endpoints: response.endpoints,
        history,
    })
}

fn finding(HealthFinding { check, severity, node, message, action, command }: HealthFinding) -> Finding {
    Finding { check, severity: Severity::from_name(&severity), node: node.map(NodeId), message, action, command }
}

/// Evaluates the cluster status of a node whose release has no health checks.
fn view_from_status(ClusterHealth { status, without_quorum, held, backups, voters, .. }: ClusterHealth) -> View {
    let member = |NodeStatus { id, address, facts }| Member {
        id: NodeId(id),
        address,
        is_voter: voters.contains(&id),
        state: match facts {
            None => NodeState::Down(None),
            Some(facts) if facts.sealed => NodeState::Sealed,
            Some(facts) => NodeState::Running(Box::new(Running {
                is_leader: facts.role == Role::Leader,
                has_quorum: !without_quorum.contains(&id),
                committed: facts.committed,
                applied: facts.applied,
                version: facts.version,
                ..Running::default()
            })),
        },
    };
    let facts = ClusterFacts {
        now: timestamp(SystemTime::now()),
        members: status.nodes.into_iter().map(member).collect(),
        awaits_resume: held,
        backups: backups.map(|backups| BackupFacts {
            last: backups.last.map(|(at_ms, _)| Timestamp::from_millis(at_ms)),
            failure: backups.failure,
            is_overdue: backups.overdue,
        }),
        ..ClusterFacts::default()
    };
    View {
        node: None,
        has_quorum: ::health::has_quorum(&facts),
        findings: ::health::evaluate(&facts),
        checklist: Checklist::default(),
        endpoints: Vec::new(),
        history: None,
    }
}

/// Classifies an error, or returns it if it says nothing about the node's health.
pub(super) fn endpoint_failure(error: client::Error) -> Result<EndpointFailure, client::Error> {
    let (client::Error::Unavailable(attempt) | client::Error::DeadlineExceeded(attempt)) = &error else {
        return Err(error);
    };
    Ok(match &attempt.why {
        _ if error.reason() == Some(Reason::Sealed) => EndpointFailure::Sealed,
        Why::Answer(refusal) => EndpointFailure::Unavailable(refusal.message.clone()),
        Why::Certificate(reason) => EndpointFailure::Certificate(reason.clone()),
        Why::Connection(reason) => match TlsFailure::from_description(reason) {
            Some(TlsFailure::ServerExpired) => EndpointFailure::Expired,
            Some(_) => EndpointFailure::Certificate(reason.clone()),
            None => EndpointFailure::Unreachable(reason.clone()),
        },
        why => EndpointFailure::Unreachable(why.to_string()),
    })
}

#[cfg(test)]
mod tests {
    use client::AttemptError;

    use super::*;

    #[test]
    fn tls_errors_are_not_reported_as_stopped_nodes() {
        let failure = |reason: &str| {
            let attempt = AttemptError { endpoint: "n:1".to_owned(), why: Why::Connection(reason.to_owned()) };
            endpoint_failure(client::Error::Unavailable(attempt)).unwrap()
        };
        assert!(matches!(failure("invalid peer certificate: UnknownIssuer"), EndpointFailure::Certificate(_)));
        assert!(matches!(failure("Connection refused"), EndpointFailure::Unreachable(_)));
    }
}
