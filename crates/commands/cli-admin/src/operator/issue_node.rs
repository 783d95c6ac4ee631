//! `operator issue-node`: generates the directory that is copied to a node's machine.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use anyhow::Context;
use cli::operator_dir::{OperatorDir, authority, discard, ensure_empty_dir, write_issued};
use files::{Access, read_text};
use key_service::Keyring;
use key_service::pkcs11::Token;
use net::ClientIdentity;
use net::pki::{CertificateAndKey as IssuedCertificate, CertificateAuthority};
use serde::{Deserialize, Serialize};
use types::bootstrap::AUTHORITIES_FILE;
use types::report::Usage;
use types::{AccountId, ClusterId, NodeId};

use super::{ExternalKeyfile, ExternalKeys, bracketed};

/// The file in a node directory that holds the PKCS#11 token's PIN.
const PIN_FILE: &str = "token.pin";
/// The entries that belong to one node in its configuration directory. The configuration file is last.
pub(crate) const NODE_FILES: [&str; 6] =
    ["tls", "root.keyfile", PIN_FILE, "bootstrap", AUTHORITIES_FILE, "conclave.toml"];
/// The log segment size for nodes that share a machine.
const SHARED_SEGMENT_BYTES: u64 = 4 << 20;

/// A node's listen and advertised addresses.
#[derive(Clone, Debug)]
pub(crate) struct NodeAddresses {
    pub(crate) client_listen: SocketAddr,
    pub(crate) client_advertise: String,
    pub(crate) peer_listen: SocketAddr,
    pub(crate) peer_advertise: String,
}

/// How much of its machine's resources a node is configured to use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Tuning {
    /// The node has a dedicated machine.
    Default,
    /// The node shares a machine with the rest of its cluster. It uses one worker thread and small log segments,
    /// because each segment is preallocated by writing it in full.
    Shared,
}

#[derive(Clone, Debug)]
pub(crate) struct NodeOptions {
    pub(crate) id: NodeId,
    /// The host names and IP addresses to put in the certificates.
    pub(crate) hosts: Vec<String>,
    pub(crate) addresses: NodeAddresses,
    /// Whether this node bootstraps the cluster.
    pub(crate) first: bool,
    /// The directory's path on the node's machine.
    pub(crate) install_dir: PathBuf,
    /// The data directory's path on the node's machine.
    pub(crate) data_dir: PathBuf,
    pub(crate) tuning: Tuning,
    /// Whether this node may unseal its peers and be unsealed by them.
    pub(crate) peer_unseal: bool,
    /// Enables the console even if the node may share its machine.
    pub(crate) console_port: Option<u16>,
}

impl NodeOptions {
    /// Returns whether the node serves the console, and so accepts passwords.
    pub(crate) const fn has_console(&self) -> bool {
        // Nodes on loopback or on non-default ports may share a machine, where another node could be using the port.
        let client = self.addresses.client_listen;
        let has_default_ports = client.port() == 7400 && self.addresses.peer_listen.port() == 7401;
        self.console_port.is_some() || (has_default_ports && !client.ip().is_loopback())
    }
}

/// The result of [`issue_node`].
#[derive(Clone, Debug)]
pub(crate) struct IssuedNode {
    /// The local path of the generated configuration file.
    pub(crate) config: PathBuf,
    /// Where the node expects its PKCS#11 PIN file, if it uses a token.
    pub(crate) pin_file: Option<PathBuf>,
}

/// The operator directory's record of a node ID.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct IssuedNodeRecord {
    pub(super) hosts: Vec<String>,
    /// When the ID was issued. For an ID that was removed without ever being issued, the time of removal.
    pub(super) at: String,
    /// The client port's `host:port`. Missing from older records.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) client_address: Option<String>,
    /// Whether the node has been removed from the cluster.
    #[serde(default)]
    pub(super) removed: bool,
    /// Whether the cluster has known the ID, as a member or in a join token. Such a record follows the membership.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) tracked: bool,
}

/// The PKCS#11 token settings stored in the operator directory, excluding the PIN.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct IssuedToken {
    module: PathBuf,
    token: String,
    key: String,
    environment: BTreeMap<String, String>,
}

