//! Loads the node's TLS configurations from certificate, key and CA files.
//!
//! The files are reloaded while the node runs. An unusable file is ignored and the previous contents stay in effect.
//! Examples are a partially written file, a mismatched key pair, and a certificate outside its validity period.
//!
//! A sealed node cannot read its state, so it keeps what it must trust in plaintext files: its peers and the root
//! certificates.

mod client_ca_audit;
pub(crate) mod client_renewals;
pub(crate) mod client_trust;
pub(crate) mod expiry;
pub(crate) mod key_pair;
pub(crate) mod known_peers;
pub(crate) mod pending_client_cas;
pub(crate) mod renewal;
mod renewal_schedule;
mod requirements;
pub(crate) mod root_certificates;
mod server_trust;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;

use anyhow::Context;
use files::read_text;
use net::pki::{self, CertificateAndKey};
use net::tls::{PeerDialer, ServerTls, TlsError, client_port_server_config};
use state::AuthorityRole;
use types::limits;
use types::pem::{self, PemError};

use self::key_pair::{ActiveKeyPair, KeyPair};
use crate::config::Config;

/// A set of CA certificates, each PEM-encoded separately.
pub(crate) type Authorities = BTreeSet<Arc<str>>;

/// The TLS configurations of the node. Clones share the certificates.
#[derive(Clone, Debug)]
pub(crate) struct Tls {
    pub(crate) client: Arc<ServerTls>,
    pub(crate) peer: Arc<ServerTls>,
    pub(crate) dialer: PeerDialer,
    /// The console's own configuration, or the client port's if the console has no certificate of its own.
    pub(crate) console: Arc<ServerTls>,
    /// The host names in the console's certificate at startup.
    pub(crate) console_hosts: Vec<String>,
}

/// The certificates and CAs that are currently in use, and the files they were loaded from.
#[derive(Debug)]
pub(crate) struct TlsFiles {
    tls: Tls,
    client: ActiveKeyPair,
    peer: ActiveKeyPair,
    console: Option<ActiveKeyPair>,
    node_ca: CaFile,
    client_ca: CaFile,
    /// The client CAs that are currently trusted.
    of_clients: Authorities,
    /// The cluster's server CAs in PEM, once the node is unsealed.
    server_cas: String,
}

/// A CA bundle on disk.
#[derive(Debug)]
struct CaFile {
    path: PathBuf,
    /// The last valid contents.
    authorities: Authorities,
    /// The parse error for a part of the file that is ignored even though it may contain certificates.
    skipped: Option<PemError>,
}

impl CaFile {
    fn read(path: &Path) -> anyhow::Result<Self> {
        let text = read_text(path)?;
        let authorities = pki::certificates(&text).with_context(|| path.display().to_string())?;
        // Local clients also verify the client port with `client-ca.pem`, so the file may contain a server CA, which
        // must not be trusted to issue client certificates.
        let of_callers = authorities.into_iter().filter(|authority| pki::may_sign_clients(authority));
        let authorities: Authorities = of_callers.map(Into::into).collect();
        // A node must not trust a CA that it cannot report, or that an operator cannot remove.
        let mut sizes = authorities.iter().map(|authority| authority.len());
        anyhow::ensure!(
            sizes.clone().sum::<usize>() <= limits::CLIENT_CA_BYTES
                && sizes.all(|size| size <= limits::CA_CERTIFICATE_BYTES),
            "{} is too large: its CAs may have {} KiB each, and {} KiB together. Delete those that you do not need",
            path.display(),
            limits::CA_CERTIFICATE_BYTES >> 10,
            limits::CLIENT_CA_BYTES >> 10
        );
        Ok(Self { path: path.to_owned(), authorities, skipped: pem::skipped_certificates(text.as_bytes()) })
    }

    /// Rereads the file and returns it if it has changed.
    fn changed(&self) -> anyhow::Result<Option<Self>> {
        let new = Self::read(&self.path)?;
        Ok((new.authorities != self.authorities || new.skipped != self.skipped).then(|| new.log_skipped()))
    }

    fn log_skipped(self) -> Self {
        warn_if_skipped(&self.path, self.skipped);
        self
    }
}

