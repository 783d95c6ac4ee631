//! Compares the keys of one secret across environments.

use std::collections::BTreeSet;

/// The number of keys that are shown for one secret.
const MAX_KEYS: usize = 200;

/// What an environment holds under a name.
pub(super) enum Content {
    /// The secret is known not to exist.
    Missing,
    /// A value without keys, such as plain text.
    Opaque,
    Keys(BTreeSet<String>),
    Denied,
    /// The keys could not be read, for this reason.
    Failed(String),
}

impl Content {
    /// Returns `None` if that is unknown.
    pub(super) fn has(&self, key: &str) -> Option<bool> {
        match self {
            Self::Missing | Self::Opaque => Some(false),
            Self::Keys(keys) => Some(keys.contains(key)),
            Self::Denied | Self::Failed(_) => None,
        }
    }
}

pub(super) struct Cell {
    /// The secret's full name.
    pub(super) secret: String,
    pub(super) content: Content,
    /// Whether the user could add what is missing.
    pub(super) is_writable: bool,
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
    pub(super) fn new(name: String, cells: Vec<Cell>, only_missing: bool, tallies: &mut [Tally]) -> Self {
        let mut all = BTreeSet::new();
        for cell in &cells {
            if let Content::Keys(keys) = &cell.content {
                all.extend(keys);
            }
        }
        let mut lacking = BTreeSet::<&String>::new();
        for (cell, tally) in cells.iter().zip(tallies) {
            match &cell.content {
                Content::Missing => tally.missing += 1,
                Content::Denied | Content::Failed(_) => tally.unchecked += 1,
                content => {
                    for key in all.iter().filter(|key| content.has(key) == Some(false)) {
                        tally.missing += 1;
                        lacking.insert(key);
                    }
                }
            }
        }
        let is_read = |cell: &Cell| matches!(cell.content, Content::Opaque | Content::Keys(_));
        let is_complete = lacking.is_empty() && cells.iter().all(is_read);
        let mut ordered = lacking.iter().chain(all.difference(&lacking).filter(|_| !only_missing)).copied();
        let keys = ordered.by_ref().take(MAX_KEYS).cloned().collect();
        let omitted_keys = ordered.count();
        Self { name, cells, keys, omitted_keys, is_complete }
    }
}