impl IssuedToken {
    pub(crate) fn of(token: &Token) -> Self {
        Self {
            module: token.module.clone(),
            token: token.token.clone(),
            key: token.key.clone(),
            environment: token.environment.clone(),
        }
    }

    fn read(operator: &OperatorDir) -> anyhow::Result<Option<Self>> {
        if !operator.token().exists() {
            return Ok(None);
        }
        Ok(Some(serde_json::from_str(&read_text(&operator.token())?)?))
    }
}

/// Creates a node directory in `out`.
///
/// # Errors
/// Fails on I/O errors, if `out` is not empty, if the ID was issued before, or if a first node is requested twice.
pub(crate) fn issue_node(operator: &OperatorDir, out: &Path, options: &NodeOptions) -> anyhow::Result<IssuedNode> {
    anyhow::ensure!(
        !operator.is_incomplete(),
        "{} is incomplete: repeat the command that created it",
        operator.0.display()
    );
    ensure_empty_dir(out)?;
    let was_there = out.exists();
    issue_into(operator, (out, &out.join("data")), options, &ExternalKeys::default())
        .inspect_err(|_| discard(out, was_there))
}

/// Writes the first node directly into its install and data directories, which must be empty.
pub(crate) fn install_first_node(
    operator: &OperatorDir,
    options: &NodeOptions,
    token: Option<&Token>,
    external: &ExternalKeys,
) -> anyhow::Result<()> {
    issue_into(operator, (&options.install_dir, &options.data_dir), options, external)?;
    token.map_or(Ok(()), |token| copy_secret(&token.pin_file, &options.install_dir.join(PIN_FILE)))
}

/// Writes a node's files to a configuration directory and a data directory.
fn issue_into(
    operator: &OperatorDir,
    dirs: (&Path, &Path),
    options: &NodeOptions,
    external: &ExternalKeys,
) -> anyhow::Result<IssuedNode> {
    let (cluster_file, cluster) = operator.read_cluster()?;
    let bootstrap_files = if options.first { read_bootstrap_files(operator)? } else { Vec::new() };
    let certificates = Certificates::issue(operator, cluster, options.id, &options.hosts)?;
    reserve_node_id(operator, options)?;
    let created =
        write_node_files(operator, dirs, options, external, (&cluster_file, &certificates, bootstrap_files.as_slice()))
            .inspect_err(|_| {
                // No machine has received the files, so release the ID. Report the original error, not a cleanup error.
                let _kept = files::remove(&operator.issued().join(options.id.to_string()));
            })?;
    // The bootstrap files must be used only once.
    bootstrap_files.iter().try_for_each(|(name, _)| files::remove(&operator.0.join(name)))?;
    Ok(created)
}

fn write_node_files(
    operator: &OperatorDir,
    (out, data): (&Path, &Path),
    options: &NodeOptions,
    external: &ExternalKeys,
    (cluster_file, certificates, bootstrap_files): (&cli::operator_dir::ClusterFile, &Certificates, &[BootstrapFile]),
) -> anyhow::Result<IssuedNode> {
    for dir in [out, data] {
        files::private_dir(dir)?;
    }
    certificates.write(&out.join("tls"))?;
    Keyring::load(&operator.keyring())?.store(&data.join("keyring"))?;
    if operator.keyfile().exists() && external.keyfile.is_none() {
        let keyfile = zeroize::Zeroizing::new(std::fs::read(operator.keyfile())?);
        files::create(&out.join("root.keyfile"), Access::Private, &keyfile)?;
    }
    for (name, content) in bootstrap_files {
        files::create(&out.join(name), Access::Private, content)?;
    }

    let config = out.join("conclave.toml");
    let token = IssuedToken::read(operator)?;
    let text = render_config(cluster_file, options, operator.keyfile().exists(), token.as_ref(), external)?;
    files::create(&config, Access::Private, text.as_bytes())?;
    Ok(IssuedNode { config, pin_file: token.map(|_| options.install_dir.join(PIN_FILE)) })
}

