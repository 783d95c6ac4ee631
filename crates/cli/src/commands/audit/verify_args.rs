//! Proofs of the audit trail: a part of `conclave audit`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use crate::connection::Connection;

#[derive(Debug, Subcommand)]
pub(crate) enum TrailCommand {
    /// Verify that no audit record was changed or removed. Exits 1 on a fault, and 3 if there are only known gaps.
    Verify(Box<VerifyArgs>),
    /// Prints what the cluster remembers of the trail: signed lines, to be kept elsewhere.
    Anchors {
        #[command(flatten)]
        connection: Connection,
    },
}

#[derive(Debug, Args)]
pub(crate) struct VerifyArgs {
    /// A copy of a node's folder `audit`, to be verified without the cluster.
    #[arg(long, value_name = "DIR", requires = "config")]
    pub(crate) offline: Option<PathBuf>,
    /// Lines of `conclave audit anchors` that the copy is compared with.
    #[arg(long, value_name = "FILE", requires = "offline")]
    pub(crate) anchors: Option<PathBuf>,
    /// The configuration of a node, whose keyring opens the copy.
    #[arg(long, value_name = "FILE", requires = "offline")]
    pub(crate) config: Option<PathBuf>,
    /// A new file for the records in the clear, in the form of `deploy/audit-format.md`.
    #[arg(long, value_name = "FILE", requires = "offline")]
    pub(crate) extract: Option<PathBuf>,
    /// Exit 0 if the only missing records are those that a restore has recorded as lost.
    #[arg(long)]
    pub(crate) allow_known_gaps: bool,
    #[command(flatten)]
    pub(crate) connection: Connection,
}
