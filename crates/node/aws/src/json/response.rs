//! Serializes any output as a JSON response. Absent fields are omitted, never written as `null`.

use std::io;

use api::{Output, Pairs, Value, Writer};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use serde::Serialize;
use serde_json::json;
use types::{ApiError, ErrorCode, Timestamp};
use zeroize::Zeroizing;

use crate::aws_service::AwsService;

/// Writes a response into a single allocation of exactly the right size, which is zeroized after sending. The response
/// may contain a secret, and a growing buffer would leave copies behind.
///
/// # Errors
/// InternalService if a secret string is not UTF-8, which should be impossible because it was validated before it was
/// stored.
pub(crate) fn write(output: &dyn Output) -> Result<Bytes, ApiError> {
    if output.has_members() { serialize_exact(Value::Object(output)) } else { Ok(Bytes::new()) }
}

/// Writes a Query service's response as JSON, with the same envelope as its XML.
///
/// # Errors
/// See [`write()`].
pub(crate) fn write_enveloped(operation: &str, output: &dyn Output, request_id: &str) -> Result<Bytes, ApiError> {
    serialize_exact(Value::Map(&Pair {
        name: format!("{operation}Response"),
        value: Value::Map(&Enveloped { operation, output, request_id }),
    }))
}

/// Writes a Query service's error response as JSON.
pub(crate) fn write_error(service: AwsService, error: &ApiError, request_id: &str) -> Vec<u8> {
    let code = service.error_name(error.code);
    let fault = service.fault_type(error.code);
    let error = json!({ "Code": code, "Message": error.message, "Type": fault });
    json!({ "Error": error, "RequestId": request_id }).to_string().into_bytes()
}

struct Pair<'a> {
    name: String,
    value: Value<'a>,
}

impl Pairs for Pair<'_> {
    fn each(&self, to: &mut dyn FnMut(&str, Value<'_>)) {
        to(&self.name, self.value);
    }
}

/// An operation's result and its request ID.
struct Enveloped<'a> {
    operation: &'a str,
    output: &'a dyn Output,
    request_id: &'a str,
}

impl Pairs for Enveloped<'_> {
    fn each(&self, to: &mut dyn FnMut(&str, Value<'_>)) {
        to(&format!("{}Result", self.operation), Value::Object(self.output));
        let id = Pair { name: "RequestId".to_owned(), value: Value::Text(self.request_id) };
        to("ResponseMetadata", Value::Map(&id));
    }
}

fn serialize_exact(value: Value<'_>) -> Result<Bytes, ApiError> {
    let mut counted = Json::default();
    counted.value(value);
    if counted.has_failed {
        return Err(ErrorCode::InternalService.into());
    }
    let mut json = Json { bytes: Some(Zeroizing::new(Vec::with_capacity(counted.length))), ..Json::default() };
    json.value(value);
    debug_assert_eq!(json.length, counted.length);
    Ok(json.bytes.map_or_else(Bytes::new, Bytes::from_owner))
}

/// A JSON writer that can also run in a counting-only mode.
#[derive(Default)]
struct Json {
    length: usize,
    /// `None` while only counting.
    bytes: Option<Zeroizing<Vec<u8>>>,
    has_failed: bool,
}

impl Json {
    fn raw(&mut self, text: &[u8]) {
        self.length += text.len();
        if let Some(bytes) = &mut self.bytes {
            bytes.extend_from_slice(text);
        }
    }

    fn value(&mut self, value: Value<'_>) {
        match value {
            Value::Absent => self.raw(b"null"),
            Value::Text(text) | Value::Document(text) => self.scalar(text),
            Value::Formatted(shown) => self.scalar(&*shown.to_string()),
            Value::SecretText(secret) => match str::from_utf8(secret.expose_secret()) {
                Ok(text) => self.scalar(text),
                Err(_) => self.has_failed = true,
            },
            Value::SecretBlob(secret) => self.base64(secret.expose_secret()),
            Value::Blob(bytes) => self.base64(bytes),
            Value::Bool(flag) => self.scalar(&flag),
            Value::Integer(number) => self.scalar(&number),
            Value::Number(number) => self.scalar(&number),
            Value::Timestamp(moment) => self.seconds(moment),
            Value::Object(output) => {
                self.raw(b"{");
                output.members(&mut Members { json: self, is_first: true });
                self.raw(b"}");
            }
            Value::List(list) => {
                let mut between: &[u8] = b"[";
                list.each(&mut |entry| {
                    self.raw(between);
                    self.value(entry);
                    between = b",";
                });
                self.raw(if between == b"[" { b"[]" } else { b"]" });
            }
            Value::Map(pairs) => {
                self.raw(b"{");
                let mut members = Members { json: self, is_first: true };
                pairs.each(&mut |name, value| members.pair(name, value));
                self.raw(b"}");
            }
        }
    }

    /// Writes seconds since the Unix epoch, with up to three decimals.
    fn seconds(&mut self, moment: Timestamp) {
        let ms = moment.as_millis();
        match ms.is_multiple_of(1000) {
            true => self.scalar(&(ms / 1000)),
            // The float nearest to a value with three decimal places prints with exactly those digits.
            false => self.scalar(&(ms as f64 / 1000.0)),
        }
    }

    fn scalar<S: Serialize + ?Sized>(&mut self, value: &S) {
        self.has_failed |= serde_json::to_writer(&mut *self, value).is_err();
    }

    fn base64(&mut self, content: &[u8]) {
        self.raw(b"\"");
        let length = content.len().div_ceil(3) * 4;
        self.length += length;
        if let Some(bytes) = &mut self.bytes {
            let start = bytes.len();
            bytes.resize(start + length, 0);
            self.has_failed |= STANDARD.encode_slice(content, &mut bytes[start..]) != Ok(length);
        }
        self.raw(b"\"");
    }
}

impl io::Write for Json {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.raw(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Writes the fields of an object.
struct Members<'a> {
    json: &'a mut Json,
    is_first: bool,
}

impl Members<'_> {
    fn pair(&mut self, name: &str, value: Value<'_>) {
        if !std::mem::take(&mut self.is_first) {
            self.json.raw(b",");
        }
        self.json.scalar(name);
        self.json.raw(b":");
        self.json.value(value);
    }
}

impl Writer for Members<'_> {
    fn is_aws(&self) -> bool {
        true
    }

    fn member(&mut self, name: &'static str, value: Value<'_>) {
        if !matches!(value, Value::Absent) {
            self.pair(name, value);
        }
    }
}

#[cfg(test)]
mod tests;
