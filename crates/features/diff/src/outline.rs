//! The keys of a value without its content, for comparisons that must not disclose values.

use std::fmt;

use serde_json::Value;
use types::text::strip_byte_order_mark;

use crate::keys::{MAX_DEPTH, MAX_PATH_BYTES, Object, is_object, object};

const NO_KEYS: &str = "{}";
const UTF16_BYTE_ORDER_MARKS: [[u8; 2]; 2] = [[0xff, 0xfe], [0xfe, 0xff]];

/// All keys of a value, as a sorted JSON object in which every value other than a non-empty object is `0`.
///
/// A single value, such as a password or a certificate, has an empty outline. A value has no outline if it may have keys
/// that cannot be listed, as a dotenv or YAML file does.
#[derive(Clone, PartialEq, Eq)]
pub struct Outline(String);

impl Outline {
    /// Returns `None` if the text may have keys that cannot be listed.
    pub fn of_text(text: &str) -> Option<Self> {
        let Some(fields) = object(text) else { return Self::of_single_value(text) };
        let mut json = String::new();
        write_keys(&mut json, fields, 0, MAX_DEPTH)?;
        Some(Self(json))
    }

    /// Returns `None` if the bytes are a text file that may have keys.
    pub fn of_binary(bytes: &[u8]) -> Option<Self> {
        match std::str::from_utf8(bytes) {
            Ok(text) => Self::of_single_value(text),
            Err(_) if UTF16_BYTE_ORDER_MARKS.iter().any(|mark| bytes.starts_with(mark)) => None,
            Err(_) => Some(Self(NO_KEYS.to_owned())),
        }
    }

    /// Parses the result of [`Self::as_json`].
    pub fn from_json(json: &str) -> Option<Self> {
        is_object(json).then(|| Self(json.to_owned()))
    }

    /// Returns the outline in a form that [`KeyChanges`](crate::KeyChanges) compares like the value itself.
    pub fn as_json(&self) -> &str {
        &self.0
    }

    pub fn is_empty(&self) -> bool {
        self.0 == NO_KEYS
    }

    fn of_single_value(text: &str) -> Option<Self> {
        is_single_value(text).then(|| Self(NO_KEYS.to_owned()))
    }
}

impl fmt::Debug for Outline {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Outline")
    }
}

/// Returns `None` if a key is beyond the limits of [`KeyChanges`](crate::KeyChanges).
fn write_keys(json: &mut String, fields: Object<'_>, prefix_bytes: usize, depth: usize) -> Option<()> {
    json.push('{');
    for (position, (key, raw)) in fields.into_iter().enumerate() {
        if position > 0 {
            json.push(',');
        }
        let path_bytes = prefix_bytes + key.len();
        json.push_str(&Value::String(key).to_string());
        json.push(':');
        let nested = if raw.get().starts_with('{') { object(raw.get())? } else { Object::new() };
        if nested.is_empty() {
            json.push('0');
        } else if depth > 0 && path_bytes <= MAX_PATH_BYTES {
            write_keys(json, nested, path_bytes + 1, depth - 1)?;
        } else {
            return None;
        }
    }
    json.push('}');
    Some(())
}

/// Configuration formats are too many to recognize, so text of several lines must show that it is *not* one.
fn is_single_value(text: &str) -> bool {
    let content = strip_byte_order_mark(text).trim();
    if content.contains(['\n', '\r']) {
        return is_pem(content) || is_base64(content);
    }
    !is_one_line_document(content) && !is_assignment(content, text.ends_with('\n'))
}

fn is_pem(content: &str) -> bool {
    content.starts_with("-----BEGIN ") && content.ends_with("-----")
}

fn is_base64(content: &str) -> bool {
    content.trim_end_matches('=').bytes().all(|byte| byte.is_ascii_alphanumeric() || b"+/\r\n".contains(&byte))
}

