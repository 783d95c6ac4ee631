//! The difference between two values of secrets, for people: member by member for JSON objects, else line by line.
//!
//! Members keep their order, and numbers and nested values their spelling.
#![warn(missing_docs)]

use std::fmt;
use std::time::Duration;

use serde::de::{Deserializer, MapAccess, Visitor};
use serde_json::value::RawValue;
use similar::{ChangeTag, TextDiff};
use zeroize::Zeroizing;

/// Time after which the difference of lines is given less exactly.
const PATIENCE: Duration = Duration::from_millis(200);

/// A part of a value. It is zeroed when it is dropped.
pub type Part = Zeroizing<String>;

/// A member or a line that differs.
#[derive(PartialEq, Eq)]
pub struct Change {
    /// The key of the member, or `line N`.
    pub place: String,
    /// The part of the first value; `None` if it was added.
    pub before: Option<Part>,
    /// The part of the second value; `None` if it was removed.
    pub after: Option<Part>,
}

impl Change {
    /// The sign and the word for the change: `+ added`, `- removed` or `~ changed`.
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

/// The members of a JSON object, with texts unquoted; `None` for any other value.
pub fn members(value: &str) -> Option<Vec<(String, Part)>> {
    Some(raw_members(value)?.into_iter().map(|(key, raw)| (key, unquoted(raw))).collect())
}

/// The JSON object with these members, as [`members`] gives them. A member that `before` has as a number, a flag or a
/// nested value stays unquoted while its text is JSON. If nothing differs from `before`, its spelling is kept too.
pub fn object(before: &str, members: &[(&str, Part)]) -> Part {
    let old = raw_members(before).unwrap_or_default();
    let is_same =
        |((old_key, raw), (key, text)): (&(String, &str), &(&str, Part))| old_key == key && unquoted(raw) == *text;
    if !old.is_empty() && old.len() == members.len() && old.iter().zip(members).all(is_same) {
        return Part::new(before.to_owned());
    }
    let quoted = |text: &str| Part::new(serde_json::to_string(text).unwrap_or_default());
    let member = |(key, text): &(&str, Part)| {
        let was_bare = old.iter().any(|(old_key, raw)| old_key == key && !is_text(raw));
        let is_bare = was_bare && serde_json::from_str::<&RawValue>(text).is_ok();
        Part::new([&quoted(key), ":", &if is_bare { text.clone() } else { quoted(text) }].concat())
    };
    let members: Vec<Part> = members.iter().map(member).collect();
    let joined = Part::new(members.iter().map(|member| member.as_str()).collect::<Vec<_>>().join(","));
    Part::new(["{", &joined, "}"].concat())
}

/// The changes from one value to another. There is none only if the two are the same, byte for byte.
pub fn between(before: &str, after: &str) -> Vec<Change> {
    let of_members = raw_members(before).zip(raw_members(after)).map(|(before, after)| of_members(&before, &after));
    // Values that differ in spaces, order or escapes alone have the same members.
    of_members.filter(|changes| !changes.is_empty()).unwrap_or_else(|| of_lines(before, after))
}

fn is_text(raw: &str) -> bool {
    raw.starts_with('"')
}

fn unquoted(raw: &str) -> Part {
    Part::new(serde_json::from_str(raw).unwrap_or_else(|_| raw.to_owned()))
}

fn of_members(before: &[(String, &str)], after: &[(String, &str)]) -> Vec<Change> {
    // Of two members with one key the last one counts, as in most readers.
    fn by_key<'a>(members: &'a [(String, &'a str)]) -> std::collections::BTreeMap<&'a str, &'a str> {
        members.iter().map(|(key, raw)| (key.as_str(), *raw)).collect()
    }
    let (mut old, mut new) = (by_key(before), by_key(after));
    let change = |(key, _): &(String, &str)| {
        let (before, after) = (old.remove(key.as_str()), new.remove(key.as_str()));
        // The quotes tell a text from the number that it was.
        let has_other_type = before.zip(after).is_some_and(|(before, after)| is_text(before) != is_text(after));
        let shown = |raw: &str| if has_other_type { Part::new(raw.to_owned()) } else { unquoted(raw) };
        let (before, after) = (before.map(shown), after.map(shown));
        (before != after).then(|| Change { place: key.clone(), before, after })
    };
    after.iter().chain(before).filter_map(change).collect()
}

fn of_lines(before: &str, after: &str) -> Vec<Change> {
    let difference = TextDiff::configure().timeout(PATIENCE).diff_lines(before, after);
    let changed = difference.iter_all_changes().filter(|line| line.tag() != ChangeTag::Equal).map(|line| {
        let text = Some(Zeroizing::new(line.value().trim_end_matches('\n').to_owned()));
        let place = format!("line {}", line.new_index().or(line.old_index()).unwrap_or(0) + 1);
        let (before, after) = if line.tag() == ChangeTag::Delete { (text, None) } else { (None, text) };
        Change { place, before, after }
    });
    changed.collect()
}

fn raw_members(value: &str) -> Option<Vec<(String, &str)>> {
    struct InOrder;

    impl<'de> Visitor<'de> for InOrder {
        type Value = Vec<(String, &'de str)>;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("an object")
        }

        fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
            let mut members = Vec::new();
            while let Some((key, raw)) = map.next_entry::<String, &RawValue>()? {
                members.push((key, raw.get()));
            }
            Ok(members)
        }
    }

    let mut reader = serde_json::Deserializer::from_str(value);
    let members = reader.deserialize_map(InOrder).ok()?;
    reader.end().ok().map(|()| members)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn told(before: &str, after: &str) -> Vec<String> {
        between(before, after).iter().map(|change| format!("{} {}", change.kind().0, change.place)).collect()
    }

    #[test]
    fn objects_differ_by_members_and_other_values_by_lines() {
        assert_eq!(told(r#"{"z":"1","b":2,"gone":3}"#, r#"{"z":"2","b":2,"a":[]}"#), ["~ z", "+ a", "- gone"]);
        assert_eq!(told("one\ntwo\n", "one\n2\n"), ["- line 2", "+ line 2"]);
        assert_eq!(told(r#"{"a":1}"#, r#"{"a": 1}"#), ["- line 1", "+ line 1"]);
        assert_eq!(told(r#"{"port":1,"pw":"a"}"#, r#"{"port":"1","pw":"b"}"#), ["~ port", "~ pw"]);
        assert_eq!(told("same", "same"), [""; 0]);
    }

    #[test]
    fn an_object_from_edited_members_keeps_their_types() {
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
    fn members_keep_their_order_and_spelling() {
        let found = members(r#"{"z":1.10,"a":"x\n","n":{"k": 12345678901234567890123}}"#).unwrap();
        let found: Vec<_> = found.iter().map(|(key, part)| (key.as_str(), part.as_str())).collect();
        assert_eq!(found, [("z", "1.10"), ("a", "x\n"), ("n", r#"{"k": 12345678901234567890123}"#)]);
        assert!(members("[1]").is_none() && members("{} x").is_none());
    }
}
