//! `conclave secret policy`.

use client::{ChangedSecret, Client, PutResourcePolicy};
use policy::Kind;
use serde_json::{Value, json};

use super::policy_args::{DocumentArgs, PolicyCommand};
use crate::commands::{connect, policy};
use crate::input::read_policy;
use crate::output::{Output, stdio};

/// Runs a command on policies of secrets.
pub(crate) async fn run(command: PolicyCommand, output: Output) -> anyhow::Result<()> {
    match command {
        PolicyCommand::Put { secret_id, block_public_policy, document, connection } => {
            let mut request = PutResourcePolicy::new(secret_id, read(&document)?);
            if block_public_policy {
                request = request.block_public_policy();
            }
            print_changed(&connect(&connection)?.put_resource_policy(request).await?, output)
        }
        PolicyCommand::Get { secret_id, connection } => get(&connect(&connection)?, secret_id, output).await,
        PolicyCommand::Delete { secret_id, connection } => {
            print_changed(&connect(&connection)?.delete_resource_policy(secret_id).await?, output)
        }
        PolicyCommand::Validate { secret_id, document, connection } => {
            validate(&connect(&connection)?, secret_id, read_policy(document.from_file.as_deref())?, output).await
        }
        PolicyCommand::List { secret_id, connection } => {
            let names = connect(&connection)?.list_resource_policies(secret_id).await?;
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
    if passed { Ok(()) } else { anyhow::bail!("the policy has not passed") }
}

fn print_changed(changed: &ChangedSecret, output: Output) -> anyhow::Result<()> {
    let json = json!({ "ARN": changed.arn, "Name": changed.name });
    output.print(&json, |out| writeln!(out, "{}", changed.arn))
}

/// Reads the policy that a secret or a key is to get from where the arguments say, and warns of what is probably not
/// meant.
pub(crate) fn read(document: &DocumentArgs) -> anyhow::Result<String> {
    let text = read_policy(document.from_file.as_deref())?;
    policy::warn_of(&text, Kind::Resource);
    Ok(text)
}
