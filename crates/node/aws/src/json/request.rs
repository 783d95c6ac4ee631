//! Decodes a JSON request into any operation's input, driven by the message's field table.

use std::collections::BTreeMap;
use std::fmt;

use api::{Field, Input, Kind, Message, Slot, Structures};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::Deserialize;
use serde::de::{DeserializeSeed, Deserializer, Error, IgnoredAny, MapAccess, SeqAccess, Unexpected, Visitor};
use serde_json::error::Category;
use serde_json::value::RawValue;
use types::{ApiError, ErrorCode, Plaintext, Timestamp, limits};
use zeroize::Zeroizing;

use super::text::unescaped;

/// Decodes a body into an input.
///
/// # Errors
/// SerializationException with the position of the error. It never echoes the input, unlike `serde_json`'s own
/// messages, which quote values. Validation if the body has more entries than any operation allows.
pub(crate) fn read(body: &[u8], message: &Message, input: &mut dyn Input) -> Result<(), ApiError> {
    check_limits(body, message.max_entries())?;
    let mut deserializer = serde_json::Deserializer::from_slice(body);
    let result = Object { message, input }.deserialize(&mut deserializer).and_then(|()| deserializer.end());
    result.map_err(|error| {
        let what = match error.classify() {
            Category::Eof if body.trim_ascii().is_empty() => return empty(),
            Category::Eof => "The JSON in the request body is truncated",
            Category::Data => "The request body has a duplicate field or a field of the wrong type",
            Category::Syntax | Category::Io => "The request body is not valid JSON",
        };
        let text = format!("{what} (line {}, column {}).", error.line(), error.column());
        ApiError::new(ErrorCode::Serialization, text)
    })
}

fn empty() -> ApiError {
    ApiError::new(ErrorCode::Serialization, "The request body is empty. It must be a JSON object.")
}

/// Rejects a body that is nested too deeply or has too many entries, since an entry of a few bytes can take a hundred
/// bytes once decoded. Unknown fields count too.
fn check_limits(body: &[u8], max_entries: usize) -> Result<(), ApiError> {
    let mut depth = 0_usize;
    let mut commas = 0_usize;
    let mut in_string = false;
    let mut escaped = false;
    for byte in body {
        match (in_string, byte) {
            (true, _) if escaped => escaped = false,
            (true, b'\\') => escaped = true,
            (true, b'"') => in_string = false,
            (true, _) => {}
            (false, b'"') => in_string = true,
            (false, b'{' | b'[') => {
                depth += 1;
                if depth > limits::JSON_DEPTH {
                    let text = format!("The request body is nested deeper than {} levels.", limits::JSON_DEPTH);
                    return Err(ApiError::new(ErrorCode::Serialization, text));
                }
            }
            (false, b'}' | b']') => depth = depth.saturating_sub(1),
            (false, b',') => {
                commas += 1;
                if commas > max_entries {
                    let text = format!("The request has more than {max_entries} entries in its lists.");
                    return Err(ApiError::new(ErrorCode::Validation, text));
                }
            }
            (false, _) => {}
        }
    }
    Ok(())
}

/// Deserializes a JSON object into an input. Unlike serde's derive, it does not accept an array of values in field
/// order.
struct Object<'a> {
    message: &'a Message,
    input: &'a mut dyn Input,
}

impl<'de> DeserializeSeed<'de> for Object<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_map(self)
    }
}

impl<'de> Visitor<'de> for Object<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<(), A::Error> {
        while let Some(field) = members.next_key_seed(Name(self.message))? {
            let known = field.and_then(|index| Some((&self.message.fields[index], self.input.slot(index)?)));
            let Some((field, slot)) = known else {
                members.next_value::<IgnoredAny>()?;
                continue;
            };
            if slot.is_some() {
                return Err(A::Error::custom("duplicate field"));
            }
            members.next_value_seed(FieldValue { field, slot })?;
        }
        Ok(())
    }
}

/// Deserializes a key to its field index, or `None` if the field is unknown.
struct Name<'a>(&'a Message);

impl<'de> DeserializeSeed<'de> for Name<'_> {
    type Value = Option<usize>;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Option<usize>, D::Error> {
        deserializer.deserialize_str(self)
    }
}

impl Visitor<'_> for Name<'_> {
    type Value = Option<usize>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a name")
    }

    fn visit_str<E: Error>(self, name: &str) -> Result<Option<usize>, E> {
        Ok(self.0.fields.iter().position(|field| field.name == name))
    }
}

/// Deserializes a value into its slot. `null` means absent.
struct FieldValue<'a> {
    field: &'a Field,
    slot: Slot<'a>,
}

impl<'de> DeserializeSeed<'de> for FieldValue<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_option(self)
    }
}

impl<'de> Visitor<'de> for FieldValue<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a value or null")
    }

    fn visit_none<E: Error>(self) -> Result<(), E> {
        Ok(())
    }

    fn visit_unit<E: Error>(self) -> Result<(), E> {
        Ok(())
    }

    fn visit_some<D: Deserializer<'de>>(self, value: D) -> Result<(), D::Error> {
        match self.slot {
            Slot::Text(text) => *text = Some(String::deserialize(value)?),
            Slot::Secret(secret) if self.field.kind == Kind::Blob => *secret = Some(secret_blob(value)?),
            Slot::Secret(secret) => *secret = Some(Plaintext::copy_from(&secret_string(value)?)),
            Slot::Bool(flag) => *flag = Some(bool::deserialize(value)?),
            Slot::Integer(number) => *number = Some(value.deserialize_any(IntegerVisitor)?),
            Slot::Number(number) => *number = Some(f64::deserialize(value)?),
            Slot::Numbers(numbers) => *numbers = Some(Vec::deserialize(value)?),
            Slot::Blob(bytes) => *bytes = Some(blob(value)?),
            Slot::Timestamp(moment) => *moment = Some(value.deserialize_any(Seconds)?),
            Slot::Texts(texts) => *texts = Some(Vec::deserialize(value)?),
            Slot::Map(pairs) => *pairs = Some(value.deserialize_map(TextMap)?),
            Slot::One(structure) => {
                let message = message_of(self.field)?;
                Object { message, input: structure.fill() }.deserialize(value)?;
            }
            Slot::Many(structures) => {
                structures.fill();
                value.deserialize_seq(Objects { message: message_of(self.field)?, structures })?;
            }
        }
        Ok(())
    }
}

