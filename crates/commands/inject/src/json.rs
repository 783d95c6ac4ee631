//! Reads and modifies JSON objects without reformatting them.
//!
//! Values stay slices of the original text, so key order, white space and numbers such as `1.10` are preserved.

use std::collections::HashSet;
use std::fmt;

use anyhow::Context;
use serde::de::{Deserializer, MapAccess, Visitor};
use serde_json::value::RawValue;
use types::text::strip_byte_order_mark;
use types::value_text;
use zeroize::Zeroizing;

/// Why a text cannot be read as a JSON object.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum JsonError {
    #[error("it is not a JSON object")]
    NotAnObject,
    #[error("it has invalid JSON on line {line}, column {column}")]
    Syntax { line: usize, column: usize },
    #[error("it has the key {0:?} more than once")]
    DuplicateKey(String),
    #[error("it has a string with an unpaired surrogate escape")]
    UnpairedSurrogate,
}

/// A value within a JSON document.
#[derive(Clone, Copy)]
pub struct Field<'t>(&'t str);

impl<'t> Field<'t> {
    /// Returns the value's JSON text, exactly as written.
    pub const fn raw(self) -> &'t str {
        self.0
    }

    /// Returns the content of a string, or the JSON text of any other value.
    pub fn text(self) -> Result<Zeroizing<String>, JsonError> {
        match self.0.starts_with('"') {
            true => serde_json::from_str(self.0).map(Zeroizing::new).map_err(|_| JsonError::UnpairedSurrogate),
            false => Ok(Zeroizing::new(self.0.to_owned())),
        }
    }

    /// Names the value's type, such as "a number".
    pub fn type_name(self) -> &'static str {
        match self.0.as_bytes().first() {
            Some(b'"') => "a string",
            Some(b'n') => "null",
            Some(b'[') => "a list",
            Some(b'{') => "an object",
            Some(b't' | b'f') => "a boolean",
            _ => "a number",
        }
    }

    /// Returns the JSON for untyped text that replaces this value, or `None` if the text does not have the value's type.
    /// Any text can replace a string or null.
    pub fn replacement(self, text: &str) -> Option<Zeroizing<String>> {
        if self.0.starts_with(['"', 'n']) {
            return Some(quote(text));
        }
        let raw: &RawValue = serde_json::from_str(value_text::with_json_boolean(strip_byte_order_mark(text))).ok()?;
        (Field(raw.get()).type_name() == self.type_name()).then(|| Zeroizing::new(raw.get().to_owned()))
    }

    /// Returns the elements if the value is an array.
    pub fn elements(self) -> Option<Vec<Self>> {
        let elements: Vec<&RawValue> = serde_json::from_str(self.0).ok()?;
        Some(elements.into_iter().map(|raw| Self(raw.get())).collect())
    }
}

impl fmt::Debug for Field<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Field")
    }
}

/// A JSON object with unique keys.
pub struct JsonObject<'t> {
    text: &'t str,
    fields: Vec<(String, Field<'t>)>,
}

impl<'t> JsonObject<'t> {
    /// Parses an object, ignoring a byte-order mark.
    pub fn parse(text: &'t str) -> Result<Self, JsonError> {
        let json = strip_byte_order_mark(text);
        if !json.trim_start().starts_with('{') {
            return Err(JsonError::NotAnObject);
        }
        let mut reader = serde_json::Deserializer::from_str(json);
        let fields = reader.deserialize_map(InOrder).and_then(|fields| reader.end().map(|()| fields));
        // The parser's message could quote the secret.
        let fields = fields.map_err(|error| JsonError::Syntax { line: error.line(), column: error.column() })?;
        let mut seen = HashSet::new();
        if let Some((key, _)) = fields.iter().find(|(key, _)| !seen.insert(key)) {
            return Err(JsonError::DuplicateKey(key.clone()));
        }
        Ok(Self { text, fields })
    }

