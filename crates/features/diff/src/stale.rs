//! Keeps a change to one key from leaving the old value in another, such as a URL that contains the password.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

use crate::keys::{MAX_DEPTH, MAX_PATH_BYTES, object};
use crate::{Part, is_json_string, unquoted};

const URL_ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
/// Shorter values occur in other keys by chance.
const MIN_BYTES: usize = 4;
/// Shorter values count only as whole words.
const MIN_EMBEDDED_BYTES: usize = 8;
/// Maximum number of pairs of a changed and an unchanged key that are compared.
const MAX_PAIRS: usize = 1 << 16;
const MAX_COPIES: usize = 10;

/// The result of [`follow_changes`].
pub struct Followed {
    /// The new value, in which every URL has the new password.
    pub text: Part,
    /// The copies that remain. They may be chance, so only a person can decide about them.
    pub copies: Vec<StaleCopy>,
}

impl fmt::Debug for Followed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Followed").field("copies", &self.copies).finish_non_exhaustive()
    }
}

/// A key that contains the value that another key had before.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StaleCopy {
    key: String,
    of: String,
}

impl fmt::Display for StaleCopy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} still contains the previous value of {:?}", self.key, self.of)
    }
}

/// Carries each changed value of `after` into the URLs that have its old value as their password, and finds its other
/// copies. Keys that have changed themselves, or that the JSON object `stated` has, are taken as they are.
pub fn follow_changes(before: &str, after: &str, stated: &str) -> Followed {
    let before = leaves(before);
    let stated = leaves(stated);
    let mut changed = Vec::new();
    let mut untouched = Vec::new();
    for (key, raw) in leaves(after) {
        let Some(old) = before.get(&key).map(|old| unquoted(old)) else { continue };
        let new = unquoted(raw);
        if old != new {
            changed.push((key, old, new));
        } else if !stated.contains_key(&key) {
            untouched.push((key, raw, new));
        }
    }
    changed.truncate(MAX_PAIRS / untouched.len().max(1));

    let mut edits = Vec::new();
    let mut copies = Vec::new();
    for (key, raw, mut value) in untouched {
        let mut decoded = percent_decoded(&value);
        let mut is_edited = false;
        for (of, old, new) in &changed {
            let passwords = if is_json_string(raw) { url_passwords(&value, old) } else { Vec::new() };
            let is_password = !passwords.is_empty();
            if is_password {
                let encoded = Part::new(utf8_percent_encode(new, URL_ESCAPED).to_string());
                value = spliced(&value, passwords.into_iter().map(|range| (range, encoded.clone())));
                decoded = percent_decoded(&value);
                is_edited = true;
            }
            let remains = (is_password || is_distinctive(old))
                && (has_copy(&value, old, new) || decoded != value && has_copy(&decoded, old, new));
            if remains && copies.len() < MAX_COPIES {
                copies.push(StaleCopy { key: key.clone(), of: of.clone() });
            }
        }
        if is_edited {
            // Leaves are slices of the document.
            let start = raw.as_ptr().addr() - after.as_ptr().addr();
            edits.push((start..start + raw.len(), Part::new(serde_json::to_string(&*value).unwrap_or_default())));
        }
    }
    edits.sort_unstable_by_key(|(range, _)| range.start);
    Followed { text: spliced(after, edits), copies }
}

/// Returns where `password` is the password of a URL in `text`, whether it is percent-encoded or not.
fn url_passwords(text: &str, password: &str) -> Vec<Range<usize>> {
    let mut found: Vec<Range<usize>> = Vec::new();
    for (scheme_end, separator) in text.match_indices("://").filter(|_| !password.is_empty()) {
        let user = scheme_end + separator.len();
        let Some(colon) = text[user..].find([':', '/']).filter(|at| text[user + at..].starts_with(':')) else {
            continue;
        };
        let start = user + colon + 1;
        // Percent-encoding at most triples the length.
        let ends = text[start..].bytes().take(3 * password.len() + 1).enumerate().filter(|(_, byte)| *byte == b'@');
        let mut candidates = ends.map(|(length, _)| start..start + length);
        let is_password = |range: &Range<usize>| {
            let written = &text[range.clone()];
            written == password || percent_decode_str(written).eq(password.bytes())
        };
        if let Some(range) = candidates.find(is_password)
            && found.last().is_none_or(|last| last.end <= range.start)
        {
            found.push(range);
        }
    }
    found
}

