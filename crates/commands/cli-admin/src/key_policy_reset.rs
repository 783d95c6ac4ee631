//! `conclave key policy reset`, the only key command that needs an unseal provider.

use cli::commands::block_on;
use cli::commands::key::args::ResetArgs;
use cli::connection::Connection;
use cli::connection::nodes::Nodes;
use cli::output::{Output, stdio};
use key_service::Keyfile;
use proto::cluster::v1 as pb;
use serde_json::json;

use crate::unseal_input::{ShareSets, credentials};

/// Runs the command. `cli` defines its arguments, because it defines the rest of `conclave key`.
pub fn run(args: ResetArgs, connection: &Connection, output: Output) -> anyhow::Result<()> {
    block_on(Box::pin(reset(args, connection, output)))
}

async fn reset(args: ResetArgs, connection: &Connection, output: Output) -> anyhow::Result<()> {
    let nodes = Nodes::of(connection)?;
    let credentials = credentials(&nodes, args.attended, ShareSets::OneSet).await?;
    let keyfile_key = match args.keyfile {
        Some(path) => Keyfile::open(path)?.key()?.expose_secret().to_vec(),
        None => Vec::new(),
    };
    let request = pb::ResetKeyPolicyRequest { key_id: args.key_id, keyfile_key, credentials };
    let reset = nodes.any(|mut node| {
        let request = request.clone();
        async move { node.reset_key_policy(request).await }
    });
    let pb::ResetKeyPolicyResponse { key_id, unseal_provider, previous_policy } = reset.await?;
    let json = json!({ "KeyId": key_id, "UnsealProvider": unseal_provider, "PreviousPolicy": previous_policy });
    output.print(&json, |out| {
        writeln!(out, "{key_id} now has the default policy. Its previous policy was:")?;
        stdio::write_document(out, &previous_policy)
    })
}
