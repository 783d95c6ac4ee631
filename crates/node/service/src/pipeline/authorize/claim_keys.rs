//! The claims of a verified token, flattened into the names and values of condition keys.
//!
//! A string, number or boolean becomes a single value, and a list becomes multiple values. A field of an object is
//! named `object/field`; the object itself has an empty value, so that `Null` can test for it. A `null` claim is
//! treated as absent.
//!
//! A claim whose value is not known for certain is *ambiguous*: an Allow that tests it never applies, and a Deny that
//! tests it always applies.

use std::collections::BTreeMap;
use std::fmt;

use serde::de::{self, Deserialize, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_json::{Map, Number, Value};
use types::{ApiError, ErrorCode};

/// Maximum number of distinct claim names in a token, nested ones included.
const MAX_CLAIMS: usize = 1_024;
/// Maximum length of a claim name, including the names of its enclosing objects.
const MAX_NAME_BYTES: usize = 512;
/// Maximum nesting of objects and lists in a claim.
const MAX_DEPTH: usize = 16;
/// The magnitudes of floating-point numbers that policies can compare. Larger ones may have been rounded.
const COMPARABLE_FLOATS: std::ops::Range<f64> = 1e-30..9e15;

/// A claim as policies see it.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Claim {
    Values(Vec<String>),
    Ambiguous,
}

/// Claims by their lower-case names, because condition keys ignore ASCII case.
pub(crate) struct ClaimKeys {
    entries: BTreeMap<String, Entry>,
    /// True if some claims could not be fetched.
    pub(crate) is_incomplete: bool,
}

struct Entry {
    /// The path in the token, which distinguishes a repeated list element from another claim with the same flattened
    /// name.
    path: Vec<String>,
    claim: Claim,
}

impl ClaimKeys {
    /// Flattens the claims of a token.
    ///
    /// # Errors
    /// InvalidIdentityToken if they exceed a limit.
    pub(crate) fn new(claims: &Map<String, Value>) -> Result<Self, ApiError> {
        let mut keys = Self { entries: BTreeMap::new(), is_incomplete: false };
        keys.add_object(&mut Vec::new(), claims, 0)?;
        // Distributed claims (OpenID Connect Core, 5.6.2) have a value that is not in the token. Entra ID sends
        // `groups` this way for users who belong to more than 200 groups.
        for name in claims.get("_claim_names").and_then(Value::as_object).into_iter().flat_map(Map::keys) {
            *keys.entry(&[name.as_str()])? = Claim::Ambiguous;
        }
        // `oaud` is AWS's name for the original audience, so a claim of that name collides with it.
        if let Some(audience) = claims.get("aud") {
            let is_taken = keys.entries.contains_key("oaud");
            keys.add(&mut vec!["oaud"], audience, 0)?;
            if is_taken {
                *keys.entry(&["oaud"])? = Claim::Ambiguous;
            }
        }
        Ok(keys)
    }

    pub(crate) fn get(&self, name: &str) -> Option<&Claim> {
        self.entries.get(&name.to_ascii_lowercase()).map(|entry| &entry.claim)
    }

    fn add_object<'c>(
        &mut self,
        path: &mut Vec<&'c str>,
        fields: &'c Map<String, Value>,
        depth: usize,
    ) -> Result<(), ApiError> {
        for (name, value) in fields {
            path.push(name);
            self.add(path, value, depth)?;
            path.pop();
        }
        Ok(())
    }

    fn add<'c>(&mut self, path: &mut Vec<&'c str>, value: &'c Value, depth: usize) -> Result<(), ApiError> {
        if depth > MAX_DEPTH {
            return Err(invalid(format!("The token's claims are nested more than {MAX_DEPTH} levels deep.")));
        }
        let text = match value {
            Value::Null => return Ok(()),
            Value::Array(items) => return items.iter().try_for_each(|item| self.add(path, item, depth + 1)),
            Value::Object(fields) => {
                self.add_object(path, fields, depth + 1)?;
                Some(String::new())
            }
            Value::Bool(flag) => Some(flag.to_string()),
            Value::Number(number) => decimal(number),
            Value::String(text) => Some(text.clone()),
        };
        match (self.entry(path)?, text) {
            (Claim::Values(values), Some(text)) => values.push(text),
            (claim, _) => *claim = Claim::Ambiguous,
        }
        Ok(())
    }

    fn entry(&mut self, path: &[&str]) -> Result<&mut Claim, ApiError> {
        let name = path.join("/").to_ascii_lowercase();
        if name.len() > MAX_NAME_BYTES {
            return Err(invalid(format!("The token has a claim whose name is longer than {MAX_NAME_BYTES} bytes.")));
        }
        if self.entries.len() >= MAX_CLAIMS && !self.entries.contains_key(&name) {
            return Err(invalid(format!("The token has more than {MAX_CLAIMS} claims.")));
        }
        let new =
            || Entry { path: path.iter().map(|&part| part.to_owned()).collect(), claim: Claim::Values(Vec::new()) };
        let entry = self.entries.entry(name).or_insert_with(new);
        if entry.path != path {
            entry.claim = Claim::Ambiguous;
        }
        Ok(&mut entry.claim)
    }
}

/// Formats a number without an exponent, as numeric operators require; `None` if it is too large or too small.
fn decimal(number: &Number) -> Option<String> {
    match number.as_f64().filter(|_| number.is_f64()) {
        Some(float) => (float == 0.0 || COMPARABLE_FLOATS.contains(&float.abs())).then(|| float.to_string()),
        None => Some(number.to_string()),
    }
}

/// Parses the payload of a token.
///
/// # Errors
/// InvalidIdentityToken if an object has duplicate keys. RFC 7519 allows rejecting such tokens, and parsers disagree on
/// which value wins.
pub(crate) fn parse_payload(payload: &[u8]) -> Result<Map<String, Value>, ApiError> {
    match serde_json::from_slice(payload) {
        Ok(Unique(Value::Object(claims))) => Ok(claims),
        _ => Err(invalid("The token's payload must be a JSON object without duplicate claim names.")),
    }
}

/// A JSON value whose objects have no duplicate names. `Value` alone would keep the last duplicate.
struct Unique(Value);

impl<'de> Deserialize<'de> for Unique {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(UniqueVisitor).map(Self)
    }
}

struct UniqueVisitor;

impl<'de> Visitor<'de> for UniqueVisitor {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a JSON value")
    }

    fn visit_unit<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_bool<E>(self, flag: bool) -> Result<Value, E> {
        Ok(flag.into())
    }

    fn visit_i64<E>(self, number: i64) -> Result<Value, E> {
        Ok(number.into())
    }

    fn visit_u64<E>(self, number: u64) -> Result<Value, E> {
        Ok(number.into())
    }

    fn visit_f64<E>(self, number: f64) -> Result<Value, E> {
        Ok(number.into())
    }

    fn visit_str<E>(self, text: &str) -> Result<Value, E> {
        Ok(text.into())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut access: A) -> Result<Value, A::Error> {
        let mut items = Vec::new();
        while let Some(Unique(item)) = access.next_element()? {
            items.push(item);
        }
        Ok(Value::Array(items))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut access: A) -> Result<Value, A::Error> {
        let mut fields = Map::new();
        while let Some((name, Unique(value))) = access.next_entry()? {
            if fields.insert(name, value).is_some() {
                return Err(de::Error::custom("duplicate name"));
            }
        }
        Ok(Value::Object(fields))
    }
}

pub(crate) fn invalid(text: impl Into<std::borrow::Cow<'static, str>>) -> ApiError {
    ApiError::new(ErrorCode::InvalidIdentityToken, text)
}