/// The files that a restored or joining node needs in addition to its data.
#[derive(Debug)]
pub(crate) struct RestoredFiles<'a> {
    pub(crate) cluster: ClusterId,
    /// The regions that the cluster serves. The first is the default.
    pub(crate) regions: Vec<String>,
    /// The peer port certificate.
    pub(crate) node: &'a IssuedCertificate,
    /// The client port certificate.
    pub(crate) server: &'a IssuedCertificate,
    /// The node CAs, in PEM.
    pub(crate) node_ca: &'a str,
    /// The client CAs, plus the CAs that clients on the node's machine need, in PEM.
    pub(crate) client_ca: &'a str,
    /// The keyfile that unseals the keyring, if any.
    pub(crate) keyfile: Option<&'a Path>,
    /// The PKCS#11 token that unseals the keyring, if any, and its PIN file.
    pub(crate) token: Option<&'a Token>,
    /// The keyfile and the PIN file are copied to the node, unless they have a location here.
    pub(crate) external: &'a ExternalKeys,
}

/// Writes a restored or joining node's files to its install directory. The configuration is written last. Never overwrites a file.
pub(crate) fn write_restored(options: &NodeOptions, created: &RestoredFiles<'_>) -> anyhow::Result<()> {
    write_adjusted(options, created, Ok)
}

/// Like [`write_restored`], but lets `adjust` change the text of the configuration once the other files are in place.
pub(crate) fn write_adjusted(
    options: &NodeOptions,
    created: &RestoredFiles<'_>,
    adjust: impl FnOnce(String) -> anyhow::Result<String>,
) -> anyhow::Result<()> {
    let out = &options.install_dir;
    let tls = out.join("tls");
    files::private_dir(&tls)?;
    write_issued(&tls, "node", created.node)?;
    write_issued(&tls, "server", created.server)?;
    files::create(&tls.join("node-ca.pem"), Access::Public, created.node_ca.as_bytes())?;
    files::create(&tls.join("client-ca.pem"), Access::Public, created.client_ca.as_bytes())?;
    let keyfile = created.keyfile.filter(|_| created.external.keyfile.is_none());
    let pin_file = created.token.map(|token| token.pin_file.as_path()).filter(|_| created.external.pin_file.is_none());
    for (name, from) in [("root.keyfile", keyfile), (PIN_FILE, pin_file)] {
        let Some(from) = from else { continue };
        copy_secret(from, &out.join(name))?;
    }
    let cluster = cli::operator_dir::ClusterFile {
        cluster_id: created.cluster.to_string(),
        account_id: String::new(),
        regions: created.regions.clone(),
    };
    let token = created.token.map(IssuedToken::of);
    let text = render_config(&cluster, options, created.keyfile.is_some(), token.as_ref(), created.external)?;
    let config = out.join("conclave.toml");
    anyhow::ensure!(!config.exists(), "{} already exists: choose an empty directory", config.display());
    // A partial configuration would hide which node the directory belongs to.
    files::replace(&config, Access::Private, adjust(text)?.as_bytes())
}

/// Copies a keyfile or PIN file, unless the operator has already put it in place.
fn copy_secret(from: &Path, to: &Path) -> anyhow::Result<()> {
    let context = || format!("cannot read {}", from.display());
    if to.canonicalize().ok() == Some(from.canonicalize().with_context(context)?) {
        return Ok(());
    }
    files::create(to, Access::Private, &zeroize::Zeroizing::new(std::fs::read(from).with_context(context)?))
}

/// The node that a configuration file describes.
#[derive(Clone, Debug)]
pub(crate) struct ConfiguredNode {
    pub(crate) cluster: ClusterId,
    pub(crate) id: NodeId,
    pub(crate) data_dir: PathBuf,
    /// The advertised client address, if the file has one.
    pub(crate) client_address: Option<String>,
}

impl ConfiguredNode {
    /// Reads the node's identity. The rest of the file is not validated, and environment variables are ignored.
    pub(crate) fn read(config: &Path) -> anyhow::Result<Self> {
        let table: toml::Table = read_text(config)?.parse().unwrap_or_default();
        let value = |section: &str, key: &str| table.get(section)?.get(key);
        let node = || {
            Some(Self {
                cluster: value("cluster", "id")?.as_str()?.parse().ok()?,
                id: NodeId(value("node", "id")?.as_integer()?.try_into().ok()?),
                data_dir: value("node", "data_dir")?.as_str()?.into(),
                client_address: value("client", "advertise").and_then(toml::Value::as_str).map(str::to_owned),
            })
        };
        node().with_context(|| format!("cannot tell which node {} belongs to; move the file away", config.display()))
    }
}

