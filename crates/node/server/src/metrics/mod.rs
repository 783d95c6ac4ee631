//! `/metrics`, in the Prometheus text format.
//!
//! Metrics are read from the node's components at scrape time. They are served on the client port, or on a dedicated
//! port if one is configured. They require no authentication, so they never name a secret, account or caller, and are
//! rendered at most once per second. The manual lists all metrics, and a test compares that list with a running node.

pub(crate) mod capacity;
mod collectors;
mod exposition;
pub(crate) mod health;
pub(crate) mod load;
mod stored_bytes;

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use anyhow::Context;
use axum::Router;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use http::StatusCode;
use net::ListenerLimits;
use net::tls::ServerTls;
use tasks::Spawner;
use tokio::sync::Mutex;
use tokio_util::sync::CancellationToken;

use self::collectors::basic_metrics;
use self::health::LatestHealth;
use crate::listeners::probes::{self, Probe};

pub(crate) use self::collectors::MetricSources;
pub(crate) use self::exposition::MetricSet;

/// How long rendered metrics are cached.
const CACHE_TTL: Duration = Duration::from_secs(1);
/// The connection limit of the dedicated metrics port.
const CONNECTIONS: usize = 64;
const DEDICATED_PORT_MESSAGE: &str = "This node serves metrics on a dedicated port.\n";

/// Whether metrics are on a dedicated port instead of the client port. Global, because it applies in both the sealed
/// and the unsealed state.
static HAS_DEDICATED_PORT: AtomicBool = AtomicBool::new(false);

/// Serves the basic metrics on the client port. They are available even while the node is sealed.
pub(crate) fn text(is_sealed: bool) -> Response {
    on_client_port(&HAS_DEDICATED_PORT, || basic_metrics(is_sealed).text())
}

/// Serves all metrics of an unsealed node on the client port.
pub(crate) async fn serve_on_client_port(State(metrics): State<Arc<Metrics>>) -> Response {
    // A refused request must not count as a scrape.
    let text = if HAS_DEDICATED_PORT.load(Ordering::Relaxed) { String::new() } else { metrics.text().await };
    on_client_port(&HAS_DEDICATED_PORT, || text)
}

fn on_client_port(have_own_port: &AtomicBool, text: impl FnOnce() -> String) -> Response {
    if have_own_port.load(Ordering::Relaxed) {
        return (StatusCode::NOT_FOUND, DEDICATED_PORT_MESSAGE).into_response();
    }
    text().into_response()
}

/// The dedicated metrics port. It serves for the lifetime of the process, even while the node is sealed.
#[derive(Debug, Default)]
pub(crate) struct MetricsPort {
    /// Unset until the node is unsealed and its log is open.
    metrics: Arc<OnceLock<Arc<Metrics>>>,
}

impl MetricsPort {
    /// Binds `address`, if set, and starts serving.
    pub(crate) fn start(address: Option<SocketAddr>, tls: &Arc<ServerTls>, spawner: &Spawner) -> anyhow::Result<Self> {
        let port = Self::default();
        if let Some(address) = address {
            let listener =
                crate::listeners::bind(address).and_then(|socket| Ok(socket.listen(crate::listeners::LISTEN_BACKLOG)?));
            let listener = listener.context("the metrics port")?;
            HAS_DEDICATED_PORT.store(true, Ordering::Relaxed);
            let limits = ListenerLimits { connections: CONNECTIONS, ..ListenerLimits::client() };
            let serving = net::serve(listener, tls.clone(), port.app(), limits, CancellationToken::new());
            let _until_the_end = serving.supervised(spawner, "metrics listener");
        }
        Ok(port)
    }

    /// Switches from the basic metrics to the full set.
    pub(crate) fn set_metrics(&self, metrics: &Arc<Metrics>) {
        _ = self.metrics.set(metrics.clone());
    }

    fn app(&self) -> Router {
        probes::router(|probe| {
            (probe == Probe::Metrics).then(|| get(serve_on_dedicated_port).with_state(self.metrics.clone()))
        })
    }
}

async fn serve_on_dedicated_port(State(metrics): State<Arc<OnceLock<Arc<Metrics>>>>) -> String {
    match metrics.get() {
        Some(metrics) => metrics.text().await,
        None => basic_metrics(true).text(),
    }
}

/// The metrics of an unsealed node.
pub(crate) struct Metrics {
    pub(crate) sources: MetricSources,
    health: LatestHealth,
    /// The cached text and when it was rendered.
    cached: Mutex<Option<(Instant, String)>>,
    last_scrape: parking_lot::Mutex<Option<Instant>>,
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
            last_scrape: parking_lot::Mutex::default(),
        })
    }

    pub(crate) fn scrape_age(&self) -> Option<Duration> {
        self.last_scrape.lock().map(|at| at.elapsed())
    }

    async fn text(self: &Arc<Self>) -> String {
        *self.last_scrape.lock() = Some(Instant::now());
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dedicated_port_disables_client_port_metrics() {
        let status_code = |moved| on_client_port(&AtomicBool::new(moved), || "metrics".to_owned()).status();
        assert_eq!((status_code(false), status_code(true)), (StatusCode::OK, StatusCode::NOT_FOUND));
    }
}
