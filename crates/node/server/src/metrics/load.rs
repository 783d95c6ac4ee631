//! Samples a node's load for the console's charts.

use std::sync::Arc;
use std::time::{Duration, Instant};

use service::{LoadSample, Totals, UseCases};

use super::Metrics;

const SAMPLE_INTERVAL: Duration = Duration::from_secs(10);

/// Records a load sample every 10 seconds. Never returns.
pub(crate) async fn sample_periodically(metrics: Arc<Metrics>) {
    let service = &metrics.sources.service;
    let counts = &metrics.sources.counts;
    let read = || (Instant::now(), counts.totals(), service.replica().local_state().applied_index);
    let mut before: (Instant, Totals, u64) = read();
    loop {
        tokio::time::sleep(SAMPLE_INTERVAL).await;
        let now = read();
        let (then, old, old_index) = before;
        let (at, new, index) = now;
        let per_second = |count: u64| count as f64 / (at - then).as_secs_f64();
        let mean_ms = |(count, sum): (u64, f64), (old_count, old_sum): (u64, f64)| {
            1e3 * (sum - old_sum) / count.saturating_sub(old_count).max(1) as f64
        };
        let data_dir = metrics.sources.data_dir.clone();
        let space = tasks::blocking(move || storage::space::Space::of(&data_dir).ok()).await.ok().flatten();
        service.record_load(LoadSample {
            time: service.now(),
            requests: per_second(new.requests.0.saturating_sub(old.requests.0)),
            refusals: per_second(new.refusals.saturating_sub(old.refusals)),
            request_ms: mean_ms(new.requests, old.requests),
            log_entries: per_second(index.saturating_sub(old_index)),
            sync_ms: mean_ms(new.syncs, old.syncs),
            disk_percent: space.map_or(0.0, |space| 100.0 * (1.0 - space.free as f64 / space.total.max(1) as f64)),
        });
        before = now;
    }
}
