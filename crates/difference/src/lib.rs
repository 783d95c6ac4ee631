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
    let unquoted = |raw: &str| Zeroizing::new(serde_json::from_str(raw).unwrap_or_else(|_| raw.to_owned()));
    Some(raw_members(value)?.into_iter().map(|(key, raw)| (key, unquoted(raw))).collect())
}

/// The changes from one value to another. There is none only if the two are the same, byte for byte.
pub fn between(before: &str, after: &str) -> Vec<Change> {
    let of_members = members(before).zip(members(after)).map(|(before, after)| of_members(&before, &after));
    // Values that differ in spaces, order or quotes alone have the same members.
    of_members.filter(|changes| !changes.is_empty()).unwrap_or_else(|| of_lines(before, after))
}

fn of_members(before: &[(String, Part)], after: &[(String, Part)]) -> Vec<Change> {
    // Of two members with one key the last one counts, as in most readers.
    fn by_key(members: &[(String, Part)]) -> std::collections::BTreeMap<&str, &Part> {
        members.iter().map(|(key, part)| (key.as_str(), part)).collect()
    }
    let (mut old, mut new) = (by_key(before), by_key(after));
    let change = |(key, _): &(String, Part)| {
        let (before, after) = (old.remove(key.as_str()).cloned(), new.remove(key.as_str()).cloned());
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
        assert_eq!(told(r#"{"a":1}"#, r#"{"a":"1"}"#), ["- line 1", "+ line 1"]);
        assert_eq!(told("same", "same"), [""; 0]);
    }

    #[test]
    fn members_keep_their_order_and_spelling() {
        let found = members(r#"{"z":1.10,"a":"x\n","n":{"k": 12345678901234567890123}}"#).unwrap();
        let found: Vec<_> = found.iter().map(|(key, part)| (key.as_str(), part.as_str())).collect();
        assert_eq!(found, [("z", "1.10"), ("a", "x\n"), ("n", r#"{"k": 12345678901234567890123}"#)]);
        assert!(members("[1]").is_none() && members("{} x").is_none());
    }
}
