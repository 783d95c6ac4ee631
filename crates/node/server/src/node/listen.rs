//! The last stage of a start: serves peers, clients, metrics and the console.

use std::sync::Arc;

use anyhow::Context;
use net::{ClientOptions, Overflow, ServeHandle};
use tokio_util::sync::CancellationToken;
use version::VERSION;

use super::assemble::Components;
use super::open::{OpenedNode, Ports};
use crate::health::Readiness;
use crate::listeners::non_member::Unjoined;
use crate::listeners::peer::PeerExchange;
use crate::listeners::{CLIENT_PORT, PEER_PORT, client, client_limits, client_options, serve_peers_on, unavailable};
use crate::metrics;
use crate::options::Options;
use crate::self_check::{next_start, report};
use crate::systemd::{self, ServiceState};

/// The client and peer listeners, and the means to stop them.
pub(super) struct Listeners {
    /// Makes the node report that it is stopping, while it still serves.
    pub(super) stopping: CancellationToken,
    pub(super) stop_clients: CancellationToken,
    pub(super) clients: ServeHandle,
    pub(super) stop_peers: CancellationToken,
    pub(super) peers: ServeHandle,
}

pub(super) async fn listen(
    OpenedNode { config, supervisor, replica, .. }: &OpenedNode,
    Components { service, trail, metrics, .. }: &Components,
    ports: Ports,
    overflow: Option<Overflow>,
    args: &Options,
) -> anyhow::Result<Listeners> {
    let critical = supervisor.critical();
    let isolated = supervisor.isolated();
    ports.metrics.set_metrics(metrics);
    isolated.spawn("load metrics", metrics::load::sample_periodically(metrics.clone()));
    if let Some(console) = ports.console {
        console.open(service);
    }
    let unjoined = Arc::new(Unjoined::new(config, replica));

    let [stopping, stop_clients, stop_peers] = std::array::from_fn(|_| CancellationToken::new());
    let readiness = Readiness::start(service, trail, &stopping);
    report::publish(config, metrics, &readiness, next_start::watch(config, args, &isolated)?).await;
    isolated.spawn("health metrics", metrics::health::check_periodically(metrics.clone()));
    let peer_service = replica.peer_service();
    let peer_app = peer_service.clone().into_routes().into_axum_router();
    let peer_listener = ports.peer.into_listener().context(PEER_PORT)?;
    let exchange = PeerExchange { members: peer_service, joins: service.clone() };
    let peers = serve_peers_on(peer_listener, ports.tls.peer, peer_app, exchange, &stop_peers, &critical);
    let retired = CancellationToken::new();
    critical.spawn("retirement", unavailable::retire(replica.clone(), retired.clone()));
    let clients = net::serve_clients(
        ports.client.into_listener().context(CLIENT_PORT)?,
        &ports.tls.client,
        client::app(service, readiness, &stopping, metrics, &unjoined),
        client_limits(),
        stop_clients.clone(),
        ClientOptions { retired, overflow, ..client_options(config) },
    )
    .supervised(&critical, "client listener");
    metrics.sources.clients.get_or_init(|| clients.stats().clone());
    metrics.sources.certificates.count_clients(clients.stats());
    tracing::info!(node = %config.node.id, cluster = %config.cluster.id, client = %config.client.listen,
        peer = %config.peer.listen, version = VERSION, "the node listens for connections");
    systemd::notify(ServiceState::Unsealed);
    if let Some(advice) = unjoined.advice() {
        tracing::info!("{advice}");
    }
    Ok(Listeners { stopping, stop_clients, clients, stop_peers, peers })
}
