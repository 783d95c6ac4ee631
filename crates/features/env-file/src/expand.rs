//! Expands `${NAME}` from earlier lines of the same file, and never from the environment.

use std::collections::HashMap;

use zeroize::Zeroizing;

use crate::parse::{Problem, REFERENCE};

/// Maximum number of bytes that all expansions in one file may insert. Each line could otherwise double the previous one.
const MAX_EXPANDED_BYTES: usize = 1 << 20;

#[derive(Default)]
pub(crate) struct Variables {
    values: HashMap<String, Zeroizing<String>>,
    expanded_bytes: usize,
}

impl Variables {
    pub(crate) fn set(&mut self, name: &str, value: &Zeroizing<String>) {
        self.values.insert(name.to_owned(), value.clone());
    }

    /// Appends the variable at the start of `text`, which follows a `${`, and returns the text after its `}`.
    pub(crate) fn expand<'t>(&mut self, text: &'t str, out: &mut String) -> Result<&'t str, Problem> {
        let (inside, rest) = text
            .split_once('}')
            .filter(|(inside, _)| !inside.contains(['$', '"', '\\', '\n']))
            .ok_or(Problem::Interpolation)?;
        let (name, operator) = inside
            .split_at(inside.find(|c: char| !c.is_ascii_alphanumeric() && !"_.".contains(c)).unwrap_or(inside.len()));
        // With a colon, an empty value counts as unset.
        let set = self
            .values
            .get(name)
            .map(|value| value.as_str())
            .filter(|value| !(value.is_empty() && operator.starts_with(':')));
        let value = match operator.strip_prefix(':').unwrap_or(operator).split_at_checked(1) {
            _ if operator.is_empty() => set,
            Some(("?", _)) => set,
            Some(("-", default)) => set.or(Some(default)),
            Some(("+", alternative)) => Some(set.map_or("", |_| alternative)),
            _ => None,
        };
        let value = value.ok_or(Problem::Interpolation)?;
        self.expanded_bytes += value.len();
        if value.starts_with(REFERENCE) {
            return Err(Problem::ExpandedReference);
        }
        if self.expanded_bytes > MAX_EXPANDED_BYTES {
            return Err(Problem::ExpansionTooLarge);
        }
        out.push_str(value);
        Ok(rest)
    }
}
