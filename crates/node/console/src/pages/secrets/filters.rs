//! The filters of the secrets list. The URL holds the entire search state, and every link keeps the other filters.

use api::console::SearchSecretsInput;
use types::shell::quoted;
use types::{ApiError, SecretStatus};

use crate::form::{Fields, query};
use crate::request::{form_error, input};

/// Each filter's query parameter and chip label.
const FILTERS: [(&str, &str); 6] = [
    ("prefix", "Folder"),
    ("q", "Text"),
    ("tag", "Tag"),
    ("key", "Key"),
    ("state", "Status"),
    ("unread", "Not read for"),
];
/// The `state` filter for everything that has gone wrong. Only `failed` includes connection tests.
pub(crate) const ANY_FAILURE: &str = "failed,failing,half-applied";
/// The values of the `state` filter, with their labels.
pub(super) const STATES: [(&str, &str); 10] = [
    ("rotating", "Rotation enabled"),
    ("not-rotating", "Rotation disabled"),
    (ANY_FAILURE, "Rotation or test failed"),
    ("failing", "Failing"),
    ("half-applied", "Half-applied"),
    ("overdue", "Rotation overdue"),
    ("never-rotated", "Never rotated"),
    ("retiring", "Retiring"),
    ("expiring", "Expiring"),
    ("deleted", "Pending deletion"),
];
/// The limits of `SearchSecrets`, checked here for a clearer message.
const MAX_WORDS: usize = 8;
const MAX_TAGS: usize = 10;

/// A labelled link to the list with different filters.
pub(super) struct Link {
    pub(super) label: String,
    pub(super) url: String,
}

