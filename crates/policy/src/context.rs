//! The facts of one request that conditions and variables ask for.
//!
//! A request may have a key in two spellings, such as the tags `Env` and `env`. Such a key is ambiguous: no Allow that
//! looks at it applies, and every Deny does. Case is ignored only for ASCII letters, and only in actions, condition
//! keys and the operators that say so.

use std::borrow::Cow;

/// Condition keys with their values. Keys ignore ASCII case, also in the part that names a tag; values do not.
///
/// It is built once for a request. Keys and values that are borrowed are not copied.
#[derive(Clone, Debug, Default)]
pub struct Context<'a> {
    /// Beside `entries`: comparing numbers finds the entry.
    hashes: Vec<u64>,
    entries: Vec<Entry<'a>>,
    /// By the first bits of a hash, from where on there may be an entry with it.
    starts: Starts,
}

/// Number of places of entries that are remembered.
const STARTS: usize = 64;

/// One more than the place of the first entry whose hash has these first bits; zero where there is none.
#[derive(Clone, Copy, Debug)]
struct Starts([u16; STARTS]);

impl Default for Starts {
    fn default() -> Self {
        Self::NONE
    }
}

impl Starts {
    const NONE: Self = Self([0; STARTS]);

    fn add(&mut self, hash: u64, place: usize) {
        // Too early a start only costs time.
        let next = u16::try_from(place + 1).unwrap_or(u16::MAX);
        if let Some(start) = self.0.get_mut(slot(hash)).filter(|start| **start == 0) {
            *start = next;
        }
    }

    /// The entry at which to begin a search; `None` where nothing can be found.
    fn of(&self, hash: u64) -> Option<usize> {
        self.0.get(slot(hash)).copied().map(usize::from)?.checked_sub(1)
    }
}

/// The first six bits.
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

/// A key that a policy asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ContextKey {
    text: Box<str>,
    hash: u64,
}

/// The values of a key in the context.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Found<'c> {
    /// Nothing, or a list without values.
    Absent,
    /// The key in several spellings.
    Ambiguous,
    /// At least one value.
    Values(&'c [Cow<'c, str>]),
}

impl<'a> Context<'a> {
    /// Makes a context without keys.
    pub const fn new() -> Self {
        Self { hashes: Vec::new(), entries: Vec::new(), starts: Starts::NONE }
    }

    /// Makes a context without keys that has room for `keys` of them.
    pub fn with_capacity(keys: usize) -> Self {
        Self { hashes: Vec::with_capacity(keys), entries: Vec::with_capacity(keys), starts: Starts::NONE }
    }

    /// Gives a key one value: a text, or a number, a boolean, a moment or an address as its text.
    ///
    /// A key that is there is replaced. One that is there in another spelling becomes ambiguous, as do two tags `Env`
    /// and `env`: no Allow that looks at it applies any more, and every Deny that does so does.
    pub fn set(&mut self, key: impl Into<Cow<'a, str>>, value: impl Into<Cow<'a, str>>) {
        self.put(key.into(), Values::One([value.into()]));
    }

