//! Finds out where a template puts the secret values that it does not filter.
//!
//! A value that could disturb the syntax around it is a *slot*. A template with slots is rendered again with a
//! placeholder for each. That *outline* shows which slots are in a URL, and what structure the file should have.

use std::collections::{BTreeMap, BTreeSet};

use env_file::url::{Credential, is_unreserved};
use zeroize::Zeroizing;

use super::syntax::changes_type;

/// A placeholder is a prefix and an index. It has only digits, so that it is valid both inside and outside quotes.
const INDEX_DIGITS: usize = 8;

/// What the renderings of one template share.
pub(super) struct Slots {
    /// The strings that were read from secrets.
    secrets: Texts,
    /// The results of filters, which may equal a secret's string by chance.
    filtered: Texts,
    /// The slots of the current rendering, in order.
    values: Vec<Zeroizing<String>>,
    credentials: BTreeMap<usize, Credential>,
    prefix: String,
    pass: Pass,
}

/// What a rendering writes for a slot.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Pass {
    /// The value.
    Plain,
    /// A placeholder that stands for the value.
    Outline,
    /// A placeholder that stands for the value, percent-encoded if it is in a URL.
    EncodedOutline,
}

#[derive(Default)]
struct Texts(BTreeSet<Box<str>>);

impl Drop for Texts {
    fn drop(&mut self) {
        for text in std::mem::take(&mut self.0) {
            drop(Zeroizing::new(text));
        }
    }
}

impl Default for Slots {
    fn default() -> Self {
        Self {
            secrets: Texts::default(),
            filtered: Texts::default(),
            values: Vec::new(),
            credentials: BTreeMap::new(),
            prefix: fastrand::u64(1_000_000_000..9_000_000_000).to_string(),
            pass: Pass::Plain,
        }
    }
}

impl Slots {
    pub(super) fn add_secret(&mut self, text: &str) {
        self.secrets.0.extend([text.into(), text.trim().into()]);
    }

    pub(super) fn add_filtered(&mut self, text: &str) {
        if self.secrets.0.contains(text) && text.contains(['%', '"', '\'']) {
            self.filtered.0.insert(text.into());
        }
    }

    /// Returns what to write for a string that is printed or concatenated.
    pub(super) fn insert(&mut self, text: &str) -> String {
        if !self.secrets.0.contains(text) || self.filtered.0.contains(text) {
            return text.to_owned();
        }
        let is_word = text.starts_with(|c: char| c.is_ascii_alphanumeric()) && text.bytes().all(is_unreserved);
        if is_word && !changes_type(text) {
            return text.to_owned();
        }
        let index = self.values.len();
        self.values.push(Zeroizing::new(text.to_owned()));
        if self.pass == Pass::Plain { text.to_owned() } else { format!("{}{index:0INDEX_DIGITS$}", self.prefix) }
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.values.is_empty()
    }

    pub(super) fn has_credentials(&self) -> bool {
        !self.credentials.is_empty()
    }

    pub(super) fn start(&mut self, pass: Pass) {
        self.values.clear();
        self.credentials.clear();
        self.pass = pass;
    }

    /// Records the slots that a part of the outline puts into a URL.
    pub(super) fn find_credentials(&mut self, outline: &str) {
        for (start, _) in outline.match_indices(&self.prefix) {
            if let Some((index, after)) = split_index(&outline[start + self.prefix.len()..])
                && let Some(credential) = Credential::between(&outline[..start], after)
            {
                self.credentials.insert(index, credential);
            }
        }
    }

    /// Replaces the placeholders in a part of the outline.
    pub(super) fn fill(&self, outline: &str) -> Zeroizing<String> {
        let mut parts = outline.split(&self.prefix);
        let mut filled = Zeroizing::new(parts.next().unwrap_or_default().to_owned());
        for part in parts {
            let Some((index, after)) = split_index(part).filter(|(index, _)| *index < self.values.len()) else {
                filled.extend([self.prefix.as_str(), part]);
                continue;
            };
            match self.credentials.get(&index).filter(|_| self.pass == Pass::EncodedOutline) {
                Some(credential) => filled.push_str(&credential.encode(&self.values[index])),
                None => filled.push_str(&self.values[index]),
            }
            filled.push_str(after);
        }
        filled
    }

    pub(super) fn is_placeholder(&self, text: &str) -> bool {
        text.strip_prefix(&self.prefix).and_then(split_index).is_some_and(|(_, after)| after.is_empty())
    }
}

fn split_index(text: &str) -> Option<(usize, &str)> {
    let (digits, after) = text.split_at_checked(INDEX_DIGITS)?;
    Some((digits.parse().ok()?, after))
}
