//! Names the protection that `secret copy` leaves with the source.

use client::{Client, SecretDescription};
use inject::listing::predict_denial;

use crate::output::{stdio, warn};

/// The secret that received the copy.
pub(super) enum Target {
    New { has_chosen_key: bool, has_tags: bool },
    Existing { arn: String, key: Option<String> },
}

/// Never fails, because copying needs no permission to read the source's settings.
pub(super) async fn report(client: &Client, arn: &str, name: &str, target: &Target) {
    if matches!(target, Target::Existing { arn: own, .. } if own == arn) {
        return;
    }
    let mut warnings = Vec::new();
    match if_allowed(client, "secretsmanager:GetResourcePolicy", arn, client.get_resource_policy(arn)).await {
        Ok(policy) if policy.resource_policy.is_none() => {}
        Ok(_) => warnings.push(format!(
            "the resource policy of {name} was not copied, so someone whom it denies may be able to read the copy. See \
             `conclave secret policy --help`"
        )),
        Err(reason) => {
            warnings.push(format!("whether {name} has a resource policy is unknown ({reason}). None was copied"));
        }
    }
    match if_allowed(client, "secretsmanager:DescribeSecret", arn, client.describe_secret(arn)).await {
        Ok(source) => warnings.extend(settings(&source, target)),
        Err(reason) => warnings
            .push(format!("whether {name} has its own KMS key or rotation is unknown ({reason}). Neither was copied")),
    }
    for warning in warnings {
        warn(&stdio::escape(&warning));
    }
}

/// Checks the permission first, because a denied request can set off an alarm.
async fn if_allowed<T>(
    client: &Client,
    action: &str,
    arn: &str,
    request: impl Future<Output = Result<T, client::Error>>,
) -> anyhow::Result<T> {
    anyhow::ensure!(predict_denial(client, action, arn).await?.is_none(), "you lack {action}");
    Ok(Box::pin(request).await?)
}

fn settings(source: &SecretDescription, target: &Target) -> Vec<String> {
    let name = &source.name;
    let (has_key, has_tags) = match target {
        Target::New { has_chosen_key, has_tags } => (*has_chosen_key, *has_tags),
        // An existing secret has tags of its own.
        Target::Existing { key, .. } => (*key == source.kms_key_id, true),
    };
    let mut warnings = Vec::new();
    if let Some(key) = source.kms_key_id.as_ref().filter(|_| !has_key) {
        warnings.push(format!("the copy does not use the KMS key of {name}, {key}, so that key does not protect it"));
    }
    if source.rotation.as_ref().is_some_and(|rotation| rotation.enabled) {
        warnings.push(format!("the rotation of {name} was not copied, so its next rotation makes the copy outdated"));
    }
    if !source.replication_status.is_empty() {
        warnings.push(format!("the replicas of {name} were not copied"));
    }
    if !has_tags && source.tags.iter().flatten().any(|(key, _)| key != expiry::TAG) {
        warnings.push(format!("the tags of {name}, on which policies can depend, were not copied. See --metadata"));
    }
    warnings
}
