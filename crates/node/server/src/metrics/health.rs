//! Exports the results of the health checks. They run in the background, so that a scrape never contacts a peer.

use std::sync::Arc;
use std::time::Duration;

use ::health::{Check, Finding, Severity};
use parking_lot::Mutex;
use service::HealthOutput;

use super::Metrics;
use crate::metric_set::MetricSet;

const CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// The latest result. `None` before the first run, and while this node is not a member.
#[derive(Default)]
pub(super) struct LatestHealth(Mutex<Option<HealthOutput>>);

impl LatestHealth {
    pub(super) fn export(&self, sheet: &MetricSet) {
        if let Some(output) = &*self.0.lock() {
            export(sheet, &output.findings);
        }
    }
}

/// Runs the checks every 10 seconds. Never returns.
pub(crate) async fn check_periodically(metrics: Arc<Metrics>) {
    loop {
        tokio::time::sleep(CHECK_INTERVAL).await;
        let output = Box::pin(metrics.sources.service.check_health()).await.ok();
        *metrics.health.0.lock() = output;
    }
}

/// Exports only counts and fixed labels, because metrics need no authentication.
fn export(sheet: &MetricSet, findings: &[Finding]) {
    for (severity, name, help) in [
        (Severity::Problem, "health_problems", "Number of problems that a health check has found."),
        (Severity::Warning, "health_warnings", "Number of warnings that a health check has found."),
        (Severity::Unknown, "health_unknowns", "Number of facts that a health check could not collect."),
    ] {
        let count = |check: Check| findings.iter().filter(|it| it.is(check) && it.severity == severity).count();
        sheet.gauges(name, help, "check", Check::ALL.iter().map(|check| (check.name(), count(*check) as f64)));
    }
}

#[cfg(test)]
mod tests {
    use ::health::{Endpoint, EndpointFailure};

    use super::*;

    #[test]
    fn every_check_is_exported_without_messages() {
        let sealed = Endpoint { address: "private-host:1".to_owned(), node: None, failure: EndpointFailure::Sealed };
        let sheet = MetricSet::new();
        export(&sheet, &::health::endpoints::no_response(&[sealed.clone(), sealed]));
        let text = sheet.text();
        assert!(text.contains("\nconclave_health_problems{check=\"sealed\"} 2\n"), "{text}");
        assert_eq!(text.matches("{check=").count(), 3 * Check::ALL.len());
        assert!(!text.contains("private-host"));
    }
}
