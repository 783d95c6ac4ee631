//! Compares the keys of one secret across environments.

use std::collections::{BTreeMap, BTreeSet};

use diff::{Outline, Part};
use service::EnvironmentQuery;

/// The number of keys that are shown for one secret.
const MAX_KEYS: usize = 200;

/// What an environment holds under a name.
pub(super) enum Content {
    /// The secret is known not to exist.
    Missing,
    /// A value without keys, such as plain text.
    Opaque,
    /// The top-level keys, each with the outline of its nested keys.
    Keys(BTreeMap<String, Part>),
    /// A value whose keys cannot be listed, such as a dotenv file.
    Hidden,
    Denied,
    /// The keys could not be read, for this reason.
    Failed(String),
}

impl Content {
    pub(super) fn of(outline: Option<Outline>) -> Self {
        match outline.and_then(|outline| diff::json_fields(outline.as_json())) {
            None => Self::Hidden,
            Some(keys) if keys.is_empty() => Self::Opaque,
            Some(keys) => Self::Keys(keys.into_iter().collect()),
        }
    }

    /// Returns whether a key that both values have holds different keys.
    fn differs_below_top_level(&self, other: &Self) -> bool {
        let (Self::Keys(own), Self::Keys(others)) = (self, other) else { return false };
        own.iter().any(|(key, nested)| others.get(key).is_some_and(|other| other != nested))
    }

    /// Returns `None` if that is unknown.
    pub(super) fn has(&self, key: &str) -> Option<bool> {
        match self {
            Self::Missing | Self::Opaque => Some(false),
            Self::Keys(keys) => Some(keys.contains_key(key)),
            Self::Hidden | Self::Denied | Self::Failed(_) => None,
        }
    }
}

pub(super) struct Cell {
    /// The secret's full name.
    pub(super) secret: String,
    pub(super) content: Content,
    /// Whether the user could add what is missing.
    pub(super) is_writable: bool,
    /// The page has no rows for nested keys, so it cannot say which environment lacks one.
    pub(super) has_other_nested_keys: bool,
}

impl Cell {
    /// Returns the top-level folder, without its slash.
    pub(super) fn environment(&self) -> &str {
        EnvironmentQuery::split(&self.secret).map_or("", |(folder, _)| folder)
    }
}

/// What an environment lacks. A missing secret counts once, whatever its keys.
#[derive(Clone, Copy, Default)]
pub(super) struct Tally {
    pub(super) missing: usize,
    pub(super) unchecked: usize,
}

pub(super) struct Comparison {
    /// The name below the top-level folder.
    pub(super) name: String,
    pub(super) cells: Vec<Cell>,
    /// Keys that an existing secret lacks come first.
    pub(super) keys: Vec<String>,
    pub(super) omitted_keys: usize,
    pub(super) is_complete: bool,
}

impl Comparison {
    /// Compares `cells`, and adds the result to the tally of each one's environment.
    pub(super) fn new(name: String, mut cells: Vec<Cell>, only_missing: bool, tallies: &mut [Tally]) -> Self {
        for index in 0..cells.len() {
            let content = &cells[index].content;
            cells[index].has_other_nested_keys =
                cells.iter().any(|other| content.differs_below_top_level(&other.content));
        }
        let mut all = BTreeSet::new();
        for cell in &cells {
            if let Content::Keys(keys) = &cell.content {
                all.extend(keys.keys());
            }
        }
        let mut lacking = BTreeSet::<&String>::new();
        for (cell, tally) in cells.iter().zip(tallies) {
            match &cell.content {
                Content::Missing => tally.missing += 1,
                Content::Hidden | Content::Denied | Content::Failed(_) => tally.unchecked += 1,
                content => {
                    tally.unchecked += usize::from(cell.has_other_nested_keys);
                    for key in all.iter().filter(|key| content.has(key) == Some(false)) {
                        tally.missing += 1;
                        lacking.insert(key);
                    }
                }
            }
        }
        let is_compared =
            |cell: &Cell| matches!(cell.content, Content::Opaque | Content::Keys(_)) && !cell.has_other_nested_keys;
        let is_complete = lacking.is_empty() && cells.iter().all(is_compared);
        let mut ordered = lacking.iter().chain(all.difference(&lacking).filter(|_| !only_missing)).copied();
        let keys = ordered.by_ref().take(MAX_KEYS).cloned().collect();
        let omitted_keys = ordered.count();
        Self { name, cells, keys, omitted_keys, is_complete }
    }

    /// Returns the secret from which the user could copy one that is missing.
    pub(super) fn source_of_secret(&self, missing: &Cell) -> Option<&Cell> {
        self.nearest(missing, |content| matches!(content, Content::Opaque | Content::Keys(_) | Content::Hidden))
    }

    /// Returns the secret from which the user could copy a missing key.
    pub(super) fn source_of_key(&self, lacking: &Cell, key: &str) -> Option<&Cell> {
        self.nearest(lacking, |content| content.has(key) == Some(true))
    }

    /// Returns the nearest suitable cell, if `gap` is writable. Values are usually promoted, so earlier environments
    /// come first.
    fn nearest(&self, gap: &Cell, is_suitable: impl Fn(&Content) -> bool) -> Option<&Cell> {
        let position = self.cells.iter().position(|cell| cell.secret == gap.secret).filter(|_| gap.is_writable)?;
        let (earlier, later) = self.cells.split_at(position);
        earlier.iter().rev().chain(later).find(|cell| is_suitable(&cell.content))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns whether the comparison is complete, and the number of unchecked secrets in each environment.
    fn compare(values: [&str; 2]) -> (bool, [usize; 2]) {
        let cells = values.map(|value| Cell {
            secret: String::new(),
            content: Content::of(Outline::of_text(value)),
            is_writable: false,
            has_other_nested_keys: false,
        });
        let mut tallies = [Tally::default(); 2];
        let comparison = Comparison::new(String::new(), cells.into(), false, &mut tallies);
        (comparison.is_complete, tallies.map(|tally| tally.unchecked))
    }

    #[test]
    fn keys_that_the_page_cannot_show_are_unchecked() {
        let keys: Vec<_> = (0..3_000).map(|key| format!("\"{key}\":0")).collect();
        let large = format!("{{{}}}", keys.join(","));
        assert_eq!(compare(["A=1\nB=1\n", "A=1\n"]), (false, [1, 1]));
        assert_eq!(compare([&large, "{}"]), (false, [1, 0]));
        assert_eq!(compare([r#"{"db":{"host":1,"pw":1}}"#, r#"{"db":{"host":1}}"#]), (false, [1, 1]));
    }

    #[test]
    fn different_values_with_the_same_keys_are_complete() {
        assert_eq!(compare(["one", "two"]), (true, [0, 0]));
        assert_eq!(compare([r#"{"db":{"a":1,"b":1}}"#, r#"{"db":{"b":"x","a":2}}"#]), (true, [0, 0]));
    }
}
