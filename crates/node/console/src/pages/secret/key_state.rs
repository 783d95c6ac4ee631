//! Explains that a value cannot be read or stored because of the state of its KMS key. AWS's message does not say so.

use types::{ApiError, ErrorCode, Reason};

use super::value::selected_version;
use crate::request::Visit;
use crate::response_tree::Doc;

pub(super) fn is_cause_of(error: &ApiError) -> bool {
    matches!(error.code, ErrorCode::DecryptionFailure | ErrorCode::EncryptionFailure)
        && matches!(error.reason(), Some(Reason::KeyDisabled | Reason::KeyPendingDeletion))
}

/// Rewords an error that [`is_cause_of`] accepts. Also returns the key, if the user may describe the `secret`.
pub(super) fn explain(visit: &Visit<'_>, secret: &Doc, error: &ApiError) -> (ApiError, Option<String>) {
    let (failed, key) = if error.code == ErrorCode::DecryptionFailure {
        let key = visit.permissions.key_of_version(secret["ARN"].text(), selected_version(visit).as_deref());
        ("decrypted", key.map(|key| key.to_string()))
    } else {
        // A form that changes the key fails because of the new one.
        let key = Some(secret["KmsKeyId"].to_string()).filter(|key| !key.is_empty() && visit.action() != "change-key");
        ("encrypted", key)
    };
    let (state, remedy) = match error.reason() {
        Some(Reason::KeyDisabled) => ("disabled", "Enable the key"),
        _ => ("pending deletion", "Cancel the deletion and enable the key"),
    };
    let name = key.as_ref().map(|key| format!(" {key}")).unwrap_or_default();
    let message = format!(
        "The value cannot be {failed}, because the KMS key{name} is {state}. {remedy}, or ask its administrator."
    );
    (ApiError::new(error.code, message), key)
}
