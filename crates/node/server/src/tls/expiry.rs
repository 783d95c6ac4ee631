//! Monitors the expiry of a node's certificates through metrics, and logs warnings weeks in advance.
//!
//! An expired certificate blocks new connections but not established ones. The node therefore keeps running, and
//! becomes unreachable only after its connections are next interrupted.

use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, SystemTime};

use ::health::CertificateKind;
use files::validity::{date, invalidity_message, seconds};
use net::{ExpiringCertificate, ListenerStats, SeenClients};
use parking_lot::{Mutex, MutexGuard};

use crate::metric_set::MetricSet;

/// How long before expiry to warn about a certificate that an operator must replace.
const EXPIRY_WARNING_PERIOD: Duration = Duration::from_hours(30 * 24);
/// An automatically renewed certificate causes a warning in the last quarter of its lifetime, when renewal is overdue.
const WARNING_LIFETIME_DIVISOR: u32 = 4;
const DAY: Duration = Duration::from_hours(24);

/// A certificate that the node uses or trusts.
#[derive(Clone, Debug)]
pub(crate) struct Certificate {
    /// The label value in the metrics.
    pub(crate) name: &'static str,
    pub(crate) path: PathBuf,
    pub(crate) valid: RangeInclusive<SystemTime>,
    pub(crate) care: RenewalMethod,
}

/// How a certificate is replaced before it expires.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RenewalMethod {
    /// The node renews it.
    Automatic,
    /// An operator replaces its file.
    Replace,
    /// An operator introduces a successor CA, as the advice describes.
    RotateCa(&'static str),
}

impl RenewalMethod {
    const fn advice(self) -> &'static str {
        match self {
            Self::Automatic => "automatic renewal has not succeeded yet; see the node's log for the reason",
            Self::Replace => {
                "if the cluster issued it, start and unseal the node, which then renews it. Otherwise replace the file, \
                 or run `conclave operator issue-node` with `--reissue` and copy only `tls/` to the node"
            }
            Self::RotateCa(advice) => advice,
        }
    }
}

impl Certificate {
    /// Returns how long before expiry the warnings start.
    fn warning_period(&self) -> Duration {
        let lifetime = self.valid.end().duration_since(*self.valid.start()).unwrap_or_default();
        match self.care {
            RenewalMethod::Automatic => lifetime / WARNING_LIFETIME_DIVISOR,
            RenewalMethod::Replace => EXPIRY_WARNING_PERIOD,
            RenewalMethod::RotateCa(_) => ::health::ca_warning_period(lifetime),
        }
    }
}

/// The certificates in use, as reported in the log and the metrics.
#[derive(Debug, Default)]
pub(crate) struct Certificates {
    all: Mutex<Arc<[Certificate]>>,
    /// Whether a changed file could not be loaded.
    reload_failed: AtomicBool,
    last_check: Mutex<LastCheck>,
    /// The client port's statistics. Unset until it is serving.
    clients: OnceLock<Arc<ListenerStats>>,
}

/// The result of the last attempt to reload and renew the certificates.
#[derive(Clone, Debug, Default)]
pub(crate) struct LastCheck {
    /// The names in `cluster.hosts` that the client port's certificate lacks.
    pub(crate) missing_hosts: Vec<String>,
    pub(crate) failures: Vec<String>,
}

impl Certificates {
    pub(crate) fn last_check(&self) -> MutexGuard<'_, LastCheck> {
        self.last_check.lock()
    }

    /// Replaces the set of monitored certificates.
    pub(crate) fn update(&self, all: Vec<Certificate>, reload_failed: bool) {
        *self.all.lock() = all.into();
        self.reload_failed.store(reload_failed, Ordering::Relaxed);
    }

    fn all(&self) -> Arc<[Certificate]> {
        self.all.lock().clone()
    }

    /// Registers the listener whose clients are reported by [`Self::expiring_clients`].
    pub(crate) fn count_clients(&self, stats: &Arc<ListenerStats>) {
        _ = self.clients.set(stats.clone());
    }

    pub(crate) fn seen_clients(&self) -> Option<&SeenClients> {
        Some(self.clients.get()?.clients())
    }

    /// Returns the client certificates that are in use and expire soon, earliest first.
    pub(crate) fn expiring_clients(&self, now: SystemTime) -> Vec<ExpiringCertificate> {
        self.seen_clients().map(|seen| seen.expiring(now)).unwrap_or_default()
    }

    /// Checks that every certificate that is not renewed automatically is valid at `now`.
    pub(crate) fn ensure_valid(&self, now: SystemTime) -> anyhow::Result<()> {
        let wrong = |Certificate { path, valid, care, .. }: &Certificate| {
            invalidity_message(now, path, valid)
                .filter(|_| *care != RenewalMethod::Automatic)
                .map(|reason| format!("{reason}: {}", care.advice()))
        };
        self.all().iter().find_map(wrong).map_or(Ok(()), |reason| Err(anyhow::anyhow!(reason)))
    }

    /// Returns warnings about expired and expiring certificates.
    pub(crate) fn expiry_warnings(&self, now: SystemTime) -> Vec<String> {
        let warnings_for = |(Certificate { path, valid, care, .. }, days): (&Certificate, Option<u64>)| {
            let path = path.display();
            let end = date(*valid.end());
            let advice = care.advice();
            match days {
                Some(days) => format!("certificate {path} expires in {days} days, on {end}: {advice}"),
                None => format!("certificate {path} expired on {end}: {advice}"),
            }
        };
        expiring(&self.all(), now).map(warnings_for).collect()
    }

    /// Logs certificates that are not yet valid, then logs expiring ones once a day. Never returns.
    pub(crate) async fn watch(self: Arc<Self>) {
        for Certificate { path, valid, .. } in not_yet_valid(&self.all(), SystemTime::now()) {
            let certificate = path.display();
            let begin = date(*valid.start());
            tracing::error!(%certificate, begin, "a certificate is not yet valid, or this machine's clock is behind");
        }
        loop {
            for (Certificate { path, valid, care, .. }, days) in expiring(&self.all(), SystemTime::now()) {
                let certificate = path.display();
                let end = date(*valid.end());
                let advice = care.advice();
                match days {
                    Some(days) => tracing::warn!(%certificate, end, days, "a certificate expires soon: {advice}"),
                    None => tracing::error!(%certificate, end, "a certificate has expired: {advice}"),
                }
            }
            tokio::time::sleep(DAY).await;
        }
    }

    /// Returns the certificates for the node's health report.
    pub(crate) fn health_facts(&self) -> Vec<::health::Certificate> {
        let facts = |Certificate { name, path, valid, care }: &Certificate| ::health::Certificate {
            kind: match *name {
                "node" => CertificateKind::Node,
                "server" => CertificateKind::Server,
                "node-ca" => CertificateKind::NodeCa,
                "server-ca" => CertificateKind::ServerCa,
                "client-ca" => CertificateKind::ClientCa,
                _ => CertificateKind::Other,
            },
            path: path.display().to_string(),
            starts_ms: seconds(*valid.start()).saturating_mul(1_000),
            expires_ms: seconds(*valid.end()).saturating_mul(1_000),
            is_automatic: *care == RenewalMethod::Automatic,
        };
        self.all().iter().map(facts).collect()
    }

    pub(crate) fn has_reload_failed(&self) -> bool {
        self.reload_failed.load(Ordering::Relaxed)
    }

    /// Adds the certificate expiry and reload metrics to `sheet`.
    pub(crate) fn export_metrics(&self, sheet: &MetricSet) {
        let all = self.all();
        let help = "Expiry time of a certificate on this node.";
        let expires = all.iter().map(|Certificate { name, valid, .. }| (name, seconds(*valid.end()) as f64));
        sheet.gauges("certificate_end_timestamp_seconds", help, "certificate", expires);
        let help = "Whether a changed certificate file failed to load.";
        sheet.flag("tls_reload_failed", help, self.has_reload_failed());
    }
}

