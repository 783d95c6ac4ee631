//! Finds keys that still contain a value that a write has replaced, such as a URL with the old password.

use std::collections::BTreeMap;

use zeroize::Zeroizing;

use crate::keys::{MAX_DEPTH, MAX_PATH_BYTES, object};
use crate::{Part, unquoted};

/// Shorter values occur in other keys by chance.
const MIN_BYTES: usize = 4;
/// Shorter values count only as whole words.
const MIN_EMBEDDED_BYTES: usize = 8;
/// Maximum number of replaced values that are searched for.
const MAX_REPLACED: usize = 64;
const MAX_WARNINGS: usize = 10;

/// Returns a warning for each key of `after` that contains the value that another key had in `before`.
pub fn stale_copies(before: &str, after: &str) -> Vec<String> {
    let before = leaves(before);
    let after = leaves(after);
    let decoded: Vec<Part> = after.values().map(|value| percent_decoded(value)).collect();
    let replaced = before.iter().filter_map(|(key, old)| Some((key, old, after.get(key)?)));
    let replaced = replaced.filter(|(_, old, new)| old != new && is_distinctive(old));
    let mut warnings = Vec::new();
    for (key, old, new) in replaced.take(MAX_REPLACED) {
        for ((other, value), decoded) in after.iter().zip(&decoded).filter(|((other, _), _)| *other != key) {
            if has_copy(value, old, new) || decoded != value && has_copy(decoded, old, new) {
                warnings.push(format!(
                    "{other:?} still contains the previous value of {key:?}. Change it too, or build it in an env \
                     file for `conclave run`, where ${{NAME}} follows changes"
                ));
            }
            if warnings.len() == MAX_WARNINGS {
                return warnings;
            }
        }
    }
    warnings
}

/// Returns whether [`stale_copies`] can find anything in `after`, so that the previous value is worth reading.
pub fn may_have_stale_copies(after: &str) -> bool {
    let leaves = leaves(after);
    leaves.len() > 1 && leaves.values().any(|value| value.len() >= MIN_BYTES)
}

fn is_distinctive(value: &str) -> bool {
    value.len() >= MIN_BYTES && !["true", "false", "null", "none"].iter().any(|word| value.eq_ignore_ascii_case(word))
}

fn has_copy(text: &str, old: &str, new: &str) -> bool {
    let is_short = old.len() < MIN_EMBEDDED_BYTES;
    let is_equal_number = is_short && text == old && old.parse::<u32>().is_ok();
    if text.len() < old.len() || is_equal_number {
        return false;
    }
    // A new value that extends the old one is not a copy of it.
    let offset_in_new = if new.len() <= text.len() { new.find(old) } else { None };
    text.match_indices(old).any(|(at, _)| {
        let start_of_new = offset_in_new.and_then(|offset| text.get(at.checked_sub(offset)?..));
        let is_within_word =
            text[..at].ends_with(char::is_alphanumeric) || text[at + old.len()..].starts_with(char::is_alphanumeric);
        !(start_of_new.is_some_and(|rest| rest.starts_with(new)) || is_short && is_within_word)
    })
}

/// Returns the text of every value that is not an object, by its path.
fn leaves(text: &str) -> BTreeMap<String, Part> {
    let mut leaves = BTreeMap::new();
    let mut pending = vec![(String::new(), object(text).unwrap_or_default(), MAX_DEPTH)];
    while let Some((prefix, fields, depth)) = pending.pop() {
        for (key, raw) in fields {
            let path = format!("{prefix}{key}");
            match object(raw.get()).filter(|_| depth > 0 && path.len() <= MAX_PATH_BYTES) {
                Some(nested) => pending.push((format!("{path}."), nested, depth - 1)),
                None => drop(leaves.insert(path, unquoted(raw.get()))),
            }
        }
    }
    leaves
}

fn percent_decoded(text: &str) -> Part {
    let mut bytes = Zeroizing::new(Vec::with_capacity(text.len()));
    let mut pieces = text.split('%');
    bytes.extend(pieces.next().unwrap_or_default().bytes());
    for piece in pieces {
        let escape = piece.split_at_checked(2).and_then(|(hex, rest)| Some((u8::from_str_radix(hex, 16).ok()?, rest)));
        let (byte, rest) = escape.unwrap_or((b'%', piece));
        bytes.push(byte);
        bytes.extend(rest.bytes());
    }
    Part::new(String::from_utf8_lossy(&bytes).into_owned())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn copies_are_told_from_coincidences() {
        for (old, new, other, is_stale) in [
            ("hunter2", "new", "pg://shop:hunter2@db", true),
            ("hunter2", "new", "hunter2", true),
            ("p@ss/wörd", "new", "pg://shop:p%40ss%2fw%C3%B6rd@db", true),
            ("long-token", "new", "Bearerlong-token", true),
            ("long-token-1", "long-token", "x:long-token-1", true),
            ("5432", "5433", "pg://db:5432/shop", true),
            ("hunter2", "hunter2", "pg://shop:hunter2@db", false),
            ("long-token", "long-token-2", "x:long-token-2", false),
            ("shop", "store", "workshops", false),
            ("1000", "2000", "1000", false),
            ("false", "true", "false", false),
            ("db", "db2", "pg://db/shop", false),
        ] {
            let value = |password| json!({ "db": { "password": password }, "url": other }).to_string();
            assert_eq!(!stale_copies(&value(old), &value(new)).is_empty(), is_stale, "{old} in {other}");
        }
    }

    #[test]
    fn warning_names_only_keys() {
        let warnings = stale_copies(r#"{"A":"hunter2","B":"hunter2"}"#, r#"{"A":"hunter3","B":"hunter2"}"#);
        assert!(warnings[0].starts_with(r#""B" still contains the previous value of "A""#), "{warnings:?}");
        assert!(!warnings[0].contains("hunter"), "{warnings:?}");
    }
}
