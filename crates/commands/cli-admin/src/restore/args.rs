//! Arguments of `conclave restore`.

use std::net::IpAddr;
use std::path::PathBuf;

use clap::Args;
use cli::period::AgeOrTime;
use cli::values::parse_timestamp;
use key_service::pkcs11::Token;
use key_service::{Keyring, ProviderKind};
use types::Timestamp;
use zeroize::Zeroizing;

use crate::backup::store::StoreArgs;
use crate::install::args::NodeArgs;
use crate::local_node::SYSTEM_DATA_DIR;
use crate::operator::KeyfileProtection;
use crate::seal::args::TokenArgs;
use crate::unseal_input::{self, AttendedArgs, ShareReader};

/// Configuration directory of the packaged system service.
const SYSTEM_DIR: &str = "/etc/conclave";

#[derive(Clone, Debug, Args)]
pub struct RestoreArgs {
    /// Backup file, backup directory, `s3://bucket/prefix`, or a single S3 object.
    #[arg(value_name = "FILE|DIR|s3://...")]
    pub(crate) from: String,
    #[command(flatten)]
    pub(crate) store: StoreArgs,
    /// Restore secrets as of this age or time, such as 2h or 2026-12-24T02:00Z [default: the newest backup].
    #[arg(long, value_name = "AGE|TIME", value_parser = parse_timestamp)]
    pub(crate) at: Option<Timestamp>,
    /// History to continue if the backups have forked. `conclave backup list` shows the IDs.
    #[arg(long, value_name = "ID")]
    pub(crate) history: Option<String>,
    /// Restore only the audit records since this time, or from this period before the newest backup, such as 1h, to
    /// finish sooner. Older records stay in the backup destination until they expire [default: all records].
    #[arg(long, value_name = "AGE|TIME", conflicts_with = "as_new_cluster")]
    pub(crate) audit_since: Option<AgeOrTime>,
    /// Keyfile that unsealed the cluster at the time of the backup. It is copied to the node, except for a clone.
    #[arg(long, value_name = "FILE")]
    pub(crate) keyfile: Option<PathBuf>,
    /// Keep the node's keyfile off its data disk: see `conclave init` [default: as the original cluster did].
    #[arg(long, value_name = "systemd|DIR|none", conflicts_with_all = ["no_copy", "rehearse"])]
    pub(crate) protect_keyfile: Option<KeyfileProtection>,
    /// Configure the node to read the keyfile or PIN file where it is, instead of copying it. The node's user becomes
    /// the file's owner.
    #[arg(long, conflicts_with_all = ["as_new_cluster", "rehearse"])]
    pub(crate) no_copy: bool,
    #[command(flatten)]
    attended: AttendedArgs,
    #[command(flatten)]
    token: TokenArgs,
    /// Do a dry run: list what would be restored without writing anything. If the cluster is still running or a
    /// directory is unusable, exits 6, or 1 if you pass --host, --dir or --data-dir.
    #[arg(long)]
    pub(crate) check: bool,
    /// Skip files that cannot be read or decrypted. If a skipped file is a newer backup, the changes it contains are
    /// lost, and any credentials that it records as revoked will work again.
    #[arg(long)]
    pub(crate) skip_unreadable: bool,
    /// Host name or IP address that clients use to reach the node (repeatable); the first is the node's advertised
    /// address.
    #[arg(long = "host", value_name = "H", required_unless_present_any = ["check", "rehearse"])]
    pub(crate) hosts: Vec<String>,
    /// Directory for the node's configuration and certificates; must be empty.
    #[arg(long, value_name = "DIR", default_value = SYSTEM_DIR)]
    pub(crate) dir: PathBuf,
    /// Directory for the log, state and keyring; must be empty.
    #[arg(long, value_name = "DIR", default_value = SYSTEM_DATA_DIR)]
    pub(crate) data_dir: PathBuf,
    /// Client port.
    #[arg(long, value_name = "P", default_value_t = 7400)]
    pub(crate) client_port: u16,
    /// Peer port.
    #[arg(long, value_name = "P", default_value_t = 7401)]
    pub(crate) peer_port: u16,
    /// Address to listen on.
    #[arg(long, value_name = "IP", default_value = "0.0.0.0")]
    pub(crate) bind: IpAddr,
    /// Region to serve (repeatable); the first is the default region [default: the regions in the backup or, if it
    /// lists none, all regions that have secrets, starting with the one that has the most].
    #[arg(long = "region", value_name = "R")]
    pub(crate) regions: Vec<String>,
    /// CA that signs client certificates [default: the client CAs recorded in the backup or, if there are none, the CA
    /// file next to the keyfile].
    #[arg(long, value_name = "FILE")]
    pub(crate) client_ca: Option<PathBuf>,
    /// Revoke all credentials, so that any revoked after the last backup do not become valid again. Deactivates access
    /// keys and MFA devices, and removes passwords, certificate bindings and the client IDs of identity providers. Each
    /// account keeps one root certificate.
    #[arg(long)]
    pub(crate) revoke_credentials: bool,
    /// Root certificate that an account keeps with --revoke-credentials; repeat for other accounts [default: each
    /// account's oldest root certificate binding].
    #[arg(long = "keep-root-certificate", value_name = "URI", requires = "revoke_credentials")]
    pub(crate) kept_root_certificates: Vec<String>,
    /// Client CA that --revoke-credentials keeps (repeatable): the first one in a file, or a fingerprint. All others are
    /// removed [default: that of --client-ca or of the operator directory that holds the keyfile, or else the only one].
    #[arg(long = "keep-client-ca", value_name = "CA", requires = "revoke_credentials")]
    pub(crate) kept_client_cas: Vec<PathBuf>,
    /// Restore the backup exactly as it was taken, including credentials, policies and keys that have since been
    /// revoked or deleted.
    #[arg(long, conflicts_with = "revoke_credentials")]
    pub(crate) revive: bool,
    /// Create a separate cluster with the same secrets, and with its own keyfile, node CA and server CA. It has no
    /// access keys, passwords, MFA devices or stored tokens, and rotation, replication and backups are disabled.
    #[arg(long)]
    pub(crate) as_new_cluster: bool,
    /// Leave the signing and HMAC keys out of the new cluster, so that it cannot sign for the original.
    #[arg(long, requires = "as_new_cluster", conflicts_with_all = ["drill", "rehearse"])]
    pub(crate) without_signing_keys: bool,
    /// Create a drill: a cluster with the real data and credentials that can run beside production. It never fences
    /// nodes, takes scheduled backups, sends audit records or notifications, or rotates secrets. A drill cannot become
    /// a real cluster.
    #[arg(long, conflicts_with_all = ["as_new_cluster", "rehearse"])]
    pub(crate) drill: bool,
    /// Test the restore: restore to a temporary directory, start an isolated local node, read one secret, clean up and
    /// report the elapsed time.
    #[arg(long, conflicts_with_all = ["check", "as_new_cluster"])]
    pub(crate) rehearse: bool,
}

