//! Asks one node for its findings.

use std::time::SystemTime;

use ::health::endpoints::History;
use ::health::production::Checklist;
use ::health::{Check, EndpointFailure, Finding, Severity};
use cli::tls_failure::TlsFailure;
use client::health::{CheckHealthRequest, HealthEndpoint, HealthFinding};
use client::{Client, Reason, Why};
use types::{NodeId, Timestamp};

use super::timestamp;

/// One node's findings.
pub(super) struct View {
    pub(super) node: u64,
    pub(super) has_quorum: bool,
    pub(super) findings: Vec<Finding>,
    pub(super) checklist: Checklist,
    pub(super) endpoints: Vec<HealthEndpoint>,
    /// `None` if the node has no data yet.
    pub(super) history: Option<History>,
}

pub(super) async fn view(client: &Client) -> Result<View, client::Error> {
    let response = client.health_checks().check_health(CheckHealthRequest {}).await?;
    let mut findings: Vec<Finding> = response.findings.into_iter().map(finding).collect();
    findings.extend(::health::client_clock(timestamp(SystemTime::now()), Timestamp::from_millis(response.checked_ms)));
    let is_drill = findings.iter().any(|finding| finding.is(Check::Drill));
    let history = Some(History { id: response.history, is_drill }).filter(|history| !history.id.is_empty());
    Ok(View {
        node: response.node,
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
