//! URL-encoded query and form fields.

use types::Plaintext;
use zeroize::Zeroizing;

/// Maximum number of fields in a request. The wizard sends two per row.
const MAX_FIELDS: usize = 1_024;

/// Fields in request order. Values are zeroized on drop.
#[derive(Default)]
pub(crate) struct Fields(Vec<(String, Zeroizing<String>)>);

impl Fields {
    /// Parses `a=1&b=2`. Returns `None` if there are too many fields.
    pub(crate) fn parse(text: &[u8]) -> Option<Self> {
        let pairs = form_urlencoded::parse(text).take(MAX_FIELDS + 1);
        let fields: Vec<_> =
            pairs.map(|(name, value)| (name.into_owned(), Zeroizing::new(value.into_owned()))).collect();
        (fields.len() <= MAX_FIELDS).then_some(Self(fields))
    }

    /// Returns every field's name and value.
    pub(crate) fn pairs(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(name, value)| (name.as_str(), value.as_str()))
    }

    /// Returns whether a form holds anything besides its button's action and what its page showed.
    pub(crate) fn has_input(&self) -> bool {
        self.pairs().any(|(name, value)| !["do", crate::shown::FIELD].contains(&name) && !value.is_empty())
    }

    /// Returns all values of a repeated field.
    pub(crate) fn all<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a str> {
        self.0.iter().filter(move |(known, _)| known == name).map(|(_, value)| value.as_str())
    }

    /// Returns a field's untrimmed value, or an empty string if it is missing.
    pub(crate) fn get(&self, name: &str) -> &str {
        self.0.iter().find(|(known, _)| known == name).map_or("", |(_, value)| value)
    }

    /// Returns a field's trimmed value, or `None` if that is empty.
    pub(crate) fn non_empty(&self, name: &str) -> Option<String> {
        Some(self.get(name).trim()).filter(|value| !value.is_empty()).map(str::to_owned)
    }

    /// Returns whether a field is present and not empty.
    pub(crate) fn has(&self, name: &str) -> bool {
        !self.get(name).is_empty()
    }

    pub(crate) fn secret(&self, name: &str) -> Plaintext {
        Plaintext::copy_from(self.get(name).as_bytes())
    }

    /// Returns a text area's value with the browser's CRLF line endings converted to LF.
    pub(crate) fn lines(&self, name: &str) -> Zeroizing<String> {
        normalize_newlines(self.get(name))
    }

    /// Returns the query string with `name` set to `value`, or removed if `value` is empty. Also drops the pagination
    /// token and the flash message.
    pub(crate) fn with(&self, name: &str, value: &str) -> String {
        let kept = self.pairs().filter(|(known, _)| ![name, "after", "done"].contains(known)).chain([(name, value)]);
        format!("?{}", query(kept.filter(|(_, value)| !value.is_empty())))
    }
}

pub(crate) fn normalize_newlines(text: &str) -> Zeroizing<String> {
    Zeroizing::new(text.replace("\r\n", "\n"))
}

/// Encodes `pairs` as `a=1&b=2`.
pub(crate) fn query<'a>(pairs: impl IntoIterator<Item = (&'a str, &'a str)>) -> String {
    form_urlencoded::Serializer::new(String::new()).extend_pairs(pairs).finish()
}