/// Issues new certificates for an existing node, writing only `tls/`. The node's own copies of the other files are
/// newer and must not be replaced: without its current keyring, its data is lost.
///
/// If `hosts` is empty, the hosts of the previous certificates are reused.
///
/// # Errors
/// Fails on I/O errors, if `out` is not empty, or if the ID was never issued or has been removed.
pub(crate) fn reissue_node(
    operator: &OperatorDir,
    out: &Path,
    id: NodeId,
    hosts: Vec<String>,
) -> anyhow::Result<PathBuf> {
    ensure_empty_dir(out)?;
    let (_, cluster) = operator.read_cluster()?;
    let file = operator.issued().join(id.to_string());
    if !file.exists() {
        return Err(Usage(format!(
            "--reissue: node ID {id} has never been issued from this operator directory. Check \
            --id and --dir, or omit --reissue to issue a new node"
        ))
        .into());
    }
    let mut issued: IssuedNodeRecord = serde_json::from_str(&read_text(&file)?)?;
    if issued.removed {
        return Err(Usage(format!("--reissue: {}", removed_id_message(id))).into());
    }
    if let Some(host) = hosts.first() {
        let port = issued.client_address.as_deref().and_then(|address| Some(address.rsplit_once(':')?.1.to_owned()));
        issued.client_address = port.map(|port| format!("{}:{port}", bracketed(host)));
        issued.hosts = hosts;
    }
    let certificates = Certificates::issue(operator, cluster, id, &issued.hosts)?;
    files::private_dir(out)?;
    let tls = out.join("tls");
    certificates.write(&tls)?;
    files::replace(&file, Access::Public, &serde_json::to_vec(&issued)?)?;
    Ok(tls)
}

/// A node's certificates and the CAs that it trusts.
struct Certificates {
    node: IssuedCertificate,
    server: IssuedCertificate,
    node_ca: CertificateAuthority,
    /// The same bundle that clients use, so that it also works for clients on the node's machine.
    client_ca: String,
}

impl Certificates {
    fn issue(operator: &OperatorDir, cluster: ClusterId, id: NodeId, hosts: &[String]) -> anyhow::Result<Self> {
        let now = SystemTime::now();
        let node_ca = authority(&operator.node_ca(), &operator.node_ca_key())?;
        let server_ca = match operator.server_ca_key().exists() {
            true => authority(&operator.server_ca(), &operator.server_ca_key())?,
            false => authority(&operator.client_ca(), &operator.client_ca_key())?,
        };
        let node = node_ca.issue_node(cluster, id, hosts, now)?;
        let server = server_ca.issue_server(hosts, now)?;
        Ok(Self { node, server, node_ca, client_ca: read_text(&operator.client_ca())? })
    }

    fn write(&self, tls: &Path) -> anyhow::Result<()> {
        files::private_dir(tls)?;
        write_issued(tls, "node", &self.node)?;
        write_issued(tls, "server", &self.server)?;
        files::create(&tls.join("node-ca.pem"), Access::Public, self.node_ca.to_pem().0.as_bytes())?;
        files::create(&tls.join("client-ca.pem"), Access::Public, self.client_ca.as_bytes())
    }
}

/// Issues a client certificate for an account's root user into `out`, which must be empty.
pub(crate) fn issue_root(operator: &OperatorDir, account: AccountId, out: &Path) -> anyhow::Result<()> {
    ensure_empty_dir(out)?;
    let (file, cluster) = operator.read_cluster()?;
    let is_first = file.account_id == account.to_string();
    let identity = if is_first { ClientIdentity::root } else { ClientIdentity::tenant_root }(cluster, account);
    let client_ca = authority(&operator.client_ca(), &operator.client_ca_key())?;
    let issued = client_ca.issue_client(identity.uri(), "conclave root", SystemTime::now())?;
    files::private_dir(out)?;
    write_issued(out, "root", &issued)
}

