//! The overview cards about the cluster. Only the first account sees them.

use std::time::Duration;

use api::backups::DescribeBackupsInput;
use api::cluster::ListCertificatesInput;
use service::UseCases;
use types::format::counted;
use types::{ApiError, Timestamp};

use super::card::{Row, Summary};
use crate::pages::operations::status::Status;
use crate::request::{Visit, call};
use crate::response_tree::Doc;

/// The same period as in the health checks.
const EXPIRY_WARNING_PERIOD: Duration = Duration::from_hours(30 * 24);
/// The health checks that report a node whose own findings are missing.
const SILENT_NODE_CHECKS: [&str; 3] = ["node-down", "sealed", "node-report"];

pub(super) fn health(visit: &Visit<'_>, health: &Doc) -> Summary {
    let (status, headline) = verdict(health);
    let mut summary = Summary::new(status, headline).detail(format!("Checked by node {}.", health["Node"]));
    // No other page lists the findings, so none is omitted.
    summary.rows = health["Findings"].list().iter().map(finding_row).collect();
    summary.link("Nodes", visit.page_url("cluster", &[]))
}

/// Summarizes the findings of a `CheckHealth` response.
fn verdict(health: &Doc) -> (Status, String) {
    let found = |status| health["Findings"].list().iter().filter(|it| Status::of_finding(it) == status).count();
    match (found(Status::Problem), found(Status::Unknown), found(Status::Warning)) {
        (0, 0, 0) => (Status::Ok, "The cluster is healthy.".to_owned()),
        (0, 0, warnings) => {
            (Status::Warning, format!("The cluster is healthy, with {}.", counted(warnings, "warning")))
        }
        (0, ..) => (Status::Unknown, "No problems were found, but some facts could not be collected.".to_owned()),
        (problems, ..) => (Status::Problem, format!("The cluster has {}.", counted(problems, "problem"))),
    }
}

fn finding_row(finding: &Doc) -> Row {
    let mut message = finding["Message"].to_string();
    if let Some(first) = message.get_mut(..1) {
        first.make_ascii_uppercase();
    }
    let row = Row::new(Status::of_finding(finding), message, finding["Action"].text());
    let url = Some(format!("/manual#check-{}", finding["Check"].text()));
    let node = finding["Node"].is_present().then(|| finding["Node"].integer());
    Row { command: finding["Command"].to_string(), node, url, ..row }
}

/// Returns the findings of the named health checks.
fn findings(health: &Doc, checks: &[&str]) -> Vec<Row> {
    let findings = health["Findings"].list().iter();
    findings.filter(|finding| checks.contains(&finding["Check"].text())).map(finding_row).collect()
}

pub(super) async fn backups(visit: &Visit<'_>, health: &Result<Doc, ApiError>) -> Result<Summary, ApiError> {
    let backups = call!(visit, DescribeBackupsInput {})?;
    if !backups["Schedule"].is_present() {
        return Ok(Summary::new(Status::Warning, "No backups are scheduled.")
            .detail("Backups that are created manually do not appear here.")
            .link("Schedule backups", "/manual#check-backup-schedule".to_owned()));
    }
    let status = &backups["Status"];
    let destination = &backups["Schedule"]["Place"];
    let last = &status["Last"];
    let summary = if last.is_present() {
        let age = visit.ago(Timestamp::from_millis(last["AtMs"].integer()));
        Summary::new(Status::Ok, format!("Last backup: {age}."))
            .detail(format!("{} in {destination}.", counted(last["Secrets"].integer(), "secret")))
    } else {
        Summary::new(Status::Warning, "There is no backup yet.").detail(format!("Backups will go to {destination}."))
    };
    let failure = status["Failure"].is_present().then(|| ("The last attempt failed", status["Failure"].text()));
    let overdue = status["Overdue"].is_present().then_some(("Two scheduled backups were missed", ""));
    let problems = failure.into_iter().chain(overdue).map(|(text, detail)| Row::new(Status::Problem, text, detail));
    let faults = health.iter().flat_map(|health| findings(health, &["backup-destination"]));
    Ok(summary.rows(problems.chain(faults)))
}

pub(super) async fn certificates(visit: &Visit<'_>, health: &Result<Doc, ApiError>) -> Result<Summary, ApiError> {
    // Only the health checks cover the CAs and root's client certificate.
    let health = health.as_ref().map_err(ApiError::clone)?;
    let listed = call!(visit, ListCertificatesInput {})?;
    let expiry = |certificate: &Doc| Timestamp::from_millis(certificate["EndsMs"].integer());
    let now = visit.service.now();
    let expires = |time: Timestamp| format!("{} {}", if time <= now { "Expired" } else { "Expires" }, visit.ago(time));

    let mut rows = findings(health, &["certificate", "root-certificate"]);
    let client_row = |client: &Doc| {
        Row::new(Status::Warning, format!("Client certificate {}", client["Name"]), expires(expiry(client)))
    };
    rows.extend(listed["Clients"].list().iter().map(client_row));
    // A node that does not respond has no findings, so use the dates that it last reported.
    let silent = health["Findings"].list().iter().filter(|it| SILENT_NODE_CHECKS.contains(&it["Check"].text()));
    let silent: Vec<u64> = silent.map(|finding| finding["Node"].integer()).collect();
    let nodes = listed["Certificates"].list();
    for certificate in nodes.iter().filter(|certificate| silent.contains(&certificate["Node"].integer())) {
        let time = expiry(certificate);
        if time.since(now) <= EXPIRY_WARNING_PERIOD {
            let text = format!("The {} certificate of node {}", certificate["Kind"], certificate["Node"]);
            rows.push(Row::new(if time <= now { Status::Problem } else { Status::Warning }, text, expires(time)));
        }
    }

    let next = nodes.iter().min_by_key(|certificate| expiry(certificate));
    let mut summary = match (rows.len() as u64, next) {
        (0, None) => Summary::new(Status::Unknown, "The nodes have not reported their certificates yet."),
        (0, Some(_)) => Summary::new(Status::Ok, "No certificate needs renewal."),
        (number, _) => Summary::new(Status::Warning, format!("{} to renew or repair.", counted(number, "certificate"))),
    };
    if let Some(next) = next {
        let renewal =
            if next["RenewsMs"].is_present() { "is renewed automatically" } else { "must be renewed manually" };
        let when = expires(expiry(next)).to_lowercase();
        summary = summary.detail(format!("The earliest node certificate {when} and {renewal}."));
    }
    Ok(summary.rows(rows))
}
