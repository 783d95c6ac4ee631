//! The figures of one answer.

use std::fmt::Display;

use prometheus::core::Collector;
use prometheus::{Gauge, GaugeVec, IntCounter, IntCounterVec, Opts, Registry, TextEncoder};

/// The figures of one answer. Their names begin with `conclave_`, which the sheet adds.
pub(crate) struct Sheet(Registry);

impl Sheet {
    pub(crate) fn new() -> Self {
        // Only an empty prefix is refused.
        Self(Registry::new_custom(Some("conclave".to_owned()), None).unwrap_or_default())
    }

    /// Adds a figure that can rise and fall.
    pub(crate) fn gauge(&self, name: &str, help: &str, value: f64) {
        self.add(Gauge::new(name, help).inspect(|gauge| gauge.set(value)));
    }

    /// Adds a figure that is 1 or 0.
    pub(crate) fn flag(&self, name: &str, help: &str, is_so: bool) {
        self.gauge(name, help, u8::from(is_so).into());
    }

    /// Adds a gauge for each value of a label. Without any, the sheet does not name the figure.
    pub(crate) fn gauges(
        &self,
        name: &str,
        help: &str,
        label: &str,
        values: impl IntoIterator<Item = (impl Display, f64)>,
    ) {
        self.add(GaugeVec::new(Opts::new(name, help), &[label]).inspect(|gauges| {
            values.into_iter().for_each(|(of, value)| gauges.with_label_values(&[of.to_string()]).set(value));
        }));
    }

    /// Adds a figure that only rises, from the start of the process on.
    pub(super) fn counter(&self, name: &str, help: &str, count: u64) {
        self.add(IntCounter::new(name, help).inspect(|counter| counter.inc_by(count)));
    }

    /// Adds a counter for each value of a label.
    pub(super) fn counters(&self, name: &str, help: &str, label: &str, counts: &[(&str, u64)]) {
        self.add(IntCounterVec::new(Opts::new(name, help), &[label]).inspect(|counters| {
            counts.iter().for_each(|(of, count)| counters.with_label_values(&[of]).inc_by(*count));
        }));
    }

    fn add(&self, figures: prometheus::Result<impl Collector + 'static>) {
        self.register(figures.map(|figures| Box::new(figures) as _));
    }

    /// Adds figures that are kept elsewhere. A wrong name costs this figure alone.
    pub(super) fn register(&self, figures: prometheus::Result<Box<dyn Collector>>) {
        if let Err(error) = figures.and_then(|figures| self.0.register(figures)) {
            tracing::error!(%error, "a metric is left out");
        }
    }

    /// The text that Prometheus reads.
    pub(crate) fn text(self) -> String {
        // Only figures without a name or a value are refused, and the registry has none.
        TextEncoder::new().encode_to_string(&self.0.gather()).unwrap_or_default()
    }
}
