//! Prometheus metrics for requests and disk syncs.
//!
//! Labels come from static tables of operations and errors, so callers cannot create arbitrary series.

use prometheus::core::Collector;
use prometheus::{Histogram, HistogramOpts, HistogramVec, IntCounter, IntCounterVec, Opts};
use types::{ErrorCode, GrpcStatus};

use super::rotation_event::RotationEvent;
use super::{Record, Recorder, RequestOutcome, TracingRecorder};

/// Histogram buckets for request and sync durations, in seconds. The last one is the request deadline.
const SECONDS: [f64; 12] = [0.000_5, 0.001, 0.002_5, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 1.0, 2.5, 10.0];

/// Updates request metrics and forwards records to the log.
#[derive(Debug)]
pub struct RequestMetrics {
    requests: IntCounterVec,
    durations: HistogramVec,
    /// Totals across all operations. These series exist from startup, so that alerts also catch the first matching
    /// request.
    failed: IntCounter,
    denied: IntCounter,
    unauthenticated: IntCounter,
    syncs: Histogram,
}

/// Totals since startup. Each pair is a count and a total duration in seconds.
#[derive(Clone, Copy, Debug)]
pub struct Totals {
    /// Completed requests.
    pub requests: (u64, f64),
    /// Requests that failed, were denied or were unauthenticated.
    pub refusals: u64,
    pub syncs: (u64, f64),
}

impl RequestMetrics {
    /// Creates the metrics and starts observing disk syncs.
    ///
    /// # Errors
    /// Fails if Prometheus rejects a metric name.
    pub fn begin() -> prometheus::Result<Self> {
        let times = |name, help| HistogramOpts::new(name, help).buckets(SECONDS.to_vec());
        let requests = Opts::new("requests_total", "Requests completed on this node.");
        let durations = times("request_duration_seconds", "Time from the arrival of a request to its result.");
        let syncs = times("disk_sync_duration_seconds", "Duration of a disk sync of the Raft log or the audit trail.");
        let syncs = Histogram::with_opts(syncs)?;
        let observed = syncs.clone();
        storage::log::observe_syncs(move |took| observed.observe(took.as_secs_f64()));
        Ok(Self {
            requests: IntCounterVec::new(requests, &["service", "operation", "code"])?,
            durations: HistogramVec::new(durations, &["service", "operation"])?,
            failed: IntCounter::new("requests_failed_total", "Requests that failed with a server error.")?,
            denied: IntCounter::new("requests_denied_total", "Requests denied by policy.")?,
            unauthenticated: IntCounter::new("requests_unauthenticated_total", "Requests without valid credentials.")?,
            syncs,
        })
    }

    /// Returns all collectors, for registration with Prometheus.
    pub fn collectors(&self) -> [Box<dyn Collector>; 6] {
        [
            Box::new(self.requests.clone()),
            Box::new(self.durations.clone()),
            Box::new(self.syncs.clone()),
            Box::new(self.failed.clone()),
            Box::new(self.denied.clone()),
            Box::new(self.unauthenticated.clone()),
        ]
    }

    pub fn totals(&self) -> Totals {
        let families = self.durations.collect();
        let times = families.iter().flat_map(|family| family.get_metric()).map(|series| series.get_histogram());
        Totals {
            requests: times.fold((0, 0.0), |sum, one| (sum.0 + one.get_sample_count(), sum.1 + one.get_sample_sum())),
            refusals: self.failed.get() + self.denied.get() + self.unauthenticated.get(),
            syncs: (self.syncs.get_sample_count(), self.syncs.get_sample_sum()),
        }
    }

    fn count(&self, (service, operation): (&str, &str), outcome: RequestOutcome) {
        let code = match outcome {
            RequestOutcome::Succeeded => "OK",
            RequestOutcome::Abandoned => "RequestAbandoned",
            // AWS has no distinct name for this error.
            RequestOutcome::Failed(ErrorCode::OutcomeUnknown) => "OutcomeUnknown",
            RequestOutcome::Failed(code) => code.aws_name(),
        };
        self.requests.with_label_values(&[service, operation, code]).inc();
        match outcome {
            RequestOutcome::Failed(ErrorCode::AccessDenied) => self.denied.inc(),
            RequestOutcome::Failed(code) if code.http_status() >= 500 => self.failed.inc(),
            RequestOutcome::Failed(code) if code.grpc_status() == GrpcStatus::Unauthenticated => {
                self.unauthenticated.inc()
            }
            _ => {}
        }
    }
}

impl Recorder for RequestMetrics {
    fn record(&self, record: &Record<'_>) {
        let (service, operation) = record.event;
        self.count(record.event, record.outcome);
        self.durations.with_label_values(&[service, operation]).observe(record.duration.as_secs_f64());
        TracingRecorder.record(record);
    }

    fn record_rejected(&self, event: (&'static str, &'static str), code: ErrorCode) {
        self.count(event, RequestOutcome::Failed(code));
    }

    fn rotation(&self, event: &RotationEvent<'_>) {
        TracingRecorder.rotation(event);
    }
}

#[cfg(test)]
mod tests {
    use prometheus::{Registry, TextEncoder};

    use super::*;

    #[test]
    fn errors_are_counted_by_cause() {
        let counts = RequestMetrics::begin().unwrap();
        let registry = Registry::new();
        let failed = [ErrorCode::OutcomeUnknown, ErrorCode::ServiceUnavailable, ErrorCode::InternalService];
        let others =
            [ErrorCode::InvalidSignature, ErrorCode::ExpiredToken, ErrorCode::AccessDenied, ErrorCode::NotFound];
        failed.into_iter().chain(others).for_each(|code| counts.record_rejected(("kms", "Decrypt"), code));
        counts.collectors().into_iter().for_each(|metrics| registry.register(metrics).unwrap());
        let text = TextEncoder::new().encode_to_string(&registry.gather()).unwrap();
        let unknown = r#"total{code="OutcomeUnknown",operation="Decrypt",service="kms"} 1"#;
        for line in ["failed_total 3", "unauthenticated_total 2", "denied_total 1", unknown] {
            assert!(text.contains(&format!("\nrequests_{line}\n")), "{line}: {text}");
        }
    }
}