pub(super) struct Filters {
    /// The filters and the sort order. Only `tag` can be repeated.
    parameters: Vec<(&'static str, String)>,
    /// The `after` or `before` parameter that selects a page.
    cursor: Option<(&'static str, String)>,
}

impl Filters {
    pub(super) fn parse(fields: &Fields) -> Self {
        let mut parameters = Vec::new();
        for name in FILTERS.map(|(name, _)| name).into_iter().chain(["sort"]) {
            // One tag beyond the limit is kept, so that the search reports the excess.
            let max = if name == "tag" { MAX_TAGS + 1 } else { 1 };
            // Spaces are significant in tags.
            let values = fields.all(name).map(|value| if name == "tag" { value } else { value.trim() });
            for value in values.filter(|value| !value.is_empty()).take(max) {
                let parameter = (name, value.to_owned());
                if !parameters.contains(&parameter) {
                    parameters.push(parameter);
                }
            }
        }
        let cursor = ["after", "before"].into_iter().find_map(|name| Some((name, fields.non_empty(name)?)));
        Self { parameters, cursor }
    }

    pub(super) fn search(&self) -> Result<SearchSecretsInput, ApiError> {
        let value = |name| Some(self.get(name).to_owned()).filter(|value| !value.is_empty());
        let token = |name| self.cursor.clone().filter(|(known, _)| *known == name).map(|(_, token)| token);
        let tags: Vec<String> = self.tags().map(str::to_owned).collect();
        if tags.len() > MAX_TAGS {
            return Err(form_error(format!("You can filter by at most {MAX_TAGS} tags. Remove one.")));
        }
        if self.get("q").split_whitespace().count() > MAX_WORDS {
            return Err(form_error(format!("You can search for at most {MAX_WORDS} words.")));
        }
        let days = value("unread").map(|days| days.parse::<i64>()).transpose();
        let days = days.map_err(|_| form_error("The “Last read” filter must be a number of days."))?;
        Ok(input!(SearchSecretsInput {
            words: value("q"),
            name_prefix: value("prefix"),
            tag_filters: tags,
            kms_key_id: value("key"),
            state: value("state"),
            unread_days: days,
            sort_by: value("sort"),
            next_token: token("after"),
            previous_token: token("before"),
        }))
    }

    /// Returns a parameter's value, or an empty string if it is not set.
    pub(super) fn get(&self, name: &str) -> &str {
        self.pairs().find(|(known, _)| *known == name).map_or("", |(_, value)| value)
    }

    /// Returns the current folder, which is empty at the top level.
    pub(super) fn folder(&self) -> &str {
        self.get("prefix").trim_end_matches(|character| character != '/')
    }

    /// Returns whether the list shows a folder's direct children. A search or a sort order covers all its descendants.
    pub(super) fn is_browsing(&self) -> bool {
        self.pairs().all(|pair| pair == ("prefix", self.folder()))
    }

    pub(super) fn tags(&self) -> impl Iterator<Item = &str> {
        self.pairs().filter(|(name, _)| *name == "tag").map(|(_, value)| value)
    }

    /// Returns the filters that have no control in the search form, which must submit them as hidden fields.
    pub(super) fn hidden(&self) -> Vec<(&str, &str)> {
        self.pairs().filter(|(name, _)| ["prefix", "tag", "key"].contains(name)).collect()
    }

    /// Returns the query string of the current page.
    pub(super) fn url(&self) -> String {
        url(self.pairs().chain(self.cursor.iter().map(|(name, token)| (*name, token.as_str()))))
    }

    /// Returns the query string with `name` set to `value`, or removed if `value` is empty. A tag is added to the other
    /// tags. The current cursor is dropped.
    pub(super) fn with(&self, name: &str, value: &str) -> String {
        let is_replaced = |(known, old): &(&str, &str)| *known == name && (name != "tag" || *old == value);
        let added = (!value.is_empty()).then_some((name, value));
        url(self.pairs().filter(|pair| !is_replaced(pair)).chain(added))
    }

    /// Returns a chip for each active filter. Its link removes that filter only.
    pub(super) fn chips(&self) -> Vec<Link> {
        let chip = |(name, value): (&str, &str)| {
            let (_, label) = FILTERS.iter().find(|(known, _)| *known == name)?;
            let label = match (name, STATES.iter().find(|(state, _)| *state == value)) {
                ("state", Some((_, state))) => format!("{label}: {state}"),
                ("unread", _) => format!("{label} {value} days"),
                _ => format!("{label}: {value}"),
            };
            Some(Link { label, url: url(self.pairs().filter(|pair| *pair != (name, value))) })
        };
        self.pairs().filter_map(chip).collect()
    }

    /// Returns a link to each folder on the path to the current one.
    pub(super) fn breadcrumbs(&self) -> Vec<Link> {
        /// Each link repeats the path, so an unlimited depth would make the page quadratic in the URL's length.
        const MAX_DEPTH: usize = 32;
        let mut path = String::new();
        let mut links = Vec::new();
        for segment in self.get("prefix").split_inclusive('/').take(MAX_DEPTH) {
            path.push_str(segment);
            let label = segment.strip_suffix('/').filter(|name| !name.is_empty()).unwrap_or(segment);
            links.push(Link { label: label.to_owned(), url: self.with("prefix", &path) });
        }
        links
    }

    /// Returns the closest equivalent on the command line.
    pub(super) fn command(&self) -> String {
        let option = |pair| match pair {
            ("prefix", prefix) => Some(format!(" --name {}", quoted(prefix))),
            ("q", words) => Some(format!(" --search {}", quoted(words))),
            ("tag", tag) => Some(format!(" --tag {}", quoted(tag))),
            ("state", "expiring") => Some(" --expiring 30d".to_owned()),
            ("state", "deleted") => Some(" --include-planned-deletion".to_owned()),
            ("state", ANY_FAILURE) => Some(" --status failing,half-applied".to_owned()),
            ("state", state) => SecretStatus::from_name(state).map(|status| format!(" --status {}", status.name())),
            _ => None,
        };
        format!("conclave secret list --long{}", self.pairs().filter_map(option).collect::<String>())
    }

    fn pairs(&self) -> impl Iterator<Item = (&str, &str)> {
        self.parameters.iter().map(|(name, value)| (*name, value.as_str()))
    }
}

fn url<'a>(pairs: impl Iterator<Item = (&'a str, &'a str)>) -> String {
    format!("?{}", query(pairs))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn filters(text: &str) -> Filters {
        Filters::parse(&Fields::parse(text.as_bytes()).unwrap())
    }

    #[test]
    fn links_keep_other_filters() {
        let filters = filters("prefix=dev&tag=a&after=0:x&done=saved");
        assert_eq!(filters.with("tag", "b"), "?prefix=dev&tag=a&tag=b");
        assert_eq!(filters.with("tag", "a"), "?prefix=dev&tag=a");
        assert_eq!(filters.with("prefix", "prod"), "?tag=a&prefix=prod");
        assert_eq!(filters.with("prefix", ""), "?tag=a");
        assert_eq!(filters.url(), "?prefix=dev&tag=a&after=0%3Ax");
    }

    #[test]
    fn chip_removes_only_its_filter() {
        let chips = filters("tag=a&tag=b&tag=a&state=overdue&sort=read").chips();
        let chips: Vec<_> = chips.iter().map(|chip| (chip.label.as_str(), chip.url.as_str())).collect();
        let expected = [
            ("Tag: a", "?tag=b&state=overdue&sort=read"),
            ("Tag: b", "?tag=a&state=overdue&sort=read"),
            ("Status: Rotation overdue", "?tag=a&tag=b&sort=read"),
        ];
        assert_eq!(chips, expected);
    }

    #[test]
    fn breadcrumbs_name_empty_and_partial_segments() {
        let labels: Vec<_> = filters("prefix=/a/b").breadcrumbs().into_iter().map(|link| link.label).collect();
        assert_eq!(labels, ["/", "a", "b"]);
    }

    #[test]
    fn excess_filters_are_rejected() {
        let tags = |count: usize| (0..count).map(|tag| format!("tag={tag}")).collect::<Vec<_>>().join("&");
        assert!(filters(&tags(MAX_TAGS)).search().is_ok());
        for text in [tags(MAX_TAGS + 5).as_str(), "q=1+2+3+4+5+6+7+8+9", "unread=soon"] {
            assert!(filters(text).search().is_err(), "{text}");
        }
    }
}
