//! `conclave cluster health`.
//!
//! The nodes run the checks. This command picks the best-informed node, and adds what only the client can know: which
//! endpoints do not respond, and the state of its own certificate and clock.

use std::io::{self, Write};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use ::health::{
    BackupFacts, Check, ClientCertificate, ClusterFacts, Endpoint, EndpointFailure, Finding, Member, NodeState,
    Running, Severity,
};
use client::health::{CheckHealthRequest, HealthFinding};
use client::{Client, ClusterHealth, ErrorCode, NodeStatus, Reason, Role, Why};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use serde_json::{Value, json};
use types::{NodeId, Timestamp};

use crate::commands::{connect, seal};
use crate::connection::Connection;
use crate::error::Unhealthy;
use crate::output::Output;
use crate::tls_failure::TlsFailure;

/// Timeout for one endpoint. A node needs up to five seconds if there is no quorum and some members do not respond.
const TIMEOUT: Duration = Duration::from_secs(12);

/// One node's findings.
struct View {
    /// `None` if the node's release has no health checks.
    node: Option<u64>,
    has_quorum: bool,
    findings: Vec<Finding>,
}

/// The outcome of asking several endpoints.
#[derive(Default)]
struct Survey {
    best: Option<View>,
    failed: Vec<Endpoint>,
    /// An error that is not about the cluster's health, such as a denied request.
    refusal: Option<client::Error>,
}

/// Prints the findings.
///
/// # Errors
/// Returns [`Unhealthy`] if one of them is a problem.
pub(super) async fn run(connection: &Connection, output: Output) -> anyhow::Result<()> {
    let Survey { best, failed, refusal } = survey(connection).await?;
    let (node, mut findings) = match (best, refusal) {
        (Some(view), _) => (view.node, view.findings),
        (None, Some(refusal)) => return Err(refusal.into()),
        (None, None) => (None, ::health::no_response(&failed)),
    };
    if let Some(certificate) = own_certificate(connection) {
        // The nodes may remember a certificate that root has replaced since.
        findings.retain(|finding| certificate.root_of.is_none() || !finding.is(Check::RootCertificate));
        findings.extend(::health::client_certificate(&certificate, timestamp(SystemTime::now())));
    }
    ::health::sort(&mut findings);
    let healthy = findings.iter().all(|finding| finding.severity != Severity::Problem);
    let json = json!({ "healthy": healthy, "node": node, "findings": findings.iter().map(json).collect::<Vec<_>>() });
    let printed = output.print(&json, |out| write(out, &findings));
    // A closed pipe must not hide the verdict.
    if healthy { printed } else { Err(Unhealthy.into()) }
}

async fn survey(connection: &Connection) -> anyhow::Result<Survey> {
    let listed = connection.endpoints_and_ca()?.0.split(',').map(str::trim).filter(|address| !address.is_empty());
    let listed: Vec<String> = listed.map(str::to_owned).collect();
    // Rejects unusable settings, including an empty list of endpoints.
    connect(connection)?;
    let mut survey = Survey::default();
    survey.ask(connection, &listed).await?;
    if survey.best.is_none() && survey.failed.iter().any(|endpoint| endpoint.failure == EndpointFailure::Sealed) {
        let members = seal::known_members(connection).await;
        let others = members.iter().map(|(address, _)| address.clone()).filter(|address| !listed.contains(address));
        survey.ask(connection, &others.collect::<Vec<_>>()).await?;
        for endpoint in &mut survey.failed {
            endpoint.node = members.iter().find(|(address, _)| *address == endpoint.address).map(|(_, id)| *id);
        }
    }
    survey.failed.sort_by(|one, other| one.address.cmp(&other.address));
    Ok(survey)
}

impl Survey {
    /// Asks all `addresses` concurrently, until one that sees a quorum responds.
    async fn ask(&mut self, connection: &Connection, addresses: &[String]) -> anyhow::Result<()> {
        let mut pending = FuturesUnordered::new();
        for address in addresses {
            let client = connect(&Connection { endpoints: Some(address.clone()), ..connection.clone() })?;
            pending.push(async move { (address, Box::pin(view(&client.with_deadline(TIMEOUT))).await) });
        }
        while let Some((address, result)) = pending.next().await {
            match result.map_err(endpoint_failure) {
                Ok(view) if view.has_quorum => {
                    self.best = Some(view);
                    break;
                }
                Ok(view) if self.best.as_ref().is_none_or(|best| view.findings.len() < best.findings.len()) => {
                    self.best = Some(view);
                }
                Ok(_) => {}
                Err(Ok(failure)) => self.failed.push(Endpoint { address: address.clone(), node: None, failure }),
                Err(Err(refusal)) => self.refusal = Some(refusal),
            }
        }
        Ok(())
    }
}

async fn view(client: &Client) -> Result<View, client::Error> {
    let response = match client.health_checks().check_health(CheckHealthRequest {}).await {
        Err(error) if error.code() == Some(ErrorCode::UnknownOperation) => {
            return Ok(view_from_status(client.cluster_health().await?));
        }
        response => response?,
    };
    let mut findings: Vec<Finding> = response.findings.into_iter().map(finding).collect();
    findings.extend(::health::client_clock(timestamp(SystemTime::now()), Timestamp::from_millis(response.checked_ms)));
    Ok(View { node: Some(response.node), has_quorum: response.quorum, findings })
}