/// Replaces ranges of `text`, which must be in order.
fn spliced(text: &str, edits: impl IntoIterator<Item = (Range<usize>, Part)>) -> Part {
    let edits: Vec<_> = edits.into_iter().collect();
    let mut parts = Vec::new();
    let mut end = 0;
    for (range, replacement) in &edits {
        parts.extend([&text[end..range.start], replacement.as_str()]);
        end = range.end;
    }
    parts.push(&text[end..]);
    Part::new(parts.concat())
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

/// Returns the JSON of every value that is not an object, by its path.
fn leaves(text: &str) -> BTreeMap<String, &str> {
    let mut leaves = BTreeMap::new();
    let mut pending = vec![(String::new(), object(text).unwrap_or_default(), MAX_DEPTH)];
    while let Some((prefix, fields, depth)) = pending.pop() {
        for (key, raw) in fields {
            let path = format!("{prefix}{key}");
            match object(raw.get()).filter(|_| depth > 0 && path.len() <= MAX_PATH_BYTES) {
                Some(nested) => pending.push((format!("{path}."), nested, depth - 1)),
                None => drop(leaves.insert(path, raw.get())),
            }
        }
    }
    leaves
}

fn percent_decoded(text: &str) -> Part {
    Part::new(percent_decode_str(text).decode_utf8_lossy().into_owned())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn copies_are_told_from_coincidences() {
        for (old, new, other, is_stale) in [
            ("hunter2", "new", "pg://db?password=hunter2", true),
            ("app", "new", "pg://app:app@db", true),
            ("hunter2", "new", "hunter2", true),
            ("p@ss/wörd", "new", "pg://db?password=p%40ss%2fw%C3%B6rd", true),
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
            let copies = follow_changes(&value(old), &value(new), "").copies;
            assert_eq!(!copies.is_empty(), is_stale, "{old} in {other}");
        }
    }

    #[test]
    fn password_changes_in_its_urls() {
        for (old, url, expected) in [
            ("hunter2", "pg://shop:hunter2@db/shop", "pg://shop:n%2Fe%40w@db/shop"),
            ("pw", "redis://:pw@cache", "redis://:n%2Fe%40w@cache"),
            ("p@ss/wörd", "pg://shop:p%40ss%2fw%C3%B6rd@db", "pg://shop:n%2Fe%40w@db"),
            ("p@ss/wörd", "pg://a@b.example:p@ss/wörd@db", "pg://a@b.example:n%2Fe%40w@db"),
            ("hunter2", "amqp://u:hunter2@a,amqp://u:hunter2@b", "amqp://u:n%2Fe%40w@a,amqp://u:n%2Fe%40w@b"),
            ("pw", "pg://shop:other@db", "pg://shop:other@db"),
        ] {
            let value = |password: &str, url: &str| {
                format!("{{\n  \"z\": {{\"url\": {}}},\n  \"n\": 1.10,\n  \"pw\": {}\n}}", json!(url), json!(password))
            };
            let followed = follow_changes(&value(old, url), &value("n/e@w", url), "");
            assert_eq!(*followed.text, value("n/e@w", expected));
            assert_eq!(followed.copies, []);
        }
    }

    #[test]
    fn stated_keys_are_taken_as_they_are() {
        let before = r#"{"A":"hunter2","B":"hunter2","U":"pg://u:hunter2@db"}"#;
        let after = before.replacen("hunter2", "hunter3", 1);
        let followed = follow_changes(before, &after, &after);
        assert_eq!(*followed.text, after);
        assert_eq!(followed.copies, []);

        let copies = follow_changes(before, &after, r#"{"A":"hunter3"}"#).copies;
        assert_eq!(copies.len(), 1);
        assert_eq!(copies[0].to_string(), r#""B" still contains the previous value of "A""#);
    }
}
