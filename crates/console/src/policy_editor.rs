//! Conflict detection for policy editors. A draft is saved only if the stored document has not changed since editing
//! began.
//!
//! The form carries the hash of the original document. The check and the write are separate operations, so two saves
//! within a few milliseconds can both succeed.

use sha2::{Digest, Sha256};
use types::{ApiError, ErrorCode};

use crate::request::Visit;
use crate::response_tree::Doc;

const CONFLICT_MESSAGE: &str = "The policy was changed while you were editing it, and nothing was saved. The stored policy is shown \
                       below yours. Save again to replace it.";

/// The state of an editor, rendered by the `editor` template macro.
pub(crate) struct Draft<'a> {
    /// Distinguishes this editor from others on the same page.
    pub(crate) id: &'a str,
    pub(crate) text: &'a str,
    /// The hash of the document that editing started from.
    pub(crate) base: String,
    /// The stored document, if the save was rejected because it had changed.
    pub(crate) conflict: Option<&'a str>,
}

impl Visit<'_> {
    /// Returns the state of editor `id`: the submitted text if its form was posted, otherwise the stored document.
    pub(crate) fn draft<'a>(&'a self, id: &'a str, stored: &'a Doc) -> Draft<'a> {
        if !self.form.has("base") || self.form.get("editor") != id {
            return Draft { id, text: stored.text(), base: hash(stored), conflict: None };
        }
        let is_conflict = self.failure.as_ref().is_some_and(|error| error.code == ErrorCode::PreconditionNotMet);
        let base = if is_conflict { hash(stored) } else { self.form.get("base").to_owned() };
        Draft { id, text: self.form.get("policy"), base, conflict: is_conflict.then(|| stored.text()) }
    }

    /// Fails unless the submitted draft is based on the `stored` document.
    pub(crate) fn ensure_based_on(&self, stored: &Doc) -> Result<(), ApiError> {
        if hash(stored) == self.form.get("base") {
            Ok(())
        } else {
            Err(ApiError::new(ErrorCode::PreconditionNotMet, CONFLICT_MESSAGE))
        }
    }
}

fn hash(stored: &Doc) -> String {
    hex::encode(Sha256::digest(stored.text()))
}
