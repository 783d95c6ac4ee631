//! Checks for certificates that expire soon.

use std::time::Duration;

use types::format::counted;
use types::{NodeId, Timestamp};

use crate::facts::{Certificate, CertificateKind, ClientCertificate, ClusterFacts};
use crate::finding::{Check, Finding, Severity};
use crate::format::{causes, date};

const PROBLEM_PERIOD: Duration = Duration::from_hours(14 * 24);
pub(super) const WARNING_PERIOD: Duration = Duration::from_hours(30 * 24);
/// Replacing a CA involves every client, and a client certificate lasts a year.
const CA_WARNING_PERIOD: Duration = Duration::from_hours(365 * 24);
/// Automatic renewal is overdue in the last quarter of a certificate's lifetime.
const LIFETIME_DIVISOR: u32 = 4;

/// Returns how long before its expiry a CA is reported. A CA that lasts only a year must not be reported all the time.
pub fn ca_warning_period(lifetime: Duration) -> Duration {
    (lifetime / LIFETIME_DIVISOR).clamp(WARNING_PERIOD, CA_WARNING_PERIOD)
}

/// Returns the severity of a certificate that expires at `expires`, if that is within `period`.
fn urgency(expires: Timestamp, period: Duration, now: Timestamp) -> Option<Severity> {
    let left = expires.since(now);
    (left <= period).then_some(if left <= PROBLEM_PERIOD { Severity::Problem } else { Severity::Warning })
}

pub(super) fn expiry(expires: Timestamp, now: Timestamp) -> String {
    format!("{} on {}", if expires <= now { "expired" } else { "expires" }, date(expires))
}

pub(super) fn nodes(facts: &ClusterFacts) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (id, report) in facts.reports() {
        for finding in
            report.certificates.iter().filter_map(|it| certificate(id, it, &report.certificate_failures, facts.now))
        {
            // Every node reports the cluster's CAs.
            if !findings.contains(&finding) {
                findings.push(finding);
            }
        }
    }
    findings
}

fn certificate(id: NodeId, certificate: &Certificate, failures: &[String], now: Timestamp) -> Option<Finding> {
    let Certificate { kind, path, starts_ms, expires_ms, is_automatic } = certificate;
    let expires = Timestamp::from_millis(*expires_ms);
    let lifetime = expires.since(Timestamp::from_millis(*starts_ms));
    let period = match kind {
        CertificateKind::NodeCa | CertificateKind::ServerCa | CertificateKind::ClientCa => ca_warning_period(lifetime),
        _ if *is_automatic => lifetime / LIFETIME_DIVISOR,
        // Another tool may renew a short-lived certificate.
        CertificateKind::AuditSink | CertificateKind::Other => WARNING_PERIOD.min(lifetime / LIFETIME_DIVISOR),
        CertificateKind::Node | CertificateKind::Server => WARNING_PERIOD,
    };
    let severity = urgency(expires, period, now)?;
    let finding = |subject: &str, action: &str| {
        Finding::new(Check::Certificate, severity, format!("{subject} {}", expiry(expires, now)), action)
    };
    let file = format!("the certificate {path} on node {id}");
    Some(match kind {
        CertificateKind::NodeCa => finding("the node CA", "Rotate it").run("conclave cluster authority rotate node"),
        CertificateKind::ServerCa => finding(
            "the server CA",
            "Create its successor, distribute that to clients, and run the command again with --drop",
        )
        .run("conclave cluster authority rotate server"),
        CertificateKind::ClientCa => {
            let action = "If it is your own CA, trust its successor with `conclave cluster client-ca add FILE`. \
                          Otherwise rotate the server CA first, and then this one";
            finding(&format!("the client CA on node {id}"), action).on(id).run("conclave cluster client-ca rotate")
        }
        _ if *is_automatic => {
            let message = format!("{file} {}, and its renewal is overdue{}", expiry(expires, now), causes(failures));
            Finding::new(
                Check::Certificate,
                severity,
                message,
                "Check that the cluster has a quorum and that the \
                node's disk is writable",
            )
            .on(id)
        }
        CertificateKind::AuditSink => finding(&file, "Replace the sink's certificate and key").on(id),
        CertificateKind::Node => {
            finding(&file, "Enable automatic renewal").on(id).run("conclave cluster authority import node")
        }
        CertificateKind::Server | CertificateKind::Other => {
            finding(&file, "Replace the certificate and its key, and reload them")
                .on(id)
                .run("systemctl reload conclave")
        }
    })
}

/// Reports the client certificates that nodes have seen. These are only warnings, because the client may have been
/// retired, or may belong to a tenant.
pub(super) fn clients(facts: &ClusterFacts) -> Vec<Finding> {
    let roots = facts.reports().filter_map(|(_, report)| report.expiring_root.as_ref());
    let root = roots.min_by_key(|(_, expires_ms)| *expires_ms).map(|(_, expires_ms)| {
        let expiry = expiry(Timestamp::from_millis(*expires_ms), facts.now);
        renew_root(Severity::Warning, &format!("a recently used client certificate of root {expiry}"))
    });
    let max = facts.reports().map(|(_, report)| report.expiring_clients).max().filter(|max| *max > 0);
    let others = max.map(|max| {
        let message = format!("at least {} will expire soon", counted(max, "recently used client certificate"));
        let action =
            "Renew each with `conclave operator issue-client --dir OPERATOR_DIR --uri URI --out renewed`. List them";
        Finding::warning(Check::ClientCertificate, message, action).run("conclave cluster certificates")
    });
    root.into_iter().chain(others).collect()
}

