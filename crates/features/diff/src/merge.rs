//! Combines two edits of the same value, key by key.

use std::collections::BTreeMap;
use std::fmt;

use crate::keys::{MAX_DEPTH, MAX_PATH_BYTES, are_equal, is_object};
use crate::{Part, follow_changes, raw_fields};

/// One of the two edits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    Mine,
    Theirs,
}

/// A key that the edits have changed in different ways, or the whole value if it cannot be merged by key.
pub struct Dispute {
    /// A key of a nested object is written as `db.password`. `None` stands for the whole value.
    pub key: Option<String>,
    /// The key's JSON, so that its type is visible. `None` if the edit has no such key.
    pub mine: Option<Part>,
    pub theirs: Option<Part>,
}

impl fmt::Debug for Dispute {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Dispute")
    }
}

/// The result of [`merge`].
pub struct Merged {
    pub text: Part,
    /// Every dispute, whether or not a side was chosen for it.
    pub disputes: Vec<Dispute>,
}

impl fmt::Debug for Merged {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Merged({} disputes)", self.disputes.len())
    }
}

/// Applies the difference between `base` and `mine` to `theirs`. Values keep their exact JSON.
///
/// `choices` settles the disputes in order, and `theirs` wins those that remain. If `base` is unknown, every difference
/// is a dispute.
pub fn merge(base: Option<&str>, mine: &str, theirs: &str, choices: &[Side]) -> Merged {
    let mut merger = Merger { choices, has_base: base.is_some(), disputes: Vec::new() };
    let text = match merger.objects("", base, mine, theirs, MAX_DEPTH) {
        // A URL from my edit must not bring back a password that theirs has replaced.
        Some(text) => follow_changes(mine, &text, &shared_fields(&text, theirs)).text,
        None if base == Some(theirs) => Part::new(mine.to_owned()),
        None if base == Some(mine) || mine == theirs => Part::new(theirs.to_owned()),
        None => merger.settle(None, Some(mine), Some(theirs)).unwrap_or_default(),
    };
    Merged { text, disputes: merger.disputes }
}

struct Merger<'a> {
    choices: &'a [Side],
    has_base: bool,
    disputes: Vec<Dispute>,
}

impl Merger<'_> {
    /// Returns `None`, and adds no dispute, unless the values are objects with unique keys.
    fn objects(&mut self, prefix: &str, base: Option<&str>, mine: &str, theirs: &str, depth: usize) -> Option<Part> {
        let old = Object::parse(base.unwrap_or("{}"))?;
        let my = Object::parse(mine)?;
        let their = Object::parse(theirs)?;
        let added = my.keys.iter().filter(|key| their.get(key).is_none());
        let mut fields = Vec::new();
        for key in their.keys.iter().chain(added) {
            let value = self.field(format!("{prefix}{key}"), [old.get(key), my.get(key), their.get(key)], depth);
            fields.extend(value.map(|value| (key.as_str(), value)));
        }
        // Keep the formatting of an edit that already has the result.
        let unchanged = [(&their, theirs), (&my, mine)].into_iter().find(|(object, _)| object.has_exactly(&fields));
        Some(unchanged.map_or_else(|| encode(&fields), |(_, text)| Part::new(text.to_owned())))
    }

    /// Returns a key's merged JSON, or `None` if the key is removed.
    fn field(&mut self, path: String, [base, mine, theirs]: [Option<&str>; 3], depth: usize) -> Option<Part> {
        if is_same(mine, theirs) || self.has_base && is_same(base, mine) {
            return owned(theirs);
        }
        if self.has_base && is_same(base, theirs) {
            return owned(mine);
        }
        if let Some((mine, theirs)) = mine.zip(theirs).filter(|_| depth > 0 && path.len() <= MAX_PATH_BYTES)
            && let Some(merged) = self.objects(&format!("{path}."), base, mine, theirs, depth - 1)
        {
            return Some(merged);
        }
        self.settle(Some(path), mine, theirs)
    }

    fn settle(&mut self, key: Option<String>, mine: Option<&str>, theirs: Option<&str>) -> Option<Part> {
        let choice = self.choices.get(self.disputes.len());
        self.disputes.push(Dispute { key, mine: owned(mine), theirs: owned(theirs) });
        owned(if choice == Some(&Side::Mine) { mine } else { theirs })
    }
}

struct Object<'t> {
    /// In the order of the text.
    keys: Vec<String>,
    values: BTreeMap<String, &'t str>,
}

