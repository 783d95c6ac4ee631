//! Expands `${NAME}` from earlier lines of the same file, and records what only the caller can expand.

use std::collections::HashMap;
use std::fmt;
use std::ops::Range;

use zeroize::Zeroizing;

use crate::parse::{Problem, REFERENCE};

/// Maximum number of bytes that all expansions in one file may insert. Each line could otherwise double the previous one.
pub const MAX_EXPANDED_BYTES: usize = 1 << 20;
const URLENCODE: &str = "urlencode";

/// A `${...}` in a value.
pub struct Expansion {
    pub name: String,
    pub binding: Binding,
    /// The part of the entry's value that the expansion has produced.
    pub range: Range<usize>,
    /// The text between the name and the closing brace.
    operator: Zeroizing<String>,
}

/// What the file itself says about the variable of an [`Expansion`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Binding {
    /// An earlier line sets it to plain text, which has been inserted.
    EarlierLine,
    /// No earlier line sets it, and the operator has supplied a result for that case.
    Unset,
    /// Its value comes from a secret or from outside the file, so nothing has been inserted.
    Deferred,
}

impl Expansion {
    /// Returns the text to insert for this value, or `None` if the operator requires a value that is missing.
    pub fn apply(&self, value: Option<&str>) -> Option<Zeroizing<String>> {
        if self.encodes() {
            return value.map(urlencode);
        }
        // With a colon, an empty value counts as unset.
        let value = value.filter(|value| !(value.is_empty() && self.operator.starts_with(':')));
        let text = match self.operation() {
            _ if self.operator.is_empty() => value,
            Some(("?", _)) => value,
            Some(("-", default)) => value.or(Some(default)),
            Some(("+", alternative)) => Some(value.map_or("", |_| alternative)),
            _ => None,
        };
        text.map(|text| Zeroizing::new(text.to_owned()))
    }

    /// Returns whether the expansion has the filter `|urlencode`.
    pub fn encodes(&self) -> bool {
        self.filter() == Some(URLENCODE)
    }

    /// Returns whether `|urlencode` follows an operator, which makes it part of that operator's text.
    pub(crate) fn has_ignored_filter(&self) -> bool {
        !self.encodes() && self.operator.rsplit_once('|').is_some_and(|(_, last)| last.trim() == URLENCODE)
    }

    fn filter(&self) -> Option<&str> {
        self.operator.trim_start().strip_prefix('|').map(str::trim)
    }

    fn operation(&self) -> Option<(&str, &str)> {
        self.operator.strip_prefix(':').unwrap_or(&self.operator).split_at_checked(1)
    }
}

impl fmt::Debug for Expansion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Expansion").field("binding", &self.binding).finish_non_exhaustive()
    }
}

/// Percent-encodes everything but the unreserved characters of RFC 3986.
pub fn urlencode(text: &str) -> Zeroizing<String> {
    const HEX: &[u8; 16] = b"0123456789ABCDEF";
    let mut encoded = Zeroizing::new(String::with_capacity(3 * text.len()));
    for byte in text.bytes() {
        if byte.is_ascii_alphanumeric() || b"-._~".contains(&byte) {
            encoded.push(char::from(byte));
        } else {
            encoded.extend([b'%', HEX[usize::from(byte >> 4)], HEX[usize::from(byte & 0xf)]].map(char::from));
        }
    }
    encoded
}

enum Known {
    Text(Zeroizing<String>),
    Reference,
    /// The value has a deferred expansion.
    Incomplete,
}

#[derive(Default)]
pub(crate) struct Variables {
    /// Whether the caller completes deferred expansions. Otherwise they are errors.
    defers: bool,
    values: HashMap<String, Known>,
    /// The expansions of the assignment that is being parsed.
    expansions: Vec<Expansion>,
    expanded_bytes: usize,
}

impl Variables {
    pub(crate) fn deferring() -> Self {
        Self { defers: true, ..Self::default() }
    }

    /// Completes an assignment, and returns its expansions.
    pub(crate) fn set(&mut self, name: &str, value: &Zeroizing<String>) -> Vec<Expansion> {
        let known = if value.starts_with(REFERENCE) {
            Known::Reference
        } else if self.expansions.iter().any(|expansion| expansion.binding == Binding::Deferred) {
            Known::Incomplete
        } else {
            Known::Text(value.clone())
        };
        self.values.insert(name.to_owned(), known);
        std::mem::take(&mut self.expansions)
    }

    /// Appends the variable at the start of `text`, which follows a `${`, and returns the text after its `}`.
    pub(crate) fn expand<'t>(&mut self, text: &'t str, out: &mut String) -> Result<&'t str, Problem> {
        let (inside, rest) = text
            .split_once('}')
            .filter(|(inside, _)| !inside.contains(['$', '"', '\\', '\n']))
            .ok_or(Problem::InvalidExpansion)?;
        let (name, operator) = inside
            .split_at(inside.find(|c: char| !c.is_ascii_alphanumeric() && !"_.".contains(c)).unwrap_or(inside.len()));
        let operator = Zeroizing::new(operator.to_owned());
        let mut expansion = Expansion { name: name.to_owned(), binding: Binding::Deferred, range: 0..0, operator };
        let if_set = expansion.apply(Some("set")).ok_or(Problem::InvalidExpansion)?;
        let (binding, inserted) = match self.values.get(name) {
            Some(Known::Text(value)) => {
                (Binding::EarlierLine, expansion.apply(Some(value)).ok_or(Problem::Interpolation)?)
            }
            // A reference counts as set, whatever the secret contains.
            Some(Known::Reference) if matches!(expansion.operation(), Some(("+", _))) => {
                out.push_str(&if_set);
                return Ok(rest);
            }
            Some(_) if self.defers => (Binding::Deferred, Zeroizing::default()),
            Some(_) => return Err(Problem::ExpandedReference),
            None => match expansion.apply(None) {
                Some(fallback) => (Binding::Unset, fallback),
                None if self.defers && !name.is_empty() => (Binding::Deferred, Zeroizing::default()),
                None => return Err(Problem::Interpolation),
            },
        };
        self.expanded_bytes += inserted.len();
        if self.expanded_bytes > MAX_EXPANDED_BYTES {
            return Err(Problem::ExpansionTooLarge);
        }
        expansion.binding = binding;
        expansion.range = out.len()..out.len() + inserted.len();
        self.expansions.push(expansion);
        out.push_str(&inserted);
        Ok(rest)
    }
}
