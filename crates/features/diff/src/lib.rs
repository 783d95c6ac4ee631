//! Human-readable diffs of secret values: field by field for JSON objects, otherwise line by line.
//!
//! [`KeyChanges`], [`Outline`] and [`folder`] name what differs without holding any value. [`follow_changes`] and
//! [`lost_type`] check a change to some of a value's keys, and [`merge()`] combines two concurrent ones.
//!
//! Fields keep their order. Numbers and nested values keep their original formatting.
//!
//! The console computes diffs on a node's request threads, so the work and the number of changes are bounded. Beyond
//! those limits the diff is coarser, but still covers every difference.

pub mod folder;
mod fragments;
mod keys;
mod merge;
mod outline;
mod stale;
mod transfer;

use std::fmt;
use std::ops::Range;
use std::time::{Duration, Instant};

use serde::de::{Deserializer, Error, MapAccess, Visitor};
use serde_json::value::RawValue;
use similar::algorithms::{Capture, Replace, diff_slices_deadline};
use similar::{Algorithm, DiffTag};
use types::text::strip_byte_order_mark;
use types::value_text::with_json_boolean;
use zeroize::Zeroizing;

pub use crate::fragments::Fragments;
pub use crate::keys::{KeyChanges, LostType, lost_type};
pub use crate::merge::{Dispute, Merged, Side, merge};
pub use crate::outline::Outline;
pub use crate::stale::{Followed, StaleCopy, follow_changes};
pub use crate::transfer::{blank_object, with_fields_of};

/// Time after which the line diff stops searching for the minimal edit script and accepts a longer one.
const TIMEOUT: Duration = Duration::from_millis(50);
/// Maximum combined line count of both values, excluding their common prefix and suffix, for a line-by-line diff.
/// Larger inputs produce a single change.
const MAX_LINES: usize = 4_096;
/// Maximum number of fields in a JSON object. A larger object is treated as text.
const MAX_FIELDS: usize = 2_048;

/// A fragment of a secret value, zeroized on drop.
pub type Part = Zeroizing<String>;

/// A field or line that differs.
#[derive(PartialEq, Eq)]
pub struct Change {
    /// The field's key, `line N`, or `lines N-M`.
    pub location: String,
    /// The old content, or `None` for an addition.
    pub before: Option<Part>,
    /// The new content, or `None` for a removal.
    pub after: Option<Part>,
    /// The JSON type of the old content, such as `number`. Empty for a string or a line.
    pub before_type: &'static str,
    /// The JSON type of the new content.
    pub after_type: &'static str,
}

impl Change {
    const fn of_lines(location: String, before: Option<Part>, after: Option<Part>) -> Self {
        Self { location, before, after, before_type: "", after_type: "" }
    }

    /// Returns the symbol and label of the change: `+ added`, `- removed` or `~ changed`.
    pub const fn kind(&self) -> (char, &'static str) {
        match (&self.before, &self.after) {
            (None, _) => ('+', "added"),
            (_, None) => ('-', "removed"),
            _ => ('~', "changed"),
        }
    }
}

impl fmt::Debug for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Change({})", self.kind().1)
    }
}

/// Returns the fields of a JSON object, with strings unquoted. Returns `None` if `value` is not an object or has more
/// than 2,048 fields.
pub fn json_fields(value: &str) -> Option<Vec<(String, Part)>> {
    Some(raw_fields(value)?.into_iter().map(|(key, raw)| (key, unquoted(raw))).collect())
}

/// A field of a JSON object in an editor.
pub struct EditedField {
    pub key: String,
    /// The field's value, unquoted if it is a string.
    pub text: Part,
    /// The field's position in the object that is being edited, or `None` for a new field.
    pub origin: Option<usize>,
}

impl fmt::Debug for EditedField {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "EditedField({:?})", self.origin)
    }
}

