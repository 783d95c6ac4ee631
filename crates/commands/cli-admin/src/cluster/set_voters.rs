//! `conclave cluster set-voters`.

use std::collections::BTreeSet;

use clap::Args;
use cli::commands::connect;
use cli::connection::Connection;
use cli::output::Output;
use cli::prompt;
use serde_json::json;

use super::node_ref::NodeRef;

/// The number of voters that survives a failure.
const TOLERANT_VOTERS: usize = 3;
const NO_QUORUM_ADVICE: &str = "Changing the voters requires a quorum. Check `conclave cluster status`, and run the \
                                command again to continue. If the voters are permanently lost, take over on a standby: \
                                see `conclave cluster recover --help`";

#[derive(Debug, Args)]
pub struct SetVotersArgs {
    /// ID or host of each member that should vote.
    #[arg(value_name = "NODE", required = true)]
    nodes: Vec<NodeRef>,
    /// Do not ask for confirmation if the number of voters would drop below three.
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    connection: Connection,
}

pub(super) async fn run(args: &SetVotersArgs, output: Output) -> anyhow::Result<()> {
    let client = connect(&args.connection)?;
    // A caller may be allowed to change the voters, but not to read the status.
    let has_hosts = args.nodes.iter().any(|node| matches!(node, NodeRef::Host(_)));
    let health = if has_hosts { Some(client.cluster_health().await.map_err(with_advice)?) } else { None };
    let members = health.as_ref().map(|health| health.status.nodes.as_slice()).unwrap_or_default();
    let target = args.nodes.iter().map(|node| node.among(members)).collect::<anyhow::Result<Vec<_>>>()?;

    let count = BTreeSet::from_iter(&target).len();
    let is_no_reduction = async || client.cluster_health().await.is_ok_and(|health| health.voters.len() <= count);
    if !args.yes && count < TOLERANT_VOTERS && !is_no_reduction().await {
        prompt::confirm("With fewer than three voters, the failure of any one of them stops the cluster.", "reduce")?;
    }
    let voters = client.set_voters(&target).await.map_err(with_advice)?;
    output.print(&json!({ "voters": voters }), |out| writeln!(out, "voters: {voters:?}"))
}

fn with_advice(error: client::Error) -> anyhow::Error {
    let may_lack_quorum = error.is_outcome_unknown() || matches!(error, client::Error::Unavailable(_));
    let error = anyhow::Error::from(error);
    if may_lack_quorum { anyhow::anyhow!("{error:#}\n{NO_QUORUM_ADVICE}") } else { error }
}
