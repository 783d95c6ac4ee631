//! Decides which secrets count as expiring, for metrics and searches.

use expiry::{Expiry, WARNING_PERIOD};
use state::Secret;
use types::Timestamp;

/// Returns whether a secret's expiry date needs attention, or `None` if it has none or is scheduled for deletion.
pub(crate) fn is_expiring(secret: &Secret, now: Timestamp) -> Option<bool> {
    let tags = secret.tags.as_ref().filter(|_| !secret.is_scheduled_for_deletion())?;
    let expiry = Expiry::from_tags(tags.iter().map(|tag| (&*tag.key, &*tag.value)))?;
    Some(expiry.is_due_by(now.plus(WARNING_PERIOD)))
}