    /// Parses a value that can be either an object or plain text. Returns `None` for plain text.
    ///
    /// # Errors
    /// Fails if the value resembles an object but is invalid. A password that merely starts with `{` is plain text.
    pub fn detect(text: &'t str) -> Result<Option<Self>, JsonError> {
        let content = strip_byte_order_mark(text).trim();
        let first_key = content.get(1..).unwrap_or_default().trim_start().strip_prefix(['"', '\'', '“']);
        let has_quoted_key = first_key.is_some_and(|rest| rest.ends_with('}') || rest.contains(['"', '\'', '”']));
        let resembles_object = content.contains(':') && (has_quoted_key || content.contains(char::is_whitespace));
        match Self::parse(text) {
            Ok(object) => Ok(Some(object)),
            Err(JsonError::NotAnObject) if is_wrapped_object(content) => Err(JsonError::Syntax { line: 1, column: 1 }),
            Err(JsonError::NotAnObject) => Ok(None),
            Err(JsonError::Syntax { .. }) if !resembles_object => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Returns the keys and values in their original order.
    pub fn fields(&self) -> impl Iterator<Item = (&str, Field<'t>)> {
        self.fields.iter().map(|(key, field)| (key.as_str(), *field))
    }

    /// Returns the value of a key.
    pub fn get(&self, key: &str) -> Option<Field<'t>> {
        self.fields().find(|(known, _)| *known == key).map(|(_, field)| field)
    }

    /// Returns the document with `key` set to the JSON text `raw`. All other bytes are unchanged. A new key is
    /// appended, indented like the first one.
    pub fn with(&self, key: &str, raw: &str) -> Zeroizing<String> {
        let start_of = |field: Field<'_>| field.0.as_ptr().addr() - self.text.as_ptr().addr();
        if let Some(field) = self.get(key) {
            let start = start_of(field);
            return Zeroizing::new([&self.text[..start], raw, &self.text[start + field.0.len()..]].concat());
        }
        let body = self.text.split_once('{').map_or("", |(_, body)| body);
        let (end, comma, indent, colon) = match self.fields.last() {
            Some((_, last)) => {
                let colon = if self.text[..start_of(*last)].ends_with(' ') { ": " } else { ":" };
                (start_of(*last) + last.0.len(), ",", &body[..body.len() - body.trim_start().len()], colon)
            }
            None => (self.text.len() - body.len(), "", "", ":"),
        };
        Zeroizing::new([&self.text[..end], comma, indent, &quote(key), colon, raw, &self.text[end..]].concat())
    }
}

impl fmt::Debug for JsonObject<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "JsonObject({} keys)", self.fields.len())
    }
}

/// Returns whether the text is an object that follows a comment or is inside a Markdown code fence.
fn is_wrapped_object(text: &str) -> bool {
    let is_wrapping =
        |line: &str| line.is_empty() || ["//", "/*", "*", "#", "```"].iter().any(|it| line.starts_with(it));
    let first = text.lines().map(str::trim).find(|line| !is_wrapping(line));
    first.is_some_and(|line| line.starts_with('{')) && text.contains("\":")
}

/// Returns the elements if the text is an array, ignoring a byte-order mark.
pub(crate) fn array(text: &str) -> Option<Vec<Field<'_>>> {
    Field(strip_byte_order_mark(text)).elements()
}

/// Encodes text as a JSON string.
pub fn quote(text: &str) -> Zeroizing<String> {
    Zeroizing::new(serde_json::to_string(text).unwrap_or_default())
}

/// Returns one key of the JSON value of the secret `name`.
pub fn field<'t>(name: &str, value: &'t str, key: &str) -> anyhow::Result<Field<'t>> {
    let object = JsonObject::parse(value).with_context(|| format!("cannot read the key {key:?} of {name}"))?;
    object.get(key).with_context(|| missing_key(name, key, object.fields().map(|(key, _)| key)))
}

pub(crate) fn missing_key<'k>(name: &str, key: &str, keys: impl Iterator<Item = &'k str>) -> String {
    let keys: Vec<String> = keys.map(|key| key.escape_debug().to_string()).collect();
    format!("{name} has no key {key:?}; available keys: {}", keys.join(", "))
}

struct InOrder;

impl<'t> Visitor<'t> for InOrder {
    type Value = Vec<(String, Field<'t>)>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'t>>(self, mut map: A) -> Result<Self::Value, A::Error> {
        let mut fields = Vec::new();
        while let Some((key, raw)) = map.next_entry::<String, &RawValue>()? {
            fields.push((key, Field(raw.get())));
        }
        Ok(fields)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn setting_a_key_preserves_all_other_bytes() {
        let rest = r#""z" : 1.10, "big":12345678901234567890123,"s":"\ud800\u00e9","n":{"k":1}"#;
        for (before, after) in [
            (format!(r#"{{{rest}, "k": [1] }}"#), format!(r#"{{{rest}, "k": "v" }}"#)),
            (format!("\u{feff}{{{rest}}}\n"), format!("\u{feff}{{{rest},\"k\":\"v\"}}\n")),
            ("{\r\n  \"a\": 1e3\r\n}".to_owned(), "{\r\n  \"a\": 1e3,\r\n  \"k\": \"v\"\r\n}".to_owned()),
            (" { }".to_owned(), " {\"k\":\"v\" }".to_owned()),
        ] {
            assert_eq!(*JsonObject::parse(&before).unwrap().with("k", "\"v\""), after);
        }
    }

    #[test]
    fn broken_objects_are_not_mistaken_for_plain_text() {
        for text in ["hunter2", "{x:9\"k}", "[1]", "\"a\"", "{SSHA}abc", "{'k9:Zq"] {
            assert!(JsonObject::detect(text).unwrap().is_none(), "{text}");
        }
        for text in [r#"{"a":1,}"#, "{'a':1}", "{a: 1}", r#"{"a":1"#, r#"{"a":1,"a":2}"#, r#"{"a":1} x"#] {
            assert!(JsonObject::detect(text).is_err(), "{text}");
        }
        for text in ["// exported\n{\"a\":1}", "```json\n{\n\"a\": 1\n}\n```"] {
            assert!(JsonObject::detect(text).is_err(), "{text}");
        }
    }
}