/// An unseal credential entered by an operator.
#[derive(Clone)]
pub(crate) enum EnteredCredential {
    Passphrase(Zeroizing<Vec<u8>>),
    /// An unseal share in its printed form.
    Share(Zeroizing<String>),
}

impl std::fmt::Debug for EnteredCredential {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("EnteredCredential")
    }
}

impl RestoreArgs {
    /// Returns whether the options describe the node to create. This is required except with `--check` and
    /// `--rehearse`.
    pub(crate) fn specifies_node(&self) -> bool {
        !self.hosts.is_empty() || self.dir.as_os_str() != SYSTEM_DIR || self.data_dir.as_os_str() != SYSTEM_DATA_DIR
    }

    /// Describes where the node is installed. A restore never starts it, because that can fence the original cluster.
    pub(crate) fn node(&self) -> std::io::Result<NodeArgs> {
        Ok(NodeArgs {
            dir: std::path::absolute(&self.dir)?,
            data_dir: std::path::absolute(&self.data_dir)?,
            client_port: self.client_port,
            peer_port: self.peer_port,
            console_port: None,
            bind: self.bind,
            peer_unseal: false,
            no_start: true,
        })
    }

    /// Returns the PKCS#11 token that unwraps the root key, if the options specify one.
    pub(crate) fn token(&self) -> anyhow::Result<Option<Token>> {
        self.token.token()
    }

    /// Prompts for the passphrases and shares that the options ask for.
    pub(crate) fn prompt_credentials(&self, keyring: &Keyring) -> anyhow::Result<Vec<EnteredCredential>> {
        let mut typed = Vec::new();
        for _ in 0..self.attended.with_passphrase {
            typed.push(EnteredCredential::Passphrase(unseal_input::passphrase()?));
        }
        if self.attended.with_shares {
            let sets = keyring.providers().filter(|name| name.kind == ProviderKind::Shamir);
            let mut shares = ShareReader::of(sets.map(|name| name.id.as_str()));
            while !shares.has_complete_sets(1)
                && let Some(share) = shares.read_share()?
            {
                typed.push(EnteredCredential::Share(share));
            }
        }
        Ok(typed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timestamp_must_be_a_past_time() {
        let at = Timestamp::from_millis(1_766_541_600_000);
        for text in ["2025-12-24T02:00Z", "2025-12-24T02:00:00Z", "2025-12-24T03:00+01:00"] {
            assert_eq!(parse_timestamp(text).unwrap(), at, "{text}");
        }
        for text in ["2999-12-24T02:00Z", "yesterday", "1969-12-31T00:00Z"] {
            assert!(parse_timestamp(text).is_err(), "{text}");
        }
    }
}
