//! Writes the first node of a restored cluster: its configuration, certificates, keyring and data.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use anyhow::Context;
use cli::interrupt::ScratchDir;
use consensus::{Clock, Member, OpenedAuthority, PriorMembership, create_first_node, trusted_authorities};
use key_service::pkcs11::Token;
use key_service::{Barrier, Keyfile, Keyring, SealedKind};
use net::pki::{CertificateAndKey, CertificateAuthority, SERVER_CA_NAME, distinct_hosts};
use server::SystemClock;
use state::{Authority, AuthorityRole, Level, Lineage, RestoreParams, SigningKeys, State};
use types::{ClusterId, NodeId};

use super::audit_report::AuditReport;
use super::audit_trail::AuditRestore;
use super::client_cas::{ClientCas, has_rotated_server_ca};
use super::decrypt::RestoreInputs;
use crate::install::directories;
use crate::install::keyfile::{KeyfileStore, report_source};
use crate::operator::{ExternalKeys, RestoredFiles, regions, write_restored};
use crate::restore::args::RestoreArgs;

/// The lifetime of the node's initial certificates, which it renews automatically.
const CERTIFICATE_LIFETIME: Duration = Duration::from_hours(90 * 24);

/// A restored cluster, ready to be written to disk.
pub(super) struct RestoredCluster {
    pub(super) cluster: ClusterId,
    pub(super) keyring: Keyring,
    pub(super) barrier: Arc<Barrier>,
    pub(super) state: State,
    pub(super) prior: PriorMembership,
    pub(super) clients: ClientCas,
    /// The keyfile that unseals the keyring, if any.
    pub(super) keyfile: Option<PathBuf>,
    /// How the original cluster protected its keyfile.
    keyfile_protection: Option<String>,
    /// The PKCS#11 token that unseals the keyring, if any.
    pub(super) token: Option<Token>,
    /// Whether the server CA is new, and therefore not yet trusted by any client.
    pub(super) has_new_authority: bool,
    /// The original cluster's shared host names. Empty for a drill or a clone.
    pub(super) shared_hosts: Vec<Arc<str>>,
    audit: Arc<AuditRestore>,
    /// Holds a clone's keyfile until it has been copied to the node.
    _keyfile_dir: Option<ScratchDir>,
}

/// The ID, paths and audit trail of the node that was written.
#[derive(Debug)]
pub(super) struct RestoredNode {
    pub(super) node: NodeId,
    pub(super) config: PathBuf,
    pub(super) data_dir: PathBuf,
    /// Where the node's copy of the keyfile is, if it has one.
    pub(super) keyfile: PathBuf,
    pub(super) audit: AuditReport,
}

impl RestoredCluster {
    /// Prepares the next epoch of the cluster that the backup came from.
    ///
    /// # Errors
    /// Fails if a barrier key term cannot be added to the keyring or a CA cannot be created.
    pub(super) fn next_epoch(
        states: &RestoreInputs,
        mut state: State,
        (last_epoch, last_index): (u64, u64),
        clients: ClientCas,
        args: &RestoreArgs,
    ) -> anyhow::Result<Self> {
        let now = SystemClock.now();
        let newest = states.newest();
        let cluster = newest.header.cluster;
        let mut keyring = newest.header.keyring.clone();
        let barrier = keyring.add_term(&states.unsealed.root, now)?;
        let chain = key_chain(&keyring, &barrier)?;
        let prior = states.prior()?.with_history(&state, last_epoch);
        let has_new_authority = add_missing_authorities(&mut state, &barrier, &clients)?;
        let found = RestoreParams {
            lineage: Lineage(key_service::random()),
            at: now,
            from_index: newest.header.index,
            last_epoch,
            last_index,
            level: newest.header.level,
            former: prior.former(),
            keyring: Some((keyring.encode().into(), chain.into())),
        };
        let members = prior.members().map(|(_, member)| member);
        let mut shared_hosts = service::shared_hosts(&state, members);
        if args.drill {
            shared_hosts.clear();
        }
        let state = start_epoch(state, found, args.drill)?.with_known_backups(&states.known_backups);
        let keyfile = args.keyfile.clone();
        let token = args.token()?;
        let barrier = Arc::new(barrier);
        let audit = states.audit.clone();
        Ok(Self {
            cluster,
            keyring,
            barrier,
            state,
            prior,
            clients,
            keyfile,
            keyfile_protection: newest.header.keyfile_protection.clone(),
            token,
            has_new_authority,
            shared_hosts,
            audit,
            _keyfile_dir: None,
        })
    }

