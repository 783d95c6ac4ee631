//! `/metrics`, in the Prometheus text format.
//!
//! Metrics are read from the node's components at scrape time. They require no authentication, so they never name a
//! secret, account or caller, and are rendered at most once per second. The manual lists all metrics, and a test compares that list with a running node.

pub(crate) mod capacity;
mod collectors;
pub(crate) mod health;
pub(crate) mod load;
mod scrapes;
mod stored_bytes;

use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::sync::Mutex;

use self::health::LatestHealth;
use self::scrapes::Scrapes;

pub(crate) use self::collectors::{MetricSources, basic_metrics};

/// How long rendered metrics are cached.
const CACHE_TTL: Duration = Duration::from_secs(1);
/// The metrics of an unsealed node.
pub(crate) struct Metrics {
    pub(crate) sources: MetricSources,
    health: LatestHealth,
    /// The cached text and when it was rendered.
    cached: Mutex<Option<(Instant, String)>>,
    scrapes: parking_lot::Mutex<Scrapes>,
}

impl std::fmt::Debug for Metrics {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Metrics")
    }
}

impl Metrics {
    pub(crate) fn new(sources: MetricSources) -> Arc<Self> {
        Arc::new(Self {
            sources,
            health: LatestHealth::default(),
            cached: Mutex::default(),
            scrapes: parking_lot::Mutex::default(),
        })
    }

    /// Returns the seconds since each of the latest scrapes, newest first.
    pub(crate) fn scrape_ages(&self) -> Vec<u64> {
        self.scrapes.lock().ages(Instant::now())
    }

    pub(crate) async fn text(self: &Arc<Self>) -> String {
        self.scrapes.lock().record(Instant::now());
        // Holding the lock makes concurrent scrapes share one rendering.
        let mut cached = self.cached.lock().await;
        if let Some((_, text)) = cached.as_ref().filter(|(at, _)| at.elapsed() < CACHE_TTL) {
            return text.clone();
        }
        let metrics = self.clone();
        // Collecting metrics does blocking file I/O.
        let render = move || {
            let sheet = metrics.sources.collect_metrics();
            metrics.health.export(&sheet);
            sheet.text()
        };
        let text = tokio::task::spawn_blocking(render).await.unwrap_or_default();
        *cached = Some((Instant::now(), text.clone()));
        text
    }
}