impl TlsFiles {
    /// Loads the configured files and any certificates that the node has renewed itself.
    ///
    /// # Errors
    /// Fails if a file is unusable or the peer certificate belongs to another node.
    pub(crate) fn read(config: &Config) -> anyhow::Result<Self> {
        let client = ActiveKeyPair::for_client_port(config)?;
        let mut peer = ActiveKeyPair::for_peer_port(config)?;
        let node_ca = CaFile::read(&config.peer.node_ca)?.log_skipped();
        let client_ca = CaFile::read(&config.client.client_ca)?.log_skipped();
        let of_clients = client_ca.authorities.clone();
        let client_tls = Arc::new(client_port(&of_clients, client.pair(), "").context("[client]")?);
        let dialer_with = |KeyPair { certificate, key, .. }: &KeyPair| {
            PeerDialer::new(&pem_bundle(&node_ca.authorities), certificate, key, config.cluster.id)
        };
        if peer.is_renewed() && !dialer_with(peer.pair()).is_ok_and(|dialer| dialer.node() == config.node.id) {
            peer.discard_renewed();
        }
        let dialer = dialer_with(peer.pair()).context("[peer]")?;
        anyhow::ensure!(
            dialer.node() == config.node.id,
            "[peer] certificate was issued for node {}, but [node] id is {}. Install this node's own certificate and \
             key, or correct the ID",
            dialer.node(),
            config.node.id
        );
        // The replicated state has the same CAs, but is unreadable until the node is unsealed.
        if let Err(error) = known_peers::read(&config.node.data_dir, &config.peer.dial).trust.apply_trust(&dialer) {
            tracing::warn!(%error, "cannot use the saved node CAs");
        }
        let console = ActiveKeyPair::for_console(config)?;
        let own =
            console.as_ref().map(|own| client_port(&of_clients, own.pair(), "")).transpose().context("[console]")?;
        let mut console_hosts = pki::hosts(&console.as_ref().unwrap_or(&client).pair().certificate).unwrap_or_default();
        if console.is_none() {
            // The node adds these names to its certificate once it is unsealed.
            let mut added = config.client.certificate_hosts(&[]);
            added.retain(|host| !console_hosts.contains(host));
            console_hosts.extend(added);
        }
        let tls = Tls {
            console: own.map_or_else(|| client_tls.clone(), Arc::new),
            console_hosts,
            client: client_tls,
            peer: Arc::new(dialer.server().context("[peer]")?),
            dialer,
        };
        Ok(Self { tls, client, peer, console, node_ca, client_ca, of_clients, server_cas: String::new() })
    }

    pub(crate) fn tls(&self) -> &Tls {
        &self.tls
    }

    /// Returns the key pair in use on the peer port or the client port.
    pub(crate) fn key_pair_in_use(&self, role: AuthorityRole) -> &ActiveKeyPair {
        match role {
            AuthorityRole::Node => &self.peer,
            AuthorityRole::Server => &self.client,
        }
    }

    /// Returns the node CAs in the configured file.
    pub(crate) fn node_ca(&self) -> &Authorities {
        &self.node_ca.authorities
    }

    /// Returns the client CAs in the configured file.
    pub(crate) fn client_ca(&self) -> &Authorities {
        &self.client_ca.authorities
    }

    pub(crate) fn trusted_client_cas(&self) -> &Authorities {
        &self.of_clients
    }

    /// Reloads all files and applies the valid changes. Returns an error for each unusable file.
    pub(crate) fn reload(&mut self, now: SystemTime) -> Vec<anyhow::Error> {
        let taken = [
            self.reload_node_ca(),
            self.reload_client_ca(),
            self.reload_peer(now),
            self.reload_client(now),
            self.reload_console(now),
        ];
        taken.into_iter().filter_map(Result::err).collect()
    }

    fn reload_node_ca(&mut self) -> anyhow::Result<()> {
        if let Some(new) = self.node_ca.changed()? {
            self.tls.dialer.configure(&pem_bundle(&new.authorities)).with_context(|| new.path.display().to_string())?;
            log_reloaded(&new.path);
            self.node_ca = new;
        }
        Ok(())
    }

    /// Reloads the client CAs. They take effect once they are passed to [`Self::set_client_cas`].
    fn reload_client_ca(&mut self) -> anyhow::Result<()> {
        if let Some(new) = self.client_ca.changed()? {
            log_reloaded(&new.path);
            self.client_ca = new;
        }
        Ok(())
    }

    fn reload_peer(&mut self, now: SystemTime) -> anyhow::Result<()> {
        if let Some(pair) = self.peer.changed(now)? {
            let (of_cluster, _) = self.tls.dialer.trusted();
            anyhow::ensure!(
                of_cluster.is_empty() || pki::is_signed_by(&pair.certificate, &of_cluster),
                "{} was issued by a CA that the other nodes do not trust. Reissue it from the cluster's current \
                 operator directory with `conclave operator issue-node --reissue`",
                pair.path.display()
            );
            let used = self.tls.dialer.renew(&pair.certificate, &pair.key);
            used.with_context(|| pair.path.display().to_string())?;
            log_reloaded(&pair.path);
            self.peer.use_configured(pair);
        }
        Ok(())
    }

