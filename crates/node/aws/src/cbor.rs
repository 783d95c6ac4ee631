//! The Smithy RPC v2 CBOR protocol, which newer CloudWatch clients use.
//!
//! No CloudWatch operation carries a secret, so requests and responses can go through an intermediate tree.

use api::{Field, Input, Message, Output, Slot, Value, Writer};
use bytes::Bytes;
use ciborium::Value as Item;
use serde::Serialize;
use serde::de::Visitor;
use types::{ApiError, ErrorCode, Timestamp, limits};

use crate::json::Seconds;

/// Value of the `smithy-protocol` header in requests and responses.
pub(crate) const PROTOCOL: &str = "rpc-v2-cbor";
pub(crate) const MEDIA_TYPE: &str = "application/cbor";
/// CBOR tag for a timestamp in seconds since the Unix epoch. Source: RFC 8949, 3.4.2.
const EPOCH: u64 = 1;
/// The initial byte of a double-precision float.
const DOUBLE: u8 = 0xfb;

/// Decodes a body into an input, skipping unknown fields.
///
/// # Errors
/// Serialization, which never echoes the input, or Validation if there are more entries than the operation allows.
pub(crate) fn read(mut body: &[u8], message: &Message, input: &mut dyn Input) -> Result<(), ApiError> {
    if body.is_empty() {
        return Ok(());
    }
    // A one-byte item takes 32 bytes in the tree, so count the items first. A field counts as two: key and value.
    if count_items(body) > 2 * message.max_entries() {
        let text = format!("The request has more than {} entries in its lists.", message.max_entries());
        return Err(ApiError::new(ErrorCode::Validation, text));
    }
    let item = ciborium::de::from_reader_with_recursion_limit(&mut body, limits::JSON_DEPTH).ok();
    let item = item.filter(|_| body.is_empty());
    let item = item.ok_or_else(|| ApiError::new(ErrorCode::Serialization, "The request body is not valid CBOR."))?;
    structure(item, message, input).ok_or_else(|| {
        let text = "The request body has a duplicate field or a field of the wrong type.";
        ApiError::new(ErrorCode::Serialization, text)
    })
}

/// Counts the item heads in a body, ignoring nesting.
fn count_items(mut body: &[u8]) -> usize {
    let mut count = 0;
    while let Some((head, rest)) = body.split_first() {
        let major = head >> 5;
        let short = head & 31;
        let Some((argument, rest)) =
            rest.split_at_checked(if (24..28).contains(&short) { 1 << (short - 24) } else { 0 })
        else {
            break;
        };
        let long =
            argument.iter().fold(0_usize, |length, byte| length.saturating_mul(256).saturating_add((*byte).into()));
        // Byte strings and text strings have their content after the head.
        let content = match major {
            2 | 3 if short < 24 => short.into(),
            2 | 3 => long,
            _ => 0,
        };
        body = rest.get(content..).unwrap_or_default();
        count += 1;
    }
    count
}

fn structure(item: Item, message: &Message, input: &mut dyn Input) -> Option<()> {
    for (name, value) in item.into_map().ok()? {
        let index = message.fields.iter().position(|field| Some(field.name) == name.as_text());
        if let Some(index) = index.filter(|_| !value.is_null()) {
            member(value, &message.fields[index], input.slot(index).filter(|slot| !slot.is_some())?)?;
        }
    }
    Some(())
}

fn member(item: Item, field: &Field, slot: Slot<'_>) -> Option<()> {
    match slot {
        Slot::Text(text) => *text = Some(item.into_text().ok()?),
        Slot::Bool(flag) => *flag = Some(item.as_bool()?),
        Slot::Integer(whole) => *whole = Some(item.as_integer()?.try_into().ok()?),
        Slot::Number(target) => *target = Some(number(&item)?),
        Slot::Numbers(numbers) => *numbers = Some(item.as_array()?.iter().map(number).collect::<Option<_>>()?),
        Slot::Timestamp(target) => *target = Some(read_timestamp(&item)?),
        Slot::Texts(texts) => {
            *texts =
                Some(item.into_array().ok()?.into_iter().map(|text| text.into_text().ok()).collect::<Option<_>>()?);
        }
        Slot::One(one) => structure(item, field.message?, one.fill())?,
        Slot::Many(many) => {
            many.fill();
            for entry in item.into_array().ok()? {
                structure(entry, field.message?, many.push())?;
            }
        }
        // No CloudWatch request has a field of these types.
        Slot::Secret(_) | Slot::Blob(_) | Slot::Map(_) => return None,
    }
    Some(())
}

/// Reads a float. Encoders write integral values as integers.
fn number(item: &Item) -> Option<f64> {
    item.as_float().or_else(|| item.as_integer().map(|whole| i128::from(whole) as f64))
}

fn read_timestamp(item: &Item) -> Option<Timestamp> {
    let (EPOCH, seconds) = item.as_tag()? else { return None };
    Seconds.visit_f64::<serde::de::value::Error>(number(seconds)?).ok()
}

/// Encodes a response.
pub(crate) fn write(output: &dyn Output) -> Bytes {
    let mut bytes = Vec::new();
    append(&item(Value::Object(output)), &mut bytes);
    bytes.into()
}