    /// Prepares a new cluster with the same secrets, but with its own keyfile, node CA and server CA.
    ///
    /// # Errors
    /// Fails if the keyfile cannot be created or a key in the state cannot be decrypted.
    pub(super) fn as_new_cluster(
        states: &RestoreInputs,
        state: &State,
        mut clients: ClientCas,
        signing_keys: SigningKeys,
    ) -> anyhow::Result<Self> {
        let keyfile_dir = ScratchDir::new("conclave-clone-")?;
        let keyfile = Keyfile::create(keyfile_dir.path().join("root.keyfile"))?;
        // The original's clients would accept a server certificate from the client CA.
        clients.authority = None;
        let now = SystemClock.now();
        let cluster = ClusterId(key_service::random());
        let (keyring, unsealed) = Keyring::create(cluster, &[&keyfile], now)?;
        let barrier = Arc::new(unsealed.barrier);
        let keys = service::resealed_for(state, &states.unsealed.barrier, &barrier).map_err(anyhow::Error::msg)?;
        let is_drill = state.is_drill();
        let mut state = state.clone().into_cloned_cluster(keys, signing_keys);
        // The server CA is not cross-signed, or the clone could impersonate the original cluster to its clients.
        add_missing_authorities(&mut state, &barrier, &ClientCas::default())?;
        let found = RestoreParams {
            lineage: Lineage(key_service::random()),
            at: now,
            from_index: 0,
            last_epoch: 0,
            last_index: 0,
            level: Level::FIRST,
            former: Vec::new(),
            keyring: None,
        };
        let state = start_epoch(state, found, is_drill)?;
        let prior = PriorMembership::default();
        let audit = Arc::new(AuditRestore::for_new_cluster(states, now));
        Ok(Self {
            cluster,
            keyring,
            barrier,
            state,
            prior,
            clients,
            keyfile: Some(keyfile.path().to_owned()),
            keyfile_protection: states.newest().header.keyfile_protection.clone(),
            token: None,
            has_new_authority: true,
            shared_hosts: Vec::new(),
            audit,
            _keyfile_dir: Some(keyfile_dir),
        })
    }

    /// Issues the node's certificates as [`Self::write`] does and discards them, to detect an invalid host name or a CA
    /// that cannot sign.
    pub(super) fn check(&self, args: &RestoreArgs) -> anyhow::Result<()> {
        let placeholder = ["localhost".to_owned()];
        let hosts = if args.hosts.is_empty() { &placeholder[..] } else { &args.hosts[..] };
        self.certificates(self.prior.next_id(), hosts).map(drop)
    }

    /// Checks that the node's directories are empty and writable, as [`Self::write`] requires, without changing them.
    pub(super) fn check_directories(&self, args: &RestoreArgs) -> anyhow::Result<()> {
        let dir = std::path::absolute(&args.dir)?;
        let data_dir = std::path::absolute(&args.data_dir)?;
        directories::check_empty(&dir, &data_dir)?;
        self.keyfile_store(args)?.map_or(Ok(()), |store| store.test_encryption())
    }

    fn keyfile_store(&self, args: &RestoreArgs) -> anyhow::Result<Option<KeyfileStore>> {
        super::keyfile::store(args, self.keyfile_protection.as_deref(), self.keyfile.as_deref())
    }

    /// Writes the node into empty directories. If it is interrupted, the directories stay marked as incomplete so that
    /// no node starts from them.
    ///
    /// # Errors
    /// Fails if a directory is not empty or a file cannot be written. The directories are then rolled back.
    pub(super) fn write(&self, args: &RestoreArgs) -> anyhow::Result<RestoredNode> {
        let dir = std::path::absolute(&args.dir)?;
        let data_dir = std::path::absolute(&args.data_dir)?;
        directories::create(&dir, &data_dir, || self.write_into(&dir, &data_dir, args))
    }

    fn write_into(&self, dir: &Path, data_dir: &Path, args: &RestoreArgs) -> anyhow::Result<RestoredNode> {
        let id = self.prior.next_id();
        let options = args.node()?.options(id, &args.hosts)?;
        let member = Member {
            peer_address: options.addresses.peer_advertise.clone(),
            client_address: options.addresses.client_advertise.clone(),
        };
        self.keyring.store(&data_dir.join("keyring"))?;
        let node = create_first_node(data_dir, &self.barrier, &self.state, member, &self.prior)?;
        server::record_epoch(data_dir, node, &self.state)?;
        let (issued, server) = self.certificates(id, &args.hosts)?;
        // As on every node, clients on this machine also use this file.
        let mut client_ca = self.clients.trusted.clone();
        if self.has_new_authority || has_rotated_server_ca(&self.state) {
            client_ca += &trusted_authorities(&self.state, AuthorityRole::Server);
        }
        let mut external = match args.no_copy {
            true => ExternalKeys::in_place(self.keyfile.as_deref(), self.token.as_ref())?,
            false => ExternalKeys::default(),
        };
        let store = self.keyfile_store(args)?;
        if let Some(store) = &store {
            external.keyfile = Some(store.location());
        }
        let files = RestoredFiles {
            cluster: self.cluster,
            regions: configured_regions(&self.state, args)?,
            node: &issued,
            server: &server,
            node_ca: &trusted_authorities(&self.state, AuthorityRole::Node),
            client_ca: &client_ca,
            keyfile: self.keyfile.as_deref(),
            token: self.token.as_ref(),
            external: &external,
        };
        let region = files.regions.first().context("the cluster has no region")?;
        let audit = self.audit.write(data_dir, node, &self.barrier, &self.state, region)?;
        write_restored(&options, &files)?;
        let keyfile = store.as_ref().map_or_else(|| dir.join("root.keyfile"), |store| store.path().to_owned());
        match store.zip(self.keyfile.as_deref()) {
            Some((store, keyfile)) => {
                store.store(keyfile)?;
                // A clone's new keyfile is only a temporary file.
                if !args.as_new_cluster {
                    report_source(keyfile, dir, data_dir)?;
                }
            }
            None => directories::Owner::of(data_dir).take_keys(&external)?,
        }
        Ok(RestoredNode { node, config: dir.join("conclave.toml"), data_dir: data_dir.to_owned(), keyfile, audit })
    }

