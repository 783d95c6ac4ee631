//! Filters that quote a value for the syntax around it.

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use minijinja::value::{Rest, ValueKind};
use minijinja::{Environment, Error, ErrorKind, State, Value};
use types::text::strip_byte_order_mark;

use super::printer::{Printer, joined};
use super::value::{Json, prefer_text};

/// The kind of this crate's own errors, whose details never quote a value.
pub(super) const UNREPRESENTABLE: ErrorKind = ErrorKind::BadSerialization;

/// The filter that replaces the `~` operator.
pub(super) const CONCAT: &str = "~";
/// The filter that checks the sequence of a `for` loop.
pub(super) const ITERABLE: &str = "<for>";
const NOT_A_LIST: &str =
    "the value is text, not a JSON array: use the split or lines filter, or list for its characters";
/// Maximum nesting of the lists and maps that `json` encodes.
const MAX_DEPTH: usize = 16;

type Filter = fn(&Printer, &Value) -> Result<String, Error>;

pub(super) const ENCODERS: [(&str, Filter); 7] = [
    ("sh", sh),
    ("json", json),
    ("tojson", json),
    ("yaml", json),
    ("b64", b64),
    ("b64encode", b64),
    ("urlencode", urlencode),
];

pub(super) fn register(environment: &mut Environment<'_>, printer: &Printer) {
    for (name, encode) in ENCODERS {
        let printer = printer.clone();
        environment.add_filter(name, move |value: &Value| {
            encode(&printer, &printer.filter_input(value)).inspect(|text| printer.slots().add_filtered(text))
        });
    }
    let [joiner, concatenator, decoder, formatter] = [(); 4].map(|()| printer.clone());
    environment.add_filter("join", move |value: &Value, separator: Rest<Value>| join(&joiner, value, &separator));
    environment.add_filter(CONCAT, move |state: &mut State<'_, '_>, operands: Rest<Value>| {
        // The formatter tells a missing key from the result of `x if false`.
        let text = |value: &Value| {
            if value.is_undefined() { state.format(value.clone()) } else { concatenator.inserted(value) }
        };
        joined(operands.iter().map(text), "")
    });
    environment.add_filter(ITERABLE, iterable);
    environment.add_filter("b64decode", move |value: &Value| b64decode(&decoder, value));
    environment.set_formatter(move |out, _state, value| Ok(out.write_str(&formatter.output(value)?)?));
}

/// Rejects text, which the engine would iterate over character by character.
fn iterable(value: &Value) -> Result<Value, Error> {
    match value.as_str() {
        Some(text) if !text.is_empty() => Err(Error::new(UNREPRESENTABLE, NOT_A_LIST)),
        _ => Ok(value.clone()),
    }
}

fn b64decode(printer: &Printer, value: &Value) -> Result<Value, Error> {
    let text = printer.text(&printer.filter_input(value))?;
    let decoded = BASE64.decode(text.split_ascii_whitespace().collect::<String>());
    let decoded = decoded.map_err(|_| Error::new(UNREPRESENTABLE, "the value is not valid base64"))?;
    if let Ok(text) = str::from_utf8(&decoded) {
        printer.slots().add_secret(text);
    }
    Ok(Value::from_bytes(decoded))
}

fn sh(printer: &Printer, value: &Value) -> Result<String, Error> {
    let text = printer.text(value)?;
    if text.contains('\0') {
        return Err(Error::new(UNREPRESENTABLE, "the value contains a NUL character, which a shell cannot hold"));
    }
    Ok(env_file::shell_quote(&text).to_string())
}

/// Encodes a value as JSON that is also valid YAML.
fn json(printer: &Printer, value: &Value) -> Result<String, Error> {
    nested_json(printer, value, 0)
}

fn nested_json(printer: &Printer, value: &Value, depth: usize) -> Result<String, Error> {
    let value = &prefer_text(value);
    if let Some(json) = value.downcast_object_ref::<Json>() {
        return Ok(strip_byte_order_mark(&json.raw).trim().to_owned());
    }
    let nested = |value: Value| nested_json(printer, &value, depth + 1);
    let list = |element: &dyn Fn(Value) -> Result<String, Error>| joined(value.try_iter()?.map(element), ",");
    let field = |key: Value| Ok(format!("{}:{}", nested(printer.text(&key)?.into())?, nested(value.get_item(&key)?)?));
    match value.kind() {
        _ if depth > MAX_DEPTH => Err(Error::new(UNREPRESENTABLE, "the value is nested too deeply")),
        ValueKind::Map => Ok(format!("{{{}}}", list(&field)?)),
        ValueKind::Seq | ValueKind::Iterable => Ok(format!("[{}]", list(&nested)?)),
        ValueKind::String | ValueKind::Bytes => Ok(json_string(&printer.text(&printer.filter_input(value))?)),
        _ => printer.text(value),
    }
}

fn json_string(text: &str) -> String {
    let mut quoted = String::new();
    for c in crate::json::quote(text).chars() {
        // JSON allows these characters in a string, but YAML rejects them or treats them as line breaks.
        match c.is_control() || matches!(c, '\u{2028}' | '\u{2029}' | '\u{feff}' | '\u{fffe}' | '\u{ffff}') {
            true => quoted.push_str(&format!("\\u{:04x}", u32::from(c))),
            false => quoted.push(c),
        }
    }
    quoted
}

fn b64(printer: &Printer, value: &Value) -> Result<String, Error> {
    match value.as_bytes() {
        Some(bytes) => Ok(BASE64.encode(bytes)),
        None => Ok(BASE64.encode(printer.text(value)?)),
    }
}

/// Replaces the built-in filter, which prints an undefined element as an empty string.
fn join(printer: &Printer, value: &Value, separator: &[Value]) -> Result<String, Error> {
    if value.is_undefined() {
        return Err(ErrorKind::UndefinedError.into());
    }
    let separator = separator.first().map(|separator| printer.text(separator)).transpose()?.unwrap_or_default();
    joined(iterable(value)?.try_iter()?.map(|element| printer.inserted(&element)), &separator)
}

/// Replaces the built-in filter, which keeps `/` and so breaks a password in a URL.
fn urlencode(printer: &Printer, value: &Value) -> Result<String, Error> {
    Ok(env_file::urlencode(&printer.text(value)?).to_string())
}
