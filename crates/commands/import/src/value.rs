//! Normalizes and compares values without parsing their numbers, which could lose digits.

use client::SecretValue;
use inject::json::{JsonObject, quote};
use types::text::strip_byte_order_mark;
use zeroize::Zeroizing;

/// Removes the white space and unnecessary escapes from valid JSON. Numbers and key order are preserved.
pub(crate) fn compact(json: &str) -> Zeroizing<String> {
    let mut compacted = Zeroizing::new(String::with_capacity(json.len()));
    let mut rest = strip_byte_order_mark(json);
    while let Some(start) = rest.find('"') {
        compacted.extend(rest[..start].split_ascii_whitespace());
        let (string, after) = rest[start..].split_at(string_length(&rest[start..]));
        match serde_json::from_str::<String>(string).map(Zeroizing::new) {
            Ok(text) => compacted.push_str(&quote(&text)),
            // An unpaired surrogate has no other spelling.
            Err(_) => compacted.push_str(string),
        }
        rest = after;
    }
    compacted.extend(rest.split_ascii_whitespace());
    compacted
}

/// Returns the length of the JSON string at the start of `text`, including its quotes.
fn string_length(text: &str) -> usize {
    let mut is_escaped = false;
    let end = text.bytes().skip(1).position(|byte| {
        let is_end = byte == b'"' && !is_escaped;
        is_escaped = byte == b'\\' && !is_escaped;
        is_end
    });
    end.map_or(text.len(), |end| end + 2)
}

/// Returns whether two values are identical, or are JSON objects that differ only in formatting and key order.
pub(crate) fn are_equivalent(a: &SecretValue, b: &SecretValue) -> bool {
    match (a.expose_str(), b.expose_str()) {
        (Some(a), Some(b)) => are_equivalent_texts(a, b),
        (None, None) => a.expose_bytes() == b.expose_bytes(),
        _ => false,
    }
}

pub(crate) fn are_equivalent_texts(a: &str, b: &str) -> bool {
    if a == b {
        return true;
    }
    let (Ok(a), Ok(b)) = (JsonObject::parse(a), JsonObject::parse(b)) else { return false };
    a.fields().count() == b.fields().count()
        && a.fields().all(|(key, field)| b.get(key).is_some_and(|other| compact(other.raw()) == compact(field.raw())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn compacting_preserves_numbers_and_strings() {
        let json =
            "{\r\n \"z\" : [1.10, 12345678901234567890123],\t\"a b\": \"\\u003c \\\\\", \"s\": \"\\\" \\ud800\" }";
        assert_eq!(*compact(json), r#"{"z":[1.10,12345678901234567890123],"a b":"< \\","s":"\" \ud800"}"#);
    }

    #[test]
    fn only_formatting_is_ignored() {
        assert!(are_equivalent_texts(r#"{"a":1,"b":"<"}"#, r#"{ "b": "\u003c", "a": 1 }"#));
        for other in [r#"{"a":"9007199254740993"}"#, r#"{"a":9007199254740992}"#, r#"{"a":9007199254740993,"b":1}"#] {
            assert!(!are_equivalent_texts(r#"{"a":9007199254740993}"#, other), "{other}");
        }
        assert!(!are_equivalent_texts("a b", "ab"));
        assert!(!are_equivalent(&SecretValue::string("a"), &SecretValue::binary("a")));
    }
}