fn not_yet_valid(all: &[Certificate], now: SystemTime) -> impl Iterator<Item = &Certificate> {
    all.iter().filter(move |certificate| *certificate.valid.start() > now)
}

/// Returns the expiring certificates with their remaining days, or with `None` if already expired.
fn expiring(all: &[Certificate], now: SystemTime) -> impl Iterator<Item = (&Certificate, Option<u64>)> {
    all.iter().filter_map(move |certificate| match certificate.valid.end().duration_since(now) {
        Ok(left) if left > certificate.warning_period() => None,
        Ok(left) => Some((certificate, Some(left.as_secs() / DAY.as_secs()))),
        Err(_) => Some((certificate, None)),
    })
}

#[cfg(test)]
mod tests {
    use std::time::UNIX_EPOCH;

    use super::*;

    const REPLACE: RenewalMethod = RenewalMethod::Replace;

    #[test]
    fn expiry_warning_depends_on_renewal_method() {
        let started = UNIX_EPOCH + Duration::from_secs(1_790_000_000);
        let one = |name, days: u32, care| {
            let path = PathBuf::from(name).with_extension("pem");
            Certificate { name, path, valid: started..=started + days * DAY, care }
        };
        let certificates = Certificates::default();
        certificates.update(vec![one("server", 365, REPLACE), one("node", 90, RenewalMethod::Automatic)], false);
        let all = certificates.all();
        let warnings_for = |day: u32| {
            expiring(&all, started + day * DAY).map(|(certificate, days)| (certificate.name, days)).collect::<Vec<_>>()
        };
        assert_eq!(warnings_for(67), []);
        assert_eq!(warnings_for(70), [("node", Some(20))]);
        assert_eq!(warnings_for(345), [("server", Some(20)), ("node", None)]);
        assert_eq!(warnings_for(366), [("server", None), ("node", None)]);
        let doubts = certificates.expiry_warnings(started + 345 * DAY);
        assert!(doubts[0].starts_with("certificate server.pem expires in 20 days, on 2027-09-21T"), "{doubts:?}");
        assert!(doubts[1].starts_with("certificate node.pem expired on 2026-12-20T"), "{doubts:?}");

        assert_eq!(not_yet_valid(&all, started).count(), 0);
        assert_eq!(not_yet_valid(&all, started - DAY).count(), 2);
        certificates.ensure_valid(started + 365 * DAY).unwrap();
        for wrong in [started + 366 * DAY, started - DAY] {
            let rejected = certificates.ensure_valid(wrong).unwrap_err().to_string();
            assert!(rejected.contains("server.pem") && rejected.contains("to 2027-09-21T"), "{rejected}");
        }
    }

    #[test]
    fn metrics_report_expiry_and_reload_failure() {
        let certificates = Certificates::default();
        let valid = UNIX_EPOCH..=UNIX_EPOCH + Duration::from_secs(77);
        let node = Certificate { name: "node", path: PathBuf::new(), valid, care: REPLACE };
        for (failed, line) in [(false, "failed 0\n"), (true, "failed 1\n")] {
            certificates.update(vec![node.clone()], failed);
            let sheet = MetricSet::new();
            certificates.export_metrics(&sheet);
            let text = sheet.text();
            assert!(text.contains("{certificate=\"node\"} 77\n") && text.ends_with(line), "{text}");
        }
    }
}