fn message_of<E: Error>(field: &Field) -> Result<&'static Message, E> {
    field.message.ok_or_else(|| E::custom("the field has no message type"))
}

struct Objects<'a> {
    message: &'a Message,
    structures: &'a mut dyn Structures,
}

impl<'de> Visitor<'de> for Objects<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut entries: A) -> Result<(), A::Error> {
        while entries.next_element_seed(Entry { message: self.message, structures: &mut *self.structures })?.is_some() {
        }
        Ok(())
    }
}

/// Appends one object to a list.
struct Entry<'a> {
    message: &'a Message,
    structures: &'a mut dyn Structures,
}

impl<'de> DeserializeSeed<'de> for Entry<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        Object { message: self.message, input: self.structures.push() }.deserialize(deserializer)
    }
}

/// An integer, which may also be written as `7.0` or `7e0`.
struct IntegerVisitor;

impl Visitor<'_> for IntegerVisitor {
    type Value = i64;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an integer")
    }

    fn visit_i64<E: Error>(self, number: i64) -> Result<i64, E> {
        Ok(number)
    }

    fn visit_u64<E: Error>(self, number: u64) -> Result<i64, E> {
        number.try_into().map_err(|_| E::invalid_value(Unexpected::Unsigned(number), &self))
    }

    fn visit_f64<E: Error>(self, number: f64) -> Result<i64, E> {
        /// 2^53. Above this, not every integer is representable as a float.
        const EXACT: f64 = 9_007_199_254_740_992.0;
        if number.fract() != 0.0 || number.abs() > EXACT {
            return Err(E::invalid_value(Unexpected::Float(number), &self));
        }
        #[expect(clippy::cast_possible_truncation, reason = "the value is integral and fits in 53 bits")]
        let whole = number as i64;
        Ok(whole)
    }
}

/// A timestamp in seconds since the Unix epoch, optionally with a fraction.
pub(crate) struct Seconds;

impl Visitor<'_> for Seconds {
    type Value = Timestamp;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("seconds since 1970")
    }

    fn visit_i64<E: Error>(self, seconds: i64) -> Result<Timestamp, E> {
        let millis = u64::try_from(seconds).ok().and_then(|seconds| seconds.checked_mul(1_000));
        millis.map(Timestamp::from_millis).ok_or_else(|| E::invalid_value(Unexpected::Signed(seconds), &self))
    }

    fn visit_u64<E: Error>(self, seconds: u64) -> Result<Timestamp, E> {
        let millis = seconds.checked_mul(1_000).map(Timestamp::from_millis);
        millis.ok_or_else(|| E::invalid_value(Unexpected::Unsigned(seconds), &self))
    }

    fn visit_f64<E: Error>(self, seconds: f64) -> Result<Timestamp, E> {
        /// The start of the year 10000, the exclusive upper bound for dates.
        const END: f64 = 253_402_300_800.0;
        if !(0.0..END).contains(&seconds) {
            return Err(E::invalid_value(Unexpected::Float(seconds), &self));
        }
        #[expect(
            clippy::cast_possible_truncation,
            clippy::cast_sign_loss,
            reason = "the value is non-negative and fits in 48 bits"
        )]
        let millis = (seconds * 1_000.0).round() as u64;
        Ok(Timestamp::from_millis(millis))
    }
}

/// A map from strings to strings that rejects duplicate keys.
struct TextMap;

impl<'de> Visitor<'de> for TextMap {
    type Value = BTreeMap<String, String>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object of strings")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut pairs: A) -> Result<Self::Value, A::Error> {
        let mut map = BTreeMap::new();
        while let Some((key, value)) = pairs.next_entry()? {
            if map.insert(key, value).is_some() {
                return Err(A::Error::custom("duplicate key"));
            }
        }
        Ok(map)
    }
}

fn secret_string<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Zeroizing<Vec<u8>>, D::Error> {
    let raw = <&RawValue>::deserialize(deserializer)?;
    unescaped(raw.get()).ok_or_else(|| D::Error::custom("not a string"))
}

fn secret_blob<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Plaintext, D::Error> {
    let text = secret_string(deserializer)?;
    let mut bytes = Zeroizing::new(vec![0; base64::decoded_len_estimate(text.len())]);
    let length = STANDARD.decode_slice(&*text, &mut bytes).map_err(|_| D::Error::custom("not base64"))?;
    Ok(Plaintext::copy_from(&bytes[..length]))
}

fn blob<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<u8>, D::Error> {
    STANDARD.decode(String::deserialize(deserializer)?).map_err(|_| D::Error::custom("not base64"))
}

/// Decodes a body as an operation's input.
#[cfg(test)]
pub(crate) fn decode<I: api::RequestInput>(body: &[u8]) -> Result<I, ApiError> {
    let mut input = I::default();
    read(body, api::OPERATIONS[I::OPERATION].request, &mut input)?;
    Ok(input)
}

#[cfg(test)]
mod tests;
