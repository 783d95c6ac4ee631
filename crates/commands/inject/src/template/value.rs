//! Converts secrets to template values that print exactly as they are stored.

use std::fmt;
use std::sync::Arc;

use anyhow::anyhow;
use client::SecretValue;
use minijinja::value::{Enumerator, Object, ObjectRepr};
use minijinja::{Error, Value};
use zeroize::Zeroizing;

use super::MissingKey;
use super::filters::UNREPRESENTABLE;
use super::printer::Printer;
use crate::json::{self, Field, JsonObject};
use crate::variables;

/// Values that are nested deeper than this can be printed but not indexed.
const MAX_DEPTH: usize = 16;

pub(super) struct Converter<'a> {
    pub(super) secret: &'a str,
    pub(super) missing: &'a MissingKey,
    pub(super) printer: &'a Printer,
}

impl Converter<'_> {
    /// Converts a secret, or one of its keys.
    pub(super) fn select(&self, secret: &SecretValue, key: Option<&str>, is_raw: bool) -> anyhow::Result<Value> {
        let text = || variables::text(self.secret, secret);
        match key {
            Some(key) => {
                let field = json::field(self.secret, text()?, key)?;
                Ok(if is_raw && !field.raw().starts_with('"') {
                    field.raw().into()
                } else {
                    read(&self.field(field, 0))
                })
            }
            None if is_raw && secret.expose_str().is_some() => Ok(self.printer.string(text()?)),
            None => self.secret(secret),
        }
    }

    /// Fails for malformed JSON. As plain text, its keys would look absent, and `default` would silently replace them.
    fn secret(&self, secret: &SecretValue) -> anyhow::Result<Value> {
        let Some(text) = secret.expose_str() else { return Ok(Value::from_bytes(secret.expose_bytes().to_vec())) };
        if let Some(elements) = json::array(text) {
            let content = self.array(elements, 0);
            return Ok(Value::from_object(Json { raw: Zeroizing::new(text.to_owned()), content, is_also_text: true }));
        }
        let object = JsonObject::detect(text)
            .map_err(|error| anyhow!("{}: {error} (pass raw=true if it is plain text)", self.secret))?;
        Ok(object.map_or_else(|| self.printer.string(text), |object| self.object(text, &object, 0)))
    }

    fn field(&self, field: Field<'_>, depth: usize) -> Value {
        let raw = field.raw();
        if raw.starts_with('"') {
            // An invalid value fails the template only if it is used.
            let invalid = |error| Value::from(Error::new(UNREPRESENTABLE, format!("{}: {error}", self.secret)));
            field.text().map_or_else(invalid, |text| self.printer.string(&text))
        } else if let Ok(boolean) = raw.parse::<bool>() {
            Value::from(boolean)
        } else if let Some(integer) = raw.parse::<i128>().ok().filter(|integer| integer.to_string() == raw) {
            i64::try_from(integer).map_or_else(|_| Value::from(integer), Value::from)
        } else if raw == "null" {
            Value::from(())
        } else if let Ok(number) = raw.parse() {
            Json::value(raw, Content::Decimal(number, self.printer.clone()))
        } else if depth >= MAX_DEPTH {
            Json::value(raw, Content::Opaque)
        } else if let Some(elements) = field.elements() {
            Json::value(raw, self.array(elements, depth))
        } else if let Ok(object) = JsonObject::parse(raw) {
            self.object(raw, &object, depth)
        } else {
            Json::value(raw, Content::Opaque)
        }
    }

    fn array(&self, elements: Vec<Field<'_>>, depth: usize) -> Content {
        Content::Array(elements.into_iter().map(|element| self.field(element, depth + 1)).collect())
    }

    fn object(&self, raw: &str, object: &JsonObject<'_>, depth: usize) -> Value {
        let fields = object.fields().map(|(key, field)| (key.to_owned(), self.field(field, depth + 1))).collect();
        Json::value(raw, Content::Object { fields, secret: self.secret.to_owned(), missing: self.missing.clone() })
    }
}

/// Returns a converted value as a template sees it.
fn read(value: &Value) -> Value {
    match value.downcast_object_ref() {
        Some(Json { raw, content: Content::Decimal(number, printer), .. }) => printer.decimal(*number, raw),
        _ => value.clone(),
    }
}

/// Returns the text of a whole secret that is an array, and any other value unchanged.
pub(super) fn prefer_text(value: &Value) -> Value {
    match value.downcast_object_ref() {
        Some(Json { raw, is_also_text: true, .. }) => Value::from(raw.as_str()),
        _ => value.clone(),
    }
}

/// A JSON value that prints as its original text.
pub(super) struct Json {
    pub(super) raw: Zeroizing<String>,
    content: Content,
    /// True for a whole secret that is an array. It may be a password such as `[1]`, so it is quoted as a string.
    is_also_text: bool,
}

enum Content {
    Object {
        fields: Vec<(String, Value)>,
        secret: String,
        missing: MissingKey,
    },
    Array(Vec<Value>),
    /// Becomes a number in [`read`], so that only the spellings that a template uses can collide.
    Decimal(f64, Printer),
    /// Nested too deeply, or an object with duplicate keys.
    Opaque,
}

impl Json {
    fn value(raw: &str, content: Content) -> Value {
        Value::from_object(Self { raw: Zeroizing::new(raw.to_owned()), content, is_also_text: false })
    }
}

impl fmt::Debug for Json {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Json")
    }
}

impl Object for Json {
    fn repr(self: &Arc<Self>) -> ObjectRepr {
        match self.content {
            Content::Object { .. } => ObjectRepr::Map,
            Content::Array(_) => ObjectRepr::Seq,
            Content::Decimal(..) | Content::Opaque => ObjectRepr::Plain,
        }
    }

    fn get_value(self: &Arc<Self>, key: &Value) -> Option<Value> {
        match &self.content {
            Content::Object { fields, secret, missing } => {
                let key = key.as_str()?;
                let found = fields.iter().find(|(known, _)| known == key);
                if found.is_none() {
                    let message = json::missing_key(secret, key, fields.iter().map(|(key, _)| key.as_str()));
                    *missing.lock() = Some((key.to_owned(), message));
                }
                found.map(|(_, value)| read(value))
            }
            Content::Array(elements) => elements.get(key.as_usize()?).map(read),
            Content::Decimal(..) | Content::Opaque => None,
        }
    }

    fn enumerate(self: &Arc<Self>) -> Enumerator {
        match &self.content {
            Content::Object { fields, .. } => {
                Enumerator::Values(fields.iter().map(|(key, _)| Value::from(key.as_str())).collect())
            }
            Content::Array(elements) => Enumerator::Seq(elements.len()),
            Content::Decimal(..) | Content::Opaque => Enumerator::NonEnumerable,
        }
    }

    fn is_true(self: &Arc<Self>) -> bool {
        self.enumerator_len() != Some(0)
    }

    fn render(self: &Arc<Self>, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.raw)
    }
}
