//! `conclave secret delete`.

use client::{Client, DeleteSecret, DeletedSecret, ErrorCode};
use serde_json::{Value, json};
use types::report::Usage;

use crate::output::format::{date, format_seconds};
use crate::output::{Output, stdio, warn};
use crate::prompt;

pub(super) async fn schedule(
    client: &Client,
    secret_id: String,
    days: Option<i64>,
    yes: bool,
    output: Output,
) -> anyhow::Result<()> {
    let confirmed = if yes { Vec::new() } else { dependents(client, &secret_id).await? };
    if !confirmed.is_empty() {
        prompt::confirm(&format!("{}This deletes {secret_id}.", needed_by(&secret_id, &confirmed)), "delete")?;
    }
    let mut request = DeleteSecret::new(secret_id);
    if let Some(days) = days {
        request = request.recovery_window_in_days(days);
    }
    let deleted = client.delete_secret(request).await?;
    warn_about_dependents(&deleted, &confirmed);
    let name = &deleted.name;
    let date = format_seconds(deleted.deletion_date);
    let sentence = format!(
        "{name}: scheduled for deletion and unreadable from now on; to undo, run `conclave secret restore {name}` \
         before {date}"
    );
    output.print_done(&to_json(&deleted), &sentence, &line(&deleted))
}

/// Deletes a secret permanently.
///
/// As in AWS, that request succeeds even if the secret does not exist, so the secret is looked up first.
pub(super) async fn force(client: &Client, secret_id: String, yes: bool, output: Output) -> anyhow::Result<()> {
    let (existed, dependents) = match client.describe_secret(secret_id.as_str()).await {
        Ok(secret) => (Some(true), secret.dependents),
        Err(error) if error.code() == Some(ErrorCode::ResourceNotFound) => {
            if secret_id.ends_with('/') {
                let problem = format!("no secret is named {secret_id}. To empty a folder, delete each of its secrets");
                return Err(Usage(problem).into());
            }
            (Some(false), Vec::new())
        }
        // The caller may be allowed only to delete.
        Err(error) if error.code() == Some(ErrorCode::AccessDenied) => (None, Vec::new()),
        Err(error) => return Err(error.into()),
    };
    if !yes {
        let needs = needed_by(&secret_id, &dependents);
        prompt::confirm(&format!("{needs}This permanently deletes {secret_id} and cannot be undone."), "delete")?;
    }
    let deleted = client.delete_secret(DeleteSecret::new(secret_id).force_without_recovery()).await?;
    warn_about_dependents(&deleted, if yes { &[] } else { &dependents });
    let outcome = match existed {
        Some(true) => "permanently deleted",
        Some(false) => "no such secret, so there was nothing to delete",
        None => "permanently deleted, if it existed",
    };
    let sentence = format!("{}: {outcome}", deleted.name);
    let mut json = to_json(&deleted);
    if let Some(existed) = existed {
        json["Existed"] = json!(existed);
    }
    let line = if existed == Some(false) { sentence.clone() } else { line(&deleted) };
    output.print_done(&json, &sentence, &line)
}

/// Returns what depends on a secret, or nothing if the secret does not exist or the caller may not describe it.
pub(super) async fn dependents(client: &Client, secret_id: &str) -> anyhow::Result<Vec<String>> {
    match client.describe_secret(secret_id).await {
        Ok(secret) => Ok(secret.dependents),
        Err(error) if matches!(error.code(), Some(ErrorCode::ResourceNotFound | ErrorCode::AccessDenied)) => {
            Ok(Vec::new())
        }
        Err(error) => Err(error.into()),
    }
}

/// Returns a line for each dependent, to precede a question.
pub(super) fn needed_by(secret: &str, dependents: &[String]) -> String {
    dependents.iter().map(|dependent| describe_dependent(secret, dependent) + ".\n").collect()
}

/// Names the dependents that no question has named.
fn warn_about_dependents(deleted: &DeletedSecret, confirmed: &[String]) {
    for dependent in deleted.dependents.iter().filter(|dependent| !confirmed.contains(dependent)) {
        warn(&describe_dependent(&deleted.name, dependent));
    }
}

fn describe_dependent(secret: &str, dependent: &str) -> String {
    stdio::escape(&format!("{secret} is needed by {dependent}, which will fail without it"))
}

fn to_json(deleted: &DeletedSecret) -> Value {
    let mut json = json!({ "ARN": deleted.arn, "Name": deleted.name, "DeletionDate": date(deleted.deletion_date) });
    if !deleted.dependents.is_empty() {
        json["Dependents"] = json!(deleted.dependents);
    }
    json
}

fn line(deleted: &DeletedSecret) -> String {
    format!("{}: deletion date {}", deleted.name, format_seconds(deleted.deletion_date))
}
