//! `conclave cluster authority` and `conclave cluster client-ca`.

use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum};
use state::AuthorityRole;

use crate::connection::Connection;

#[derive(Debug, Subcommand)]
pub(crate) enum AuthorityCommand {
    /// Gives a cluster that was made by an older release the authority of the operator's directory, so that its nodes
    /// renew their certificates by themselves.
    Import(AuthorityArgs),
    /// Puts a new authority in the place of the present one. The nodes get new certificates at once, without a restart.
    Rotate {
        /// Stop trusting the previous CA (automatic for `node`). For `server`, this rewrites client-ca.pem, which you
        /// must then distribute to clients.
        #[arg(long)]
        drop: bool,
        #[command(flatten)]
        args: AuthorityArgs,
    },
}

#[derive(Debug, Args)]
pub(crate) struct AuthorityArgs {
    /// The certificates that it signs.
    pub(crate) authority: SignedBy,
    /// The operator's directory [default: the one with the file of CONCLAVE_CA].
    #[arg(long, value_name = "DIR")]
    pub(crate) dir: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) connection: Connection,
}

/// The certificates that an authority signs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum SignedBy {
    /// The certificates by which nodes know each other.
    Node,
    /// The certificates of the ports for clients.
    Server,
}

impl SignedBy {
    pub(crate) const fn role(self) -> AuthorityRole {
        match self {
            Self::Node => AuthorityRole::Node,
            Self::Server => AuthorityRole::Server,
        }
    }
}

#[derive(Debug, Subcommand)]
pub(crate) enum ClientCaCommand {
    /// Has all nodes take clients of one more authority.
    Add(ClientCaArgs),
    /// Has no node take clients of an authority any more, whatever its own file says. Their connections end.
    Remove(ClientCaArgs),
}

#[derive(Debug, Args)]
pub(crate) struct ClientCaArgs {
    /// The certificate of the authority, PEM.
    #[arg(value_name = "FILE")]
    pub(crate) certificate: PathBuf,
    #[command(flatten)]
    pub(crate) connection: Connection,
}
