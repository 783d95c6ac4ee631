//! Decodes protobuf into any operation's input, driven by the message's field table. Only types are checked.
//!
//! An empty string without explicit presence is treated as absent, and so is an empty list. Fields with explicit
//! presence are passed on unchanged. Values are copied once, out of the network buffer.

use api::{Field, Input, Kind, Message, Presence, Slot};
use proto::prost::DecodeError;
use proto::prost::encoding::{DecodeContext, WireType, check_wire_type, decode_key, decode_varint, skip_field};
use types::{Plaintext, Timestamp};

/// The bytes are not a valid encoding of the expected message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct MalformedMessage;

impl From<DecodeError> for MalformedMessage {
    fn from(_: DecodeError) -> Self {
        Self
    }
}

/// Decodes a message into an input, skipping unknown fields.
pub(crate) fn read(mut bytes: &[u8], message: &Message, input: &mut dyn Input) -> Result<(), MalformedMessage> {
    while !bytes.is_empty() {
        let (number, wire_type) = decode_key(&mut bytes)?;
        let known = message.fields.iter().position(|field| field.number == number);
        match known.and_then(|index| Some((&message.fields[index], input.slot(index)?))) {
            Some((field, mut slot)) => read_field(&mut bytes, wire_type, field, &mut slot)?,
            None => skip_field(wire_type, number, &mut bytes, DecodeContext::default())?,
        }
    }
    for index in (0..message.fields.len()).filter(|index| message.fields[*index].presence == Presence::Always) {
        if let Some(mut slot) = input.slot(index) {
            slot.fill();
        }
    }
    Ok(())
}

fn read_field(
    bytes: &mut &[u8],
    wire_type: WireType,
    field: &Field,
    slot: &mut Slot<'_>,
) -> Result<(), MalformedMessage> {
    if let Some(list) = field.wrapped() {
        slot.fill();
        return each_field(delimited(bytes, wire_type)?, |bytes, number, wire_type| match number == list.number {
            true => read_field(bytes, wire_type, list, slot),
            false => Ok(skip_field(wire_type, number, bytes, DecodeContext::default())?),
        });
    }
    let is_absent = |is_empty: bool| is_empty && field.presence == Presence::WhenNonEmpty;
    match slot {
        Slot::Text(target) => {
            let text = match field.kind {
                Kind::Enumeration(names) => enum_name(varint(bytes, wire_type)?, names),
                _ => text(bytes, wire_type)?.to_owned(),
            };
            **target = (!is_absent(text.is_empty())).then_some(text);
        }
        Slot::Secret(target) => {
            let secret = match field.kind {
                Kind::Text => text(bytes, wire_type)?.as_bytes(),
                _ => delimited(bytes, wire_type)?,
            };
            **target = (!is_absent(secret.is_empty())).then(|| Plaintext::copy_from(secret));
        }
        Slot::Blob(target) => {
            let blob = delimited(bytes, wire_type)?;
            **target = (!is_absent(blob.is_empty())).then(|| blob.to_vec());
        }
        Slot::Timestamp(target) => **target = Some(read_timestamp(delimited(bytes, wire_type)?)?),
        Slot::Bool(target) => **target = Some(varint(bytes, wire_type)? != 0),
        Slot::Integer(target) => {
            let number = varint(bytes, wire_type)?;
            **target = Some(match field.kind {
                // Sign-extend the low 32 bits.
                Kind::Integer32 => (number << 32).cast_signed() >> 32,
                _ => number.cast_signed(),
            });
        }
        Slot::Number(target) => **target = Some(double(bytes, wire_type)?),
        Slot::Numbers(target) if wire_type == WireType::LengthDelimited => {
            let (numbers, []) = delimited(bytes, wire_type)?.as_chunks() else { return Err(MalformedMessage) };
            target.get_or_insert_default().extend(numbers.iter().copied().map(f64::from_le_bytes));
        }
        Slot::Numbers(target) => target.get_or_insert_default().push(double(bytes, wire_type)?),
        Slot::Texts(target) => target.get_or_insert_default().push(text(bytes, wire_type)?.to_owned()),
        Slot::Map(target) => {
            let mut key = String::new();
            let mut value = String::new();
            each_field(delimited(bytes, wire_type)?, |bytes, number, wire_type| {
                match number {
                    1 => text(bytes, wire_type)?.clone_into(&mut key),
                    2 => text(bytes, wire_type)?.clone_into(&mut value),
                    _ => skip_field(wire_type, number, bytes, DecodeContext::default())?,
                }
                Ok(())
            })?;
            target.get_or_insert_default().insert(key, value);
        }
        Slot::One(structure) => {
            read(delimited(bytes, wire_type)?, field.message.ok_or(MalformedMessage)?, structure.fill())?;
        }
        Slot::Many(structures) => {
            read(delimited(bytes, wire_type)?, field.message.ok_or(MalformedMessage)?, structures.push())?;
        }
    }
    Ok(())
}

