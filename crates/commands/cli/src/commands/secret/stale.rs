//! Warns about keys that still contain a value that a write has replaced.

use client::{Client, GetSecretValue, SecretValue};
use inject::listing::predict_denial;
use zeroize::Zeroizing;

use crate::output::{stdio, warn};

pub(super) fn warn_about_copies(before: &str, after: &str) {
    for warning in diff::stale_copies(before, after) {
        warn(&stdio::escape(&warning));
    }
}

/// Returns a copy of a new value, if it has keys that justify reading the previous one.
pub(super) fn text_to_check(value: &SecretValue) -> Option<Zeroizing<String>> {
    value.expose_str().filter(|text| diff::may_have_stale_copies(text)).map(|text| Zeroizing::new(text.to_owned()))
}

/// Compares the value that has just become current with the previous one. Never fails, because writing needs no
/// permission to read.
pub(super) async fn compare_with_previous(client: &Client, secret_id: &str, current: &str) {
    // A denied read would look like an attempt in the audit trail.
    if !matches!(predict_denial(client, "secretsmanager:GetSecretValue", secret_id).await, Ok(None)) {
        return;
    }
    if let Ok(previous) = client.get_secret_value(GetSecretValue::new(secret_id).version_stage("AWSPREVIOUS")).await {
        warn_about_copies(previous.value.expose_str().unwrap_or_default(), current);
    }
}
