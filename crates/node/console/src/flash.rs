//! Flash messages, which are shown after an action. A URL can select one but cannot supply its own text.

use crate::request::Visit;

pub(crate) const ROLE_ENDED: &str = "The role's session has expired or was revoked. You are back in your own session.";

const FLASH_MESSAGES: &[(&str, &str)] = &[
    ("saved", "Changes saved."),
    ("created", "Created."),
    ("deleted", "Deleted."),
    ("started", "Started. Refresh the page to see the progress."),
    // The user's own credentials
    ("password-changed", "Password changed."),
    ("mfa-verified", "MFA code accepted."),
    ("mfa-added", "MFA device added. You will need a code from it whenever you sign in with your password."),
    ("mfa-removed", "MFA device removed."),
    ("role-ended", ROLE_ENDED),
    // Lists of secrets and keys
    ("scheduled", "Deletion scheduled. You can cancel it during the waiting period."),
    ("restored", "Deletion cancelled."),
    ("copied", "Copied."),
    ("key-kept", "Deletion cancelled. The key is still disabled: enable it to use it again."),
    // A single secret
    ("version", "New version saved. It is now current."),
    ("unchanged", "Someone else has changed the secret, and their version is still current. Nothing was saved."),
    ("rolled-back", "Rolled back."),
    // Setup
    ("stored", "Secret stored."),
    ("rotation-started", "Rotation started."),
    ("test-started", "Connection test started."),
    ("retirement-started", "Retirement requested."),
    ("rotation-off", "Rotation turned off."),
    ("rotator-created", "Rotator created."),
    ("rotator-deleted", "Rotator deleted."),
    // Access
    ("granted", "Access granted."),
    (
        "granted-with-warnings",
        "Access granted, with too many warnings to show. Grant fewer paths at a time to see them.",
    ),
    ("revoked", "Grant revoked."),
    // Operations
    ("leader-changed", "Leadership transferred."),
    ("subscribed", "Subscription saved."),
    ("test-queued", "Test notification queued. Check that it arrives."),
];

impl Visit<'_> {
    /// Returns the flash message that the URL selects.
    pub(crate) fn done(&self) -> Option<&'static str> {
        let selected = FLASH_MESSAGES.iter().find(|(word, _)| *word == self.query.get("done"));
        selected.filter(|_| !self.is_post()).map(|(_, text)| *text)
    }
}
