//! Shares the renewals of client certificates between nodes.
//!
//! A client that has a new certificate often reconnects to another node. Each node's health report therefore lists the
//! renewals of the clients that its peers report as expiring.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use ::health::NodeReport;
use consensus::Replica;
use futures_util::future::join_all;
use net::SeenClients;

/// Returns this node's [`NodeReport::renewed_clients`].
pub(crate) fn for_peers(seen: &SeenClients, replica: &Replica, now: SystemTime) -> BTreeMap<String, u64> {
    let published = replica.local_state();
    let peers = published.state.node_certificates().filter(|report| report.node != replica.id());
    let renewals = seen.renewals(now);
    let renewal = |client: &state::ExpiringClient| {
        let since_epoch = renewals.get(&client.name)?.duration_since(UNIX_EPOCH).ok()?;
        Some((client.name.to_string(), u64::try_from(since_epoch.as_millis()).ok()?))
    };
    peers.flat_map(|report| &report.clients).filter_map(renewal).collect()
}

/// Asks the peers for renewals if a client with an expiring certificate has left. The next call retries a failed request.
pub(super) async fn fetch(seen: &SeenClients, replica: &Replica, now: SystemTime) {
    if seen.expiring(now).iter().all(|certificate| certificate.is_connected) {
        return;
    }
    let peers = replica.members().into_keys().filter(|id| *id != replica.id());
    let probes = join_all(peers.map(|id| replica.probe_member(id))).await;
    for report in probes.into_iter().flatten().filter_map(|probe| NodeReport::decode(&probe.report)) {
        let renewed = report.renewed_clients.into_iter();
        let renewals = renewed.map(|(uri, ms)| (uri.into(), UNIX_EPOCH + Duration::from_millis(ms))).collect();
        seen.apply_renewals(&renewals, now);
    }
}
