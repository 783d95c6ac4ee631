//! Introduces a new client CA without locking out the clients of the existing ones.

use std::os::unix::fs::{MetadataExt, lchown};
use std::path::Path;

use consensus::trusted_authorities;
use files::Access;
use net::pki;
use server::StoppedNode;
use service::client_cas::{self, Keys};
use state::{AuthorityRole, State};

/// Returns the cluster's client CAs. The node's file counts only in an older cluster in which no node has reported.
pub(super) fn former(node: &StoppedNode, state: &State) -> anyhow::Result<Vec<String>> {
    let mut cas = client_cas::inherited(state, |_| true);
    if !state.client_authorities().filled && state.node_certificates().next().is_none() {
        let excluded = Keys::excluded(state);
        cas.extend(node.client_cas()?.into_iter().filter(|ca| !excluded.contains(ca)));
    }
    Ok(cas.iter().map(ToString::to_string).collect())
}

/// Returns the CAs that verify the client ports. The lost client CA is among them only if it has signed this node's
/// server certificate directly, because whoever finds its key could impersonate a node.
pub(super) fn server_trust(node: &StoppedNode, former: &[String], state: &State) -> anyhow::Result<String> {
    let certificate = node.server_certificate()?;
    let signers: String = former.iter().map(String::as_str).filter(|ca| pki::is_signed_by(&certificate, ca)).collect();
    // Leave out the cross-certificates, whose issuer OpenSSL would look for.
    let mut own = pki::certificates(&trusted_authorities(state, AuthorityRole::Server)).unwrap_or_default();
    own.dedup_by(|next, first| pki::have_same_key(next, first));
    Ok(own.concat() + &signers)
}

/// Appends a CA to a node's file, so that the node can be unsealed before the cluster knows the CA.
pub(super) fn append(file: &Path, ca: &str) -> anyhow::Result<()> {
    let text = files::read_text(file)?;
    let before = std::fs::metadata(file)?;
    let access = if before.mode() & 0o044 == 0 { Access::Private } else { Access::Public };
    files::replace(file, access, format!("{}\n{ca}", text.trim_end()).as_bytes())?;
    if files::ownership::effective_uid() == 0 {
        lchown(file, Some(before.uid()), Some(before.gid()))?;
    }
    Ok(())
}
