//! `conclave restore`.

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;

use clap::Args;
use key_service::pkcs11::Token;
use key_service::{Keyring, ProviderKind};
use types::Timestamp;
use zeroize::Zeroizing;

use super::backup::store::StoreArgs;
use super::seal::args::{AttendedArgs, TokenArgs};
use crate::parser::values::moment;
use crate::prompt::{self, Shares};

/// The configuration directory of the service that the package installs.
const SYSTEM_DIR: &str = "/etc/conclave";
/// The data directory of that service.
const SYSTEM_DATA_DIR: &str = "/var/lib/conclave/data";

#[derive(Clone, Debug, Args)]
pub struct RestoreArgs {
    /// A backup file, a directory of backups, `s3://bucket/prefix`, or one object in a bucket.
    #[arg(value_name = "FILE|DIR|s3://...")]
    pub from: String,
    #[command(flatten)]
    pub store: StoreArgs,
    /// Takes the secrets as they were at that time, such as 2026-12-24T02:00Z [default: as they are in the newest
    /// backup].
    #[arg(long, value_name = "TIME", value_parser = moment)]
    pub at: Option<Timestamp>,
    /// The keyfile that has opened the cluster on the day of the backup. The node gets a copy.
    #[arg(long, value_name = "FILE")]
    pub keyfile: Option<PathBuf>,
    #[command(flatten)]
    attended: AttendedArgs,
    #[command(flatten)]
    token: TokenArgs,
    /// Run every step except writing, and list what would be restored. Without --host, --dir or --data-dir, a running
    /// cluster and unusable directories are reported but do not fail the check.
    #[arg(long)]
    pub check: bool,
    /// Continue without files that cannot be read or decrypted. If one of them is a newer backup, its changes are lost
    /// and the credentials that it revokes work again.
    #[arg(long)]
    pub skip_unreadable: bool,
    /// A host name or IP address by which clients reach the node; the first one is advertised.
    #[arg(long = "host", value_name = "H", required_unless_present_any = ["check", "rehearse"])]
    pub hosts: Vec<String>,
    /// Directory for the configuration and the certificates of the node; it must be empty.
    #[arg(long, value_name = "DIR", default_value = SYSTEM_DIR)]
    pub dir: PathBuf,
    /// Directory for log, state and keyring; it must be empty.
    #[arg(long, value_name = "DIR", default_value = SYSTEM_DATA_DIR)]
    pub data_dir: PathBuf,
    /// Port for clients.
    #[arg(long, value_name = "P", default_value_t = 7400)]
    pub client_port: u16,
    /// Port for the other nodes.
    #[arg(long, value_name = "P", default_value_t = 7401)]
    pub peer_port: u16,
    /// The address that the node binds.
    #[arg(long, value_name = "IP", default_value = "0.0.0.0")]
    pub bind: IpAddr,
    /// A region that the cluster serves; the first one is the default [default: those that have secrets, the one with
    /// the most first].
    #[arg(long = "region", value_name = "R")]
    pub regions: Vec<String>,
    /// The authority that signs the certificates of people and services [default: those that the nodes had, or the one
    /// beside the keyfile].
    #[arg(long, value_name = "FILE")]
    pub client_ca: Option<PathBuf>,
    /// Revoke all credentials, because some may have been revoked after the last backup. Deactivates access keys and
    /// MFA devices, and removes passwords, certificate bindings and the client IDs of identity providers. Each account
    /// keeps one root certificate.
    #[arg(long, visible_alias = "deactivate-access-keys")]
    pub revoke_credentials: bool,
    /// The root certificate that its account keeps; repeat for other accounts [default: the oldest binding].
    #[arg(long = "keep-root-certificate", value_name = "URI", requires = "revoke_credentials")]
    pub kept_root_certificates: Vec<String>,
    /// Takes everything as it was in that backup, also credentials, policies and keys that have ended since.
    #[arg(long, conflicts_with = "revoke_credentials")]
    pub revive: bool,
    /// Makes another cluster with the same secrets. Its access keys are inactive, and nothing is rotated, replicated or
    /// backed up: it touches nothing that the first cluster works with.
    #[arg(long)]
    pub as_new_cluster: bool,
    /// Restores into a temporary directory, starts the node on this machine alone, reads one secret, deletes everything
    /// and tells how long it took.
    #[arg(long, conflicts_with_all = ["check", "as_new_cluster"])]
    pub rehearse: bool,
}

/// A credential that an operator has typed in.
#[derive(Clone)]
pub enum Typed {
    /// A passphrase.
    Passphrase(Zeroizing<Vec<u8>>),
    /// One share, as it was printed.
    Share(Zeroizing<String>),
}

impl std::fmt::Debug for Typed {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Typed")
    }
}

impl RestoreArgs {
    /// Returns whether the options describe the node to create. Only `--check` and `--rehearse` may omit that.
    pub fn names_a_node(&self) -> bool {
        !self.hosts.is_empty() || self.dir.as_os_str() != SYSTEM_DIR || self.data_dir.as_os_str() != SYSTEM_DATA_DIR
    }

    /// The address that the node takes requests of clients at.
    pub const fn client_listen(&self) -> SocketAddr {
        SocketAddr::new(self.bind, self.client_port)
    }

    /// The address that the node takes calls of other nodes at.
    pub const fn peer_listen(&self) -> SocketAddr {
        SocketAddr::new(self.bind, self.peer_port)
    }

    /// The token that opens the root key, if the options name one.
    ///
    /// # Errors
    /// [`types::report::Usage`].
    pub fn token(&self) -> anyhow::Result<Option<Token>> {
        self.token.token()
    }

    /// Asks for the passphrases and the shares that the command line says that there are.
    ///
    /// # Errors
    /// When they cannot be read.
    pub fn typed(&self, keyring: &Keyring) -> anyhow::Result<Vec<Typed>> {
        let mut typed = Vec::new();
        for _ in 0..self.attended.with_passphrase {
            typed.push(Typed::Passphrase(prompt::passphrase()?));
        }
        if self.attended.with_shares {
            let sets = keyring.providers().filter(|name| name.kind == ProviderKind::Shamir);
            let mut shares = Shares::of(sets.map(|name| name.id.as_str()));
            while !shares.are_enough_for(1)
                && let Some(share) = shares.next()?
            {
                typed.push(Typed::Share(share));
            }
        }
        Ok(typed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_has_minutes_and_an_offset() {
        let at = Timestamp::from_millis(1_798_077_600_000);
        for text in ["2026-12-24T02:00Z", "2026-12-24T02:00:00Z", "2026-12-24T03:00+01:00"] {
            assert_eq!(moment(text), Ok(at), "{text}");
        }
        for text in ["2026-12-24", "2026-12-24T02:00", "yesterday", "1969-12-31T00:00Z"] {
            assert!(moment(text).is_err(), "{text}");
        }
    }
}
