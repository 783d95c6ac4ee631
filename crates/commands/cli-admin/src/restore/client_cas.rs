//! Determines the client CAs that a restored node trusts.
//!
//! Nodes normally report their client CAs to the replicated state. A recently upgraded cluster may not have recorded
//! its client CAs or its own CAs yet. In that case, the restore uses the files next to the keyfile, in either an
//! operator directory or a node directory.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::Context;
use files::read_text;
use net::pki::{CertificateAuthority, PrivateKeyPem, certificates, may_sign_clients};
use service::client_cas::{self, Keys};
use state::{AuthorityRole, ClientAuthorities, State};

use crate::restore::args::RestoreArgs;

/// Locations of the client CA file relative to a keyfile: in an operator directory, a `conclave dev` node and any other
/// node.
const CLIENT_CA_PATHS: [&str; 3] = ["client-ca.pem", "../../operator/client-ca.pem", "tls/client-ca.pem"];
const NO_CLIENT_CA_MESSAGE: &str = "the backup does not record which client CAs the nodes trusted. Pass --client-ca FILE with `client-ca.pem` from \
     the operator directory or `tls/client-ca.pem` from a node";

/// The client CAs of a restored cluster.
#[derive(Default)]
pub(super) struct ClientCas {
    /// The trusted CA certificates, in PEM.
    pub(super) trusted: String,
    /// The client CA with its private key, if the restore runs on the operator's machine.
    pub(super) authority: Option<CertificateAuthority>,
    /// The node CA from the same directory, which the operator uses to issue certificates for additional nodes.
    pub(super) of_nodes: Option<CertificateAuthority>,
}

impl ClientCas {
    /// Takes the CAs from `--client-ca`, from the state or from a file next to the keyfile, in that order of
    /// preference.
    ///
    /// # Errors
    /// Fails if a file is unusable or no CA is found.
    pub(super) fn find(args: &RestoreArgs, state: &State) -> anyhow::Result<Self> {
        let file = args.client_ca.clone().or_else(|| find_client_ca_file(args.keyfile.as_deref()?));
        let of_state = client_cas::inherited(state, |_| true);
        let trusted = match &file {
            Some(file) if replaces_initial_cas(args) || of_state.is_empty() => {
                certificates(&read_text(file)?).with_context(|| file.display().to_string())?.concat()
            }
            _ => of_state.concat(),
        };
        anyhow::ensure!(!trusted.is_empty(), NO_CLIENT_CA_MESSAGE);
        let authority = file.as_deref().map(load_ca_with_key).transpose()?.flatten();
        let of_nodes = file.map(|file| load_ca_with_key(&file.with_file_name("node-ca.pem"))).transpose()?.flatten();
        Ok(Self { trusted, authority, of_nodes })
    }

    /// Returns the CA that should sign the client port certificate if clients may not trust the server CA in the state.
    pub(super) fn signer(&self, state: &State) -> Option<&CertificateAuthority> {
        let own = state.authority(AuthorityRole::Server).map(|own| certificates(&own.certificate));
        // A server CA cross-signed by the client CA stores the cross-certificate after its own certificate.
        let is_known = own.is_some_and(|own| own.is_ok_and(|own| own.len() > 1));
        self.authority.as_ref().filter(|_| !is_known && !has_rotated_server_ca(state))
    }
}

/// Makes the restored node fill the list again from `--client-ca`. CAs that were added to it stay.
pub(super) fn apply_override(args: &RestoreArgs, state: &mut State) {
    if replaces_initial_cas(args) {
        let list = state.client_authorities().clone();
        state.set_client_authorities(ClientAuthorities { adopted: Vec::new(), filled: false, ..list });
    }
}

const fn replaces_initial_cas(args: &RestoreArgs) -> bool {
    args.client_ca.is_some() && !args.revoke_credentials
}

/// Returns the CAs that `--revoke-credentials` chooses from, and the names of those that it keeps.
pub(super) fn candidates(args: &RestoreArgs, state: &State) -> anyhow::Result<(Vec<Arc<str>>, Vec<PathBuf>)> {
    let mut kept: Vec<_> = args.kept_client_cas.iter().chain(&args.client_ca).cloned().collect();
    let mut known: Vec<_> = client_cas::trusted(state).into_iter().map(|ca| ca.certificate).collect();
    if kept.is_empty() {
        let found = ClientCas::find(args, state)?;
        known.extend(certificates(&found.trusted)?.into_iter().filter(|ca| may_sign_clients(ca)).map(Into::into));
        // Holding its key identifies the operator's own CA.
        if found.authority.is_some_and(|own| Keys::of(&known).contains(own.to_pem().0)) {
            kept.extend(args.keyfile.as_deref().and_then(find_client_ca_file));
        }
    }
    Ok((known, kept))
}

/// Returns whether the server CA was rotated. If so, clients may no longer trust the client CA to sign server
/// certificates.
pub(super) fn has_rotated_server_ca(state: &State) -> bool {
    state.authority(AuthorityRole::Server).is_some_and(|own| own.number > 1)
}

/// Looks for the client CA file next to a keyfile.
fn find_client_ca_file(keyfile: &Path) -> Option<PathBuf> {
    let directory = std::path::absolute(keyfile).ok()?.parent()?.to_owned();
    CLIENT_CA_PATHS.map(|path| directory.join(path)).into_iter().find(|file| file.exists())
}

/// Loads a CA if its private key is next to the certificate.
fn load_ca_with_key(file: &Path) -> anyhow::Result<Option<CertificateAuthority>> {
    let key = file.with_extension("key");
    if !key.exists() {
        return Ok(None);
    }
    let authority = CertificateAuthority::from_pem(&read_text(file)?, PrivateKeyPem::new(read_text(&key)?));
    Ok(Some(authority.with_context(|| key.display().to_string())?))
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::time::SystemTime;

    use super::*;

    #[test]
    fn client_ca_is_found_next_to_keyfile() {
        let directory = tempfile::tempdir().unwrap();
        let keyfile = directory.path().join("root.keyfile");
        assert_eq!(find_client_ca_file(&keyfile), None);
        let [of_node, of_operator] = ["tls/client-ca.pem", "client-ca.pem"].map(|name| directory.path().join(name));
        fs::create_dir(directory.path().join("tls")).unwrap();
        let authority = CertificateAuthority::create("clients", SystemTime::now()).unwrap();
        let (certificate, key) = authority.to_pem();
        for file in [of_node, of_operator] {
            fs::write(&file, certificate).unwrap();
            assert_eq!(find_client_ca_file(&keyfile), Some(file.clone()));
            assert!(load_ca_with_key(&file).unwrap().is_none());
        }
        fs::write(directory.path().join("client-ca.key"), key.expose_secret()).unwrap();
        let found = load_ca_with_key(&find_client_ca_file(&keyfile).unwrap()).unwrap().unwrap();
        assert_eq!(found.to_pem().0, certificate);
    }
}
