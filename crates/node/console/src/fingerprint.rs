//! Ties a form to facts that are not part of its page's subject, such as the rows of a confirmation.

use sha2::{Digest, Sha256};

use crate::request::Visit;

/// The name of the hidden field.
pub(crate) const FIELD: &str = "seen";

/// Returns a digest of `facts`, which must not include a secret value.
pub(crate) fn fingerprint(facts: impl IntoIterator<Item = impl AsRef<[u8]>>) -> String {
    let mut hash = Sha256::new();
    for fact in facts {
        hash.update(Sha256::digest(fact));
    }
    hex::encode(&hash.finalize()[..16])
}

impl Visit<'_> {
    /// Returns whether the user has confirmed a page that showed the facts with this fingerprint.
    pub(crate) fn has_confirmed(&self, fingerprint: &str) -> bool {
        self.is_confirmed() && self.form.get(FIELD) == fingerprint
    }
}
