//! The two steps of `conclave cluster authority rotate server`.
//!
//! The first changes only the operator directory, so that clients can trust the new CA before any node uses it.
//! Cross-signatures cannot replace that order, because OpenSSL tries only one of them. Both steps can be repeated.

use std::path::PathBuf;
use std::time::{Duration, Instant, SystemTime};

use anyhow::Context;
use cli::output::{Output, note};
use client::{AuthorityStatus, Client, NodeCertificate, NodeStatus};
use serde_json::json;
use state::AuthorityRole;
use types::report::Usage;

use super::certificates::{authority_json, status_of, upload_authority};
use crate::operator::Authorities;

const ROLE: AuthorityRole = AuthorityRole::Server;
const FINISH_COMMAND: &str = "conclave cluster authority rotate server --drop";
/// How long the running nodes have to renew their certificates.
const RENEWAL_TIMEOUT: Duration = Duration::from_secs(40);
const POLL_INTERVAL: Duration = Duration::from_millis(300);

/// Creates the next CA and adds it to the files that clients trust.
pub(super) fn prepare(directory: &Authorities, status: &AuthorityStatus, output: Output) -> anyhow::Result<()> {
    directory.install_if_pending(ROLE, &status.certificate)?;
    anyhow::ensure!(
        status.former.is_none(),
        "the previous rotation is not finished: once all clients trust server CA {}, run `{FINISH_COMMAND}`",
        status.number
    );
    let pending = directory.publish_server_ca(SystemTime::now())?;
    let operator = directory.operator();
    let ca = operator.write_ca()?;
    let mut json = authority_json(status);
    json["pending"] = json!(pending);
    json["ca_bundle"] = json!(operator.client_ca());
    output.print(&json, |out| {
        writeln!(out, "the new server CA is in {} and {}", ca.display(), operator.server_ca().display())?;
        writeln!(out, "the cluster still uses server CA {}", status.number)?;
        writeln!(out, "next: distribute either file to every client, and then run `{FINISH_COMMAND}`")
    })
}

/// Switches the nodes to the prepared CA and drops the previous one. Only the switch requires the directory.
pub(super) async fn finish(
    client: &Client,
    directory: Result<Authorities, Usage>,
    output: Output,
) -> anyhow::Result<()> {
    let before = current(client).await?;
    let directory = if before.former.is_some() { directory.ok() } else { Some(directory?) };
    if let Some(directory) = &directory {
        switch(client, directory, &before).await?;
    }
    let mut status = wait_for_nodes(client).await?;
    // This client may not trust the nodes after the drop, so that is its last request.
    let certificates = client.certificates().await?.certificates;
    client.drop_authority(ROLE.name()).await.with_context(|| {
        format!(
            "the cluster uses server CA {}, but the rotation is not finished until this command succeeds",
            status.number
        )
    })?;
    let former = status.former.take();
    let mut json = authority_json(&status);
    if status.number == 1 {
        return output.print(&json, |out| writeln!(out, "the cluster uses server CA 1"));
    }
    let bundle = match &directory {
        Some(directory) => update_files(directory, &status, former, &certificates)
            .context("the old server CA was dropped, but ca.pem still trusts it")?,
        None => Bundle::Outdated("Run the command again with --dir set to the operator directory"),
    };
    let ca = directory.as_ref().map(|directory| directory.operator().write_ca()).transpose()?;
    json["ca_bundle"] = match &bundle {
        Bundle::Current(path) => json!(path),
        Bundle::Outdated(_) => json!(null),
    };
    output.print(&json, |out| {
        writeln!(out, "the cluster uses server CA {}", status.number)?;
        if let Some(fingerprint) = net::pinned_ca::CaFingerprint::of(&status.certificate) {
            writeln!(
                out,
                "people who logged in with a fingerprint must run `conclave login --ca-fingerprint {fingerprint}`"
            )?;
        }
        match &bundle {
            Bundle::Current(path) => writeln!(
                out,
                "next: distribute {} or server-ca.pem to all clients. Stale copies still trust the dropped CA's key",
                ca.as_ref().unwrap_or(path).display()
            ),
            Bundle::Outdated(advice) => {
                writeln!(out, "warning: ca.pem may still trust the dropped CA's key. {advice}")
            }
        }
    })
}

/// The state of `client-ca.pem` after a drop.
enum Bundle {
    Current(PathBuf),
    /// Holds the advice for the operator.
    Outdated(&'static str),
}

async fn current(client: &Client) -> anyhow::Result<AuthorityStatus> {
    status_of(client, ROLE).await?.context("the cluster has no server CA")
}

/// Uploads the prepared CA, unless an earlier run or an older release has already switched the cluster.
async fn switch(client: &Client, directory: &Authorities, status: &AuthorityStatus) -> anyhow::Result<()> {
    if directory.install_if_pending(ROLE, &status.certificate)? || status.former.is_some() {
        return Ok(());
    }
    let Some(next) = directory.published_server_ca()? else {
        note("The operator directory has no new server CA to switch to. To create one, omit --drop.");
        return Ok(());
    };
    upload_authority(client, ROLE, &next).await?;
    directory.install(ROLE, &next)
}

/// Waits until the running nodes use the current CA, or for the timeout. The cluster rejects a premature drop.
async fn wait_for_nodes(client: &Client) -> anyhow::Result<AuthorityStatus> {
    let deadline = Instant::now() + RENEWAL_TIMEOUT;
    loop {
        let status = current(client).await?;
        if status.former.is_none() || status.waits_for.is_empty() || Instant::now() >= deadline {
            return Ok(status);
        }
        let will_renew = |node: &NodeStatus| {
            status.waits_for.contains(&node.id) && node.facts.as_ref().is_some_and(|facts| !facts.sealed)
        };
        if !client.cluster_health().await?.status.nodes.iter().any(will_renew) {
            return Ok(status);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

fn update_files(
    directory: &Authorities,
    status: &AuthorityStatus,
    former: Option<String>,
    certificates: &[NodeCertificate],
) -> anyhow::Result<Bundle> {
    directory.remove_dropped(&status.certificate, former)?;
    if !status.waits_for.is_empty() {
        return Ok(Bundle::Outdated(
            "A node has not reported a certificate from the current CA yet. Run the command again",
        ));
    }
    // An externally issued server certificate may be signed by the client CA itself, and would no longer verify once
    // that CA is restricted to clients.
    if certificates.iter().any(|certificate| certificate.kind == "server" && certificate.renews_ms.is_none()) {
        return Ok(Bundle::Outdated(
            "A node uses a server certificate that the cluster did not issue, so the client CA was not restricted. \
             Give clients server-ca.pem or your own CA instead",
        ));
    }
    directory.trust_only(&status.certificate).map(Bundle::Current)
}
