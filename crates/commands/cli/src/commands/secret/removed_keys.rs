//! Names the keys that the replacement of a whole value has removed.

use client::console::ListSecretFieldsRequest;
use client::{Client, SecretValue};
use diff::KeyChanges;
use inject::listing::predict_denial;
use types::format::counted;
use types::shell::quoted;
use zeroize::Zeroizing;

use crate::output::{stdio, warn};

const PREVIOUS: &str = "AWSPREVIOUS";

/// Returns a copy of a new value for [`report`]. A binary value has no keys.
pub(super) fn text_to_check(value: &SecretValue) -> Zeroizing<String> {
    Zeroizing::new(value.expose_str().unwrap_or_default().to_owned())
}

/// Compares the value that has just become current with the previous one. Never fails, because writing needs no
/// permission to read.
pub(super) async fn report(client: &Client, secret_id: &str, current: &str) {
    // A denied read would look like an attempt in the audit trail.
    if !matches!(predict_denial(client, "secretsmanager:GetSecretValue", secret_id).await, Ok(None)) {
        return;
    }
    // Asking for the previous keys does not count as a read.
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
