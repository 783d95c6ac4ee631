//! Validation and application of UpdateSecretVersionStage.

use types::{ApiError, StagingLabel};

use crate::command::UpdateSecretVersionStage;
use crate::refusals::{
    cannot_remove_current, label_not_found, no_such_version, no_version_named, remove_from_version_mismatch,
    remove_from_version_required,
};
use crate::secrets::labels::{self, Labels};
use crate::secrets::secret::Secret;

/// Returns the secret's labels after the update.
///
/// An attached label moves only if the caller specifies the version that currently has it, so the second of two
/// concurrent moves fails.
///
/// # Errors
/// ResourceNotFound if the target version does not exist; InvalidParameter for any other invalid move.
pub(crate) fn labels_after_update(secret: &Secret, update: &UpdateSecretVersionStage) -> Result<Labels, ApiError> {
    let label = &update.label;
    let to = update.move_to.as_ref();
    let from = update.remove_from.as_ref();
    if let Some(missing) = to.filter(|id| secret.version(id).is_none()) {
        return Err(no_such_version(missing));
    }
    let holder = secret.version_with_label(label);
    let mut labels = secret.labels.clone();
    match (to, from, holder) {
        (None, None, _) => return Err(no_version_named()),
        (None, Some(from), _) if holder != Some(from) => return Err(label_not_found(label, from)),
        (None, Some(_), _) if *label == StagingLabel::Current => return Err(cannot_remove_current()),
        (None, Some(_), _) => labels::detach(&mut labels, label),
        (Some(_), Some(_), _) if holder != from => return Err(remove_from_version_mismatch(label)),
        (Some(to), None, Some(holder)) if holder != to => return Err(remove_from_version_required(label, holder)),
        (Some(to), ..) if *label == StagingLabel::Current => labels::move_current(&mut labels, to),
        (Some(to), ..) => labels::set_label(&mut labels, label.clone(), to),
    }
    Ok(labels)
}
