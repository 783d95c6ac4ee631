//! The arguments and files of `operator rebuild`.

use std::path::{Path, PathBuf};
use std::time::SystemTime;

use clap::Args;
use cli::operator_dir::{ClusterFile, OperatorDir, write_issued};
use files::Access;
use files::validity::date;
use key_service::Keyring;
use key_service::pkcs11::Token;
use net::pki::{self, CertificateAuthority};
use types::{AccountId, NodeId};

use crate::backup::keyring::NodeUnsealArgs;
use crate::operator::issue_node::{IssuedNodeRecord, IssuedToken};
use crate::operator::members::write_record;
use crate::operator::{Credentials, env};

#[derive(Debug, Args)]
pub struct RebuildArgs {
    /// Configuration file of the stopped node. Its keyfile is used unless you specify another provider.
    #[arg(long, value_name = "FILE")]
    pub(crate) config: PathBuf,
    /// Operator directory to create; must be empty if it exists.
    #[arg(long, value_name = "DIR")]
    pub(crate) out: PathBuf,
    #[command(flatten)]
    pub(crate) unseal: NodeUnsealArgs,
}

/// The parts of an operator directory that a node knows.
#[derive(Debug)]
pub(crate) struct RebuiltFiles<'a> {
    pub(crate) account: AccountId,
    pub(crate) regions: Vec<String>,
    pub(crate) keyring: &'a Keyring,
    pub(crate) token: Option<Token>,
    /// Missing from a cluster that was created by 0.1.0 and has not imported its CAs.
    pub(crate) node_ca: Option<&'a CertificateAuthority>,
    pub(crate) server_ca: Option<&'a CertificateAuthority>,
    /// The CAs that verify the client ports, in PEM.
    pub(crate) server_trust: String,
    /// The client CAs that were trusted before, each in PEM.
    pub(crate) former_client_cas: &'a [String],
    /// A certificate URI that is bound to root.
    pub(crate) root_uri: &'a str,
    pub(crate) credentials: Option<Credentials>,
    /// Each member's ID, client address and certificate names.
    pub(crate) members: Vec<(NodeId, String, Vec<String>)>,
}

impl RebuiltFiles<'_> {
    /// Generates a client CA. The date in its name distinguishes it from the lost one.
    pub(crate) fn generate_client_ca() -> anyhow::Result<CertificateAuthority> {
        let now = SystemTime::now();
        Ok(CertificateAuthority::create(&format!("conclave client CA {}", date(now)), now)?)
    }

    /// Writes everything but the keyfile.
    pub(crate) fn write(&self, dir: &OperatorDir, client_ca: &CertificateAuthority) -> anyhow::Result<()> {
        write_ca(client_ca, &self.server_trust, &dir.client_ca(), &dir.client_ca_key())?;
        dir.write_ca()?;
        self.node_ca.map_or(Ok(()), |ca| write_ca(ca, "", &dir.node_ca(), &dir.node_ca_key()))?;
        self.server_ca.map_or(Ok(()), |ca| write_ca(ca, "", &dir.server_ca(), &dir.server_ca_key()))?;
        write_issued(&dir.0, "root", &client_ca.issue_client(self.root_uri, "conclave root", SystemTime::now())?)?;
        files::private_dir(&dir.former_client_cas())?;
        for (number, ca) in (1..).zip(self.former_client_cas) {
            files::create(&dir.former_client_cas().join(format!("{number}.pem")), Access::Public, ca.as_bytes())?;
        }
        self.keyring.store(&dir.keyring())?;
        if let Some(token) = &self.token {
            files::create(&dir.token(), Access::Private, &serde_json::to_vec_pretty(&IssuedToken::of(token))?)?;
        }
        let cluster = ClusterFile {
            cluster_id: self.keyring.cluster().to_string(),
            account_id: self.account.to_string(),
            regions: self.regions.clone(),
        };
        files::create(&dir.cluster(), Access::Public, &serde_json::to_vec_pretty(&cluster)?)?;
        self.write_members(dir)?;
        env::write(dir, self.credentials.as_ref())
    }

    fn write_members(&self, dir: &OperatorDir) -> anyhow::Result<()> {
        files::private_dir(&dir.issued())?;
        self.members.iter().try_for_each(|(id, address, names)| {
            let record = IssuedNodeRecord {
                hosts: pki::distinct_hosts(std::iter::once(&pki::host_of(address)).chain(names).map(String::as_str)),
                at: jiff::Timestamp::now().to_string(),
                client_address: Some(address.clone()),
                removed: false,
                tracked: true,
            };
            write_record(dir, id.0, &record)
        })
    }
}

fn write_ca(ca: &CertificateAuthority, appended: &str, certificate: &Path, key: &Path) -> anyhow::Result<()> {
    let (certificate_pem, key_pem) = ca.to_pem();
    files::create(certificate, Access::Public, [certificate_pem, appended].concat().as_bytes())?;
    files::create(key, Access::Private, key_pem.expose_secret().as_bytes())
}
