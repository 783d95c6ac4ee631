//! The request context: the keys and values that conditions and policy variables refer to.
//!
//! A request may have two keys that differ only in case, such as the tags `Env` and `env`. Such a key is ambiguous: no
//! Allow that tests it applies, and every Deny that tests it does. Case is ignored only for ASCII letters, and only in
//! actions, condition keys and the `IgnoreCase` operators.

use std::borrow::Cow;

/// Condition keys and their values. Keys are ASCII case-insensitive, including any tag name in them. Values are
/// case-sensitive.
///
/// A context is built once per request. Borrowed keys and values are not copied.
#[derive(Clone, Debug, Default)]
pub struct Context<'a> {
    /// Key hashes, parallel to `entries`, so that a lookup compares integers first.
    hashes: Vec<u64>,
    entries: Vec<Entry<'a>>,
    /// The index at which to start scanning, for each hash prefix.
    starts: Starts,
}

/// The number of hash buckets.
const STARTS: usize = 64;

/// For each hash prefix, the index of the first entry plus one, or zero if there is none.
#[derive(Clone, Copy, Debug)]
struct Starts([u16; STARTS]);

impl Default for Starts {
    fn default() -> Self {
        Self::NONE
    }
}

impl Starts {
    const NONE: Self = Self([0; STARTS]);

    fn add(&mut self, hash: u64, index: usize) {
        // Saturating is safe: starting too early only costs time.
        let next = u16::try_from(index + 1).unwrap_or(u16::MAX);
        if let Some(start) = self.0.get_mut(slot(hash)).filter(|start| **start == 0) {
            *start = next;
        }
    }

    /// Returns the index at which to start scanning, or `None` if no entry can match.
    fn of(&self, hash: u64) -> Option<usize> {
        self.0.get(slot(hash)).copied().map(usize::from)?.checked_sub(1)
    }
}

/// Returns the top six bits of the hash.
fn slot(hash: u64) -> usize {
    usize::try_from(hash >> 58).unwrap_or_default()
}

#[derive(Clone, Debug)]
struct Entry<'a> {
    key: Cow<'a, str>,
    values: Values<'a>,
    is_ambiguous: bool,
}

#[derive(Clone, Debug)]
enum Values<'a> {
    One([Cow<'a, str>; 1]),
    Many(Vec<Cow<'a, str>>),
}

/// A condition key that a policy references.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ContextKey {
    text: Box<str>,
    hash: u64,
}

/// The result of looking up a key in the context.
#[derive(Clone, Copy, Debug)]
pub(crate) enum KeyLookup<'c> {
    /// The key is missing or has an empty list.
    Absent,
    /// The key is ambiguous, for example because it was set twice with different capitalization.
    Ambiguous,
    /// At least one value.
    Values(&'c [Cow<'c, str>]),
}

impl<'a> Context<'a> {
    pub const fn new() -> Self {
        Self { hashes: Vec::new(), entries: Vec::new(), starts: Starts::NONE }
    }

    pub fn with_capacity(keys: usize) -> Self {
        Self { hashes: Vec::with_capacity(keys), entries: Vec::with_capacity(keys), starts: Starts::NONE }
    }

    /// Sets a key to one value. Numbers, booleans, dates and addresses are passed as strings.
    ///
    /// An existing value is replaced. If the key already exists with different capitalization, as with the tags `Env`
    /// and `env`, it becomes ambiguous: no Allow that tests it applies, and every Deny that tests it does.
    pub fn set(&mut self, key: impl Into<Cow<'a, str>>, value: impl Into<Cow<'a, str>>) {
        self.put(key.into(), Values::One([value.into()]));
    }

