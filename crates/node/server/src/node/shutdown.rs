//! Stops a node in an order that fails no request unnecessarily and loses no audit record.

use std::sync::atomic::Ordering;
use std::time::Duration;

use consensus::KnownPeers;

use super::ExitReason;
use super::assemble::Components;
use super::listen::Listeners;
use super::open::OpenedNode;
use crate::audit::trail;
use crate::listeners::stop_serving;
use crate::logging::RAFT_IS_STOPPED;
use crate::systemd::{self, ServiceState};
use crate::tls::{known_peers, root_certificates};

/// When sealing or after a panic, the timeout for each shutdown step, such as draining responses or writing the
/// checkpoint.
const URGENT_STEP_TIMEOUT: Duration = Duration::from_secs(1);

/// How long shutdown waits for the last audit records.
const AUDIT_FLUSH_TIMEOUT: Duration = Duration::from_secs(5);

/// Stops the node. `reason` is `None` after a failure.
pub(super) async fn shut_down(
    OpenedNode { config, supervisor, replica, .. }: &OpenedNode,
    Components { service, trail, sinks, .. }: Components,
    Listeners { stopping, stop_clients, clients, stop_peers, peers }: Listeners,
    reason: Option<&ExitReason>,
) {
    let is_sealing = matches!(reason, Some(ExitReason::Sealed));
    let is_planned = matches!(reason, Some(ExitReason::Stopped));
    if is_sealing {
        service.record_seal();
    } else {
        systemd::notify(ServiceState::Stopping);
    }
    // Order matters: resign first, so that the next leader serves the in-flight requests. Those requests need the
    // replica, and stopping the replica ends the peer streams.
    stopping.cancel();
    // Skip the leadership transfer when sealing: the other nodes are being sealed too.
    if is_planned {
        replica.resign().await;
    }
    let is_urgent = is_sealing || supervisor.has_failed();
    let step_timeout = if is_urgent { URGENT_STEP_TIMEOUT } else { Duration::MAX };
    if tokio::time::timeout(step_timeout, stop_serving(&stop_clients, clients)).await.is_err() {
        tracing::warn!("stopping before all client connections have closed");
    }
    if is_planned {
        service.flush_usage_dates().await;
    }
    let settled = trail::settle_notes(trail.clone(), config.audit.durable);
    if tokio::time::timeout(step_timeout.min(AUDIT_FLUSH_TIMEOUT), settled).await.is_err() {
        tracing::warn!("stopping before the intent records held for peers were persisted");
    }
    // Acknowledged writes are already durable. Interrupting a checkpoint here is equivalent to a crash, and sealing
    // must not wait for the disk.
    RAFT_IS_STOPPED.store(true, Ordering::Relaxed);
    if tokio::time::timeout(step_timeout, replica.stop()).await.is_err() {
        tracing::warn!("stopping before the checkpoint was written");
    }
    stop_serving(&stop_peers, peers).await;
    // Requests wait for their audit records only if they change state or return a value, so the records of other
    // requests may not be flushed yet.
    match tokio::time::timeout(step_timeout.min(AUDIT_FLUSH_TIMEOUT), trail.flush().durable()).await {
        Ok(Ok(())) => {}
        Ok(Err(reason)) => tracing::warn!(%reason, "the last audit records were lost"),
        Err(_) => tracing::warn!("stopping before the last audit records reached the disk"),
    }
    if tokio::time::timeout(step_timeout.min(AUDIT_FLUSH_TIMEOUT), sinks.drain()).await.is_err() {
        tracing::warn!(
            "an audit sink has not confirmed the last records; they will be sent again after the next start"
        );
    }
    // If the node next starts sealed, this file is its only way to recognize root.
    if let Err(error) =
        root_certificates::write_if_changed(&config.keys.keyring, config.cluster.id, &replica.local_state())
    {
        tracing::warn!(error = format!("{error:#}"), "cannot save the list of root certificates");
    }
    // The log persists its commit index with a delay. After a long downtime, the peers file may be the only source of
    // the peers' keys.
    known_peers::write_if_changed(replica, &config.node.data_dir, KnownPeers::default());
    tracing::info!("node stopped");
}