/// Checks the certificate that the caller itself uses.
pub fn client_certificate(certificate: &ClientCertificate, now: Timestamp) -> Option<Finding> {
    let ClientCertificate { path, expires, lifetime, root_of } = certificate;
    let expiry = expiry(*expires, now);
    if root_of.is_some() {
        let severity = urgency(*expires, WARNING_PERIOD, now)?;
        return Some(renew_root(severity, &format!("root's client certificate {path} {expiry}")));
    }
    // Other clients may have short-lived certificates that their own tools renew.
    urgency(*expires, WARNING_PERIOD.min(*lifetime / LIFETIME_DIVISOR), now)?;
    let severity = if *expires <= now { Severity::Problem } else { Severity::Warning };
    let message = format!("your client certificate {path} {expiry}");
    let finding = Finding::new(Check::ClientCertificate, severity, message, "Renew it");
    Some(finding.run("conclave operator issue-client --dir OPERATOR_DIR --uri URI --out renewed"))
}

fn renew_root(severity: Severity, message: &str) -> Finding {
    Finding::new(Check::RootCertificate, severity, message, "Renew it")
        .run("conclave operator renew-root --dir OPERATOR_DIR")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checks::evaluate;
    use crate::checks::testing::{NOW, cluster, command, found, report};

    const DAY_MS: u64 = 86_400_000;

    fn expiring(kind: CertificateKind, days_left: u64, lifetime_days: u64, is_automatic: bool) -> Certificate {
        let expires_ms = NOW.plus_days(u32::try_from(days_left).unwrap()).as_millis();
        Certificate {
            kind,
            path: "a.pem".into(),
            starts_ms: expires_ms - lifetime_days * DAY_MS,
            expires_ms,
            is_automatic,
        }
    }

    #[test]
    fn urgency_depends_on_the_renewal_method() {
        for (days_left, lifetime, is_automatic, expected) in [
            (31, 365, false, None),
            (30, 365, false, Some(Severity::Warning)),
            (14, 365, false, Some(Severity::Problem)),
            (0, 365, false, Some(Severity::Problem)),
            (25, 90, true, None),
            (20, 90, true, Some(Severity::Warning)),
            (10, 90, true, Some(Severity::Problem)),
            (2, 4, true, None),
        ] {
            let server = expiring(CertificateKind::Server, days_left, lifetime, is_automatic);
            let severity = certificate(NodeId(1), &server, &[], NOW).map(|finding| finding.severity);
            assert_eq!(severity, expected, "{days_left} of {lifetime} days");
        }
    }

    #[test]
    fn cas_warn_a_year_ahead() {
        for kind in [CertificateKind::NodeCa, CertificateKind::ServerCa, CertificateKind::ClientCa] {
            let warns =
                |(left, lifetime)| certificate(NodeId(1), &expiring(kind, left, lifetime, false), &[], NOW).is_some();
            assert_eq!([(366, 3_650), (365, 3_650), (300, 365), (30, 40)].map(warns), [false, true, false, true]);
        }
    }

    #[test]
    fn each_kind_has_its_own_fix() {
        for (kind, findings, fix) in [
            (CertificateKind::NodeCa, 1, "conclave cluster authority rotate node"),
            (CertificateKind::ServerCa, 1, "conclave cluster authority rotate server"),
            (CertificateKind::ClientCa, 3, "conclave cluster client-ca rotate"),
            (CertificateKind::Node, 3, "conclave cluster authority import node"),
            (CertificateKind::Server, 3, "systemctl reload conclave"),
        ] {
            let mut facts = cluster(3);
            (1..=3).for_each(|id| report(&mut facts, id).certificates.push(expiring(kind, 3, 365, false)));
            assert_eq!((evaluate(&facts).len(), command(&facts).as_str()), (findings, fix));
        }
    }

    #[test]
    fn observed_clients_are_warnings() {
        let mut facts = cluster(3);
        let seen = report(&mut facts, 2);
        seen.expiring_root = Some(("123456789012".into(), NOW.as_millis() + 1));
        seen.expiring_clients = 2;
        assert_eq!(found(&facts), ["warning root-certificate", "warning client-certificate"]);
    }

    #[test]
    fn own_certificate_is_a_problem_early_only_for_root() {
        let severity = |days_left, lifetime_days: u64, root_of: Option<&str>| {
            let expires = NOW.plus_days(days_left);
            let lifetime = Duration::from_hours(24 * lifetime_days);
            let own = ClientCertificate { path: "a.pem".into(), expires, lifetime, root_of: root_of.map(Into::into) };
            client_certificate(&own, NOW).map(|finding| finding.severity)
        };
        let problem = Some(Severity::Problem);
        let warning = Some(Severity::Warning);
        assert_eq!([31, 30, 14].map(|days| severity(days, 365, Some("1"))), [None, warning, problem]);
        assert_eq!([31, 14, 0].map(|days| severity(days, 365, None)), [None, warning, problem]);
        assert_eq!(severity(1, 2, None), None);
    }
}