/// Encodes an item with all floats in double precision. ciborium would choose the shortest exact form, but Smithy
/// advises against half precision, and some clients do arithmetic at whatever precision they receive.
fn append(item: &Item, bytes: &mut Vec<u8>) {
    // A head is encoded like an unsigned integer, with the major type in its first three bits (RFC 8949, section 3).
    let mut head = |major: u8, argument: u64| {
        let mut head = encoded(&argument);
        head.iter_mut().take(1).for_each(|first| *first |= major << 5);
        bytes.extend(head);
    };
    match item {
        Item::Array(entries) => {
            head(4, entries.len() as u64);
            for entry in entries.iter() {
                append(entry, bytes);
            }
        }
        Item::Map(pairs) => {
            head(5, pairs.len() as u64);
            pairs.iter().flat_map(|(key, value)| [key, value]).for_each(|entry| append(entry, bytes));
        }
        Item::Tag(tag, content) => {
            head(6, *tag);
            append(content, bytes);
        }
        Item::Float(number) => bytes.extend([DOUBLE].into_iter().chain(number.to_be_bytes())),
        scalar => bytes.extend(encoded(scalar)),
    }
}

/// Encodes a value as CBOR.
pub(crate) fn encoded(value: &impl Serialize) -> Vec<u8> {
    let mut bytes = Vec::new();
    // Writing to a vector cannot fail.
    ciborium::into_writer(value, &mut bytes).map_or_else(|_| Vec::new(), |()| bytes)
}

fn item(value: Value<'_>) -> Item {
    match value {
        Value::Absent | Value::SecretText(_) | Value::SecretBlob(_) => Item::Null,
        Value::Text(text) | Value::Document(text) => text.into(),
        Value::Formatted(shown) => shown.to_string().into(),
        Value::Blob(bytes) => bytes.into(),
        Value::Bool(flag) => flag.into(),
        Value::Integer(whole) => whole.into(),
        Value::Number(number) => number.into(),
        Value::Timestamp(moment) if moment.as_millis().is_multiple_of(1_000) => {
            Item::Tag(EPOCH, Box::new((moment.as_millis() / 1_000).into()))
        }
        Value::Timestamp(moment) => Item::Tag(EPOCH, Box::new((moment.as_millis() as f64 / 1_000.0).into())),
        Value::Object(output) => {
            let mut members = Members(Vec::new());
            output.members(&mut members);
            Item::Map(members.0)
        }
        Value::List(list) => {
            let mut entries = Vec::new();
            list.each(&mut |entry| entries.push(item(entry)));
            Item::Array(entries)
        }
        Value::Map(pairs) => {
            let mut entries = Vec::new();
            pairs.each(&mut |name, value| entries.push((name.into(), item(value))));
            Item::Map(entries)
        }
    }
}

struct Members(Vec<(Item, Item)>);

impl Writer for Members {
    fn is_aws(&self) -> bool {
        true
    }

    fn member(&mut self, name: &'static str, value: Value<'_>) {
        if !matches!(value, Value::Absent) {
            self.0.push((name.into(), item(value)));
        }
    }
}

#[cfg(test)]
mod tests {
    use api::RequestInput;
    use api::monitoring::PutMetricDataInput;
    use ciborium::cbor;
    use proptest::prelude::*;

    use super::*;

    fn decode(body: &[u8]) -> Result<PutMetricDataInput, ErrorCode> {
        let mut input = PutMetricDataInput::default();
        let message = api::OPERATIONS[PutMetricDataInput::OPERATION].request;
        read(body, message, &mut input).map(|()| input).map_err(|error| error.code)
    }

    #[test]
    fn every_number_and_timestamp_encoding_is_accepted() {
        let at = Item::Tag(EPOCH, Box::new(1_798_000_000.5.into()));
        let datum = cbor!({ "Timestamp" => at, "Values" => [1, 2.5], "Unit" => null, "Unknown" => [[]] }).unwrap();
        let input = decode(&encoded(&cbor!({ "Namespace" => "app", "MetricData" => [datum] }).unwrap())).unwrap();
        let datum = &input.metric_data.unwrap()[0];
        assert_eq!(datum.timestamp, Some(Timestamp::from_millis(1_798_000_000_500)));
        assert_eq!((datum.values.as_deref(), &datum.unit), (Some(&[1.0, 2.5][..]), &None));
    }

    #[test]
    fn floats_are_doubles_and_whole_seconds_are_integers() {
        let written = |item: &Item| {
            let mut bytes = Vec::new();
            append(item, &mut bytes);
            bytes
        };
        let moment = |millis| item(Value::Timestamp(Timestamp::from_millis(millis)));
        assert_eq!(written(&item(Value::Number(1.0))), [0xfb, 0x3f, 0xf0, 0, 0, 0, 0, 0, 0]);
        assert_eq!(written(&moment(0x6b00_0000 * 1_000)), [0xc1, 0x1a, 0x6b, 0, 0, 0]);
        assert_eq!(written(&moment(1_500)), [0xc1, 0xfb, 0x3f, 0xf8, 0, 0, 0, 0, 0, 0]);
        let tree = cbor!({ "Values" => vec![2.5; 300], "At" => moment(1_500), "Id" => "a" }).unwrap();
        assert_eq!(ciborium::from_reader::<Item, _>(&written(&tree)[..]).unwrap(), tree);
    }

    #[test]
    fn invalid_deep_or_long_bodies_are_rejected() {
        let twice = Item::Map(vec![("Namespace".into(), "a".into()), ("Namespace".into(), "b".into())]);
        let deep = [vec![0x81; 100], vec![0]].concat();
        for body in [encoded(&twice), encoded(&cbor!({ "Namespace" => 1 }).unwrap()), deep, vec![0xa0, 0], vec![0xa1]] {
            assert_eq!(decode(&body).err(), Some(ErrorCode::Serialization));
        }
        let long = cbor!({ "Unknown" => vec![0; 40_000] }).unwrap();
        assert_eq!(decode(&encoded(&long)).err(), Some(ErrorCode::Validation));
    }

    proptest! {
        #[test]
        fn random_body_never_panics(body in proptest::collection::vec(any::<u8>(), 0..64)) {
            prop_assert!(matches!(decode(&body), Ok(_) | Err(ErrorCode::Serialization)));
        }
    }
}
