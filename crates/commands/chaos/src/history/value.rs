//! JSON values in a form that is cheap to copy and compare.

use std::fmt::{self, Write};
use std::sync::Arc;

use serde::{Serialize, Serializer};
use serde_json::Value as Json;

/// The number of characters that [`fmt::Display`] shows.
const DISPLAYED_CHARS: usize = 80;

/// Any JSON value, stored as canonical text: `{"a": 1.0, "b": 2}` equals `{"b":2,"a":1}`, and `1` differs from `"1"`.
///
/// Histories are written to disk, so a value must never be a real secret.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Value(pub(super) Arc<str>);

impl Value {
    /// Returns the initial value of every register.
    pub fn null() -> Self {
        Self("null".into())
    }

    pub fn is_null(&self) -> bool {
        self.as_json() == "null"
    }

    /// Returns the canonical JSON text.
    pub fn as_json(&self) -> &str {
        &self.0
    }
}

impl From<&str> for Value {
    fn from(text: &str) -> Self {
        Self(Json::from(text).to_string().into())
    }
}

impl From<String> for Value {
    fn from(text: String) -> Self {
        Self::from(text.as_str())
    }
}

impl From<u64> for Value {
    fn from(number: u64) -> Self {
        Self(number.to_string().into())
    }
}

impl From<Json> for Value {
    fn from(mut json: Json) -> Self {
        canonicalize(&mut json);
        Self(json.to_string().into())
    }
}

/// Sorts object keys and turns whole floats into integers. The JSON parser limits the depth of the recursion.
fn canonicalize(json: &mut Json) {
    match json {
        Json::Array(items) => items.iter_mut().for_each(canonicalize),
        Json::Object(fields) => {
            fields.sort_keys();
            fields.values_mut().for_each(canonicalize);
        }
        Json::Number(number) if number.is_f64() => {
            let whole = number.as_f64().filter(|float| float.fract() == 0.0);
            if let Some(integer) = whole.and_then(|float| format!("{float:.0}").parse::<i64>().ok()) {
                *json = integer.into();
            }
        }
        _ => {}
    }
}

/// Shows the JSON text, shortened and safe to print on a terminal.
impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut characters = self.0.chars();
        for character in characters.by_ref().take(DISPLAYED_CHARS) {
            // Control characters, direction overrides and the two noncharacters that XML forbids.
            if character.is_control()
                || matches!(character, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}' | '\u{fffe}' | '\u{ffff}')
            {
                write!(f, "\\u{:04x}", u32::from(character))?;
            } else {
                f.write_char(character)?;
            }
        }
        characters.next().map_or(Ok(()), |_| f.write_char('…'))
    }
}

impl Serialize for Value {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serde_json::from_str::<Json>(&self.0).map_err(serde::ser::Error::custom)?.serialize(serializer)
    }
}