/// Records the ID as issued before any file is written, so that two nodes can never share an ID.
fn reserve_node_id(operator: &OperatorDir, options: &NodeOptions) -> anyhow::Result<()> {
    files::private_dir(&operator.issued())?;
    let file = operator.issued().join(options.id.to_string());
    if file.exists() {
        let known: IssuedNodeRecord = serde_json::from_str(&read_text(&file)?)?;
        if known.removed {
            return Err(Usage(format!("--id {}: {}", options.id, removed_id_message(options.id))).into());
        }
        return Err(Usage(format!(
            "--id {}: this node ID has already been issued ({}), and IDs cannot be reused. Choose a new ID, or pass \
             --reissue to issue new certificates for the existing node, which keeps its data",
            options.id,
            file.display()
        ))
        .into());
    }
    let given = IssuedNodeRecord {
        hosts: options.hosts.clone(),
        at: jiff::Timestamp::now().to_string(),
        client_address: Some(options.addresses.client_advertise.clone()),
        removed: false,
        tracked: false,
    };
    files::create(&file, Access::Public, &serde_json::to_vec(&given)?)
}

/// Returns the error message for an ID that has been removed.
fn removed_id_message(id: NodeId) -> String {
    format!(
        "node ID {id} was removed from the cluster and is permanently rejected. Choose a new ID and omit --reissue; \
         see \"Replace a node\" in the manual"
    )
}

/// Marks a node ID as removed, if `client_ca` is in an operator directory. An ID that was never issued is also retired.
///
/// Returns the path of the `env` file that the node was removed from, or `None` if the file never listed the node.
pub(crate) fn mark_node_removed(client_ca: &Path, id: NodeId) -> anyhow::Result<Option<PathBuf>> {
    let Some(dir) = client_ca.parent() else { return Ok(None) };
    let operator = OperatorDir(dir.to_owned());
    let file = operator.issued().join(id.to_string());
    if !operator.has_ca_file(client_ca) || !operator.env().exists() {
        return Ok(None);
    }
    if !file.exists() {
        files::private_dir(&operator.issued())?;
        let at = jiff::Timestamp::now().to_string();
        let used_up = IssuedNodeRecord { hosts: Vec::new(), at, client_address: None, removed: true, tracked: false };
        files::create(&file, Access::Public, &serde_json::to_vec(&used_up)?)?;
        return Ok(None);
    }
    let mut issued: IssuedNodeRecord = serde_json::from_str(&read_text(&file)?)?;
    if !std::mem::replace(&mut issued.removed, true) {
        files::replace(&file, Access::Public, &serde_json::to_vec(&issued)?)?;
        super::env::write(&operator, None)?;
    }
    Ok(issued.client_address.map(|_| operator.env()))
}

/// Returns the client addresses of issued nodes that have not been removed, ordered by ID. Duplicates are dropped,
/// since a replacement node may reuse an address.
pub(super) fn issued_addresses(operator: &OperatorDir) -> anyhow::Result<Vec<String>> {
    let current = issued_records(operator)?.into_values().filter(|record| !record.removed);
    let mut seen = BTreeSet::new();
    Ok(current.filter_map(|record| record.client_address).filter(|address| seen.insert(address.clone())).collect())
}

/// Returns the record of every node ID that the operator directory knows.
pub(super) fn issued_records(operator: &OperatorDir) -> anyhow::Result<BTreeMap<u64, IssuedNodeRecord>> {
    let mut issued = BTreeMap::new();
    for entry in std::fs::read_dir(operator.issued()).into_iter().flatten() {
        let entry = entry?;
        let Some(id) = entry.file_name().to_str().and_then(|name| name.parse::<u64>().ok()) else { continue };
        issued.insert(id, serde_json::from_str(&read_text(&entry.path())?)?);
    }
    Ok(issued)
}

