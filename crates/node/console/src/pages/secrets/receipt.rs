//! The record of a bulk action, from which the Undo button is built.
//!
//! The console has no server-side state, so a receipt travels in the URL of the redirect. Anyone can craft such a URL.
//! Undoing therefore goes through the confirmation page, unless it only restores secrets.

use super::list::count_secrets;
use crate::form::{Fields, query};

/// Maximum number of secrets in a bulk action, equal to one page.
pub(super) const MAX_SELECTED: usize = 50;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum BulkAction {
    Delete,
    Restore,
    Tag,
    Untag,
    /// Gives each secret its own value of a tag, or removes the tag. Undoes the other tag actions.
    RevertTag,
}

impl BulkAction {
    pub(super) fn parse(name: &str) -> Option<Self> {
        let all = [Self::Delete, Self::Restore, Self::Tag, Self::Untag, Self::RevertTag];
        all.into_iter().find(|action| action.name() == name)
    }

    /// Returns the value of the `do` field.
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Delete => "delete",
            Self::Restore => "restore",
            Self::Tag => "tag",
            Self::Untag => "untag",
            Self::RevertTag => "revert-tag",
        }
    }

    pub(super) const fn changes_tag(self) -> bool {
        !matches!(self, Self::Delete | Self::Restore)
    }

    const fn inverse(self) -> Self {
        match self {
            Self::Delete => Self::Restore,
            Self::Restore => Self::Delete,
            Self::Tag | Self::Untag | Self::RevertTag => Self::RevertTag,
        }
    }
}

/// A secret's name and a value of the tag that the action changes. `None` means that the secret has no such tag.
pub(super) type TaggedName = (String, Option<String>);

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Receipt {
    pub(super) action: BulkAction,
    pub(super) tag_key: String,
    /// The secrets that the action changed, with the tag's earlier value.
    pub(super) changed: Vec<TaggedName>,
}

impl Receipt {
    pub(super) fn parse(fields: &Fields) -> Option<Self> {
        let action = BulkAction::parse(fields.get("did"))?;
        let changed = decode_names(fields.all("on"), fields.all("was"));
        let is_valid = (1..=MAX_SELECTED).contains(&changed.len());
        is_valid.then(|| Self { action, tag_key: fields.get("tag-key").to_owned(), changed })
    }

    /// Encodes the receipt as query parameters.
    pub(super) fn to_query(&self) -> String {
        let fields = encode(["did", "tag-key", "on", "was"], self.action, &self.tag_key, &self.changed);
        query(fields.iter().map(|(name, value)| (*name, value.as_str())))
    }

    pub(super) fn message(&self) -> String {
        let secrets = count_secrets(self.changed.len() as u64);
        match self.action {
            BulkAction::Delete => format!("Deletion scheduled for {secrets}. Reads fail from now on."),
            BulkAction::Restore => format!("Restored {secrets}."),
            BulkAction::Tag => format!("Tagged {secrets}."),
            BulkAction::Untag => format!("Removed the tag from {secrets}."),
            BulkAction::RevertTag => format!("Reverted the tag on {secrets}."),
        }
    }

    /// Returns the fields of a form that reverses the action.
    pub(super) fn undo_fields(&self) -> Vec<(&'static str, String)> {
        form_fields(self.action.inverse(), &self.tag_key, &self.changed)
    }
}

/// Returns the fields of a form that submits `action` for `secrets`.
pub(super) fn form_fields(action: BulkAction, tag_key: &str, secrets: &[TaggedName]) -> Vec<(&'static str, String)> {
    encode(["do", "key", "chosen", "to"], action, tag_key, secrets)
}

/// A tag's value can be empty, so a present value is prefixed with `=`.
fn encode(
    [action_field, key_field, name_field, value_field]: [&'static str; 4],
    action: BulkAction,
    tag_key: &str,
    secrets: &[TaggedName],
) -> Vec<(&'static str, String)> {
    let mut fields = vec![(action_field, action.name().to_owned())];
    fields.extend(secrets.iter().map(|(name, _)| (name_field, name.clone())));
    if action.changes_tag() {
        fields.push((key_field, tag_key.to_owned()));
        let encoded = |value: &Option<String>| value.as_ref().map_or_else(String::new, |value| format!("={value}"));
        fields.extend(secrets.iter().map(|(_, value)| (value_field, encoded(value))));
    }
    fields
}

/// Pairs names with encoded tag values.
pub(super) fn decode_names<'a>(
    names: impl Iterator<Item = &'a str>,
    mut values: impl Iterator<Item = &'a str>,
) -> Vec<TaggedName> {
    let mut next_value = || values.next().and_then(|value| value.strip_prefix('=')).map(str::to_owned);
    names.map(|name| (name.to_owned(), next_value())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn url_distinguishes_empty_and_absent_tags() {
        let earlier = [("a", None), ("b+c", Some("")), ("d", Some("=x y"))];
        let changed = earlier.map(|(name, value)| (name.to_owned(), value.map(str::to_owned))).to_vec();
        let receipt = Receipt { action: BulkAction::Tag, tag_key: "team".to_owned(), changed };
        assert_eq!(Receipt::parse(&Fields::parse(receipt.to_query().as_bytes()).unwrap()), Some(receipt));
    }

    #[test]
    fn invalid_receipt_is_ignored() {
        for text in ["did=delete", "did=purge&on=a", &format!("did=delete{}", "&on=a".repeat(MAX_SELECTED + 1))] {
            assert_eq!(Receipt::parse(&Fields::parse(text.as_bytes()).unwrap()), None);
        }
    }
}
