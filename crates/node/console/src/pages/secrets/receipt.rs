//! The record of a bulk action, from which the Undo button is built.
//!
//! The console has no server-side state, so a receipt travels in the URL of the redirect. Anyone can craft such a URL.
//! Undoing therefore goes through the confirmation page, unless it only restores secrets.

use api::console::SearchSecretsInput;
use types::ApiError;

use super::list::count_secrets;
use super::row_id::RowId;
use crate::form::{Fields, query};
use crate::request::{Visit, call};

/// Maximum number of secrets in a bulk action, equal to one page.
pub(super) const MAX_SELECTED: usize = 50;
/// Reverse proxies commonly reject headers above 4 KiB.
const MAX_URL_BYTES: usize = 3_000;
/// The size and number of the pages that are searched for the names that a URL omits.
const SEARCH_PAGE_SIZE: i64 = 1_000;
const MAX_SEARCH_PAGES: usize = 20;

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

/// A secret and a value of the tag that the action changes. `None` means that the secret has no such tag. To undo a
/// deletion, the value is the date that the deletion set, which tells it from a later one.
pub(super) type TaggedRow = (RowId, Option<String>);

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Receipt {
    pub(super) action: BulkAction,
    pub(super) tag_key: String,
    /// The secrets that the action changed, with the tag's earlier value.
    pub(super) changed: Vec<TaggedRow>,
}

impl Receipt {
    /// Returns the receipt in the page's URL. Secrets whose omitted names cannot be found are left out.
    pub(super) async fn load(visit: &Visit<'_>) -> Result<Option<Self>, ApiError> {
        let Some(mut receipt) = Self::parse(&visit.query) else { return Ok(None) };
        let accessible_only = visit.searches_accessible_only().then_some(true);
        let mut token: Option<String> = None;
        for _ in 0..MAX_SEARCH_PAGES {
            if receipt.changed.iter().all(|(row, _)| !row.name.is_empty()) {
                break;
            }
            let page = call!(
                visit,
                SearchSecretsInput {
                    name_prefix: visit.query.non_empty("under"),
                    max_results: SEARCH_PAGE_SIZE,
                    next_token: token,
                    accessible_only: accessible_only,
                }
            )?;
            for found in page["Secrets"].list().iter().map(RowId::of) {
                let is_omitted = |(row, _): &&mut TaggedRow| row.name.is_empty() && row.suffix == found.suffix;
                if let Some((row, _)) = receipt.changed.iter_mut().find(is_omitted) {
                    *row = found;
                }
            }
            if !page["NextToken"].is_present() {
                break;
            }
            token = Some(page["NextToken"].to_string());
        }
        receipt.changed.retain(|(row, _)| !row.name.is_empty());
        Ok(Some(receipt).filter(|receipt| !receipt.changed.is_empty()))
    }

    fn parse(fields: &Fields) -> Option<Self> {
        let action = BulkAction::parse(fields.get("did"))?;
        let changed = decode_rows(fields.all("on"), fields.all("was"));
        let is_valid = (1..=MAX_SELECTED).contains(&changed.len());
        is_valid.then(|| Self { action, tag_key: fields.get("tag-key").to_owned(), changed })
    }

    /// Adds the receipt to the list's URL. Names that do not fit are replaced by their common prefix, under which
    /// [`Self::load`] finds them by their suffixes. Returns `None` if the tag's values do not fit either.
    pub(super) fn to_url(&self, list_url: &str) -> Option<String> {
        let omit = |(row, tag): &TaggedRow| (RowId { name: String::new(), suffix: row.suffix.clone() }, tag.clone());
        let short = Self {
            action: self.action,
            tag_key: self.tag_key.clone(),
            changed: self.changed.iter().map(omit).collect(),
        };
        let urls = [
            format!("{list_url}&{}", self.to_query()),
            format!("{list_url}&{}&{}", short.to_query(), query([("under", self.common_prefix())])),
        ];
        urls.into_iter().find(|url| url.len() <= MAX_URL_BYTES)
    }

    fn common_prefix(&self) -> &str {
        let names = self.changed.iter().map(|(row, _)| row.name.as_str());
        let common = names.reduce(|prefix, name| {
            let length = prefix.bytes().zip(name.bytes()).take_while(|(one, other)| one == other).count();
            &prefix[..prefix.floor_char_boundary(length)]
        });
        common.unwrap_or_default()
    }

    fn to_query(&self) -> String {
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
pub(super) fn form_fields(action: BulkAction, tag_key: &str, secrets: &[TaggedRow]) -> Vec<(&'static str, String)> {
    encode(["do", "key", "chosen", "to"], action, tag_key, secrets)
}

/// A tag's value can be empty, so a present value is prefixed with `=`.
fn encode(
    [action_field, key_field, name_field, value_field]: [&'static str; 4],
    action: BulkAction,
    tag_key: &str,
    secrets: &[TaggedRow],
) -> Vec<(&'static str, String)> {
    let mut fields = vec![(action_field, action.name().to_owned())];
    fields.extend(secrets.iter().map(|(row, _)| (name_field, row.to_string())));
    if action.changes_tag() {
        fields.push((key_field, tag_key.to_owned()));
    }
    if action.changes_tag() || secrets.iter().any(|(_, value)| value.is_some()) {
        let encoded = |value: &Option<String>| value.as_ref().map_or_else(String::new, |value| format!("={value}"));
        fields.extend(secrets.iter().map(|(_, value)| (value_field, encoded(value))));
    }
    fields
}

/// Pairs rows with encoded tag values.
pub(super) fn decode_rows<'a>(
    rows: impl Iterator<Item = &'a str>,
    mut values: impl Iterator<Item = &'a str>,
) -> Vec<TaggedRow> {
    let mut next_value = || values.next().and_then(|value| value.strip_prefix('=')).map(str::to_owned);
    rows.map(|row| (RowId::parse(row), next_value())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn url_distinguishes_empty_and_absent_tags() {
        let earlier = [("a:AAAAAA", None), ("b+c:BBBBBB", Some("")), ("d:DDDDDD", Some("=x y"))];
        let changed = earlier.map(|(name, value)| (RowId::parse(name), value.map(str::to_owned))).to_vec();
        let receipt = Receipt { action: BulkAction::Tag, tag_key: "team".to_owned(), changed };
        assert_eq!(Receipt::parse(&Fields::parse(receipt.to_query().as_bytes()).unwrap()), Some(receipt));
    }

    #[test]
    fn full_page_of_long_names_fits_in_a_url() {
        let row =
            |index| (RowId::parse(&format!("prod/{index}{}:AbCdEf", "/x".repeat(250))), Some("payments".to_owned()));
        let changed = (0..MAX_SELECTED).map(row).collect();
        let receipt = Receipt { action: BulkAction::Untag, tag_key: "team".to_owned(), changed };
        assert!(receipt.to_url("/us-east-1/secrets?").unwrap().ends_with("&under=prod%2F"));
    }

    #[test]
    fn invalid_receipt_is_ignored() {
        for text in ["did=delete", "did=purge&on=a", &format!("did=delete{}", "&on=a".repeat(MAX_SELECTED + 1))] {
            assert_eq!(Receipt::parse(&Fields::parse(text.as_bytes()).unwrap()), None);
        }
    }
}
