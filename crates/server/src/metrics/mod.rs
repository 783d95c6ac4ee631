//! `/metrics`, in the text format of Prometheus.
//!
//! ```text
//! sources   the figures, read from the parts of the node when it is asked for
//! sheet     the figures of one answer
//! load      a few of them over time, for the console
//! ```
//!
//! Metrics are on the client port, or on a port of their own if the configuration has one. Nobody needs a credential
//! for them, so they name no secret, no account and no caller, and their text is made once a second at most.
//! `deploy/observability/README.md` lists them, and a test compares that list with a running node.

mod collectors;
mod exposition;
pub(crate) mod load;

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
use tokio::sync::Mutex;
use tokio_util::sync::CancellationToken;

use self::collectors::basics;

pub(crate) use self::collectors::Sources;
pub(crate) use self::exposition::Sheet;

/// Time for which a text is good enough for the next request.
const FRESH: Duration = Duration::from_secs(1);
/// Connections to the port of the metrics.
const CONNECTIONS: usize = 64;
const ELSEWHERE: &str = "The metrics of this node have a port of their own.\n";

/// True if the client port has no metrics. It is the same for the whole process, whether the node is sealed or not.
static HAVE_OWN_PORT: AtomicBool = AtomicBool::new(false);

/// The answer of the client port of a node that is sealed or not, without what only an unsealed node knows.
pub(crate) fn text(is_sealed: bool) -> Response {
    on_client_port(&HAVE_OWN_PORT, || basics(is_sealed).text())
}

/// The answer of the client port of a node that is not sealed.
pub(crate) async fn of_node(State(metrics): State<Arc<Metrics>>) -> Response {
    let text = metrics.text().await;
    on_client_port(&HAVE_OWN_PORT, || text)
}

fn on_client_port(have_own_port: &AtomicBool, text: impl FnOnce() -> String) -> Response {
    if have_own_port.load(Ordering::Relaxed) {
        return (StatusCode::NOT_FOUND, ELSEWHERE).into_response();
    }
    text().into_response()
}

/// The port that metrics have to themselves. It serves as long as the process runs, sealed or not.
#[derive(Debug, Default)]
pub(crate) struct OwnPort {
    /// Absent until the node is unsealed and its log is open.
    metrics: Arc<OnceLock<Arc<Metrics>>>,
}

impl OwnPort {
    /// Begins to serve at `address`, if there is one.
    ///
    /// # Errors
    /// The address cannot be bound.
    pub(crate) fn begin(address: Option<SocketAddr>, tls: &Arc<ServerTls>) -> anyhow::Result<Self> {
        let port = Self::default();
        if let Some(address) = address {
            let listener =
                crate::listeners::bind(address).and_then(|socket| Ok(socket.listen(crate::listeners::LISTEN_BACKLOG)?));
            let listener = listener.context("the port for metrics")?;
            HAVE_OWN_PORT.store(true, Ordering::Relaxed);
            let limits = ListenerLimits { connections: CONNECTIONS, ..ListenerLimits::client() };
            let _until_the_end = net::serve(listener, tls.clone(), port.app(), limits, CancellationToken::new());
        }
        Ok(port)
    }

    /// Has the port tell all that there is to tell from now on.
    pub(crate) fn show(&self, metrics: &Arc<Metrics>) {
        _ = self.metrics.set(metrics.clone());
    }

    fn app(&self) -> Router {
        Router::new().route("/metrics", get(everything).with_state(self.metrics.clone()))
    }
}

async fn everything(State(metrics): State<Arc<OnceLock<Arc<Metrics>>>>) -> String {
    match metrics.get() {
        Some(metrics) => metrics.text().await,
        None => basics(true).text(),
    }
}

/// The metrics of a node that is not sealed.
pub(crate) struct Metrics {
    pub(crate) sources: Sources,
    /// The last text, and the time when it was made.
    told: Mutex<Option<(Instant, String)>>,
}

impl std::fmt::Debug for Metrics {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Metrics")
    }
}

impl Metrics {
    pub(crate) fn new(sources: Sources) -> Arc<Self> {
        Arc::new(Self { sources, told: Mutex::default() })
    }

    async fn text(self: &Arc<Self>) -> String {
        // A request that comes meanwhile waits for the same text.
        let mut told = self.told.lock().await;
        if let Some((_, text)) = told.as_ref().filter(|(at, _)| at.elapsed() < FRESH) {
            return text.clone();
        }
        let metrics = self.clone();
        // The text needs files.
        let text = tokio::task::spawn_blocking(move || metrics.sources.sheet().text()).await.unwrap_or_default();
        *told = Some((Instant::now(), text.clone()));
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_client_port_tells_nothing_once_there_is_another_port() {
        let answer = |moved| on_client_port(&AtomicBool::new(moved), || "metrics".to_owned()).status();
        assert_eq!((answer(false), answer(true)), (StatusCode::OK, StatusCode::NOT_FOUND));
    }
}
