//! Readiness responses of a node that is not a cluster member, because it has not been added yet or has lost its data.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use consensus::Replica;
use http::StatusCode;

use crate::config::Config;

/// Provides operator guidance while the node knows of no members.
pub(crate) struct Unjoined {
    advice: String,
    replica: Replica,
    /// Set permanently once the node has seen members, so that the check is not repeated.
    has_joined: AtomicBool,
}

impl Unjoined {
    pub(crate) fn new(config: &Config, replica: &Replica) -> Self {
        // The first node bootstraps the cluster itself.
        let is_first = config.cluster.bootstrap_file.as_ref().is_some_and(|file| file.exists());
        let id = config.node.id;
        let peer = &config.peer.advertise;
        let client = &config.client.advertise;
        let advice = format!(
            "node {id} is not in a cluster yet. After `conclave join`, the leader adds it automatically. Otherwise run \
             `conclave cluster add-node {id} --peer-addr {peer} --client-addr {client}`. A former member that has \
             lost its data needs a new ID instead: see the manual on replacing a node"
        );
        Self { advice, replica: replica.clone(), has_joined: AtomicBool::new(is_first) }
    }

    /// Returns what the operator should do, or `None` once the node has joined a cluster.
    pub(crate) fn advice(&self) -> Option<String> {
        if !self.has_joined.load(Ordering::Relaxed) && self.replica.members().is_empty() {
            // Peers may have evicted the node because it has lost its data.
            let expelled = self.replica.eviction_reason().map(|reason| reason.to_string());
            return Some(expelled.unwrap_or_else(|| self.advice.clone()));
        }
        self.has_joined.store(true, Ordering::Relaxed);
        None
    }
}

/// Middleware that fails readiness probes until the node has joined a cluster. The response tells the operator what to
/// do.
pub(crate) async fn reject_until_joined(
    State(unjoined): State<Arc<Unjoined>>,
    request: Request,
    next: Next,
) -> Response {
    match unjoined.advice() {
        Some(advice) => (StatusCode::SERVICE_UNAVAILABLE, format!("{advice}\n")).into_response(),
        None => next.run(request).await,
    }
}