impl<'t> Object<'t> {
    fn parse(text: &'t str) -> Option<Self> {
        let fields = is_object(text).then(|| raw_fields(text))??;
        let keys: Vec<_> = fields.iter().map(|(key, _)| key.clone()).collect();
        let values = BTreeMap::from_iter(fields);
        (values.len() == keys.len()).then_some(Self { keys, values })
    }

    fn get(&self, key: &str) -> Option<&'t str> {
        self.values.get(key).copied()
    }

    fn has_exactly(&self, fields: &[(&str, Part)]) -> bool {
        self.keys.len() == fields.len() && fields.iter().all(|(key, value)| self.get(key) == Some(value.as_str()))
    }
}

fn is_same(a: Option<&str>, b: Option<&str>) -> bool {
    a.zip(b).map_or(a == b, |(a, b)| are_equal(a, b, MAX_DEPTH))
}

fn owned(text: Option<&str>) -> Option<Part> {
    text.map(|text| Part::new(text.to_owned()))
}

/// Returns an object with the fields that are identical in both objects.
fn shared_fields(a: &str, b: &str) -> Part {
    let Some((a, b)) = Object::parse(a).zip(Object::parse(b)) else { return Part::default() };
    let shared = a.values.iter().filter(|(key, value)| b.get(key) == Some(**value));
    encode(&shared.map(|(key, value)| (key.as_str(), Part::new((*value).to_owned()))).collect::<Vec<_>>())
}

fn encode(fields: &[(&str, Part)]) -> Part {
    let keys: Vec<_> = fields.iter().map(|(key, _)| serde_json::to_string(key).unwrap_or_default()).collect();
    let mut parts = vec!["{"];
    for (position, (key, (_, value))) in keys.iter().zip(fields).enumerate() {
        parts.extend([if position == 0 { "" } else { "," }, key.as_str(), ":", value.as_str()]);
    }
    parts.push("}");
    Part::new(parts.concat())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the merged value, followed by the disputed keys.
    fn merged(base: Option<&str>, mine: &str, theirs: &str, choices: &[Side]) -> String {
        let Merged { text, disputes } = merge(base, mine, theirs, choices);
        let keys = disputes.iter().map(|dispute| dispute.key.as_deref().unwrap_or("(all)"));
        std::iter::once(text.as_str()).chain(keys).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn changes_to_different_keys_are_combined() {
        let base = r#"{"a":1,"b":"x","gone":0,"db":{"host":"h","pw":"p"}}"#;
        let mine = r#"{"a":1.10,"b":"x","db":{"host":"i","pw":"p"},"new":false}"#;
        let theirs = r#"{"a":1,"b":"y","gone":0,"db":{"host":"h","pw":"q"},"list":[1, 2]}"#;
        let expected = r#"{"a":1.10,"b":"y","db":{"host":"i","pw":"q"},"list":[1, 2],"new":false}"#;
        assert_eq!(merged(Some(base), mine, theirs, &[]), expected);
    }

    #[test]
    fn only_keys_that_both_changed_differently_are_disputed() {
        let base = Some(r#"{"a":0,"b":0,"c":0,"d":0}"#);
        let mine = r#"{"a":1,"c":3,"d":4}"#;
        let theirs = r#"{"a":"1","b":2,"c":3,"d":0}"#;
        assert_eq!(merged(base, mine, theirs, &[]), r#"{"a":"1","b":2,"c":3,"d":4} a b"#);
        assert_eq!(merged(base, mine, theirs, &[Side::Theirs, Side::Mine]), r#"{"a":"1","c":3,"d":4} a b"#);
    }

    #[test]
    fn unknown_base_disputes_every_difference() {
        assert_eq!(merged(None, r#"{"a":1,"b":1}"#, r#"{"a":1,"c":1}"#, &[]), r#"{"a":1,"c":1} c b"#);
    }

    #[test]
    fn other_values_are_disputed_as_a_whole() {
        assert_eq!(merged(Some("old"), "mine", "theirs", &[Side::Mine]), "mine (all)");
        assert_eq!(merged(Some("old"), "mine", "old", &[]), "mine");
        assert_eq!(merged(Some("{}"), r#"{"a":1,"a":2}"#, r#"{"b":1}"#, &[]), r#"{"b":1} (all)"#);
    }

    #[test]
    fn my_url_gets_their_password() {
        let base = r#"{"pw":"old"}"#;
        let mine = r#"{"pw":"old","url":"pg://u:old@h"}"#;
        assert_eq!(merged(Some(base), mine, r#"{"pw":"new"}"#, &[]), r#"{"pw":"new","url":"pg://u:new@h"}"#);
    }
}