    /// Gives a key a list of values, as [`Context::set`] gives it one. A list without values is an absent key.
    pub fn set_many<V: Into<Cow<'a, str>>>(
        &mut self,
        key: impl Into<Cow<'a, str>>,
        values: impl IntoIterator<Item = V>,
    ) {
        self.put(key.into(), Values::Many(values.into_iter().map(Into::into).collect()));
    }

    /// Marks a key whose value is unknown as ambiguous: no Allow that tests it applies, and every Deny does.
    pub fn set_ambiguous(&mut self, key: &'a str) {
        self.set(key, "");
        if let Some(entry) = self.place(hash_of(key), key).and_then(|at| self.entries.get_mut(at)) {
            entry.is_ambiguous = true;
        }
    }

    /// Takes a key away, in all spellings.
    pub fn remove(&mut self, key: &str) {
        if let Some(at) = self.place(hash_of(key), key) {
            self.hashes.remove(at);
            self.entries.remove(at);
            self.starts = Starts::NONE;
            for (place, hash) in self.hashes.iter().enumerate() {
                self.starts.add(*hash, place);
            }
        }
    }

    /// The one value of a key; `None` when it is absent, ambiguous, or has several.
    pub fn value(&self, key: &str) -> Option<&str> {
        match self.at(hash_of(key), key) {
            Found::Values([one]) => Some(one),
            _ => None,
        }
    }

    /// Returns whether the key has a value.
    pub fn has(&self, key: &str) -> bool {
        !matches!(self.at(hash_of(key), key), Found::Absent)
    }

    pub(crate) fn find(&self, key: &ContextKey) -> Found<'_> {
        self.at(key.hash, &key.text)
    }

    fn at(&self, hash: u64, key: &str) -> Found<'_> {
        match self.place(hash, key).and_then(|at| self.entries.get(at)) {
            None => Found::Absent,
            Some(entry) if entry.is_ambiguous => Found::Ambiguous,
            Some(entry) => match &entry.values {
                Values::One(one) => Found::Values(one),
                Values::Many(values) if values.is_empty() => Found::Absent,
                Values::Many(values) => Found::Values(values),
            },
        }
    }

    fn place(&self, hash: u64, key: &str) -> Option<usize> {
        let start = self.starts.of(hash)?;
        let mut entries = self.hashes.iter().zip(&self.entries).skip(start);
        let is_it = |(known, entry): (&u64, &Entry<'_>)| *known == hash && is_same(&entry.key, key);
        entries.position(is_it).map(|behind| start + behind)
    }

    fn put(&mut self, key: Cow<'a, str>, values: Values<'a>) {
        let hash = hash_of(&key);
        match self.place(hash, &key).and_then(|at| self.entries.get_mut(at)) {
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

    /// As it was written.
    pub(crate) fn text(&self) -> &str {
        &self.text
    }
}

fn is_same(known: &str, key: &str) -> bool {
    // Most are spelled as AWS spells them, which is found out faster.
    known == key || known.eq_ignore_ascii_case(key)
}

/// FNV-1a of the key in small letters. It only has to be quick: keys with the same hash are compared.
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
        assert!(matches!(context.find(&ContextKey::new("aws:resourcetag/ENV")), Found::Values([one]) if one == "Prod"));
        assert!(!context.has("aws:ResourceTag/En"));
        // Only ASCII: this is the sign of Kelvin.
        context.set("aws:ResourceTag/K", "1");
        assert!(!context.has("aws:ResourceTag/\u{212a}"));
    }

    #[test]
    fn the_same_spelling_replaces_and_another_one_makes_ambiguous() {
        let mut context = Context::new();
        context.set("aws:ResourceTag/env", "a");
        context.set("aws:ResourceTag/env", "b");
        assert_eq!(context.value("aws:ResourceTag/env"), Some("b"));
        context.set("aws:ResourceTag/Env", "c");
        assert_eq!(context.value("aws:ResourceTag/env"), None);
        assert!(context.has("aws:ResourceTag/env"));
        assert!(matches!(context.find(&ContextKey::new("aws:ResourceTag/env")), Found::Ambiguous));
        context.remove("aws:resourcetag/env");
        assert!(!context.has("aws:ResourceTag/Env"));
    }

    #[test]
    fn every_one_of_many_keys_is_found_until_it_is_removed() {
        let keys: Vec<String> = (0..500).map(|number| format!("aws:ResourceTag/{number}")).collect();
        let mut context = Context::new();
        keys.iter().for_each(|key| context.set(key.as_str(), &key["aws:ResourceTag/".len()..]));
        for (removed, key) in keys.iter().enumerate() {
            assert_eq!(context.value(&key.to_uppercase()), Some(removed.to_string().as_str()));
            context.remove(key);
            assert!(!context.has(key));
            assert!(keys.iter().skip(removed + 1).step_by(50).all(|key| context.has(key)));
        }
    }

    #[test]
    fn a_list_without_values_is_no_key() {
        let mut context = Context::new();
        context.set_many("aws:TagKeys", Vec::<String>::new());
        assert!(!context.has("aws:TagKeys"));
        context.set_many("aws:TagKeys", ["a", "b"]);
        assert!(context.has("aws:TagKeys"));
        assert_eq!(context.value("aws:TagKeys"), None);
    }
}
