//! The arguments of `conclave cluster`.

use clap::Subcommand;

use super::certificates::{AuthorityCommand, ClientCaCommand};
use super::upgrade::UpgradeCommand;
use crate::connection::Connection;

#[derive(Debug, Subcommand)]
pub(crate) enum ClusterCommand {
    /// Shows every member, also those that cannot be reached.
    Status {
        #[command(flatten)]
        connection: Connection,
    },
    /// Forces a checkpoint on every node.
    Snapshot {
        #[command(flatten)]
        connection: Connection,
    },
    /// Shows each node's state digest and applied index.
    Digest {
        #[command(flatten)]
        connection: Connection,
    },
    /// Adds a node and makes it a voter once it has caught up. Doing it again is harmless.
    AddNode {
        /// The node's id.
        #[arg(value_parser = clap::value_parser!(u64).range(1..))]
        id: u64,
        /// Port for the other nodes, 7401 unless you chose another.
        #[arg(long, value_name = "HOST:PORT")]
        peer_addr: String,
        /// Port for clients, 7400 unless you chose another.
        #[arg(long, value_name = "HOST:PORT")]
        client_addr: String,
        #[command(flatten)]
        connection: Connection,
    },
    /// Takes a node out of the cluster for good: its id is not given again. Doing it again is harmless.
    RemoveNode {
        /// The node's id.
        #[arg(value_parser = clap::value_parser!(u64).range(1..))]
        id: u64,
        /// Asks nothing; at a terminal the command wants a confirmation when it leaves one node alone, and for an id
        /// that is no member's.
        #[arg(long)]
        yes: bool,
        #[command(flatten)]
        connection: Connection,
    },
    /// Hands leadership to another voter, before maintenance of the leader's machine for example.
    TransferLeader {
        /// The next leader [default: the voter that is least behind].
        #[arg(value_parser = clap::value_parser!(u64).range(1..))]
        id: Option<u64>,
        #[command(flatten)]
        connection: Connection,
    },
    /// Has a cluster that was restored from a backup rotate secrets and remove what is due again. Secrets whose values
    /// are not taken at their databases any more are named and rotated anew.
    Resume {
        /// Asks nothing; at a terminal the command lists the deletions that are due, and wants a confirmation.
        #[arg(long)]
        yes: bool,
        #[command(flatten)]
        connection: Connection,
    },
    /// Shows how far an upgrade of the nodes is, and decides how long there is a way back.
    #[command(subcommand)]
    Upgrade(UpgradeCommand),
    /// Shows the certificates of all nodes, their ends, and who renews them. Ends with status 1 when one ends within 14
    /// days and nothing will renew it.
    Certificates {
        #[command(flatten)]
        connection: Connection,
    },
    /// Changes the authorities that sign the certificates of the nodes.
    #[command(subcommand)]
    Authority(AuthorityCommand),
    /// Changes the authorities whose clients the nodes take.
    #[command(subcommand)]
    ClientCa(ClientCaCommand),
    /// Shows the quotas: how many there may be of something.
    Quotas {
        #[command(flatten)]
        connection: Connection,
    },
    /// Gives a quota another value. What is there stays, also if it is more, but the next new version of a secret drops
    /// the versions above the quota that have no label.
    SetQuota {
        /// Name of the quota, as `cluster quotas` shows it.
        name: String,
        /// New value, within the bounds that `cluster quotas` shows.
        value: u64,
        #[command(flatten)]
        connection: Connection,
    },
}
