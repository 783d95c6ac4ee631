//! Names the JSON keys that differ between two values.

use std::collections::BTreeMap;
use std::fmt;

use serde::Serialize;
use serde_json::value::RawValue;
use types::text::strip_byte_order_mark;

use crate::{is_json_string, unquoted};

/// Values that are nested more deeply are compared as text. Each level parses its content again.
pub(crate) const MAX_DEPTH: usize = 8;
/// An object with a longer path is reported as a whole, because each of its keys would repeat the path.
pub(crate) const MAX_PATH_BYTES: usize = 256;

pub(crate) type Object<'t> = BTreeMap<String, &'t RawValue>;

/// The keys that differ, in alphabetical order. A key of a nested object is written as `db.password`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct KeyChanges {
    pub added: Vec<String>,
    pub changed: Vec<String>,
    pub removed: Vec<String>,
}

impl KeyChanges {
    /// Compares two values, ignoring formatting and key order. A value that is not a JSON object has no keys.
    pub fn between(before: &str, after: &str) -> Self {
        let mut changes = Self::default();
        changes.collect("", before, after, MAX_DEPTH);
        changes
    }

    pub const fn is_empty(&self) -> bool {
        self.added.is_empty() && self.changed.is_empty() && self.removed.is_empty()
    }

    fn collect(&mut self, prefix: &str, before: &str, after: &str, depth: usize) {
        let mut before = object(before).unwrap_or_default();
        for (key, new) in object(after).unwrap_or_default() {
            let path = format!("{prefix}{key}");
            match before.remove(&key) {
                Some(old) => self.compare(path, old.get(), new.get(), depth),
                None => self.added.push(path),
            }
        }
        self.removed.extend(before.keys().map(|key| format!("{prefix}{key}")));
    }

    fn compare(&mut self, path: String, old: &str, new: &str, depth: usize) {
        if depth > 0 && path.len() <= MAX_PATH_BYTES {
            self.collect(&format!("{path}."), old, new, depth - 1);
            if is_object(old) && is_object(new) {
                return;
            }
        }
        if !are_equal(old, new, depth) {
            self.changed.push(path);
        }
    }
}

/// A key that was a number, a boolean, a list or an object, and has become something else.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LostType {
    key: String,
    was: &'static str,
}

impl fmt::Display for LostType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} is {}, but its new value is not", self.key, self.was)
    }
}

/// Returns the first key whose type is lost when `after`, which was built from untyped text, replaces `before`.
pub fn lost_type(before: &str, after: &str) -> Option<LostType> {
    let before = object(before)?;
    object(after)?.into_iter().find_map(|(key, new)| {
        let was = type_of(before.get(&key)?)?;
        (type_of(new) != Some(was)).then_some(LostType { key, was })
    })
}

/// Returns `None` for a string and for null, which any text can replace.
fn type_of(value: &RawValue) -> Option<&'static str> {
    match value.get().as_bytes().first()? {
        b'"' | b'n' => None,
        b'[' => Some("a list"),
        b'{' => Some("an object"),
        b't' | b'f' => Some("a boolean"),
        _ => Some("a number"),
    }
}

pub(crate) fn is_object(text: &str) -> bool {
    object(text).is_some()
}

pub(crate) fn object(text: &str) -> Option<Object<'_>> {
    let text = strip_byte_order_mark(text).trim_start();
    // The parser's error would hold a copy of a string.
    if text.starts_with('{') { serde_json::from_str(text).ok() } else { None }
}

pub(crate) fn array(raw: &str) -> Option<Vec<&RawValue>> {
    if raw.starts_with('[') { serde_json::from_str(raw).ok() } else { None }
}

/// Numbers are compared as text, because parsing could lose digits.
pub(crate) fn are_equal(a: &str, b: &str, depth: usize) -> bool {
    if a == b || depth == 0 {
        return a == b;
    }
    let is_equal_pair = |(a, b): (&RawValue, &RawValue)| are_equal(a.get(), b.get(), depth - 1);
    if let Some((a, b)) = array(a).zip(array(b)) {
        return a.len() == b.len() && a.into_iter().zip(b).all(is_equal_pair);
    }
    if let Some((a, b)) = object(a).zip(object(b)) {
        return a.keys().eq(b.keys()) && a.into_values().zip(b.into_values()).all(is_equal_pair);
    }
    is_json_string(a) && is_json_string(b) && unquoted(a) == unquoted(b)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_named_at_every_level() {
        for (before, after, expected) in [
            (r#"{"a":1,"b":1,"c":1}"#, r#"{"d":1,"b":"1","a":1}"#, ["d", "b", "c"]),
            (r#"{"db":{"host":1,"pw":1}}"#, r#"{"db":{"host":2,"port":1}}"#, ["db.port", "db.host", "db.pw"]),
            (r#"{"db":{"pw":1}}"#, r#"{"db":"url"}"#, ["", "db", "db.pw"]),
            (r#"{"a":1,"b":1}"#, "text", ["", "", "a b"]),
            (r#"{"n":9007199254740993,"l":[1]}"#, r#"{"n":9007199254740992,"l":[1,2]}"#, ["", "l n", ""]),
            (r#"{"a":[1,{"b":"<"}]}"#, "\u{feff}{ \"a\": [1, {\"b\": \"\\u003c\"}] }\n", ["", "", ""]),
        ] {
            let KeyChanges { added, changed, removed } = KeyChanges::between(before, after);
            assert_eq!([added, changed, removed].map(|keys| keys.join(" ")), expected, "{before}");
        }
    }

    #[test]
    fn large_and_deep_objects_hide_no_difference() {
        let fields: Vec<String> = (0..5_000).map(|key| format!("\"{key}\":0")).collect();
        assert_eq!(KeyChanges::between(&format!("{{{}}}", fields.join(",")), "{}").removed.len(), 5_000);
        let deep = |leaf| format!("{}{leaf}{}", "{\"a\":".repeat(5_000), "}".repeat(5_000));
        assert_eq!(KeyChanges::between(&deep(1), &deep(2)).changed.len(), 1);
    }
}
