//! The operator directory: its layout, and the client certificates that it issues.

use std::path::{Path, PathBuf};
use std::time::SystemTime;

use anyhow::Context;
use client::Client;
use files::Access;
use net::pki::{CertificateAndKey, CertificateAuthority};
use serde::{Deserialize, Serialize};
use types::ClusterId;
use types::report::Usage;

use crate::input;

/// The file that marks a directory whose creation has not finished.
pub const MARKER: &str = "incomplete";
/// A fixed common name, which is never checked. The client's URI is not used here because it can exceed the length
/// limit of a common name.
const COMMON_NAME: &str = "conclave client";

/// The layout of the operator directory.
#[derive(Clone, Debug)]
pub struct OperatorDir(pub PathBuf);

macro_rules! paths {
    ($($(#[$doc:meta])* $name:ident = $file:literal;)+) => {
        pub const FILE_NAMES: &[&str] = &[$($file),+];

        impl OperatorDir {
            $($(#[$doc])* pub fn $name(&self) -> PathBuf {
                self.0.join($file)
            })+
        }
    };
}

paths! {
    /// The cluster ID, account and regions.
    cluster = "cluster.json";
    node_ca = "node-ca.pem";
    node_ca_key = "node-ca.key";
    /// The client CA. Trusting this file also means trusting the server certificates on the client ports.
    client_ca = "client-ca.pem";
    /// A copy of `client-ca.pem`, under the name that clients are taught.
    ca = "ca.pem";
    client_ca_key = "client-ca.key";
    /// The CA for client port certificates. Older directories have none.
    server_ca = "server-ca.pem";
    server_ca_key = "server-ca.key";
    /// The root client certificate, for the `conclave` command.
    root_certificate = "root.pem";
    root_key = "root.key";
    /// The keyfile that unwraps the root key.
    keyfile = "root.keyfile";
    /// The encrypted barrier key terms.
    keyring = "keyring";
    /// The first node's encrypted bootstrap proposal.
    bootstrap = "bootstrap";
    /// The PKCS#11 token that unwraps the root key, without its PIN.
    token = "token.json";
    /// Contains one file per issued node ID.
    issued = "issued";
    /// Shell variables that point commands at the cluster.
    env = "env";
    /// Contains the client CAs that were trusted when the directory was rebuilt, or that a rotation has replaced.
    former_client_cas = "former-client-cas";
}

/// The content of `cluster.json`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ClusterFile {
    pub cluster_id: String,
    pub account_id: String,
    pub regions: Vec<String>,
}

impl OperatorDir {
    /// Brings `ca.pem` up to date. Returns the file to give to clients, which differs if the site has its own `ca.pem`.
    pub fn write_ca(&self) -> anyhow::Result<PathBuf> {
        let is_written = files::write_ca_file(&self.client_ca(), &files::read_text(&self.client_ca())?)?;
        Ok(if is_written { self.ca() } else { self.client_ca() })
    }

    /// Returns whether `path` is this directory's CA file, under either name.
    pub fn has_ca_file(&self, path: &Path) -> bool {
        path == self.ca() || path == self.client_ca()
    }

    pub fn read_cluster(&self) -> anyhow::Result<(ClusterFile, ClusterId)> {
        let text = files::read_text(&self.cluster())?;
        let file: ClusterFile = serde_json::from_str(&text)?;
        let id = file.cluster_id.parse()?;
        Ok((file, id))
    }

    /// Returns the operator directory that contains the trusted CA file, if there is one.
    pub fn containing(ca: Option<&Path>) -> Option<Self> {
        let operator = Self(ca?.parent()?.to_owned());
        (operator.has_ca_file(ca?) && operator.cluster().exists()).then_some(operator)
    }

    /// Fails if `client` is connected to a drill or a clone. They accept this directory's credentials, but their
    /// changes must not be recorded in it.
    pub async fn ensure_same_cluster(&self, client: &Client) -> anyhow::Result<()> {
        let cluster = client.cluster_health().await?;
        let dir = self.0.display();
        anyhow::ensure!(
            !cluster.drill,
            "this cluster is a restore drill, so it cannot change {dir}. Check that \
            CONCLAVE_ENDPOINTS (--endpoints) lists the nodes of the original cluster"
        );
        let own = self.read_cluster()?.0.cluster_id;
        let other = cluster.status.cluster_id;
        anyhow::ensure!(
            own == other,
            "{dir} belongs to cluster {own}, but the endpoints belong to cluster {other}. \
            Check CONCLAVE_ENDPOINTS (--endpoints), or use that cluster's operator directory"
        );
        Ok(())
    }

    pub fn is_incomplete(&self) -> bool {
        self.0.join(MARKER).exists()
    }
}

/// Writes a client certificate, its key and a CA bundle to `out`, which must be empty. The client uses the bundle to
/// verify the nodes.
pub fn issue_client(operator: &OperatorDir, out: &Path, uri: &str) -> anyhow::Result<()> {
    ensure_empty_dir(out)?;
    let client_ca = authority(&operator.client_ca(), &operator.client_ca_key())?;
    let issued = client_ca.issue_client(uri, COMMON_NAME, SystemTime::now())?;
    files::private_dir(out)?;
    write_issued(out, "client", &issued)?;
    let servers = files::read_text(&operator.client_ca())?;
    files::create(&out.join(files::CA_FILE), Access::Public, servers.as_bytes())?;
    files::create(&out.join("client-ca.pem"), Access::Public, servers.as_bytes())
}

/// Lists a directory without `lost+found`, which is present at the root of a new file system.
pub fn entries(dir: &Path) -> impl Iterator<Item = std::fs::DirEntry> {
    std::fs::read_dir(dir).into_iter().flatten().flatten().filter(|entry| entry.file_name() != "lost+found")
}

/// Fails if `dir` already contains files.
pub fn ensure_empty_dir(dir: &Path) -> anyhow::Result<()> {
    let is_empty = entries(dir).next().is_none();
    if is_empty { Ok(()) } else { Err(Usage(format!("{} is not empty; nothing was written", dir.display())).into()) }
}

/// Removes everything written to a directory that passed [`ensure_empty_dir`], and the directory itself unless it
/// existed before.
pub fn discard(dir: &Path, was_there: bool) {
    for entry in entries(dir) {
        let is_dir = entry.file_type().is_ok_and(|kind| kind.is_dir());
        // Best effort: the next attempt reports any leftover file.
        let _left = if is_dir { std::fs::remove_dir_all(entry.path()) } else { std::fs::remove_file(entry.path()) };
    }
    if !was_there {
        let _left = std::fs::remove_dir(dir);
    }
}

pub fn authority(certificate: &Path, key: &Path) -> anyhow::Result<CertificateAuthority> {
    CertificateAuthority::from_pem(&input::read_certificates(certificate)?, input::read_private_key(key)?)
        .with_context(|| format!("cannot use {} with {}", certificate.display(), key.display()))
}

pub fn write_issued(tls: &Path, name: &str, issued: &CertificateAndKey) -> anyhow::Result<()> {
    files::create(&tls.join(format!("{name}.pem")), Access::Public, issued.certificate.as_bytes())?;
    files::create(&tls.join(format!("{name}.key")), Access::Private, issued.key.expose_secret().as_bytes())
}
