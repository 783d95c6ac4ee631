//! Validation and application of UpdateSecretVersionStage.

use types::{ApiError, StagingLabel};

use crate::command::UpdateSecretVersionStage;
use crate::refusals::{
    current_must_move, holder_not_named, label_not_there, no_such_version, no_version_named, other_holder,
};
use crate::secrets::labels::{self, Labels};
use crate::secrets::secret::Secret;

/// Returns the secret's labels after the update.
///
/// An attached label moves only if the caller names the version that has it, so the second of two concurrent moves
/// fails.
///
/// # Errors
/// ResourceNotFound if the target version does not exist; InvalidParameter for any other invalid move.
pub(crate) fn updated(secret: &Secret, update: &UpdateSecretVersionStage) -> Result<Labels, ApiError> {
    let label = &update.label;
    let (to, from) = (update.move_to.as_ref(), update.remove_from.as_ref());
    if let Some(missing) = to.filter(|id| secret.version(id).is_none()) {
        return Err(no_such_version(missing));
    }
    let holder = secret.holder(label);
    let mut labels = secret.labels.clone();
    match (to, from, holder) {
        (None, None, _) => return Err(no_version_named()),
        (None, Some(from), _) if holder != Some(from) => return Err(label_not_there(label, from)),
        (None, Some(_), _) if *label == StagingLabel::Current => return Err(current_must_move()),
        (None, Some(_), _) => labels::detach(&mut labels, label),
        (Some(_), Some(_), _) if holder != from => return Err(other_holder(label)),
        (Some(to), None, Some(holder)) if holder != to => return Err(holder_not_named(label, holder)),
        (Some(to), ..) if *label == StagingLabel::Current => labels::move_current(&mut labels, to),
        (Some(to), ..) => labels::place(&mut labels, label.clone(), to),
    }
    Ok(labels)
}
