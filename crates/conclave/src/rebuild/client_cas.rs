//! Introduces a new client CA without locking out the clients of the existing ones.

use std::os::unix::fs::{MetadataExt, lchown};
use std::path::Path;
use std::sync::Arc;

use consensus::trusted_authorities;
use files::Access;
use net::pki;
use server::StoppedNode;
use state::{AuthorityRole, State};

/// Returns the client CAs that the node trusts, one certificate for each key.
pub(super) fn trusted_by(node: &StoppedNode, state: &State) -> anyhow::Result<Vec<String>> {
    let of_file = pki::certificates(&files::read_text(node.client_ca_file())?)?;
    let own = [AuthorityRole::Node, AuthorityRole::Server].map(|role| trusted_authorities(state, role)).concat();
    let mut excluded: Vec<Arc<str>> = pki::certificates(&own).unwrap_or_default().into_iter().map(Into::into).collect();
    excluded.extend_from_slice(state.removed_client_authorities());
    let mut trusted = Vec::new();
    for ca in state.client_authorities(of_file.into_iter().map(Into::into)) {
        if pki::may_sign_clients(&ca) && !contains(&excluded, &ca) {
            trusted.push(ca.to_string());
            excluded.push(ca);
        }
    }
    Ok(trusted)
}

/// Returns the CAs that are in every member's file. They must move into the state, because nodes that are issued from
/// the rebuilt directory will not have them in theirs.
pub(super) fn shared(former: &[String], state: &State) -> String {
    let is_shared = |ca: &&str| state.node_certificates().all(|report| contains(&report.client_authorities, ca));
    former.iter().map(String::as_str).filter(is_shared).collect()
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
    let (text, before) = (files::read_text(file)?, std::fs::metadata(file)?);
    let access = if before.mode() & 0o044 == 0 { Access::Private } else { Access::Public };
    files::replace(file, access, format!("{}\n{ca}", text.trim_end()).as_bytes())?;
    if files::ownership::effective_uid() == 0 {
        lchown(file, Some(before.uid()), Some(before.gid()))?;
    }
    Ok(())
}

fn contains(cas: &[Arc<str>], ca: &str) -> bool {
    cas.iter().any(|known| pki::have_same_key(known, ca))
}
