//! `conclave key policy reset`, the only key command that needs an unseal provider.

use std::path::PathBuf;

use clap::{ArgGroup, Args};
use key_service::Keyfile;
use proto::cluster::v1 as pb;
use serde_json::json;

use crate::connection::Connection;
use crate::connection::nodes::Nodes;
use crate::connection::unseal_credentials::{AttendedArgs, ShareSets, credentials};
use crate::output::{Output, stdio};

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("provider").required(true).args(["keyfile", "with_passphrase", "with_shares"])))]
pub struct ResetArgs {
    /// ID or ARN of a key in any account.
    key_id: String,
    /// The cluster's keyfile.
    #[arg(long, value_name = "FILE")]
    keyfile: Option<PathBuf>,
    #[command(flatten)]
    attended: AttendedArgs,
}

pub(crate) async fn reset(args: ResetArgs, connection: &Connection, output: Output) -> anyhow::Result<()> {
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
