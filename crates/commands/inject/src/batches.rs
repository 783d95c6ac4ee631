//! Reads many secrets with few requests.
//!
//! Batches are only a shortcut. They have permissions of their own, and a slow link may not carry them in time. What
//! they do not deliver is therefore left out, and the caller requests it singly, which also yields the exact error.

use std::collections::HashMap;

use client::{BatchGetSecretValue, Client, ErrorCode, Secret, SecretDescription};
use futures_util::{StreamExt, stream};
use types::limits::BATCH_SECRETS;
use types::reason::MissingAllow;

use crate::MAX_IN_FLIGHT;
use crate::listing::{ANY_SECRET, predict_denial};

/// The most names that `DescribeSecrets` accepts.
const DESCRIBED_NAMES: usize = 500;
/// Each response can have 3 MiB.
const DESCRIPTION_BATCHES_IN_FLIGHT: usize = 8;
/// Each response can have 1.25 MiB.
const VALUE_BATCHES_IN_FLIGHT: usize = 32;

/// Returns the metadata of secrets by name, with `None` for a secret that does not exist. Any name may be left out.
pub async fn descriptions(client: &Client, names: &[&str]) -> HashMap<String, Option<SecretDescription>> {
    let mut descriptions = HashMap::new();
    if !is_worthwhile(names) || !may_describe_in_batches(client).await {
        return descriptions;
    }
    let requests: Vec<_> = names.chunks(DESCRIBED_NAMES).map(|names| client.describe_secrets(owned(names))).collect();
    let mut responses = stream::iter(requests).buffer_unordered(DESCRIPTION_BATCHES_IN_FLIGHT);
    while let Some(Ok(batch)) = responses.next().await {
        descriptions.extend(batch.secrets.into_iter().map(|secret| (secret.name.clone(), Some(secret))));
        descriptions.extend(batch.missing_names.into_iter().map(|name| (name, None)));
    }
    descriptions
}

/// Returns the current values of secrets by name. Any name may be left out. Each value is audited as a read.
pub async fn current_values(client: &Client, names: &[&str]) -> HashMap<String, Secret> {
    let mut values = HashMap::new();
    let action = "secretsmanager:BatchGetSecretValue";
    if !is_worthwhile(names) || !matches!(predict_denial(client, action, ANY_SECRET).await, Ok(None)) {
        return values;
    }
    let mut requests: Vec<_> =
        names.chunks(BATCH_SECRETS).map(|names| BatchGetSecretValue::new(owned(names))).collect();
    // The first batch goes alone, because the prediction can be wrong, and every denial counts towards an alarm.
    let rest = requests.split_off(1);
    for requests in [requests, rest] {
        let reads = stream::iter(requests).map(|request| client.batch_get_secret_value(request));
        let mut responses = reads.buffered(VALUE_BATCHES_IN_FLIGHT);
        while let Some(response) = responses.next().await {
            let Ok(batch) = response else { return values };
            values.extend(batch.secrets.into_iter().map(|secret| (secret.name.clone(), secret)));
            // The caller may be about to fail on this secret, and would then have read the others in vain.
            if batch.errors.iter().any(|error| error.code != Some(ErrorCode::ResourceNotFound)) {
                return values;
            }
        }
    }
    values
}

/// Returns whether single requests would take more than one round trip.
const fn is_worthwhile(names: &[&str]) -> bool {
    names.len() > MAX_IN_FLIGHT
}

/// Only an explicit Deny of `ListSecrets` rejects `DescribeSecrets`.
async fn may_describe_in_batches(client: &Client) -> bool {
    let prediction = predict_denial(client, "secretsmanager:ListSecrets", ANY_SECRET).await;
    prediction.is_ok_and(|denial| denial.is_none_or(|message| MissingAllow::from_message(&message).is_some()))
}

fn owned(names: &[&str]) -> Vec<String> {
    names.iter().copied().map(str::to_owned).collect()
}