/// Like [`json_fields`], but also returns `None` if a string has an unpaired surrogate and so cannot be unquoted.
pub fn editable_fields(value: &str) -> Option<Vec<EditedField>> {
    let field = |(origin, (key, raw)): (usize, (String, &str))| {
        let text = if is_json_string(raw) { serde_json::from_str(raw).ok()? } else { raw.to_owned() };
        Some(EditedField { key, text: Part::new(text), origin: Some(origin) })
    };
    raw_fields(value)?.into_iter().enumerate().map(field).collect()
}

/// Builds a JSON object from the edited fields of `before`.
///
/// A field whose text is unchanged keeps its exact JSON, even under a new key. A number, boolean or nested value stays
/// unquoted as long as its text is valid JSON. If no field changed, returns `before` verbatim.
pub fn edited_object(before: &str, fields: &[EditedField]) -> Part {
    let old = raw_fields(before).unwrap_or_default();
    let is_same =
        |((key, raw), field): (&(String, &str), &EditedField)| *key == field.key && unquoted(raw) == field.text;
    if !old.is_empty() && old.len() == fields.len() && old.iter().zip(fields).all(is_same) {
        return Part::new(before.to_owned());
    }
    let quoted = |text: &str| Part::new(serde_json::to_string(text).unwrap_or_default());
    let is_bare = |text: &str| {
        !is_json_string(text) && serde_json::from_str::<&RawValue>(text).is_ok_and(|raw| raw.get() == text)
    };
    let encode = |field: &EditedField| {
        let bare = with_json_boolean(&field.text);
        let value = match field.origin.and_then(|origin| old.get(origin)) {
            Some((_, raw)) if unquoted(raw) == field.text => Part::new((*raw).to_owned()),
            Some((_, raw)) if !is_json_string(raw) && is_bare(bare) => Part::new(bare.to_owned()),
            _ => quoted(&field.text),
        };
        Part::new([quoted(&field.key).as_str(), ":", value.as_str()].concat())
    };
    let encoded: Vec<Part> = fields.iter().map(encode).collect();
    let joined = Part::new(encoded.iter().map(|field| field.as_str()).collect::<Vec<_>>().join(","));
    Part::new(["{", &joined, "}"].concat())
}

/// Like [`edited_object`], where each field originates from the field of `before` that has the same key.
pub fn object(before: &str, fields: &[(&str, Part)]) -> Part {
    let old = raw_fields(before).unwrap_or_default();
    let field = |(key, text): &(&str, Part)| EditedField {
        key: (*key).to_owned(),
        text: text.clone(),
        origin: old.iter().rposition(|(known, _)| known == key),
    };
    edited_object(before, &fields.iter().map(field).collect::<Vec<_>>())
}

/// Returns the changes from `before` to `after`. The result is empty only if they are byte-for-byte identical.
pub fn between(before: &str, after: &str) -> Vec<Change> {
    let of_members = raw_fields(before).zip(raw_fields(after)).map(|(before, after)| diff_fields(&before, &after));
    // Objects that differ only in whitespace, order or escapes have equal fields, so fall back to a line diff.
    of_members.filter(|changes| !changes.is_empty()).unwrap_or_else(|| diff_lines(before, after))
}

fn is_json_string(raw: &str) -> bool {
    raw.starts_with('"')
}

fn json_type(raw: &str) -> &'static str {
    match raw.as_bytes().first() {
        None | Some(b'"') => "",
        Some(b'{') => "object",
        Some(b'[') => "array",
        Some(b't' | b'f') => "boolean",
        Some(b'n') => "null",
        Some(_) => "number",
    }
}

fn unquoted(raw: &str) -> Part {
    Part::new(serde_json::from_str(raw).unwrap_or_else(|_| raw.to_owned()))
}

