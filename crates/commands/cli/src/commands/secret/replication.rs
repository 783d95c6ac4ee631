//! `conclave secret replicate`, `remove-regions` and `stop-replication`.

use client::{Client, ReplicateSecretToRegions, ReplicatedSecret, ReplicationStatus};
use serde_json::{Value, json};

use super::delete::{dependents, needed_by};
use crate::output::Output;
use crate::output::format::date;
use crate::prompt;

pub(crate) async fn replicate(
    client: &Client,
    secret_id: String,
    regions: Vec<String>,
    force: bool,
    yes: bool,
    output: Output,
) -> anyhow::Result<()> {
    if force && !yes {
        let question = format!("This permanently deletes any other secret of that name in {}.", regions.join(", "));
        prompt::confirm(&question, "overwrite")?;
    }
    let mut request = ReplicateSecretToRegions::new(secret_id).refuse_failed_replica();
    for region in &regions {
        request = request.region(region);
    }
    if force {
        request = request.force_overwrite();
    }
    let replicated = client.replicate_secret_to_regions(request).await?;
    print(&replicated, output)?;
    ensure_in_sync(replicated.replication_status.iter().filter(|replica| regions.contains(&replica.region)))
}

/// Fails if a replica has failed although the cluster checked it first, as when its name was taken in between.
pub(super) fn ensure_in_sync<'a>(replicas: impl IntoIterator<Item = &'a ReplicationStatus>) -> anyhow::Result<()> {
    match replicas.into_iter().find(|replica| replica.status == "Failed") {
        Some(ReplicationStatus { region, .. }) => {
            anyhow::bail!("the replica in {region} has failed. Remove it with `conclave secret remove-regions`")
        }
        None => Ok(()),
    }
}

pub(crate) async fn remove(
    client: &Client,
    secret_id: String,
    regions: Vec<String>,
    yes: bool,
    output: Output,
) -> anyhow::Result<()> {
    if !yes {
        // A primary's dependents include those of its replicas.
        let needs = needed_by(&secret_id, &dependents(client, &secret_id).await?);
        prompt::confirm(&format!("{needs}Reads of {secret_id} in {} fail from now on.", regions.join(", ")), "remove")?;
    }
    print(&client.remove_regions_from_replication(secret_id, regions).await?, output)
}

/// Promotes a replica to a standalone secret.
pub(crate) async fn stop(client: &Client, secret_id: String, yes: bool, output: Output) -> anyhow::Result<()> {
    if !yes {
        let question = format!("{secret_id} stops following its primary, and only overwriting it can undo that.");
        prompt::confirm(&question, "promote")?;
    }
    let arn = client.stop_replication_to_replica(secret_id).await?;
    output.print(&json!({ "ARN": arn }), |out| writeln!(out, "{arn}"))
}

fn print(replicated: &ReplicatedSecret, output: Output) -> anyhow::Result<()> {
    let statuses = statuses_json(&replicated.replication_status);
    output.print(&json!({ "ARN": replicated.arn, "ReplicationStatus": statuses }), |out| {
        for status in &replicated.replication_status {
            writeln!(out, "{} {}: {}", status.region, status.status, status.status_message)?;
        }
        Ok(())
    })
}

pub(crate) fn statuses_json(statuses: &[ReplicationStatus]) -> Value {
    let status = |status: &ReplicationStatus| {
        let mut json = json!({
            "Region": status.region,
            "KmsKeyId": status.kms_key_id,
            "Status": status.status,
            "StatusMessage": status.status_message,
        });
        if let Some(accessed) = status.last_accessed_date {
            json["LastAccessedDate"] = json!(date(accessed));
        }
        json
    };
    statuses.iter().map(status).collect()
}