    /// Issues the peer port and client port certificates.
    fn certificates(&self, node: NodeId, hosts: &[String]) -> anyhow::Result<(CertificateAndKey, CertificateAndKey)> {
        let now = SystemTime::now();
        let open = |role| OpenedAuthority::open(&self.state, &self.barrier, role);
        let node = open(AuthorityRole::Node)?.issue_node(self.cluster, node, hosts, CERTIFICATE_LIFETIME, now)?;
        let shared = self.shared_hosts.iter().map(|host| &**host);
        let hosts = &distinct_hosts(hosts.iter().map(String::as_str).chain(shared));
        let server = match self.clients.signer(&self.state) {
            Some(authority) => authority.issue_server(hosts, now)?,
            None => open(AuthorityRole::Server)?.issue_server(hosts, CERTIFICATE_LIFETIME, now)?,
        };
        Ok((node, server))
    }
}

fn start_epoch(state: State, params: RestoreParams, is_drill: bool) -> anyhow::Result<State> {
    let state = if is_drill { state.start_drill(params) } else { state.start_epoch(params) };
    state.context("the backup is from a cluster that was never bootstrapped")
}

/// Builds the key chain used by nodes that have an older keyring. In the chain, each barrier key term is encrypted
/// under the previous one. The chain in the saved state is not enough, because it lacks the terms of a keyring that was
/// added to the backup later.
pub(crate) fn key_chain(keyring: &Keyring, barrier: &Barrier) -> anyhow::Result<Vec<u8>> {
    let terms = keyring.terms().map(|term| barrier.up_to(term)).collect::<Result<Vec<_>, _>>()?;
    let links = terms.iter().zip(terms.iter().skip(1));
    Ok(links.fold(Vec::new(), |chain, (older, newer)| older.extend_chain(&chain, newer)))
}

/// Adds any missing CAs to the state. Returns `true` if it created a server CA, which no client trusts yet.
///
/// No server CA is created if the client CA is available to sign client port certificates, as in clusters from older
/// releases. `conclave cluster authority import` adds one later.
fn add_missing_authorities(state: &mut State, barrier: &Barrier, clients: &ClientCas) -> anyhow::Result<bool> {
    let [has_nodes, has_servers] =
        [AuthorityRole::Node, AuthorityRole::Server].map(|role| state.authority(role).is_some());
    let mut begin = |role, authority: &CertificateAuthority| {
        let (certificate, key) = authority.to_pem();
        let sealed_under = Authority::key_name(role, 1);
        let key = barrier.seal(SealedKind::AuthorityKey, sealed_under.as_bytes(), key.expose_secret().as_bytes());
        state.reset_authority(role, certificate.into(), key.into());
    };
    let now = SystemTime::now();
    match &clients.of_nodes {
        _ if has_nodes => {}
        Some(known) => begin(AuthorityRole::Node, known),
        None => begin(AuthorityRole::Node, &CertificateAuthority::create("conclave node CA", now)?),
    }
    if has_servers || clients.authority.is_some() {
        return Ok(false);
    }
    begin(AuthorityRole::Server, &CertificateAuthority::create_for_servers(SERVER_CA_NAME, now)?);
    Ok(true)
}

/// Returns the regions to configure. A backup from before cluster version 3 does not list them, so the fallback is the
/// regions that have secrets, in descending order of secret count.
pub(super) fn configured_regions(state: &State, args: &RestoreArgs) -> anyhow::Result<Vec<String>> {
    if !args.regions.is_empty() {
        return Ok(regions(&args.regions)?.iter().map(|region| region.as_str().to_owned()).collect());
    }
    if let Some(stored) = state.stored_regions() {
        return Ok(stored.iter().map(ToString::to_string).collect());
    }
    let mut counts = BTreeMap::new();
    for (namespace, index) in state.namespaces() {
        *counts.entry(namespace.region.as_str()).or_insert(0) += index.by_name.len();
    }
    let mut regions: Vec<_> = counts.into_iter().collect();
    regions.sort_by(|(_, one), (_, other)| other.cmp(one));
    let names: Vec<String> = regions.into_iter().map(|(name, _)| name.to_owned()).collect();
    Ok(if names.is_empty() { vec!["us-east-1".to_owned()] } else { names })
}
