//! Identifies a secret in the list, so that an action cannot reach a later secret with the same name.

use std::fmt;

use crate::response_tree::Doc;

/// A secret's name and the random suffix of its ARN, written as `NAME:SUFFIX`. This is much shorter than the ARN, of
/// which only a few would fit in a URL.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct RowId {
    pub(super) name: String,
    /// Empty if only the name is known.
    pub(super) suffix: String,
}

impl RowId {
    pub(super) fn parse(text: &str) -> Self {
        let (name, suffix) = text.rsplit_once(':').unwrap_or((text, ""));
        Self { name: name.to_owned(), suffix: suffix.to_owned() }
    }

    /// Returns the ID of a search result.
    pub(super) fn of(secret: &Doc) -> Self {
        let suffix = secret["Arn"].text().rsplit('-').next().unwrap_or_default();
        Self { name: secret["Name"].to_string(), suffix: suffix.to_owned() }
    }

    pub(super) fn matches(&self, secret: &Doc) -> bool {
        secret["Name"].text() == self.name && (self.suffix.is_empty() || Self::of(secret) == *self)
    }
}

impl fmt::Display for RowId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.name, self.suffix)
    }
}
