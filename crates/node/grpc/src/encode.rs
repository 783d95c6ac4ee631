//! Encodes any operation's output as protobuf, driven by the response message's field table.

use api::{Field, Kind, List, Message, Output, Presence, Value, Writer};
use proto::prost::bytes::BufMut;
use proto::prost::encoding::{WireType, encode_varint, encoded_len_varint};
use proto::to_wire_time;
use proto::tonic::Status;
use proto::tonic::codec::{BufferSettings, EncodeBuf, Encoder};
use service::ServiceResponse;
use types::{ApiError, ErrorCode};

/// Name of the response field that holds the log index of the state that the response reflects.
const APPLIED_INDEX: &str = "AppliedIndex";

/// The initial size of a stream's buffer, which an idle watch keeps. Each message reserves what it needs.
const BUFFER_BYTES: usize = 1 << 10;
/// A stream sends its buffer once it holds this much. This is tonic's default.
const YIELD_BYTES: usize = 32 << 10;

/// A response that has been measured and is ready to encode.
pub(crate) struct PreparedResponse {
    output: Box<dyn Output>,
    applied_index: u64,
    message: &'static Message,
    length: usize,
}

impl PreparedResponse {
    /// Pairs an output with its operation's response message and computes the encoded length.
    ///
    /// # Errors
    /// InternalService if a secret string is not UTF-8, which should be impossible because it was validated before it
    /// was stored.
    pub(crate) fn new(response: ServiceResponse<Box<dyn Output>>, message: &'static Message) -> Result<Self, ApiError> {
        let ServiceResponse { output, applied_index, .. } = response;
        let mut prepared = Self { output, applied_index, message, length: 0 };
        let mut counted = Protobuf::default();
        prepared.write_to(&mut counted);
        if counted.has_failed {
            tracing::error!("a secret string is not valid UTF-8");
            return Err(ErrorCode::InternalService.into());
        }
        prepared.length = counted.length;
        Ok(prepared)
    }

    /// Returns the encoded length in bytes.
    pub(crate) const fn length(&self) -> usize {
        self.length
    }

    pub(crate) fn write(&self, out: &mut dyn BufMut) {
        self.write_to(&mut Protobuf { out: Some(out), ..Protobuf::default() });
    }

    fn write_to(&self, out: &mut Protobuf<'_>) {
        let mut fields = Fields { out, message: self.message };
        self.output.members(&mut fields);
        if self.message.fields.iter().any(|field| field.name == APPLIED_INDEX) {
            fields.member(APPLIED_INDEX, Value::Integer(self.applied_index));
        }
    }
}

#[derive(Clone, Copy)]
pub(crate) struct ResponseEncoder;

impl Encoder for ResponseEncoder {
    type Item = PreparedResponse;
    type Error = Status;

    fn encode(&mut self, response: PreparedResponse, out: &mut EncodeBuf<'_>) -> Result<(), Status> {
        out.reserve(response.length());
        response.write(out);
        Ok(())
    }

    fn buffer_settings(&self) -> BufferSettings {
        BufferSettings::new(BUFFER_BYTES, YIELD_BYTES)
    }
}

/// A protobuf writer that can also run in a counting-only mode.
#[derive(Default)]
struct Protobuf<'a> {
    length: usize,
    /// `None` while only counting.
    out: Option<&'a mut dyn BufMut>,
    has_failed: bool,
}