fn finding(HealthFinding { check, severity, node, message, action, command }: HealthFinding) -> Finding {
    Finding { check, severity: Severity::from_name(&severity), node: node.map(NodeId), message, action, command }
}

/// Evaluates the cluster status of a node whose release has no health checks.
fn view_from_status(ClusterHealth { status, without_quorum, held, backups, .. }: ClusterHealth) -> View {
    let member = |NodeStatus { id, address, facts }| Member {
        id: NodeId(id),
        address,
        is_voter: facts.as_ref().is_none_or(|facts| facts.role != Role::Learner),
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
    View { node: None, has_quorum: ::health::has_quorum(&facts), findings: ::health::evaluate(&facts) }
}

/// Classifies an error, or returns it if it says nothing about the node's health.
fn endpoint_failure(error: client::Error) -> Result<EndpointFailure, client::Error> {
    let (client::Error::Unavailable(attempt) | client::Error::DeadlineExceeded(attempt)) = &error else {
        return Err(error);
    };
    Ok(match &attempt.why {
        _ if error.reason() == Some(Reason::Sealed) => EndpointFailure::Sealed,
        Why::Answer(refusal) => EndpointFailure::Unavailable(refusal.message.clone()),
        Why::Certificate(reason) => EndpointFailure::Certificate(reason.clone()),
        Why::Connection(reason) if TlsFailure::from_description(reason).is_some() => {
            EndpointFailure::Certificate(reason.clone())
        }
        why => EndpointFailure::Unreachable(why.to_string()),
    })
}

/// Returns the caller's client certificate, if it uses one. Connecting has already rejected an unreadable file.
fn own_certificate(connection: &Connection) -> Option<ClientCertificate> {
    let path = connection.cert.as_ref()?;
    let pem = files::read_text(path).ok()?;
    let valid = net::pki::validities(&pem).ok()?.into_iter().next()?;
    let expires = timestamp(*valid.end());
    Some(ClientCertificate {
        path: path.display().to_string(),
        expires,
        lifetime: expires.since(timestamp(*valid.start())),
        root_of: net::ClientIdentity::from_pem(&pem)
            .and_then(|identity| identity.claimed_root())
            .map(|id| id.to_string()),
    })
}

fn timestamp(time: SystemTime) -> Timestamp {
    Timestamp::ZERO.plus(time.duration_since(UNIX_EPOCH).unwrap_or_default())
}

fn json(Finding { check, severity, node, message, action, command }: &Finding) -> Value {
    json!({
        "check": check,
        "severity": severity.name(),
        "node": node.map(|id| id.0),
        "message": message,
        "action": action,
        "command": command,
    })
}

fn write(out: &mut dyn Write, findings: &[Finding]) -> io::Result<()> {
    let width = findings.iter().map(|finding| finding.check.len()).max().unwrap_or(0);
    for Finding { check, severity, message, action, command, .. } in findings {
        let command = command.as_ref().map(|command| format!(": {command}")).unwrap_or_default();
        writeln!(out, "{}  {check:<width$}  {}. {action}{command}", severity.name(), message.trim_end_matches('.'))?;
    }
    writeln!(out, "{}", summary(findings))
}

fn summary(findings: &[Finding]) -> String {
    let count = |severity| findings.iter().filter(|finding| finding.severity == severity).count();
    let counts = Severity::ALL.into_iter().filter_map(|severity| match count(severity) {
        0 => None,
        count if count == 1 || severity == Severity::Unknown => Some(format!("{count} {}", severity.name())),
        count => Some(format!("{count} {}s", severity.name())),
    });
    let counts = counts.collect::<Vec<_>>().join(", ");
    match (count(Severity::Problem), count(Severity::Unknown)) {
        _ if findings.is_empty() => "healthy".to_owned(),
        (0, 0) => format!("healthy: {counts}"),
        (0, _) => format!("no problems found: {counts}"),
        _ => format!("unhealthy: {counts}"),
    }
}

#[cfg(test)]
mod tests {
    use client::AttemptError;

    use super::*;

    fn example(severity: &str, command: Option<&str>) -> Finding {
        let (check, message, action) = ("disk".to_owned(), "it is full.".to_owned(), "Free it".to_owned());
        let (severity, command) = (severity.to_owned(), command.map(str::to_owned));
        finding(HealthFinding { check, severity, node: None, message, action, command })
    }

    #[test]
    fn each_finding_is_one_line_that_ends_with_its_command() {
        let mut out = Vec::new();
        write(&mut out, &[example("problem", Some("df -h")), example("warning", None)]).unwrap();
        let expected = "problem  disk  it is full. Free it: df -h\nwarning  disk  it is full. Free it\n\
                        unhealthy: 1 problem, 1 warning\n";
        assert_eq!(String::from_utf8(out).unwrap(), expected);
    }

    #[test]
    fn unknown_facts_are_not_called_healthy() {
        assert_eq!(summary(&[]), "healthy");
        assert_eq!(summary(&[example("warning", None), example("warning", None)]), "healthy: 2 warnings");
        assert_eq!(summary(&[example("unknown", None)]), "no problems found: 1 unknown");
    }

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
