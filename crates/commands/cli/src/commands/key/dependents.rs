//! The secrets that need a key which a command makes unusable.

use client::keys::Keys;
use types::ErrorCode;
use types::format::counted;
use types::shell::quoted;

use crate::output::warn;
use crate::prompt;

/// Asks unless the key is known to encrypt no secret.
pub(super) async fn confirm_deletion(keys: &Keys, key_id: &str) -> anyhow::Result<()> {
    let secrets = match keys.count_dependent_secrets(key_id).await {
        Ok(0) => return Ok(()),
        Ok(count) => counted(count, "secret"),
        // Deleting a key does not require permission to describe it.
        Err(error) if error.code() == Some(ErrorCode::AccessDenied) => {
            "Counting the key's secrets requires kms:DescribeKey. Any secrets".to_owned()
        }
        Err(error) => return Err(error.into()),
    };
    let question =
        format!("{secrets} under this key will be unreadable at once, and lost permanently after the waiting period.");
    prompt::confirm(&question, "delete")
}

/// Never fails, because the command has already succeeded.
pub(super) async fn warn_while_disabled(keys: &Keys, key_id: &str) {
    let secrets = match keys.count_dependent_secrets(key_id).await {
        Ok(0) => return,
        Ok(count) => counted(count, "secret"),
        Err(_) => "any secrets".to_owned(),
    };
    warn(&format!("{secrets} under this key cannot be used until you run `conclave key enable {}`", quoted(key_id)));
}
