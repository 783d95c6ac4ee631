//! Probes the members recorded in the backup. A member that is still serving would diverge from the restored cluster,
//! and a stopped cluster's survivor may have changes that the backup lacks.

use std::time::Duration;

use axum::body::Bytes;
use backup_store::BackupName;
use consensus::{Finding, PriorMembership, Surveyor, trusted_authorities};
use futures_util::future::join_all;
use http::Request;
use net::{Trust, send_request};
use state::{AuthorityRole, State};
use types::ClusterId;

use super::decrypt::{RestoreInputs, shared_barrier};

const PROBE_TIMEOUT: Duration = Duration::from_secs(3);

/// Fails if an old member is still serving. Otherwise returns the addresses of the members that did not respond.
pub(super) async fn ensure_stopped(
    cluster: ClusterId,
    prior: &PriorMembership,
    state: &State,
    client_ca: &str,
) -> anyhow::Result<Vec<String>> {
    // In clusters that predate the server CA, the client CA signed the client port certificates.
    let trusted = trusted_authorities(state, AuthorityRole::Server) + client_ca;
    let mut questions = Vec::new();
    for (_, member) in prior.members() {
        questions.push(probe_readiness(&member.client_address, &trusted));
    }
    let responses = join_all(questions).await;
    let mut silent = Vec::new();
    for ((_, member), readiness) in prior.members().zip(responses) {
        let at = &member.client_address;
        match readiness {
            Some(true) => anyhow::bail!(
                "cluster {} is still serving at {at}. Stop its nodes, or pass --drill or --as-new-cluster",
                BackupName::short(cluster)
            ),
            Some(false) => {}
            None => silent.push(at.clone()),
        }
    }
    Ok(silent)
}

/// Fails if an old member has, or may have, newer data than the newest backup.
pub(super) async fn ensure_none_is_newer(states: &RestoreInputs, prior: &PriorMembership) -> anyhow::Result<()> {
    let newest = states.newest();
    let surveyor = shared_barrier(&states.unsealed).ok();
    let surveyor =
        surveyor.and_then(|barrier| Surveyor::with_temporary_certificate(barrier, prior.next_id(), &newest.state));
    // A backup from a release without a node CA cannot authenticate to peers.
    let Some(surveyor) = surveyor else { return Ok(()) };
    let mut surveys = Vec::new();
    for (id, member) in prior.members() {
        surveys.push(surveyor.survey(id, &member.peer_address));
    }
    let mut newer = Vec::new();
    for ((_, member), finding) in prior.members().zip(join_all(surveys).await) {
        let at = &member.peer_address;
        let index = newest.header.index;
        let found = match finding {
            Finding::Survivor(survivor) if survivor.last.index > index => {
                format!("node {} at {at} has a newer log than the backup", survivor.node)
            }
            Finding::LaterEpoch { epoch, .. } => {
                format!("the node at {at} was restored or recovered on {epoch}, which the backup does not include")
            }
            Finding::Sealed => format!("the node at {at} is sealed and may have a newer log than the backup"),
            Finding::Unknown(reason) => format!("the node at {at} may have a newer log than the backup ({reason})"),
            Finding::Survivor(_) | Finding::Unreachable(_) | Finding::NoData => continue,
        };
        newer.push(found);
    }
    anyhow::ensure!(
        newer.is_empty(),
        "{}. A restore would lose all changes made after the backup, so nothing was written. To keep them, stop that \
         node and run `conclave cluster recover` on its machine. To discard them, stop it and restore again",
        newer.join(", and ")
    );
    Ok(())
}

/// Returns whether a node is ready to serve requests, or `None` if it does not respond.
pub(super) async fn probe_readiness(address: &str, trusted: &str) -> Option<bool> {
    let request = Request::get(format!("https://{address}/readyz")).body(Bytes::new()).ok()?;
    let response =
        tokio::time::timeout(PROBE_TIMEOUT, send_request(request, Trust::Authorities(trusted), net::Route::default()))
            .await;
    Some(response.ok()?.ok()?.status().is_success())
}
