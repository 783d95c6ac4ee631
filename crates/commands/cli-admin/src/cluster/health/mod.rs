//! `conclave cluster health`.
//!
//! The nodes run the checks. This command picks the best-informed node, and adds what only the client can know: which
//! endpoints do not respond, and the state of its own certificate and clock.

mod dev;
mod survey;
mod view;

use std::collections::BTreeSet;
use std::io::{self, Write};
use std::time::{SystemTime, UNIX_EPOCH};

use ::health::production::{self, Verdict};
use ::health::{Check, ClientCertificate, Finding, Severity};
use cli::connection::Connection;
use cli::error::Unhealthy;
use cli::output::Output;
use serde_json::{Value, json};
use types::Timestamp;
use types::format::counted;

use self::survey::Survey;

/// The items of the production checklist that no node can check.
const MANUAL_ITEMS: [&str; 6] = [
    "no two voters share a physical machine, and each runs a time service",
    "clients can fail over, through a load balancer, the agent or a list of endpoints",
    "the firewall opens the peer port only to nodes, and the other ports only to your own machines",
    "the operator directory is off the nodes, and stored encrypted in two places",
    "a restore works: conclave restore DIR --keyfile root.keyfile --rehearse",
    "alerts reach a person, and audit records and anchors are exported",
];

/// Prints the findings.
///
/// # Errors
/// Returns [`Unhealthy`] if one of them is a problem, or if an item of the production checklist is unknown.
pub(super) async fn run(connection: &Connection, is_production: bool, output: Output) -> anyhow::Result<()> {
    let survey = Survey::run(connection).await?;
    let node = survey.reporting_node();
    let certificate = own_certificate(connection);
    let now = timestamp(SystemTime::now());
    let endpoints: Vec<Value> =
        survey.endpoints().map(|(address, node)| json!({ "address": address, "node": node.map(|id| id.0) })).collect();
    let checklist = survey.checklist();
    let mut findings = survey.into_findings(certificate.as_ref().is_some_and(|it| it.expires <= now))?;
    if let Some(own) = certificate.and_then(|certificate| ::health::client_certificate(&certificate, now)) {
        // The nodes report root's certificate too, but do not know its path.
        findings.retain(|finding| !(own.is(Check::RootCertificate) && finding.is(Check::RootCertificate)));
        findings.push(own);
    }
    let verdict = is_production.then(|| production::apply(&mut findings, checklist));
    dev::adapt(&mut findings, connection.ca.as_deref());
    ::health::sort(&mut findings);
    let unknown_items = verdict.as_ref().map_or(0, |verdict| verdict.unknown.len());
    let healthy = unknown_items == 0 && findings.iter().all(|finding| finding.severity != Severity::Problem);
    let listed: Vec<Value> = findings.iter().map(json).collect();
    let mut json = json!({ "healthy": healthy, "node": node, "endpoints": endpoints, "findings": listed });
    json["complete"] = json!(unknown_items == 0 && findings.iter().all(|it| it.severity != Severity::Unknown));
    if let Some(Verdict { passed, unmet, unknown }) = &verdict {
        json["passed"] = json!(passed);
        json["unmet"] = json!(unmet);
        json["unknown"] = json!(unknown);
    }
    let printed = output.print(&json, |out| {
        if let Some(verdict) = &verdict {
            write_checklist(out, verdict)?;
        }
        write(out, &findings)?;
        writeln!(out, "{}", summary(&findings, unknown_items))
    });
    // A closed pipe must not hide the verdict.
    if healthy { printed } else { Err(Unhealthy.into()) }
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
        "manual": format!("manual.html{}", fragment(check)),
    })
}

/// Returns the URL fragment of a check's row in the HTML manual.
fn fragment(check: &str) -> String {
    format!("#check-{check}")
}

fn write_checklist(out: &mut dyn Write, Verdict { passed, unmet, unknown }: &Verdict) -> io::Result<()> {
    MANUAL_ITEMS.iter().try_for_each(|item| writeln!(out, "by hand  confirm that {item}"))?;
    for (result, items) in [("passed", passed), ("unmet", unmet), ("unknown", unknown)] {
        if !items.is_empty() {
            writeln!(out, "{result:<7}  {}", items.join(", "))?;
        }
    }
    Ok(())
}

fn write(out: &mut dyn Write, findings: &[Finding]) -> io::Result<()> {
    let width = findings.iter().map(|finding| finding.check.len()).max().unwrap_or(0);
    for Finding { check, severity, message, action, command, .. } in findings {
        let command = command.as_ref().map(|command| format!(": {command}")).unwrap_or_default();
        writeln!(out, "{}  {check:<width$}  {}. {action}{command}", severity.name(), message.trim_end_matches('.'))?;
    }
    let fragments: BTreeSet<String> = findings.iter().map(|finding| fragment(&finding.check)).collect();
    if !fragments.is_empty() {
        let fragments = Vec::from_iter(fragments).join(", ");
        writeln!(out, "see manual.html{fragments} (`conclave manual --out manual.html` writes it)")?;
    }
    Ok(())
}

fn summary(findings: &[Finding], unknown_items: usize) -> String {
    let count = |severity| findings.iter().filter(|finding| finding.severity == severity).count();
    let counts = Severity::ALL.into_iter().filter_map(|severity| match count(severity) {
        0 => None,
        count if severity == Severity::Unknown => Some(format!("{count} {}", severity.name())),
        count => Some(counted(count, severity.name())),
    });
    let counts = counts.collect::<Vec<_>>().join(", ");
    match (count(Severity::Problem), count(Severity::Unknown)) {
        (0, _) if unknown_items > 0 => format!("not verified: {} unknown", counted(unknown_items, "checklist item")),
        _ if findings.is_empty() => "healthy".to_owned(),
        (0, 0) => format!("healthy: {counts}"),
        (0, _) => format!("no problems found: {counts}"),
        _ => format!("unhealthy: {counts}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn example(severity: &str, command: Option<&str>) -> Finding {
        let check = "disk".to_owned();
        let message = "it is full.".to_owned();
        let action = "Free it".to_owned();
        let severity = Severity::from_name(severity);
        let command = command.map(str::to_owned);
        Finding { check, severity, node: None, message, action, command }
    }

    #[test]
    fn each_finding_is_one_line_that_ends_with_its_command() {
        let mut out = Vec::new();
        write(&mut out, &[example("problem", Some("df -h")), example("warning", None)]).unwrap();
        let expected = "problem  disk  it is full. Free it: df -h\nwarning  disk  it is full. Free it\n\
                        see manual.html#check-disk (`conclave manual --out manual.html` writes it)\n";
        assert_eq!(String::from_utf8(out).unwrap(), expected);
    }

    #[test]
    fn unknown_facts_are_not_called_healthy() {
        assert_eq!(summary(&[], 0), "healthy");
        assert_eq!(summary(&[example("warning", None), example("warning", None)], 0), "healthy: 2 warnings");
        assert_eq!(summary(&[example("unknown", None)], 0), "no problems found: 1 unknown");
        assert_eq!(summary(&[example("unknown", None)], 2), "not verified: 2 checklist items unknown");
        assert_eq!(
            summary(&[example("problem", None), example("warning", None)], 2),
            "unhealthy: 1 problem, 1 warning"
        );
    }
}
