//! Warns about the secrets that need a key which a command has left unusable.

use client::keys::Keys;
use types::format::counted;
use types::shell::quoted;

use crate::output::warn;

/// The state in which a command has left a key.
pub(super) enum Unusable<'a> {
    Disabled,
    /// Holds the deletion date.
    PendingDeletion(&'a str),
}

/// Never fails, because the command has already succeeded.
pub(super) async fn warn_about_secrets(keys: &Keys, key_id: &str, state: Unusable<'_>) {
    let secrets = match keys.count_dependent_secrets(key_id).await {
        Ok(0) => return,
        Ok(count) => counted(count, "secret"),
        Err(error) => {
            warn(&format!("cannot count the secrets that use this key: {error}"));
            "any secrets".to_owned()
        }
    };
    let key_id = quoted(key_id);
    warn(&match state {
        Unusable::Disabled => {
            format!("{secrets} under this key cannot be used until you run `conclave key enable {key_id}`")
        }
        Unusable::PendingDeletion(date) => format!(
            "{secrets} under this key cannot be used, and will be lost permanently on {date}. To undo this, run \
             `conclave key cancel-deletion {key_id}`, and enable the key"
        ),
    });
}
