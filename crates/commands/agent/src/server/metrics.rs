//! Metrics in the Prometheus text format. They have no labels, so they reveal no names.

use std::sync::atomic::{AtomicU64, Ordering};

use crate::cache::Cache;
use crate::readiness::Readiness;

#[derive(Default)]
pub(super) struct Metrics {
    pub(super) responses: Counter,
    pub(super) stale_responses: Counter,
    pub(super) errors: Counter,
    pub(super) rejections: Counter,
}

#[derive(Default)]
pub(super) struct Counter(AtomicU64);

impl Counter {
    pub(super) fn increment(&self) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }

    fn value(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

impl Metrics {
    pub(super) fn render(&self, cache: &Cache, readiness: &Readiness) -> String {
        let stats = cache.stats();
        let metrics = [
            ("responses_total", "Successful reads", self.responses.value()),
            ("stale_responses_total", "Successful reads that were marked stale", self.stale_responses.value()),
            ("errors_total", "Failed reads by authenticated callers", self.errors.value()),
            ("rejections_total", "Requests and connections that the agent refused", self.rejections.value()),
            ("cluster_requests_total", "Requests to the cluster that fill or refresh the cache", cache.request_count()),
            ("cache_entries", "Entries in the cache", stats.entries as u64),
            ("cache_stale_entries", "Entries that would be marked stale", stats.stale_entries as u64),
            ("cache_bytes", "Estimated size of the cache", stats.bytes as u64),
            ("failing_files", "Files that cannot be rendered, written or reloaded", readiness.failing_files() as u64),
        ];
        let lines = metrics.map(|(name, help, value)| {
            let (name, kind) =
                (format!("conclave_agent_{name}"), if name.ends_with("_total") { "counter" } else { "gauge" });
            format!("# HELP {name} {help}.\n# TYPE {name} {kind}\n{name} {value}\n")
        });
        lines.concat()
    }
}
