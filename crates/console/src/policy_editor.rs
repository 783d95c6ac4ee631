//! Editors of policies. A draft is saved only on the document that it began with.
//!
//! The form carries the hash of that document. The check and the write are two operations, so two saves within the same
//! few milliseconds can both pass.

use sha2::{Digest, Sha256};
use types::{ApiError, ErrorCode};

use crate::request::Visit;
use crate::response_tree::Doc;

const CHANGED: &str = "The policy was changed while you were editing it, and nothing was saved. The stored policy is shown \
                       below yours. Save again to replace it.";

/// The content of an editor, as the macro `editor` of `parts.html` shows it.
pub(crate) struct Draft<'a> {
    /// The name that tells the editor from others on its page.
    pub(crate) id: &'a str,
    pub(crate) text: &'a str,
    /// The hash of the document that the text began with.
    pub(crate) base: String,
    /// The stored document, if saving was refused because it has changed.
    pub(crate) conflict: Option<&'a str>,
}

impl Visit<'_> {
    /// The content of an editor: the typed text if its form was sent, else the stored document.
    pub(crate) fn draft<'a>(&'a self, id: &'a str, stored: &'a Doc) -> Draft<'a> {
        if !self.form.has("base") || self.form.get("editor") != id {
            return Draft { id, text: stored.text(), base: hash(stored), conflict: None };
        }
        let is_conflict = self.failure.as_ref().is_some_and(|error| error.code == ErrorCode::PreconditionNotMet);
        let base = if is_conflict { hash(stored) } else { self.form.get("base").to_owned() };
        Draft { id, text: self.form.get("policy"), base, conflict: is_conflict.then(|| stored.text()) }
    }

    /// Refuses the form's draft unless it began with the stored document.
    pub(crate) fn must_be_based_on(&self, stored: &Doc) -> Result<(), ApiError> {
        if hash(stored) == self.form.get("base") {
            Ok(())
        } else {
            Err(ApiError::new(ErrorCode::PreconditionNotMet, CHANGED))
        }
    }
}

fn hash(stored: &Doc) -> String {
    hex::encode(Sha256::digest(stored.text()))
}
