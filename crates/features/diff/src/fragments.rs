//! Finds the parts of a value that someone who has seen another value still knows.

use std::collections::BTreeSet;
use std::fmt;

use crate::keys::{MAX_DEPTH, MAX_PATH_BYTES, array, object};
use crate::{Part, unquoted};

/// A text of this length is unlikely to appear inside another by coincidence.
const DISTINCTIVE_BYTES: usize = 8;

/// The parts of a value that can be secrets by themselves: the leaves of a JSON object, or the lines of other text.
pub struct Fragments(Vec<Fragment>);

struct Fragment {
    /// As in [`KeyChanges`](crate::KeyChanges). Empty for a line.
    key: String,
    text: Part,
}

impl fmt::Debug for Fragments {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Fragments({})", self.0.len())
    }
}

impl Fragments {
    /// Splits a value, and leaves out the top-level keys that are `public`.
    pub fn of(value: &str, public: &[&str]) -> Self {
        let mut fragments = Self(Vec::new());
        if let Some(fields) = object(value) {
            for (key, raw) in fields.iter().filter(|(key, _)| !public.contains(&key.as_str())) {
                fragments.add_json(&key[..key.floor_char_boundary(MAX_PATH_BYTES)], raw.get(), MAX_DEPTH);
            }
        } else if value.contains("-----BEGIN") {
            // Unrelated PEM files share their first lines.
            fragments.add("", value);
        } else {
            for line in value.lines() {
                fragments.add("", line);
            }
        }
        fragments
    }

    pub fn keys(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(|fragment| fragment.key.as_str())
    }

    /// Returns the keys whose values `seen` gives away: under any key, inside a longer text, or in part.
    pub fn known_from<'a>(&'a self, seen: &Self) -> BTreeSet<&'a str> {
        let contains = |outer: &str, inner: &str| inner.len() >= DISTINCTIVE_BYTES && outer.contains(inner);
        let overlap = |one: &str, other: &str| one == other || contains(one, other) || contains(other, one);
        let known = self.0.iter().filter(|own| seen.0.iter().any(|other| overlap(&own.text, &other.text)));
        known.map(|fragment| fragment.key.as_str()).collect()
    }

    /// Returns how many bytes [`Self::known_from`] examines at most.
    pub fn comparison_bytes(&self, seen: &Self) -> u64 {
        let bytes = |of: &Self| of.0.iter().map(|fragment| fragment.text.len() as u64).sum::<u64>();
        bytes(self) * seen.0.len() as u64 + bytes(seen) * self.0.len() as u64
    }

    fn add_json(&mut self, key: &str, raw: &str, depth: usize) {
        if depth > 0
            && let Some(fields) = object(raw)
        {
            for (name, inner) in fields {
                let path = format!("{key}.{name}");
                self.add_json(if path.len() <= MAX_PATH_BYTES { &path } else { key }, inner.get(), depth - 1);
            }
        } else if depth > 0
            && let Some(items) = array(raw)
        {
            for item in items {
                self.add_json(key, item.get(), depth - 1);
            }
        } else if !["null", "true", "false"].contains(&raw) {
            self.add(key, &unquoted(raw));
        }
    }

    fn add(&mut self, key: &str, text: &str) {
        for text in [text.trim(), url_password(text).unwrap_or_default()] {
            if !text.is_empty() {
                self.0.push(Fragment { key: key.to_owned(), text: Part::new(text.to_owned()) });
            }
        }
    }
}

fn url_password(text: &str) -> Option<&str> {
    let (credentials, _) = text.split_once("://")?.1.rsplit_once('@')?;
    Some(credentials.split_once(':')?.1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kept_values_are_found_wherever_they_moved() {
        let pem = |body: &str| format!("-----BEGIN PRIVATE KEY-----\n{body}\n-----END PRIVATE KEY-----\n");
        for (seen, live, expected) in [
            (r#"{"A":"one","B":"two"}"#, r#"{"A":"one","B":"new"}"#, &["A"][..]),
            (r#"{"A":"one"}"#, r#"{"renamed":"one"}"#, &["renamed"]),
            (r#"{"db":{"pw":"one","n":1}}"#, r#"{"db":{"pw":"one","n":2}}"#, &["db.pw"]),
            (r#"{"keys":["one"]}"#, r#"{"keys":["two","one"]}"#, &["keys"]),
            ("q8Zk3vLw9RtY", r#"{"H":"Bearer q8Zk3vLw9RtY"}"#, &["H"]),
            ("postgres://app:pw@old/db", "postgres://app:pw@new/db", &[""]),
            ("A=one\nB=two", "A=one\nB=new", &[""]),
            ("postgres://app:pw@host/db", "postgres://app:new@host/db", &[]),
            (r#"{"A":"one","TLS":true,"E":""}"#, r#"{"A":"new","TLS":true,"E":""}"#, &[]),
            (r#"{"host":"db","pw":"one"}"#, r#"{"host":"db","pw":"new"}"#, &[]),
            (&pem("b2xk"), &pem("bmV3"), &[]),
        ] {
            let [seen_parts, live_parts] = [seen, live].map(|value| Fragments::of(value, &["host"]));
            assert_eq!(Vec::from_iter(live_parts.known_from(&seen_parts)), expected, "{seen} {live}");
        }
    }
}