impl Protobuf<'_> {
    fn field(&mut self, field: &Field, value: Value<'_>) {
        match value {
            Value::Absent => {}
            Value::List(list) if field.is_list && field.kind == Kind::Integer => {
                self.packed_integers(field.number, list)
            }
            Value::List(list) if field.is_list => list.each(&mut |entry| self.entry(field, entry)),
            Value::Map(pairs) if field.is_list => pairs.each(&mut |name, value| {
                let entry = field.message.map_or(&[][..], |entry| entry.fields);
                self.message(field.number, &|out| {
                    for (field, value) in entry.iter().zip([Value::Text(name), value]) {
                        out.field(field, value);
                    }
                });
            }),
            // A list that must distinguish empty from absent is wrapped in its own message.
            Value::List(_) | Value::Map(_) => {
                if let Some(list) = field.wrapped() {
                    self.message(field.number, &|out| out.field(list, value));
                }
            }
            _ if field.presence != Presence::Explicit && is_empty(value) => {}
            _ => self.entry(field, value),
        }
    }

    /// Writes a field or one element of a repeated field, even if it is empty.
    fn entry(&mut self, field: &Field, value: Value<'_>) {
        match value {
            Value::Text(text) | Value::Document(text) => match field.kind {
                Kind::Enumeration(names) => self.varint(field.number, number(text, names)),
                _ => self.delimited(field.number, text.as_bytes()),
            },
            Value::Formatted(shown) => self.delimited(field.number, shown.to_string().as_bytes()),
            Value::SecretText(secret) => {
                self.has_failed |= str::from_utf8(secret.expose_secret()).is_err();
                self.delimited(field.number, secret.expose_secret());
            }
            Value::SecretBlob(secret) => self.delimited(field.number, secret.expose_secret()),
            Value::Blob(bytes) => self.delimited(field.number, bytes),
            Value::Bool(flag) => self.varint(field.number, u64::from(flag)),
            Value::Integer(number) => self.varint(field.number, number),
            Value::Number(number) => {
                self.key(field.number, WireType::SixtyFourBit);
                self.raw(&number.to_le_bytes());
            }
            Value::Timestamp(moment) => {
                let time = to_wire_time(moment);
                self.message(field.number, &|out| {
                    let parts = [(1, time.seconds), (2, i64::from(time.nanos))];
                    parts.into_iter().filter(|(_, part)| *part != 0).for_each(|(number, part)| {
                        out.varint(number, part.cast_unsigned());
                    });
                });
            }
            Value::Object(output) => {
                if let Some(message) = field.message {
                    self.message(field.number, &|out| output.members(&mut Fields { out, message }));
                }
            }
            // Lists never contain lists.
            Value::Absent | Value::List(_) | Value::Map(_) => {}
        }
    }

    /// Writes a packed repeated field of integers.
    fn packed_integers(&mut self, number: u32, list: &dyn List) {
        let mut is_empty = true;
        list.each(&mut |_| is_empty = false);
        if !is_empty {
            self.message(number, &|out| {
                list.each(&mut |entry| {
                    if let Value::Integer(entry) = entry {
                        out.raw_varint(entry);
                    }
                });
            });
        }
    }

    /// Writes a length-prefixed nested message.
    fn message(&mut self, number: u32, write: &dyn Fn(&mut Protobuf<'_>)) {
        let mut counted = Protobuf::default();
        write(&mut counted);
        self.has_failed |= counted.has_failed;
        self.key(number, WireType::LengthDelimited);
        self.raw_varint(u64::try_from(counted.length).unwrap_or(u64::MAX));
        match self.out {
            Some(_) => write(self),
            None => self.length += counted.length,
        }
    }

    fn delimited(&mut self, number: u32, content: &[u8]) {
        self.key(number, WireType::LengthDelimited);
        self.raw_varint(u64::try_from(content.len()).unwrap_or(u64::MAX));
        self.raw(content);
    }

    fn raw(&mut self, content: &[u8]) {
        self.length += content.len();
        if let Some(out) = &mut self.out {
            out.put_slice(content);
        }
    }

    fn varint(&mut self, number: u32, value: u64) {
        self.key(number, WireType::Varint);
        self.raw_varint(value);
    }

    fn key(&mut self, number: u32, wire_type: WireType) {
        self.raw_varint(u64::from(number) << 3 | wire_type as u64);
    }

    fn raw_varint(&mut self, value: u64) {
        self.length += encoded_len_varint(value);
        if let Some(out) = &mut self.out {
            encode_varint(value, out);
        }
    }
}

/// Writes an output's fields into a message, matching them by name.
struct Fields<'a, 'b> {
    out: &'a mut Protobuf<'b>,
    message: &'static Message,
}

impl Writer for Fields<'_, '_> {
    fn is_aws(&self) -> bool {
        false
    }

    fn member(&mut self, name: &'static str, value: Value<'_>) {
        let field = self.message.fields.iter().find(|field| field.name.eq_ignore_ascii_case(name));
        debug_assert!(field.is_some(), "{} has no field for {name}", self.message.name);
        if let Some(field) = field {
            self.out.field(field, value);
        }
    }
}

/// Returns the number of an enum value.
fn number(name: &str, names: &[&str]) -> u64 {
    let number = names.iter().position(|known| *known == name);
    debug_assert!(number.is_some(), "{name} is not one of {names:?}");
    number.and_then(|number| u64::try_from(number).ok()).unwrap_or_default()
}

fn is_empty(value: Value<'_>) -> bool {
    match value {
        Value::Text(text) | Value::Document(text) => text.is_empty(),
        Value::SecretText(secret) | Value::SecretBlob(secret) => secret.is_empty(),
        Value::Blob(bytes) => bytes.is_empty(),
        Value::Bool(flag) => !flag,
        Value::Integer(number) => number == 0,
        _ => false,
    }
}
