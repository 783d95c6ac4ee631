//! Warns about keys that a write has removed, or that still contain a value that it has replaced.

use client::console::ListSecretFieldsRequest;
use client::{Client, GetSecretValue, SecretValue};
use diff::KeyChanges;
use inject::listing::predict_denial;
use types::format::counted;
use types::shell::quoted;
use zeroize::Zeroizing;

use crate::output::{stdio, warn};

const PREVIOUS: &str = "AWSPREVIOUS";

pub(super) fn warn_about_copies(before: &str, after: &str) {
    for warning in diff::stale_copies(before, after) {
        warn(&stdio::escape(&warning));
    }
}

/// Returns a copy of a new value for [`compare_with_previous`]. A binary value has no keys.
pub(super) fn text_to_check(value: &SecretValue) -> Zeroizing<String> {
    Zeroizing::new(value.expose_str().unwrap_or_default().to_owned())
}

/// Compares the value that has just become current with the previous one. Never fails, because writing needs no
/// permission to read.
pub(super) async fn compare_with_previous(client: &Client, secret_id: &str, current: &str) {
    // A denied read would look like an attempt in the audit trail.
    if !matches!(predict_denial(client, "secretsmanager:GetSecretValue", secret_id).await, Ok(None)) {
        return;
    }
    warn_about_removed_keys(client, secret_id, current).await;
    if diff::may_have_stale_copies(current)
        && let Ok(previous) = client.get_secret_value(GetSecretValue::new(secret_id).version_stage(PREVIOUS)).await
    {
        warn_about_copies(previous.value.expose_str().unwrap_or_default(), current);
    }
}

/// Asks the node for the previous keys, which does not count as a read.
async fn warn_about_removed_keys(client: &Client, secret_id: &str, current: &str) {
    let version_stage = Some(PREVIOUS.to_owned());
    let request = ListSecretFieldsRequest { secret_id: secret_id.to_owned(), version_id: None, version_stage };
    let Ok(previous) = Box::pin(client.console().list_secret_fields(request)).await else { return };
    let removed = KeyChanges::between(&previous.outline.unwrap_or_default(), current).removed;
    if !removed.is_empty() {
        warn(&stdio::escape(&format!(
            "the new value removes {}: {}. `conclave secret rollback {}` undoes it, and `conclave secret set` changes \
             only one key",
            counted(removed.len(), "key"),
            removed.join(", "),
            quoted(secret_id)
        )));
    }
}