/// Recognizes invalid or quoted JSON, arrays of objects, YAML and XML. A password may start with any of their brackets.
fn is_one_line_document(content: &str) -> bool {
    let contains_any = |marks: &[&str]| marks.iter().any(|mark| content.contains(mark));
    match content.chars().next() {
        Some('{' | '[' | '"' | '\'') => contains_any(&["\":", "':", "”:", ": ", " :"]),
        Some('<') => content.ends_with('>') && content.contains('/'),
        _ => content.split_once(": ").is_some_and(|(name, _)| is_name(name)),
    }
}

/// Tells `NAME=value` from padded Base64, a connection string and a password that contains an equals sign.
fn is_assignment(content: &str, ends_line: bool) -> bool {
    let assignment = content.strip_prefix("export ").unwrap_or(content);
    let Some((name, value)) = assignment.split_once('=') else { return false };
    let is_variable = !name.contains(|c: char| c.is_ascii_lowercase()) && name.contains('_');
    let is_deliberate = ends_line || is_variable || name.ends_with(' ');
    let has_value = !value.trim_start_matches('=').is_empty();
    is_name(name.trim_end()) && is_deliberate && has_value && !value.contains(';')
}

fn is_name(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-.".contains(&byte))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::KeyChanges;

    #[test]
    fn outline_has_nested_keys_and_no_values() {
        let outline = Outline::of_text(r#"{"z":"secret","db":{"pw":"secret","o":{}},"a\"":["secret"]}"#).unwrap();
        assert_eq!(outline.as_json(), r#"{"a\"":0,"db":{"o":0,"pw":0},"z":0}"#);
    }

    #[test]
    fn single_values_have_no_keys() {
        for text in [
            "",
            "hunter2\n",
            "correct horse battery",
            "{x]9:k=",
            "<p4ss/word",
            "c2VjcmV0IQ==\n",
            "c2Vj\r\ncmV0IQ==\r\n",
            "postgres://app:pw@db/shop?sslmode=require",
            "Server=db;Password=pw",
            "-----BEGIN KEY-----\nProc-Type: 4\nc2Vj\n-----END KEY-----\n",
        ] {
            assert!(Outline::of_text(text).is_some_and(|outline| outline.is_empty()), "{text}");
        }
        assert!(Outline::of_binary(&[0x80, 0]).is_some_and(|outline| outline.is_empty()));
    }

    #[test]
    fn other_formats_have_no_outline() {
        for text in [
            "A=1\nB=2",
            "A=\nB=",
            "DB_HOST=a",
            "export HOST=a\n",
            "db:\n  host: a\n",
            "host: a",
            "[db]\nhost = 'a'",
            "host = 'a'",
            "machine a\nlogin b",
            "<db host='a'/>",
            r#"{"a":1,}"#,
            "{'a':1}",
            "{a: 1}",
            r#"[{"a":1}]"#,
            r#""{\"a\":1}""#,
            r#"{"a":{"\ud800":1}}"#,
        ] {
            assert_eq!(Outline::of_text(text), None, "{text}");
        }
        for bytes in [&br#"{"a":1}"#[..], b"A=1\nB=2", b"\xff\xfeA\0=\0"] {
            assert_eq!(Outline::of_binary(bytes), None, "{bytes:?}");
        }
    }

    #[test]
    fn outline_exists_only_if_every_key_is_compared() {
        let deep = (0..12).map(|depth| ("{\"a\":".repeat(depth), "}".repeat(depth)));
        let long = (250..260).map(|bytes| (format!("{{\"a\":{{\"{}\":", "k".repeat(bytes)), "}}".to_owned()));
        for (open, close) in deep.chain(long) {
            let [first, second] = ["x", "y"].map(|key| format!("{open}{{\"{key}\":1}}{close}"));
            let is_compared = !KeyChanges::between(&first, &second).added.is_empty();
            assert_eq!(Outline::of_text(&first).is_some(), is_compared, "{first}");
        }
    }
}
