//! The authorities whose clients the restored node takes.
//!
//! The nodes of a cluster have told them to its state. The state of a cluster that was upgraded lately may lack them,
//! and the cluster's own authorities too. Then the files beside the keyfile help: those of an operator, or of a node.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::Context;
use cli::RestoreArgs;
use files::read_text;
use net::pki::{CertificateAuthority, PrivateKeyPem, certificates};
use state::{AuthorityRole, State};

/// Places of the file from the directory of a keyfile: that of an operator, of a node in `conclave dev`, and of any
/// node.
const PLACES: [&str; 3] = ["client-ca.pem", "../../operator/client-ca.pem", "tls/client-ca.pem"];
const NONE: &str = "the backup does not say which clients the nodes trusted. Give --client-ca FILE: `client-ca.pem` \
                    of the operator's directory, or `tls/client-ca.pem` of a node";

/// The authorities of clients.
pub(super) struct Clients {
    /// PEM.
    pub(super) trusted: String,
    /// One of them with its key, if this is the operator's machine.
    pub(super) authority: Option<CertificateAuthority>,
    /// The authority of nodes there, by which the operator issues the next ones.
    pub(super) of_nodes: Option<CertificateAuthority>,
}

impl Clients {
    /// Finds the authorities: those of the command line, or those of the nodes.
    ///
    /// # Errors
    /// A file that cannot be used, or no authority at all.
    pub(super) fn find(args: &RestoreArgs, state: &State) -> anyhow::Result<Self> {
        let file = args.client_ca.clone().or_else(|| beside(args.keyfile.as_deref()?));
        let reported: BTreeSet<Arc<str>> =
            state.node_certificates().flat_map(|node| node.client_authorities.iter().cloned()).collect();
        let of_state: Vec<Arc<str>> = state.client_authorities(reported).into_iter().collect();
        let trusted = match &file {
            Some(file) if args.client_ca.is_some() || of_state.is_empty() => {
                certificates(&read_text(file)?).with_context(|| file.display().to_string())?.concat()
            }
            _ => of_state.concat(),
        };
        anyhow::ensure!(!trusted.is_empty(), NONE);
        let authority = file.as_deref().map(with_key).transpose()?.flatten();
        let of_nodes = file.map(|file| with_key(&file.with_file_name("node-ca.pem"))).transpose()?.flatten();
        Ok(Self { trusted, authority, of_nodes })
    }

    /// The authority to sign the certificate of the client port by, if clients may not know the one in the state.
    pub(super) fn signer(&self, state: &State) -> Option<&CertificateAuthority> {
        let own = state.authority(AuthorityRole::Server).map(|own| certificates(&own.certificate));
        // One that the authority of clients vouches for has the voucher behind its own certificate.
        let is_known = own.is_some_and(|own| own.is_ok_and(|own| own.len() > 1));
        self.authority.as_ref().filter(|_| !is_known && !has_rotated_server_ca(state))
    }
}

/// Returns whether the server CA was rotated. Clients may then trust only that CA for servers, and not the client CA.
pub(super) fn has_rotated_server_ca(state: &State) -> bool {
    state.authority(AuthorityRole::Server).is_some_and(|own| own.number > 1)
}

/// The file with the authorities of clients in the directory of a keyfile.
fn beside(keyfile: &Path) -> Option<PathBuf> {
    let directory = std::path::absolute(keyfile).ok()?.parent()?.to_owned();
    PLACES.map(|place| directory.join(place)).into_iter().find(|file| file.exists())
}

/// An authority whose key lies beside it.
fn with_key(file: &Path) -> anyhow::Result<Option<CertificateAuthority>> {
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
    fn the_directory_of_a_keyfile_knows_the_clients() {
        let directory = tempfile::tempdir().unwrap();
        let keyfile = directory.path().join("root.keyfile");
        assert_eq!(beside(&keyfile), None);
        let [of_node, of_operator] = ["tls/client-ca.pem", "client-ca.pem"].map(|name| directory.path().join(name));
        fs::create_dir(directory.path().join("tls")).unwrap();
        let authority = CertificateAuthority::create("clients", SystemTime::now()).unwrap();
        let (certificate, key) = authority.to_pem();
        for file in [of_node, of_operator] {
            fs::write(&file, certificate).unwrap();
            assert_eq!(beside(&keyfile), Some(file.clone()));
            assert!(with_key(&file).unwrap().is_none());
        }
        fs::write(directory.path().join("client-ca.key"), key.expose_secret()).unwrap();
        let found = with_key(&beside(&keyfile).unwrap()).unwrap().unwrap();
        assert_eq!(found.to_pem().0, certificate);
    }
}
