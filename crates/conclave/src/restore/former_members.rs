//! Probes the members recorded in the backup. A member that is still serving would diverge from the restored cluster.

use std::time::Duration;

use axum::body::Bytes;
use backup_store::BackupName;
use consensus::{PriorMembership, trusted_authorities};
use futures_util::future::join_all;
use http::Request;
use net::{Trust, send_request};
use state::{AuthorityRole, State};
use types::ClusterId;

const PROBE_TIMEOUT: Duration = Duration::from_secs(3);

/// Fails if an old member is still serving. Otherwise returns the addresses of the members that did not respond.
pub(super) async fn ensure_stopped(
    cluster: ClusterId,
    remains: &PriorMembership,
    state: &State,
    client_ca: &str,
) -> anyhow::Result<Vec<String>> {
    // In clusters that predate the server CA, the client CA signed the client port certificates.
    let trusted = trusted_authorities(state, AuthorityRole::Server) + client_ca;
    let mut questions = Vec::new();
    for (_, member) in remains.members() {
        questions.push(probe_readiness(&member.client_address, &trusted));
    }
    let responses = join_all(questions).await;
    let mut silent = Vec::new();
    for ((_, member), readiness) in remains.members().zip(responses) {
        let at = &member.client_address;
        match readiness {
            Some(true) => anyhow::bail!(
                "cluster {} is still serving at {at}. Stop its nodes, or pass --as-new-cluster",
                BackupName::short(cluster)
            ),
            Some(false) => {}
            None => silent.push(at.clone()),
        }
    }
    Ok(silent)
}

/// Returns whether a node is ready to serve requests, or `None` if it does not respond.
pub(super) async fn probe_readiness(address: &str, trusted: &str) -> Option<bool> {
    let request = Request::get(format!("https://{address}/readyz")).body(Bytes::new()).ok()?;
    let response =
        tokio::time::timeout(PROBE_TIMEOUT, send_request(request, Trust::Authorities(trusted), |_, _| true)).await;
    Some(response.ok()?.ok()?.status().is_success())
}
