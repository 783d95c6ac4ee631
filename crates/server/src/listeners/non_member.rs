//! The answers of a node that is in no cluster: one that waits to be added, or one that has lost its data.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use consensus::Replica;
use http::StatusCode;

use crate::config::Config;

/// The advice of a node that knows no members.
pub(crate) struct Unjoined {
    advice: String,
    replica: Replica,
    /// A node that has members once is in a cluster, or was: it is not looked again.
    has_joined: AtomicBool,
}

impl Unjoined {
    pub(crate) fn new(config: &Config, replica: &Replica) -> Self {
        // The first node starts its cluster by itself.
        let is_first = config.cluster.bootstrap_file.as_ref().is_some_and(|file| file.exists());
        let (id, peer, client) = (config.node.id, &config.peer.advertise, &config.client.advertise);
        let advice = format!(
            "node {id} is in no cluster yet: `conclave cluster add-node {id} --peer-addr {peer} --client-addr {client}`. A \
             node that was a member and has lost its data needs a new id instead: see \"Replace a node\" in deploy/README.md"
        );
        Self { advice, replica: replica.clone(), has_joined: AtomicBool::new(is_first) }
    }

    /// The command that helps; `None` once the node is in a cluster.
    pub(crate) fn advice(&self) -> Option<String> {
        if !self.has_joined.load(Ordering::Relaxed) && self.replica.members().is_empty() {
            // The peers may know the node, with the data that it has lost.
            let expelled = self.replica.expelled().map(|why| why.to_string());
            return Some(expelled.unwrap_or_else(|| self.advice.clone()));
        }
        self.has_joined.store(true, Ordering::Relaxed);
        None
    }
}

/// Answers a question for readiness with the advice, as long as there is some.
pub(crate) async fn is_not_ready(State(unjoined): State<Arc<Unjoined>>, request: Request, next: Next) -> Response {
    match unjoined.advice() {
        Some(advice) => (StatusCode::SERVICE_UNAVAILABLE, format!("{advice}\n")).into_response(),
        None => next.run(request).await,
    }
}
