//! `conclave secret delete` and `restore`.

use client::{Client, DeleteSecret, DeletedSecret, ErrorCode, RotationDescription};
use serde_json::{Value, json};
use types::shell::quoted;

use crate::output::format::{date, format_seconds};
use crate::output::{Output, stdio, warn};

pub(super) async fn schedule(
    client: &Client,
    secret_id: String,
    days: Option<i64>,
    output: Output,
) -> anyhow::Result<()> {
    let was_rotated = schedule_of(client, &secret_id).await.is_some_and(|rotation| rotation.enabled);
    let mut request = DeleteSecret::new(secret_id);
    if let Some(days) = days {
        request = request.recovery_window_in_days(days);
    }
    let deleted = client.delete_secret(request).await?;
    warn_about_dependents(&deleted.name, &deleted.dependents);
    let name = &deleted.name;
    if was_rotated {
        warn(&format!("the rotation of {name} is now off, and stays off after a restore. {}", how_to_rotate(name)));
    }
    let date = format_seconds(deleted.deletion_date);
    let sentence = format!(
        "{name}: scheduled for deletion and unreadable from now on; to undo, run `conclave secret restore {name}` \
         before {date}"
    );
    output.print_done(&to_json(&deleted), &sentence, &line(&deleted))
}

pub(super) async fn restore(client: &Client, secret_id: String, output: Output) -> anyhow::Result<()> {
    let restored = client.restore_secret(secret_id).await?;
    let name = &restored.name;
    if schedule_of(client, &restored.arn).await.is_some_and(|rotation| !rotation.enabled) {
        warn(&format!("the rotation of {name} is off, and a restore does not turn it on. {}", how_to_rotate(name)));
    }
    super::print_changed(&restored, "restored", output)
}

/// Returns a secret's rotation if it has a schedule. This only serves a warning, so a failure must not stop the command.
async fn schedule_of(client: &Client, secret_id: &str) -> Option<RotationDescription> {
    client.describe_secret(secret_id).await.ok()?.rotation.filter(|rotation| rotation.rules.is_some())
}

fn how_to_rotate(name: &str) -> String {
    format!("To turn it on again, an administrator runs `conclave secret rotate {}`", quoted(name))
}

/// Deletes a secret permanently.
///
/// As in AWS, that request succeeds even if the secret does not exist, so the secret is looked up first. The exit code
/// and the output for scripts do not depend on the result.
pub(super) async fn force(client: &Client, secret_id: String, output: Output) -> anyhow::Result<()> {
    let existed = match client.describe_secret(secret_id.as_str()).await {
        Ok(_) => Some(true),
        Err(error) if error.code() == Some(ErrorCode::ResourceNotFound) => Some(false),
        // The caller may be allowed only to delete.
        Err(error) if error.code() == Some(ErrorCode::AccessDenied) => None,
        Err(error) => return Err(error.into()),
    };
    let deleted = client.delete_secret(DeleteSecret::new(secret_id).force_without_recovery()).await?;
    warn_about_dependents(&deleted.name, &deleted.dependents);
    let outcome = match existed {
        Some(true) => "permanently deleted",
        Some(false) => "no such secret, so there was nothing to delete",
        None => "permanently deleted, if it existed",
    };
    let sentence = format!("{}: {outcome}", deleted.name);
    if existed == Some(false) && output != Output::Json && !output.is_human_readable() {
        warn(&stdio::escape(&sentence));
    }
    let mut json = to_json(&deleted);
    if let Some(existed) = existed {
        json["Existed"] = json!(existed);
    }
    output.print_done(&json, &sentence, &line(&deleted))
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

pub(super) fn warn_about_dependents(secret: &str, dependents: &[String]) {
    for dependent in dependents {
        warn(&stdio::escape(&format!("{secret} is needed by {dependent}, which will fail without it")));
    }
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
