//! Collects the metrics for one scrape.

use std::fmt::Display;

use prometheus::core::Collector;
use prometheus::{Gauge, GaugeVec, IntCounter, IntCounterVec, Opts, Registry, TextEncoder};

/// The metrics of one scrape. Adds the `conclave_` prefix to every name.
pub(crate) struct MetricSet(Registry);

impl MetricSet {
    pub(crate) fn new() -> Self {
        // Only an empty prefix is rejected.
        Self(Registry::new_custom(Some("conclave".to_owned()), None).unwrap_or_default())
    }

    pub(crate) fn gauge(&self, name: &str, help: &str, value: f64) {
        self.add(Gauge::new(name, help).inspect(|gauge| gauge.set(value)));
    }

    /// Adds a gauge that is 1 or 0.
    pub(crate) fn flag(&self, name: &str, help: &str, is_so: bool) {
        self.gauge(name, help, u8::from(is_so).into());
    }

    /// Adds a gauge for each label value. With no values, the metric is omitted.
    pub(crate) fn gauges(
        &self,
        name: &str,
        help: &str,
        label: &str,
        values: impl IntoIterator<Item = (impl Display, f64)>,
    ) {
        self.add(GaugeVec::new(Opts::new(name, help), &[label]).inspect(|gauges| {
            for (of, value) in values {
                gauges.with_label_values(&[of.to_string()]).set(value);
            }
        }));
    }

    pub(crate) fn counter(&self, name: &str, help: &str, count: u64) {
        self.add(IntCounter::new(name, help).inspect(|counter| counter.inc_by(count)));
    }

    /// Adds a counter for each label value.
    pub(crate) fn counters(&self, name: &str, help: &str, label: &str, counts: &[(&str, u64)]) {
        self.add(IntCounterVec::new(Opts::new(name, help), &[label]).inspect(|counters| {
            for (of, count) in counts.iter() {
                counters.with_label_values(&[of]).inc_by(*count);
            }
        }));
    }

    fn add(&self, metrics: prometheus::Result<impl Collector + 'static>) {
        self.register(metrics.map(|metrics| Box::new(metrics) as _));
    }

    /// Adds an existing collector. If its name is invalid, only that metric is dropped.
    pub(crate) fn register(&self, metrics: prometheus::Result<Box<dyn Collector>>) {
        if let Err(error) = metrics.and_then(|metrics| self.0.register(metrics)) {
            tracing::error!(%error, "cannot register a metric; omitting it");
        }
    }

    /// Renders the metrics in the Prometheus text format.
    pub(crate) fn text(self) -> String {
        // Encoding fails only for metrics without a name or a value, which the registry never returns.
        TextEncoder::new().encode_to_string(&self.0.gather()).unwrap_or_default()
    }
}
