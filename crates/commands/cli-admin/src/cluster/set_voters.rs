//! `conclave cluster set-voters`.

use clap::Args;
use cli::commands::connect;
use cli::connection::Connection;
use cli::output::{Output, warn};
use cli::prompt;
use serde_json::json;

use super::node_ref::NodeRef;

const NO_QUORUM_ADVICE: &str = "Changing the voters requires a quorum. Check `conclave cluster status`, and run the \
                                command again to continue. If the voters are permanently lost, take over on a standby: \
                                see `conclave cluster recover --help`";

#[derive(Debug, Args)]
pub struct SetVotersArgs {
    /// ID or host of each member that should vote.
    #[arg(value_name = "NODE", required = true)]
    nodes: Vec<NodeRef>,
    /// Skip the confirmation prompt. The prompt appears on a terminal if the number of voters would drop.
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    connection: Connection,
}

pub(super) async fn run(args: &SetVotersArgs, output: Output) -> anyhow::Result<()> {
    let client = connect(&args.connection)?;
    let may_prompt = !args.yes && prompt::is_interactive();
    // A caller may be allowed to change the voters, but not to read the status.
    let needs_status = may_prompt || args.nodes.iter().any(|node| matches!(node, NodeRef::Host(_)));
    let health = if needs_status { Some(client.cluster_health().await.map_err(with_advice)?) } else { None };
    let members = health.as_ref().map(|health| health.status.nodes.as_slice()).unwrap_or_default();
    let target = args.nodes.iter().map(|node| node.among(members)).collect::<anyhow::Result<Vec<_>>>()?;

    let current = health.as_ref().map_or(0, |health| health.voters.len());
    if may_prompt && target.len() < current {
        let question = format!(
            "This reduces the number of voters from {current} to {}, of which {} may fail without an outage.",
            target.len(),
            target.len().saturating_sub(1) / 2
        );
        prompt::confirm(&question, "reduce")?;
    }
    let voters = client.set_voters(&target).await.map_err(with_advice)?;
    if voters.len() < 3 {
        warn("with fewer than three voters, the failure of any one of them stops the cluster");
    }
    output.print(&json!({ "voters": voters }), |out| writeln!(out, "voters: {voters:?}"))
}

fn with_advice(error: client::Error) -> anyhow::Error {
    let may_lack_quorum = error.is_outcome_unknown() || matches!(error, client::Error::Unavailable(_));
    let error = anyhow::Error::from(error);
    if may_lack_quorum { anyhow::anyhow!("{error:#}\n{NO_QUORUM_ADVICE}") } else { error }
}
