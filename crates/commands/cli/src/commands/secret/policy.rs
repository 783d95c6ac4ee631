//! `conclave secret policy`: manages the resource policies of secrets.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use client::{ChangedSecret, Client, PutResourcePolicy};
use policy::Kind;
use serde_json::{Value, json};

use crate::commands::connect;
use crate::commands::policy::print_lint_warnings;
use crate::connection::Connection;
use crate::input::read_policy;
use crate::output::{Output, stdio};

#[derive(Debug, Subcommand)]
pub enum PolicyCommand {
    /// Set or replace a secret's resource policy.
    Put {
        /// Secret name or ARN.
        secret_id: String,
        /// Reject a policy that grants public access.
        #[arg(long)]
        block_public_policy: bool,
        #[command(flatten)]
        document: DocumentArgs,
    },
    /// Print a secret's resource policy, if it has one.
    Get {
        /// Secret name or ARN.
        secret_id: String,
    },
    /// Delete a secret's resource policy.
    Delete {
        /// Secret name or ARN.
        secret_id: String,
    },
    /// Validate a resource policy without applying it.
    ///
    /// Exits 1 if there are findings.
    Validate {
        /// Name or ARN of the secret that the policy is for.
        #[arg(long, value_name = "ID")]
        secret_id: Option<String>,
        #[command(flatten)]
        document: DocumentArgs,
    },
    /// List the names of a secret's policies.
    List {
        /// Secret name or ARN.
        secret_id: String,
    },
}

/// Policy input options.
#[derive(Debug, Args)]
pub struct DocumentArgs {
    /// Read the policy (JSON) from a file, or `-` for stdin [default: stdin]. The input can also be AWS CLI output that
    /// contains a policy.
    #[arg(long, value_name = "FILE")]
    pub(crate) from_file: Option<PathBuf>,
}

pub(crate) async fn run(command: PolicyCommand, connection: &Connection, output: Output) -> anyhow::Result<()> {
    match command {
        PolicyCommand::Put { secret_id, block_public_policy, document } => {
            let mut request = PutResourcePolicy::new(secret_id, read(&document)?);
            if block_public_policy {
                request = request.block_public_policy();
            }
            print_changed(&connect(connection)?.put_resource_policy(request).await?, output)
        }
        PolicyCommand::Get { secret_id } => get(&connect(connection)?, secret_id, output).await,
        PolicyCommand::Delete { secret_id } => {
            print_changed(&connect(connection)?.delete_resource_policy(secret_id).await?, output)
        }
        PolicyCommand::Validate { secret_id, document } => {
            validate(&connect(connection)?, secret_id, read_policy(document.from_file.as_deref())?, output).await
        }
        PolicyCommand::List { secret_id } => {
            let names = connect(connection)?.list_resource_policies(secret_id).await?;
            let policies = names.iter().map(|name| json!({ "PolicyName": name })).collect::<Value>();
            output.print(&json!({ "ResourcePolicies": policies }), |out| {
                names.iter().try_for_each(|name| writeln!(out, "{name}"))
            })
        }
    }
}

async fn get(client: &Client, secret_id: String, output: Output) -> anyhow::Result<()> {
    let policy = client.get_resource_policy(secret_id).await?;
    let mut json = json!({ "ARN": policy.arn, "Name": policy.name });
    if let Some(text) = &policy.resource_policy {
        json["ResourcePolicy"] = json!(text);
    }
    output.print(&json, |out| policy.resource_policy.iter().try_for_each(|text| stdio::write_document(out, text)))
}

async fn validate(client: &Client, secret_id: Option<String>, document: String, output: Output) -> anyhow::Result<()> {
    let findings = client.validate_resource_policy(secret_id, document).await?;
    let errors = findings
        .iter()
        .map(|finding| json!({ "CheckName": finding.check_name, "ErrorMessage": finding.error_message }))
        .collect::<Value>();
    let passed = findings.is_empty();
    let json = json!({ "PolicyValidationPassed": passed, "ValidationErrors": errors });
    output.print(&json, |out| {
        findings.iter().try_for_each(|finding| writeln!(out, "{}: {}", finding.check_name, finding.error_message))
    })?;
    if passed { Ok(()) } else { anyhow::bail!("the policy failed validation") }
}

fn print_changed(changed: &ChangedSecret, output: Output) -> anyhow::Result<()> {
    let json = json!({ "ARN": changed.arn, "Name": changed.name });
    output.print(&json, |out| writeln!(out, "{}", changed.arn))
}

/// Reads a resource policy for a secret or key, and prints its lint warnings.
pub(crate) fn read(document: &DocumentArgs) -> anyhow::Result<String> {
    let text = read_policy(document.from_file.as_deref())?;
    print_lint_warnings(&text, Kind::Resource);
    Ok(text)
}