fn diff_fields(before: &[(String, &str)], after: &[(String, &str)]) -> Vec<Change> {
    // For duplicate keys the last one wins, as in most JSON parsers.
    fn by_key<'a>(members: &'a [(String, &'a str)]) -> std::collections::BTreeMap<&'a str, &'a str> {
        members.iter().map(|(key, raw)| (key.as_str(), *raw)).collect()
    }
    let mut old = by_key(before);
    let mut new = by_key(after);
    let change = |(key, _): &(String, &str)| {
        let before = old.remove(key.as_str());
        let after = new.remove(key.as_str());
        // Keep the quotes if the type changed, to distinguish `"1"` from `1`.
        let has_other_type =
            before.zip(after).is_some_and(|(before, after)| is_json_string(before) != is_json_string(after));
        let shown = |raw: &str| if has_other_type { Part::new(raw.to_owned()) } else { unquoted(raw) };
        let [before_type, after_type] = [before, after].map(|raw| raw.map_or("", json_type));
        let before = before.map(shown);
        let after = after.map(shown);
        (before != after).then(|| Change { location: key.clone(), before, after, before_type, after_type })
    };
    after.iter().chain(before).filter_map(change).collect()
}

fn diff_lines(before: &str, after: &str) -> Vec<Change> {
    let [old, new] = [before, after].map(|text| text.split_inclusive('\n').collect::<Vec<_>>());
    let start = old.iter().zip(&new).take_while(|(old, new)| old == new).count();
    let old = &old[start..];
    let new = &new[start..];
    let end = old.iter().rev().zip(new.iter().rev()).take_while(|(old, new)| old == new).count();
    let old = &old[..old.len() - end];
    let new = &new[..new.len() - end];
    if old.len() + new.len() > MAX_LINES {
        let joined = |lines: &[&str]| (!lines.is_empty()).then(|| Part::new(lines.concat()));
        let location = format!("lines {}-{}", start + 1, start + old.len().max(new.len()));
        return vec![Change::of_lines(location, joined(old), joined(new))];
    }
    let mut edits = Replace::new(Capture::new());
    let Ok(()) = diff_slices_deadline(Algorithm::Myers, &mut edits, old, new, Some(Instant::now() + TIMEOUT));
    let numbered = |lines: &[&str], range: Range<usize>| -> Vec<(String, Option<Part>)> {
        let text = |at: usize| {
            // Otherwise an added or removed final line break would look the same on both sides.
            let keeps_break = at + 1 == lines.len() && before.ends_with('\n') != after.ends_with('\n');
            Part::new(if keeps_break { lines[at] } else { lines[at].trim_end_matches('\n') }.to_owned())
        };
        range.map(|at| (format!("line {}", start + at + 1), Some(text(at)))).collect()
    };
    let mut changes = Vec::new();
    for edit in edits.into_inner().into_ops().iter().filter(|edit| edit.tag() != DiffTag::Equal) {
        let removed = numbered(old, edit.old_range());
        let added = numbered(new, edit.new_range());
        changes.extend(removed.into_iter().map(|(location, before)| Change::of_lines(location, before, None)));
        changes.extend(added.into_iter().map(|(location, after)| Change::of_lines(location, None, after)));
    }
    changes
}

fn raw_fields(value: &str) -> Option<Vec<(String, &str)>> {
    struct InOrder;

    impl<'de> Visitor<'de> for InOrder {
        type Value = Vec<(String, &'de str)>;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("an object")
        }

        fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
            let mut members = Vec::new();
            while let Some((key, raw)) = map.next_entry::<String, &RawValue>()? {
                if members.len() == MAX_FIELDS {
                    return Err(A::Error::custom("too many fields"));
                }
                members.push((key, raw.get()));
            }
            Ok(members)
        }
    }

    let mut reader = serde_json::Deserializer::from_str(strip_byte_order_mark(value));
    let members = reader.deserialize_map(InOrder).ok()?;
    reader.end().ok().map(|()| members)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn summary(before: &str, after: &str) -> Vec<String> {
        between(before, after).iter().map(|change| format!("{} {}", change.kind().0, change.location)).collect()
    }

    #[test]
    fn diffs_objects_by_field_text_by_line() {
        assert_eq!(summary(r#"{"z":"1","b":2,"gone":3}"#, r#"{"z":"2","b":2,"a":[]}"#), ["~ z", "+ a", "- gone"]);
        assert_eq!(summary("one\ntwo\n", "one\n2\n"), ["- line 2", "+ line 2"]);
        assert_eq!(summary(r#"{"a":1}"#, r#"{"a": 1}"#), ["- line 1", "+ line 1"]);
        assert_eq!(summary(r#"{"port":1,"pw":"a"}"#, r#"{"port":"1","pw":"b"}"#), ["~ port", "~ pw"]);
        assert_eq!(summary("same", "same"), [""; 0]);
    }

    #[test]
    fn large_diff_collapses_to_one_change() {
        let after = format!("first\n{}last", "\n".repeat(60_000));
        assert_eq!(summary("first\nold\nlast", &after), ["~ lines 2-60001"]);
        assert_eq!(summary("first\nlast", &after), ["+ lines 2-60001"]);
        assert_eq!(summary(&after, "first\nlast"), ["- lines 2-60001"]);
        assert_eq!(between("", &after)[0].after.as_deref(), Some(&after));
    }

    #[test]
    fn small_edit_in_long_value_is_exact() {
        let half = "\n".repeat(MAX_LINES);
        assert_eq!(summary(&format!("{half}a\n{half}"), &format!("{half}b\n{half}")), ["- line 4097", "+ line 4097"]);
        assert_eq!(summary("a\nb\nc\nd", "b\nc\nx\nd\n"), ["- line 1", "- line 4", "+ line 3", "+ line 4"]);
        assert_eq!(summary("a\n", "a\na\n"), ["+ line 2"]);
    }

    #[test]
    fn oversized_object_is_diffed_as_text() {
        let object = |count| format!("{{{}}}", vec![r#""a":0"#; count].join(","));
        assert!(json_fields(&object(MAX_FIELDS)).is_some());
        assert_eq!(summary("{}", &object(MAX_FIELDS + 1)), ["- line 1", "+ line 1"]);
    }

    #[test]
    fn edited_fields_keep_their_types() {
        let before = r#"{ "port": 5432, "pin": "1", "tls": true }"#;
        let edited = |members: &[(&'static str, &str)]| {
            let members: Vec<_> = members.iter().map(|(key, text)| (*key, Part::new((*text).to_owned()))).collect();
            object(before, &members).to_string()
        };
        assert_eq!(edited(&[("port", "5432"), ("pin", "1"), ("tls", "true")]), before);
        let changed = edited(&[("port", "1.10"), ("pin", "2"), ("tls", "say \"no\""), ("new", "3")]);
        assert_eq!(changed, r#"{"port":1.10,"pin":"2","tls":"say \"no\"","new":"3"}"#);
    }

    #[test]
    fn renamed_fields_keep_their_json() {
        let before = r#"{"Port":5432,"opts":{"ssl": true},"name":"\u00e9","pin":1}"#;
        let mut fields = editable_fields(before).unwrap();
        for field in &mut fields {
            field.key.push('2');
        }
        fields[3].text = Part::new("\"x\"".to_owned());
        let after = edited_object(before, &fields);
        assert_eq!(after.as_str(), r#"{"Port2":5432,"opts2":{"ssl": true},"name2":"\u00e9","pin2":"\"x\""}"#);
        let types: Vec<_> = between(before, &after).iter().take(3).map(|change| change.after_type).collect();
        assert_eq!(types, ["number", "object", ""]);
    }

    #[test]
    fn final_line_break_is_part_of_the_change() {
        assert_eq!(between("hunter2", "hunter2\n")[1].after.as_ref().unwrap().as_str(), "hunter2\n");
    }

    #[test]
    fn fields_keep_order_and_formatting() {
        let found = json_fields(r#"{"z":1.10,"a":"x\n","n":{"k": 12345678901234567890123}}"#).unwrap();
        let found: Vec<_> = found.iter().map(|(key, part)| (key.as_str(), part.as_str())).collect();
        assert_eq!(found, [("z", "1.10"), ("a", "x\n"), ("n", r#"{"k": 12345678901234567890123}"#)]);
        assert!(json_fields("[1]").is_none() && json_fields("{} x").is_none());
    }

    #[test]
    fn byte_order_mark_is_a_change() {
        assert!(!between("\u{feff}{\"a\":1}", "{\"a\":1}").is_empty());
    }
}