    fn reload_client(&mut self, now: SystemTime) -> anyhow::Result<()> {
        if let Some(pair) = self.client.changed(now)? {
            let port = client_port(&self.of_clients, &pair, &self.server_cas)
                .with_context(|| pair.path.display().to_string())?;
            self.tls.client.renew(&port);
            log_reloaded(&pair.path);
            self.client.use_configured(pair);
        }
        Ok(())
    }

    fn reload_console(&mut self, now: SystemTime) -> anyhow::Result<()> {
        if let Some(used) = &mut self.console
            && let Some(pair) = used.changed(now)?
        {
            let port = client_port(&self.of_clients, &pair, "").with_context(|| pair.path.display().to_string())?;
            self.tls.console.renew(&port);
            log_reloaded(&pair.path);
            used.use_configured(pair);
        }
        Ok(())
    }

    /// Replaces the set of CAs whose client certificates the client port accepts.
    ///
    /// # Errors
    /// Fails without changing anything if the set is empty or a CA is unusable.
    pub(crate) fn set_client_cas(&mut self, authorities: Authorities) -> anyhow::Result<()> {
        if authorities != self.of_clients {
            let port =
                client_port(&authorities, self.client.pair(), &self.server_cas).context("cannot use the client CAs")?;
            self.tls.client.renew(&port);
            self.of_clients = authorities;
        }
        Ok(())
    }

    /// Sets the server CAs, among which the client port finds the issuer of its certificate.
    pub(crate) fn set_server_cas(&mut self, bundle: String) -> anyhow::Result<()> {
        if bundle != self.server_cas {
            self.tls.client.renew(&client_port(&self.of_clients, self.client.pair(), &bundle)?);
            self.server_cas = bundle;
        }
        Ok(())
    }

    /// Persists and starts using a certificate that the node has renewed itself.
    ///
    /// # Errors
    /// Fails if the certificate cannot be persisted. The old one then stays in use.
    pub(crate) fn renew(&mut self, role: AuthorityRole, issued: CertificateAndKey) -> anyhow::Result<()> {
        match role {
            AuthorityRole::Node => {
                self.peer.use_renewed(issued)?;
                let KeyPair { certificate, key, .. } = self.peer.pair();
                self.tls.dialer.renew(certificate, key)?;
            }
            AuthorityRole::Server => {
                self.client.use_renewed(issued)?;
                self.tls.client.renew(&client_port(&self.of_clients, self.client.pair(), &self.server_cas)?);
            }
        }
        Ok(())
    }
}

/// `conclave login --ca-fingerprint` takes the CA from the handshake, so the chain includes the certificate's issuer. A
/// cross-certificate serves that purpose too, and is not joined by a second one, because OpenSSL tries only one path.
fn client_port(authorities: &Authorities, pair: &KeyPair, server_cas: &str) -> Result<ServerTls, TlsError> {
    let mut chain = pair.certificate.clone();
    if !pki::is_signed_by(&chain, &chain) {
        let candidates = pki::certificates(server_cas).unwrap_or_default();
        if let Some(issuer) = candidates.iter().find(|ca| pki::is_signed_by(&chain, ca)) {
            chain = format!("{}\n{issuer}", chain.trim_end());
        }
    }
    client_port_server_config(&pem_bundle(authorities), &chain, &pair.key)
}

/// Concatenates the certificates into a PEM bundle.
pub(crate) fn pem_bundle(authorities: &Authorities) -> String {
    authorities.iter().map(|authority| &**authority).collect()
}

pub(crate) fn warn_if_skipped(path: &Path, skipped: Option<PemError>) {
    if let Some(cause) = skipped {
        tracing::warn!(file = %path.display(), %cause, "ignoring part of the PEM file");
    }
}

fn log_reloaded(path: &Path) {
    tracing::info!(file = %path.display(), "reloaded a changed TLS file; new connections will use it");
}

#[cfg(test)]
mod tests {
    use net::pki::CertificateAuthority;

    use super::*;

    #[test]
    fn server_ca_is_not_trusted_for_clients() {
        let dir = tempfile::tempdir().unwrap();
        let now = SystemTime::now();
        let clients = CertificateAuthority::create("clients", now).unwrap();
        let servers = CertificateAuthority::create_for_servers("servers", now).unwrap();
        let file = dir.path().join("client-ca.pem");
        std::fs::write(&file, [&servers, &clients].map(|it| it.to_pem().0).concat()).unwrap();
        assert_eq!(pem_bundle(&CaFile::read(&file).unwrap().authorities), clients.to_pem().0);
    }
}
