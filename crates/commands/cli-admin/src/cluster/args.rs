//! The arguments of `conclave cluster`.

use clap::Subcommand;
use cli::connection::Connection;
use types::byte_size::{self, InvalidSize};

use super::certificates::AuthorityCommand;
use super::client_ca::ClientCaCommand;
use super::config::ConfigCommand;
use super::join_tokens::{CreateArgs, JoinTokenCommand};
use super::node_ref::NodeRef;
use super::recover::args::RecoverArgs;
use super::set_voters::SetVotersArgs;
use super::upgrade::UpgradeCommand;

#[derive(Debug, Subcommand)]
pub enum ClusterCommand {
    /// Show the quorum and the status of every node, including unreachable ones.
    Status {
        #[command(flatten)]
        connection: Connection,
    },
    /// Check the cluster's health, and show how to fix each problem.
    ///
    /// Exits 1 if there is a problem. Warnings, and facts that could not be collected, do not change the exit code.
    /// Works without a quorum.
    Health {
        /// Also check the production checklist, and exit 1 until every item passes.
        #[arg(long)]
        production: bool,
        #[command(flatten)]
        connection: Connection,
    },
    /// Force a checkpoint on every node.
    Snapshot {
        #[command(flatten)]
        connection: Connection,
    },
    /// Show each node's state digest and applied index.
    Digest {
        #[command(flatten)]
        connection: Connection,
    },
    /// Create, list and revoke the tokens that let machines join the cluster.
    #[command(subcommand)]
    JoinToken(JoinTokenCommand),
    /// Replace a node, whether it has failed or is still running.
    ///
    /// Prints a token for `conclave join`. Once the new node has caught up, the leader swaps the two nodes in one
    /// membership change. The replacement of a standby is a standby.
    ReplaceNode {
        /// ID or host of the node to replace.
        node: NodeRef,
        #[command(flatten)]
        token: CreateArgs,
    },
    /// Add a node that was created with `operator issue-node`.
    ///
    /// The node becomes a voter once it has caught up, even if it was a standby. The command is idempotent.
    AddNode {
        /// Node ID.
        #[arg(value_parser = clap::value_parser!(u64).range(1..))]
        id: u64,
        /// Peer address of the node; the standard port is 7401.
        #[arg(long, value_name = "HOST:PORT")]
        peer_addr: String,
        /// Client address of the node; the standard port is 7400.
        #[arg(long, value_name = "HOST:PORT")]
        client_addr: String,
        /// Do not ask for confirmation if the client address is unreachable from here.
        #[arg(long)]
        yes: bool,
        #[command(flatten)]
        connection: Connection,
    },
    /// Permanently remove a node from the cluster.
    ///
    /// Its ID cannot be reused. A running node loses its vote at once, and is removed when the other nodes have copied its
    /// audit records. If the command is interrupted, the node may remain as a standby: run it again.
    RemoveNode {
        /// ID or host of the node.
        node: NodeRef,
        /// Do not ask for confirmation.
        #[arg(long)]
        yes: bool,
        #[command(flatten)]
        connection: Connection,
    },
    /// Choose the voters, for example to switch to the standby site.
    ///
    /// All other members become standbys, and no write is lost. If the command is interrupted, run it again to finish, or
    /// name the former voters to go back. Requires a quorum; without one, see `conclave cluster recover`.
    SetVoters(SetVotersArgs),
    /// Transfer leadership to another voter.
    ///
    /// For example, run this before maintenance on the leader's machine.
    TransferLeader {
        /// ID or host of the new leader [default: the most up-to-date voter].
        node: Option<NodeRef>,
        #[command(flatten)]
        connection: Connection,
    },
    /// Recover from a permanent loss of quorum, on a stopped surviving node.
    ///
    /// Without --apply, changes nothing: compares this node with the other members that respond, reports what may be
    /// lost, and prints a code. Leave the other survivors running and unsealed. With --apply, turns this node into a
    /// single-node cluster that other nodes can join.
    Recover(Box<RecoverArgs>),
    /// Let a stopped node start again after a mistaken restore or recovery has fenced it.
    ///
    /// Stop the restored or recovered cluster first. Its writes and revocations do not reach this node.
    Unfence {
        /// Configuration file of the stopped node.
        #[arg(long, value_name = "FILE")]
        config: std::path::PathBuf,
    },
    /// Resume backups, deliveries, rotations and scheduled deletions after a restore or a recovery.
    ///
    /// Also rotates any secret whose password the database rejects, through its master secret if it has one. Exits 1
    /// with the manual steps if a password still does not work or could not be tested.
    Resume {
        /// Do not ask for confirmation if scheduled deletions are due.
        #[arg(long)]
        yes: bool,
        #[command(flatten)]
        connection: Connection,
    },
    /// Track a rolling upgrade and control the downgrade window.
    #[command(subcommand)]
    Upgrade(UpgradeCommand),
    /// List node certificates and their expiry dates.
    ///
    /// Also shows how each one is renewed. Exits 1 if a certificate expires within 14 days and will not be renewed
    /// automatically.
    Certificates {
        #[command(flatten)]
        connection: Connection,
    },
    /// Manage the CAs that sign node and server certificates.
    #[command(subcommand)]
    Authority(AuthorityCommand),
    /// Manage the CAs trusted for client certificates.
    #[command(subcommand)]
    ClientCa(ClientCaCommand),
    /// Manage the settings that all nodes share.
    #[command(subcommand)]
    Config(ConfigCommand),
    /// Move the cluster's time back to the present.
    ///
    /// Run this if `cluster health` reports that the cluster's time is in the future and the nodes' clocks are right.
    /// Future dates become the current time, and recovery windows that began in the future start again in full.
    RepairTime {
        #[command(flatten)]
        connection: Connection,
    },
    /// List resource quotas.
    Quotas {
        #[command(flatten)]
        connection: Connection,
    },
    /// Change a quota.
    ///
    /// Existing resources are kept even if they exceed the new quota. However, writing a new version of a secret
    /// removes any unlabeled versions in excess of the quota.
    SetQuota {
        /// Quota name, as shown by `cluster quotas`.
        name: String,
        /// New value, within the range shown by `cluster quotas`. A size can have a unit, as in 2GiB.
        #[arg(value_parser = quota_value)]
        value: u64,
        #[command(flatten)]
        connection: Connection,
    },
}

/// Parses a count or a size. The node checks the range, so that its error can name the limits.
fn quota_value(text: &str) -> Result<u64, InvalidSize> {
    text.parse().or_else(|_| byte_size::parse(text))
}
