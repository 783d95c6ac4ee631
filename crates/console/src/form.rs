//! The fields of a query or of a form.

use types::Plaintext;
use zeroize::Zeroizing;

/// Fields of one request. The wizard has two for each row.
const MOST: usize = 1_024;

/// Fields in their order. Their values are zeroed when they are dropped.
#[derive(Default)]
pub(crate) struct Fields(Vec<(String, Zeroizing<String>)>);

impl Fields {
    /// Reads `a=1&b=2`; `None` for too many fields.
    pub(crate) fn parse(text: &[u8]) -> Option<Self> {
        let pairs = form_urlencoded::parse(text).take(MOST + 1);
        let fields: Vec<_> =
            pairs.map(|(name, value)| (name.into_owned(), Zeroizing::new(value.into_owned()))).collect();
        (fields.len() <= MOST).then_some(Self(fields))
    }

    /// The values of a field that may be there several times.
    pub(crate) fn all<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a str> {
        self.0.iter().filter(move |(known, _)| known == name).map(|(_, value)| value.as_str())
    }

    /// The value of a field as it was typed; empty if it is not there.
    pub(crate) fn get(&self, name: &str) -> &str {
        self.0.iter().find(|(known, _)| known == name).map_or("", |(_, value)| value)
    }

    /// The value without the space around it; `None` if nothing is left.
    pub(crate) fn some(&self, name: &str) -> Option<String> {
        Some(self.get(name).trim()).filter(|value| !value.is_empty()).map(str::to_owned)
    }

    /// Returns whether a field has a value.
    pub(crate) fn has(&self, name: &str) -> bool {
        !self.get(name).is_empty()
    }

    /// The value of a field that is a secret.
    pub(crate) fn secret(&self, name: &str) -> Plaintext {
        Plaintext::copy_from(self.get(name).as_bytes())
    }

    /// The text of a text area. Browsers send each line end as CR LF.
    pub(crate) fn lines(&self, name: &str) -> Zeroizing<String> {
        with_line_feeds(self.get(name))
    }

    /// The query of these fields with another value for one; an empty value leaves it out. The page and the message of
    /// the last action are left out too.
    pub(crate) fn with(&self, name: &str, value: &str) -> String {
        let kept = self.0.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        let kept = kept.filter(|(known, _)| ![name, "after", "done"].contains(known)).chain([(name, value)]);
        format!("?{}", query(kept.filter(|(_, value)| !value.is_empty())))
    }
}

pub(crate) fn with_line_feeds(text: &str) -> Zeroizing<String> {
    Zeroizing::new(text.replace("\r\n", "\n"))
}

/// `a=1&b=2`.
pub(crate) fn query<'a>(pairs: impl IntoIterator<Item = (&'a str, &'a str)>) -> String {
    form_urlencoded::Serializer::new(String::new()).extend_pairs(pairs).finish()
}