/// Decodes a `google.protobuf.Timestamp`.
fn read_timestamp(bytes: &[u8]) -> Result<Timestamp, MalformedMessage> {
    let mut seconds = 0;
    let mut nanos = 0;
    each_field(bytes, |bytes, number, wire_type| {
        match number {
            1 => seconds = varint(bytes, wire_type)?,
            2 => nanos = varint(bytes, wire_type)?,
            _ => skip_field(wire_type, number, bytes, DecodeContext::default())?,
        }
        Ok(())
    })?;
    // Times before 1970 are negative, so they overflow here and are rejected.
    let millis = seconds.checked_mul(1_000).and_then(|millis| millis.checked_add(nanos / 1_000_000));
    millis.filter(|_| nanos < 1_000_000_000).map(Timestamp::from_millis).ok_or(MalformedMessage)
}

fn each_field(
    mut bytes: &[u8],
    mut read: impl FnMut(&mut &[u8], u32, WireType) -> Result<(), MalformedMessage>,
) -> Result<(), MalformedMessage> {
    while !bytes.is_empty() {
        let (number, wire_type) = decode_key(&mut bytes)?;
        read(&mut bytes, number, wire_type)?;
    }
    Ok(())
}

fn varint(bytes: &mut &[u8], wire_type: WireType) -> Result<u64, MalformedMessage> {
    check_wire_type(WireType::Varint, wire_type)?;
    Ok(decode_varint(bytes)?)
}

fn double(bytes: &mut &[u8], wire_type: WireType) -> Result<f64, MalformedMessage> {
    check_wire_type(WireType::SixtyFourBit, wire_type)?;
    let (number, rest) = bytes.split_first_chunk().ok_or(MalformedMessage)?;
    *bytes = rest;
    Ok(f64::from_le_bytes(*number))
}

/// Returns the name of an enum value, or its number if the value is not declared.
fn enum_name(number: u64, names: &[&str]) -> String {
    let known = usize::try_from(number).ok().and_then(|index| names.get(index));
    known.map_or_else(|| number.to_string(), |name| (*name).to_owned())
}

fn text<'a>(bytes: &mut &'a [u8], wire_type: WireType) -> Result<&'a str, MalformedMessage> {
    str::from_utf8(delimited(bytes, wire_type)?).map_err(|_| MalformedMessage)
}

/// Reads the payload of a length-delimited field.
fn delimited<'a>(bytes: &mut &'a [u8], wire_type: WireType) -> Result<&'a [u8], MalformedMessage> {
    check_wire_type(WireType::LengthDelimited, wire_type)?;
    let length = usize::try_from(decode_varint(bytes)?).map_err(|_| MalformedMessage)?;
    let (content, rest) = bytes.split_at_checked(length).ok_or(MalformedMessage)?;
    *bytes = rest;
    Ok(content)
}
