//! Filters that quote a value for the syntax around it.

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use minijinja::value::ValueKind;
use minijinja::{Environment, Error, ErrorKind, Value};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

use super::value::Json;

/// The kind of this crate's own errors, whose details never quote a value.
pub(super) const UNREPRESENTABLE: ErrorKind = ErrorKind::BadSerialization;

/// Everything except the unreserved characters of RFC 3986. Jinja's filter keeps `/`, which breaks a password in a URL.
const URL_ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

pub(super) fn register(environment: &mut Environment<'_>) {
    environment.add_filter("sh", sh);
    environment.add_filter("json", json);
    environment.add_filter("yaml", json);
    environment.add_filter("b64", b64);
    environment.add_filter("join", join);
    environment.add_filter("urlencode", urlencode);
    environment.set_formatter(|out, _state, value| Ok(out.write_str(&text(value)?)?));
}

/// Converts a value to text, failing where the template engine would print a placeholder.
fn text(value: &Value) -> Result<String, Error> {
    let is_from_secret = value.downcast_object_ref::<Json>().is_some();
    match value.kind() {
        ValueKind::Undefined => Err(ErrorKind::UndefinedError.into()),
        ValueKind::Bool => Ok(value.is_true().to_string()),
        ValueKind::String | ValueKind::Number => Ok(value.to_string()),
        ValueKind::Bytes => Err(Error::new(UNREPRESENTABLE, "the secret is binary: use the b64 filter")),
        _ if is_from_secret => Ok(value.to_string()),
        kind => Err(Error::new(UNREPRESENTABLE, format!("cannot print a value of type {kind}"))),
    }
}

fn sh(value: &Value) -> Result<String, Error> {
    let text = text(value)?;
    if text.contains('\0') {
        return Err(Error::new(UNREPRESENTABLE, "the value contains a NUL character, which a shell cannot hold"));
    }
    Ok(env_file::shell_quote(&text).to_string())
}

/// Encodes a value as JSON that is also valid YAML.
fn json(value: &Value) -> Result<String, Error> {
    if let Some(json) = value.downcast_object_ref::<Json>() {
        return Ok(json.raw.trim_start_matches('\u{feff}').trim().to_owned());
    }
    let text = text(value)?;
    if value.kind() != ValueKind::String {
        return Ok(text);
    }
    let mut quoted = String::new();
    for c in crate::json::quote(&text).chars() {
        // JSON allows these characters in a string, but YAML rejects them or treats them as line breaks.
        match c.is_control() || matches!(c, '\u{2028}' | '\u{2029}' | '\u{feff}' | '\u{fffe}' | '\u{ffff}') {
            true => quoted.push_str(&format!("\\u{:04x}", u32::from(c))),
            false => quoted.push(c),
        }
    }
    Ok(quoted)
}

fn b64(value: &Value) -> Result<String, Error> {
    match value.as_bytes() {
        Some(bytes) => Ok(BASE64.encode(bytes)),
        None => Ok(BASE64.encode(text(value)?)),
    }
}

/// Replaces the built-in filter, which prints an undefined element as an empty string.
fn join(value: &Value, separator: Option<&str>) -> Result<String, Error> {
    if value.is_undefined() {
        return Err(ErrorKind::UndefinedError.into());
    }
    let elements = value.try_iter()?.map(|element| text(&element)).collect::<Result<Vec<_>, _>>()?;
    Ok(elements.join(separator.unwrap_or_default()))
}

fn urlencode(value: &Value) -> Result<String, Error> {
    Ok(utf8_percent_encode(&text(value)?, URL_ESCAPED).to_string())
}
