//! Access to a stopped node's configuration, keys and audit trail, for commands that run on its machine.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::Context;
use audit::NodeTrail;
use consensus::{DataDirError, Member, NextEpoch};
use key_service::pkcs11::Token;
use key_service::{Barrier, Keyring, RootKeyProvider};
use net::tls::PeerDialer;
use state::{AuthorityRole, Levels, State};
use storage::space::Reserve;
use types::{ClusterId, NodeId};

use crate::audit::{trail, unfence};
use crate::config::Config;
use crate::listeners::bind;
use crate::seal::providers::AvailableProviders;
use crate::tls::{TlsFiles, known_peers, pending_client_cas};

/// A node whose server is not running.
#[derive(Debug)]
pub struct StoppedNode {
    config: Config,
}

impl StoppedNode {
    /// Loads the node's configuration. Must be called within a Tokio runtime.
    ///
    /// # Errors
    /// Fails if the node's peer port is in use. This detects a sealed server too, which does not lock its data.
    pub fn load(config: &Path) -> anyhow::Result<Self> {
        let config = Config::load(config)?;
        let is_in_use = |error: anyhow::Error| {
            error.downcast_ref::<io::Error>().is_some_and(|error| error.kind() == io::ErrorKind::AddrInUse)
        };
        let node = config.node.id;
        let address = config.peer.listen;
        anyhow::ensure!(
            !bind(address).is_err_and(is_in_use),
            "node {node} is running: its peer port {address} is in use. Stop the node first"
        );
        Ok(Self { config })
    }

    pub const fn id(&self) -> NodeId {
        self.config.node.id
    }

    pub const fn cluster(&self) -> ClusterId {
        self.config.cluster.id
    }

    pub fn data_dir(&self) -> &Path {
        &self.config.node.data_dir
    }

    pub fn peers_file(&self) -> PathBuf {
        known_peers::path(self.data_dir())
    }

    /// Returns the addresses that the node advertises.
    pub fn member(&self) -> Member {
        self.config.member()
    }

    /// Returns the addresses to dial instead of those in the membership.
    pub const fn dial(&self) -> &BTreeMap<NodeId, String> {
        &self.config.peer.dial
    }

    /// Returns the default region.
    pub fn region(&self) -> String {
        self.config.cluster.regions.first().map(ToString::to_string).unwrap_or_default()
    }

    pub fn keyring(&self) -> anyhow::Result<Keyring> {
        Ok(Keyring::load(&self.config.keys.keyring)?)
    }

    /// Returns the configured root key providers, and the errors of those that could not be loaded.
    pub fn providers(&self) -> (Vec<Box<dyn RootKeyProvider>>, Vec<String>) {
        let AvailableProviders { providers, failures } = AvailableProviders::unattended(&self.config.keys);
        (providers, failures)
    }

    /// Returns the node's certificate and trust roots for peer connections.
    pub fn dialer(&self) -> anyhow::Result<PeerDialer> {
        Ok(TlsFiles::read(&self.config)?.tls().dialer.clone())
    }

    /// Returns the regions that the node serves, starting with the default one.
    pub fn regions(&self, state: &State) -> Vec<String> {
        state.served_regions(&Arc::new(self.config.cluster.regions.clone())).iter().map(ToString::to_string).collect()
    }

    pub fn keyfile(&self) -> Option<&Path> {
        self.config.keys.keyfile.as_deref()
    }

    pub const fn pkcs11(&self) -> Option<&Token> {
        self.config.keys.pkcs11.as_ref()
    }

    pub fn client_ca_file(&self) -> &Path {
        &self.config.client.client_ca
    }

    /// Returns the client port's certificate chain, in PEM.
    pub fn server_certificate(&self) -> anyhow::Result<String> {
        Ok(TlsFiles::read(&self.config)?.key_pair_in_use(AuthorityRole::Server).pair().certificate.clone())
    }

    /// Makes the cluster trust these client CAs after the node's next start. Returns the file that holds them until then.
    pub fn queue_client_cas(&self, barrier: &Barrier, bundle: &str) -> anyhow::Result<PathBuf> {
        pending_client_cas::store(self.data_dir(), barrier, bundle)
    }

    /// Undoes [`Self::queue_client_cas`].
    pub fn discard_queued_client_cas(&self) -> anyhow::Result<()> {
        pending_client_cas::discard(self.data_dir())
    }

    /// Returns the client CAs in the node's own file, including any that the cluster has removed.
    pub fn client_cas(&self) -> anyhow::Result<Vec<Arc<str>>> {
        Ok(TlsFiles::read(&self.config)?.client_ca().iter().cloned().collect())
    }

    /// Lets a fenced node start again, and makes it audit that. Returns the epoch that had fenced it, if any.
    pub fn unfence(&self) -> anyhow::Result<Option<NextEpoch>> {
        match consensus::check_data_dir(self.data_dir(), self.cluster(), self.id(), Levels::SUPPORTED) {
            Err(DataDirError::Superseded { next_epoch, .. }) => unfence::leave_note(self.data_dir(), next_epoch)?,
            checked => checked?,
        }
        Ok(consensus::unfence(self.data_dir())?)
    }

    /// Opens the audit trail for writing.
    pub async fn open_trail(&self, barrier: Arc<Barrier>) -> anyhow::Result<Arc<NodeTrail>> {
        trail::open(&self.config, barrier, None, tasks::Supervisor::default(), Reserve::default())
            .await
            .context("cannot open the audit trail")
    }
}
