//! Generates requests from descriptors. Strings consist of slashes, which are valid Base64 but never a host name.

use api::{Field, Kind, Message};
use proto::prost::encoding::{WireType, encode_key, encode_varint};
use proto::prost_types::FileDescriptorSet;
use serde_json::{Value, json};

/// The total string bytes and list entries of a message.
#[derive(Clone, Copy)]
pub(crate) struct Size {
    pub(crate) bytes: usize,
    pub(crate) entries: usize,
}

/// Divides `size` among the fields that can grow. Returns each with its number of values and the size of one value.
fn shares(message: &Message, size: Size) -> impl Iterator<Item = (&'static Field, usize, Size)> {
    let fields = message.fields.iter().filter(|field| matches!(field.kind, Kind::Text | Kind::Blob | Kind::Message));
    let nested = fields.clone().filter(|field| field.is_list || field.message.is_some());
    let bytes = size.bytes / fields.clone().count().max(1);
    let entries = size.entries / nested.count().max(1);
    fields.map(move |field| match field.is_list {
        true => (field, entries, Size { bytes: bytes / entries.max(1), entries: 0 }),
        false => (field, 1, Size { bytes, entries }),
    })
}

fn text(size: Size) -> String {
    "////".repeat(size.bytes / 4)
}

pub(crate) fn protobuf(message: &Message, size: Size) -> Vec<u8> {
    let fields = shares(message, size).filter(|(field, ..)| field.number != 0).map(|(field, count, size)| {
        let value = field.message.map_or_else(|| text(size).into_bytes(), |inner| protobuf(inner, size));
        delimited(field.number, &value).repeat(count)
    });
    fields.collect::<Vec<_>>().concat()
}

/// Encodes a length-delimited protobuf field.
pub(crate) fn delimited(number: u32, value: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::new();
    encode_key(number, WireType::LengthDelimited, &mut bytes);
    encode_varint(value.len() as u64, &mut bytes);
    bytes.extend_from_slice(value);
    bytes
}

pub(crate) fn aws_json(message: &Message, size: Size) -> Value {
    let fields = shares(message, size).map(|(field, count, size)| {
        let mut value = field.message.map_or_else(|| text(size).into(), |inner| aws_json(inner, size));
        let is_map = field.message.is_some_and(|inner| inner.name.ends_with("Entry") && inner.fields.len() == 2);
        let value = match field.wrapped() {
            Some(list) => value[list.name].take(),
            None if is_map => (0..count).map(|key| (key.to_string(), text(size))).collect(),
            None if field.is_list => {
                vec![field.within.map(|name| json!({ name: value })).unwrap_or(value); count].into()
            }
            None => value,
        };
        (field.name, value)
    });
    fields.collect()
}

/// Converts a JSON value into Query protocol parameters, each preceded by `&`.
pub(crate) fn aws_form(prefix: &str, value: &Value) -> String {
    match value {
        Value::Object(fields) => {
            fields.iter().map(|(name, value)| aws_form(&format!("{prefix}{name}."), value)).collect()
        }
        Value::Array(all) => {
            (1..).zip(all).map(|(at, value)| aws_form(&format!("{prefix}member.{at}."), value)).collect()
        }
        _ => format!("&{}={}", prefix.trim_end_matches('.'), value.as_str().unwrap_or_default()),
    }
}

/// Returns the paths of all gRPC methods in `files`.
pub(crate) fn methods(files: &FileDescriptorSet) -> Vec<String> {
    let services = files.file.iter().flat_map(|file| file.service.iter().map(|service| (file.package(), service)));
    let paths = services.flat_map(|(package, service)| {
        service.method.iter().map(move |method| format!("/{package}.{}/{}", service.name(), method.name()))
    });
    paths.collect()
}
