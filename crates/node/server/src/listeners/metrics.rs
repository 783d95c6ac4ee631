//! Serves `/metrics` on the client port, or on a dedicated port if one is configured.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use anyhow::Context;
use axum::Router;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use http::StatusCode;
use net::ListenerLimits;
use net::tls::ServerTls;
use tasks::Spawner;
use tokio_util::sync::CancellationToken;

use super::probes::{self, Probe};
use super::{LISTEN_BACKLOG, METRICS_PORT, bind};
use crate::metrics::{Metrics, basic_metrics};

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
            let listener = bind(address).and_then(|socket| Ok(socket.listen(LISTEN_BACKLOG)?));
            let listener = listener.context(METRICS_PORT)?;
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dedicated_port_disables_client_port_metrics() {
        let status_code = |moved| on_client_port(&AtomicBool::new(moved), || "metrics".to_owned()).status();
        assert_eq!((status_code(false), status_code(true)), (StatusCode::OK, StatusCode::NOT_FOUND));
    }
}