/// The name and contents of a file that only the first node receives.
type BootstrapFile = (&'static str, Vec<u8>);

/// Reads the bootstrap files. The CA file is optional because older operator directories do not have one.
fn read_bootstrap_files(operator: &OperatorDir) -> anyhow::Result<Vec<BootstrapFile>> {
    let path = operator.bootstrap();
    if !path.exists() && operator.issued().exists() {
        return Err(Usage(format!(
            "--first: the first node has already been issued, so {} no longer exists; a cluster can be bootstrapped \
             only once. To change the host name in that node's certificates, pass --reissue --host NAME instead of \
             --first and update `advertise` in its conclave.toml. If no node has run yet, you can also delete {} and \
             start over with `conclave operator init`",
            path.display(),
            operator.0.display()
        ))
        .into());
    }
    let read = |name| {
        let path = operator.0.join(name);
        std::fs::read(&path).map(|content| (name, content)).with_context(|| format!("cannot read {}", path.display()))
    };
    let authorities = operator.0.join(AUTHORITIES_FILE).exists().then_some(AUTHORITIES_FILE);
    ["bootstrap"].into_iter().chain(authorities).map(read).collect()
}

fn render_config(
    cluster: &cli::operator_dir::ClusterFile,
    options: &NodeOptions,
    has_keyfile: bool,
    token: Option<&IssuedToken>,
    external: &ExternalKeys,
) -> anyhow::Result<String> {
    let at = |name: &str| toml::Value::String(options.install_dir.join(name).display().to_string());
    let data = |name: &str| toml::Value::String(options.data_dir.join(name).display().to_string());
    let data_dir = toml::Value::String(options.data_dir.display().to_string());
    let text = |text: &dyn std::fmt::Display| toml::Value::String(text.to_string());
    let addresses = &options.addresses;
    let mut toml = String::new();
    writeln!(toml, "[node]\nid = {}\ndata_dir = {data_dir}", options.id)?;
    if options.tuning == Tuning::Shared {
        writeln!(toml, "worker_threads = 1")?;
    }
    let regions = toml::Value::from(cluster.regions.clone());
    writeln!(toml, "\n[cluster]\nid = {}\nregions = {regions}", text(&cluster.cluster_id))?;
    if options.first {
        writeln!(toml, "bootstrap_file = {}", at("bootstrap"))?;
    }
    writeln!(toml, "\n[client]\nlisten = {}", text(&addresses.client_listen))?;
    writeln!(toml, "advertise = {}", text(&addresses.client_advertise))?;
    writeln!(toml, "certificate = {}\nkey = {}", at("tls/server.pem"), at("tls/server.key"))?;
    writeln!(toml, "client_ca = {}", at("tls/client-ca.pem"))?;
    writeln!(toml, "\n[peer]\nlisten = {}", text(&addresses.peer_listen))?;
    writeln!(toml, "advertise = {}", text(&addresses.peer_advertise))?;
    writeln!(toml, "certificate = {}\nkey = {}", at("tls/node.pem"), at("tls/node.key"))?;
    writeln!(toml, "node_ca = {}", at("tls/node-ca.pem"))?;
    let off = if options.has_console() { "" } else { "# " };
    let console = SocketAddr::new(addresses.client_listen.ip(), options.console_port.unwrap_or(7402));
    writeln!(toml, "\n{off}[console]\n{off}listen = {}", text(&console))?;
    if options.tuning == Tuning::Shared {
        writeln!(toml, "\n[storage]\nlog_segment_bytes = {SHARED_SEGMENT_BYTES}")?;
    }
    writeln!(toml, "\n[keys]\nkeyring = {}", data("keyring"))?;
    if has_keyfile {
        match &external.keyfile {
            Some(ExternalKeyfile::Path(path)) => writeln!(toml, "keyfile = {}", text(&path.display()))?,
            Some(ExternalKeyfile::Credential(name)) => writeln!(toml, "keyfile_credential = {}", text(name))?,
            None => writeln!(toml, "keyfile = {}", at("root.keyfile"))?,
        }
    }
    if options.peer_unseal {
        writeln!(toml, "peer_unseal = true")?;
    }
    if let Some(token) = token {
        writeln!(toml, "\n[keys.pkcs11]\nmodule = {}", text(&token.module.display()))?;
        writeln!(toml, "token = {}\nkey = {}", text(&token.token), text(&token.key))?;
        let pin_file = external.pin_file.as_ref().map_or_else(|| at(PIN_FILE), |path| text(&path.display()));
        writeln!(toml, "pin_file = {pin_file}")?;
        if !token.environment.is_empty() {
            let variables = token.environment.iter();
            let variables: toml::Table =
                variables.map(|(name, value)| (name.clone(), toml::Value::String(value.clone()))).collect();
            writeln!(toml, "environment = {}", toml::Value::Table(variables))?;
        }
    }
    Ok(toml)
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::operator::{Credentials, InitOptions, InitProvider, init};

    pub(in crate::operator) fn options(id: u64, data_dir: &str) -> NodeOptions {
        let listen: SocketAddr = "127.0.0.1:1".parse().unwrap();
        let advertise = "n:1".to_owned();
        NodeOptions {
            id: NodeId(id),
            hosts: vec!["n".to_owned()],
            addresses: NodeAddresses {
                client_listen: listen,
                client_advertise: advertise.clone(),
                peer_listen: listen,
                peer_advertise: advertise,
            },
            first: false,
            install_dir: "/etc/conclave".into(),
            data_dir: data_dir.into(),
            tuning: Tuning::Default,
            peer_unseal: false,
            console_port: None,
        }
    }

    pub(in crate::operator) fn operator(dir: &Path) -> OperatorDir {
        let operator = OperatorDir(dir.join("operator"));
        let regions = vec![types::Region::parse("us-east-1").unwrap()];
        let account = "123456789012".parse().unwrap();
        let options =
            InitOptions { account, regions, credentials: Credentials::generate(), provider: InitProvider::Keyfile };
        init(&operator, options).unwrap();
        operator
    }

    #[test]
    fn node_id_is_issued_once() {
        let temp = tempfile::tempdir().unwrap();
        let operator = operator(temp.path());
        issue_node(&operator, &temp.path().join("a"), &options(2, "/d")).unwrap();
        let rejected = issue_node(&operator, &temp.path().join("b"), &options(2, "/d")).unwrap_err();
        assert!(rejected.is::<Usage>() && rejected.to_string().contains("--reissue"), "{rejected}");
        assert!(!temp.path().join("b").exists());
        issue_node(&operator, &temp.path().join("c"), &options(3, "/d")).unwrap();
    }

    #[test]
    fn removed_id_cannot_be_issued_or_reissued() {
        let temp = tempfile::tempdir().unwrap();
        let operator = operator(temp.path());
        issue_node(&operator, &temp.path().join("a"), &options(2, "/d")).unwrap();
        crate::operator::env::write(&operator, None).unwrap();
        assert_eq!(mark_node_removed(&operator.client_ca(), NodeId(2)).unwrap(), Some(operator.env()));
        // A mistyped ID is retired too.
        for _ in 0..2 {
            assert_eq!(mark_node_removed(&operator.client_ca(), NodeId(3)).unwrap(), None);
        }
        for id in [2, 3] {
            let out = temp.path().join("again");
            let rejected = issue_node(&operator, &out, &options(id, "/d")).unwrap_err();
            let reissued = reissue_node(&operator, &out, NodeId(id), Vec::new()).unwrap_err();
            for rejected in [rejected, reissued] {
                let text = rejected.to_string();
                assert!(rejected.is::<Usage>() && text.contains(&format!("node ID {id} was removed")), "{text}");
            }
            assert!(!out.exists());
        }
        assert!(std::fs::read_to_string(operator.env()).is_ok());
        issue_node(&operator, &temp.path().join("b"), &options(4, "/d")).unwrap();
    }

    #[test]
    fn failed_issue_releases_node_id() {
        let temp = tempfile::tempdir().unwrap();
        let operator = operator(temp.path());
        let keyfile = std::fs::read(operator.keyfile()).unwrap();
        std::fs::remove_file(operator.keyfile()).unwrap();
        std::fs::create_dir(operator.keyfile()).unwrap();
        let out = temp.path().join("a");
        issue_node(&operator, &out, &options(2, "/d")).unwrap_err();
        assert!(!out.exists());
        std::fs::remove_dir(operator.keyfile()).unwrap();
        std::fs::write(operator.keyfile(), keyfile).unwrap();
        issue_node(&operator, &out, &options(2, "/d")).unwrap();
    }

    #[test]
    fn reissue_writes_only_certificates() {
        let temp = tempfile::tempdir().unwrap();
        let operator = operator(temp.path());
        let reissue = |out: &str, hosts: &[&str]| {
            let hosts = hosts.iter().map(|host| (*host).to_owned()).collect();
            reissue_node(&operator, &temp.path().join(out), NodeId(2), hosts)
        };
        assert!(reissue("early", &[]).unwrap_err().is::<Usage>(), "the ID has not been issued yet");
        issue_node(&operator, &temp.path().join("a"), &options(2, "/d")).unwrap();
        reissue("b", &[]).unwrap();
        let made = |path: &Path| {
            let entries = std::fs::read_dir(temp.path().join(path)).unwrap();
            entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect::<BTreeSet<_>>()
        };
        assert_eq!(made(Path::new("b")), BTreeSet::from(["tls".to_owned()]));
        assert_eq!(made(Path::new("b/tls")), made(Path::new("a/tls")));
        // The most recently issued hosts are remembered.
        reissue("c", &["elsewhere"]).unwrap();
        let issued: IssuedNodeRecord = serde_json::from_str(&read_text(&operator.issued().join("2")).unwrap()).unwrap();
        assert_eq!(issued.hosts, ["elsewhere"]);
        assert_eq!(issued_addresses(&operator).unwrap(), ["elsewhere:1"]);
    }

    #[test]
    fn second_first_node_fails_with_advice() {
        let temp = tempfile::tempdir().unwrap();
        let operator = operator(temp.path());
        let first = |id| NodeOptions { first: true, ..options(id, "/d") };
        issue_node(&operator, &temp.path().join("a"), &first(1)).unwrap();
        for name in ["bootstrap", AUTHORITIES_FILE] {
            assert!(temp.path().join("a").join(name).exists() && !operator.0.join(name).exists(), "{name}");
        }
        let rejected = issue_node(&operator, &temp.path().join("b"), &first(1)).unwrap_err().to_string();
        assert!(rejected.contains("--reissue --host") && rejected.contains("operator init"), "{rejected}");
    }

    #[test]
    fn config_includes_token_but_not_pin() {
        let temp = tempfile::tempdir().unwrap();
        let operator = operator(temp.path());
        let token = Token {
            module: "/usr/lib/token.so".into(),
            token: "the \"token\"".to_owned(),
            key: "root".to_owned(),
            pin_file: "/var/tmp/pin".into(),
            environment: BTreeMap::from([("TOKEN_CONF".to_owned(), "/etc/token = x".to_owned())]),
            timeout_s: 30,
            refused_pin_note: None,
        };
        let issued = serde_json::to_vec(&IssuedToken::of(&token)).unwrap();
        files::create(&operator.token(), Access::Private, &issued).unwrap();
        let issued = issue_node(&operator, &temp.path().join("a"), &options(2, "/d")).unwrap();
        assert_eq!(issued.pin_file.as_deref(), Some(Path::new("/etc/conclave/token.pin")));
        let config: toml::Table = read_text(&issued.config).unwrap().parse().unwrap();
        let section: Token = config["keys"]["pkcs11"].clone().try_into().unwrap();
        assert_eq!((section.module, section.token, section.key), (token.module, token.token, token.key));
        assert_eq!(section.environment, token.environment);
        assert_eq!(section.pin_file, Path::new("/etc/conclave/token.pin"));
    }

    #[test]
    fn keyfile_is_outside_data_directory() {
        let temp = tempfile::tempdir().unwrap();
        let operator = operator(temp.path());
        let issued = issue_node(&operator, &temp.path().join("a"), &options(2, "/var/lib/conclave/data")).unwrap();
        assert_eq!(issued.pin_file, None);
        let text = read_text(&issued.config).unwrap();
        for line in [
            "data_dir = \"/var/lib/conclave/data\"",
            "keyring = \"/var/lib/conclave/data/keyring\"",
            "keyfile = \"/etc/conclave/root.keyfile\"",
        ] {
            assert!(text.contains(line), "{line}: {text}");
        }
    }
}