    /// Like [`Context::set`], but for a list of values. An empty list is treated as an absent key.
    pub fn set_many<V: Into<Cow<'a, str>>>(
        &mut self,
        key: impl Into<Cow<'a, str>>,
        values: impl IntoIterator<Item = V>,
    ) {
        self.put(key.into(), Values::Many(values.into_iter().map(Into::into).collect()));
    }

    /// Marks a key as ambiguous because its value is unknown: no Allow that tests it applies, and every Deny does.
    pub fn set_ambiguous(&mut self, key: &'a str) {
        self.set(key, "");
        if let Some(entry) = self.position_of(hash_of(key), key).and_then(|at| self.entries.get_mut(at)) {
            entry.is_ambiguous = true;
        }
    }

    /// Removes a key, ignoring case.
    pub fn remove(&mut self, key: &str) {
        if let Some(at) = self.position_of(hash_of(key), key) {
            self.hashes.remove(at);
            self.entries.remove(at);
            self.starts = Starts::NONE;
            for (index, hash) in self.hashes.iter().enumerate() {
                self.starts.add(*hash, index);
            }
        }
    }

    /// Returns the key's value, or `None` if the key is absent, ambiguous or has several values.
    pub fn value(&self, key: &str) -> Option<&str> {
        match self.at(hash_of(key), key) {
            KeyLookup::Values([one]) => Some(one),
            _ => None,
        }
    }

    /// Returns whether the key is present.
    pub fn has(&self, key: &str) -> bool {
        !matches!(self.at(hash_of(key), key), KeyLookup::Absent)
    }

    pub(crate) fn find(&self, key: &ContextKey) -> KeyLookup<'_> {
        self.at(key.hash, &key.text)
    }

    fn at(&self, hash: u64, key: &str) -> KeyLookup<'_> {
        match self.position_of(hash, key).and_then(|at| self.entries.get(at)) {
            None => KeyLookup::Absent,
            Some(entry) if entry.is_ambiguous => KeyLookup::Ambiguous,
            Some(entry) => match &entry.values {
                Values::One(one) => KeyLookup::Values(one),
                Values::Many(values) if values.is_empty() => KeyLookup::Absent,
                Values::Many(values) => KeyLookup::Values(values),
            },
        }
    }

    fn position_of(&self, hash: u64, key: &str) -> Option<usize> {
        let start = self.starts.of(hash)?;
        let mut entries = self.hashes.iter().zip(&self.entries).skip(start);
        let is_it = |(known, entry): (&u64, &Entry<'_>)| *known == hash && is_same(&entry.key, key);
        entries.position(is_it).map(|behind| start + behind)
    }

    fn put(&mut self, key: Cow<'a, str>, values: Values<'a>) {
        let hash = hash_of(&key);
        match self.position_of(hash, &key).and_then(|at| self.entries.get_mut(at)) {
            Some(entry) if entry.key == key => entry.values = values,
            Some(entry) => entry.is_ambiguous = true,
            None => {
                self.starts.add(hash, self.hashes.len());
                self.hashes.push(hash);
                self.entries.push(Entry { key, values, is_ambiguous: false });
            }
        }
    }
}

impl ContextKey {
    pub(crate) fn new(key: &str) -> Self {
        Self { text: key.into(), hash: hash_of(key) }
    }

    /// Returns the key as written in the policy.
    pub(crate) fn text(&self) -> &str {
        &self.text
    }
}

fn is_same(known: &str, key: &str) -> bool {
    // Fast path: most keys use AWS's capitalization.
    known == key || known.eq_ignore_ascii_case(key)
}

/// Returns the FNV-1a hash of the lowercased key. It only needs to be fast, because colliding keys are compared in
/// full.
fn hash_of(key: &str) -> u64 {
    key.bytes().fold(0xcbf2_9ce4_8422_2325, |hash, byte| {
        (hash ^ u64::from(byte.to_ascii_lowercase())).wrapping_mul(0x0000_0100_0000_01b3)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_ignore_case_and_values_do_not() {
        let mut context = Context::with_capacity(2);
        context.set("aws:ResourceTag/Env", "Prod");
        assert_eq!(context.value("AWS:resourcetag/env"), Some("Prod"));
        assert!(
            matches!(context.find(&ContextKey::new("aws:resourcetag/ENV")), KeyLookup::Values([one]) if one == "Prod")
        );
        assert!(!context.has("aws:ResourceTag/En"));
        // Case folding is ASCII-only. U+212A is the Kelvin sign.
        context.set("aws:ResourceTag/K", "1");
        assert!(!context.has("aws:ResourceTag/\u{212a}"));
    }

    #[test]
    fn key_in_different_case_becomes_ambiguous() {
        let mut context = Context::new();
        context.set("aws:ResourceTag/env", "a");
        context.set("aws:ResourceTag/env", "b");
        assert_eq!(context.value("aws:ResourceTag/env"), Some("b"));
        context.set("aws:ResourceTag/Env", "c");
        assert_eq!(context.value("aws:ResourceTag/env"), None);
        assert!(context.has("aws:ResourceTag/env"));
        assert!(matches!(context.find(&ContextKey::new("aws:ResourceTag/env")), KeyLookup::Ambiguous));
        context.remove("aws:resourcetag/env");
        assert!(!context.has("aws:ResourceTag/Env"));
    }

    #[test]
    fn many_keys_can_be_found_and_removed() {
        let keys: Vec<String> = (0..500).map(|number| format!("aws:ResourceTag/{number}")).collect();
        let mut context = Context::new();
        for key in keys.iter() {
            context.set(key.as_str(), &key["aws:ResourceTag/".len()..]);
        }
        for (removed, key) in keys.iter().enumerate() {
            assert_eq!(context.value(&key.to_uppercase()), Some(removed.to_string().as_str()));
            context.remove(key);
            assert!(!context.has(key));
            assert!(keys.iter().skip(removed + 1).step_by(50).all(|key| context.has(key)));
        }
    }

    #[test]
    fn empty_list_is_absent_key() {
        let mut context = Context::new();
        context.set_many("aws:TagKeys", Vec::<String>::new());
        assert!(!context.has("aws:TagKeys"));
        context.set_many("aws:TagKeys", ["a", "b"]);
        assert!(context.has("aws:TagKeys"));
        assert_eq!(context.value("aws:TagKeys"), None);
    }
}
