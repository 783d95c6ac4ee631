//! Carries the fields of a JSON object, or only their types, into another value.

use serde_json::Value;

use crate::{Part, raw_fields};

/// Returns an object with the same keys, in which each field has the empty value of its type: `""`, `0`, `false`,
/// `null`, `[]` or `{}`. Editing it with [`edited_object`](crate::edited_object) keeps those types. Returns `None` if
/// `value` is not an object.
pub fn blank_object(value: &str) -> Option<String> {
    let field = |(key, raw): (String, &str)| {
        let blank = match raw.as_bytes().first() {
            Some(b'"') => r#""""#,
            Some(b'{') => "{}",
            Some(b'[') => "[]",
            Some(b't' | b'f') => "false",
            Some(b'n') => "null",
            _ => "0",
        };
        format!("{}:{blank}", Value::String(key))
    };
    let fields: Vec<String> = raw_fields(value)?.into_iter().map(field).collect();
    Some(format!("{{{}}}", fields.join(",")))
}

/// Appends the fields of `source` that have these `keys` to `object`. The text of every field stays as it is. Returns
/// `None` unless both are objects, and only `source` has the keys.
pub fn with_fields_of(object: &str, source: &str, keys: &[String]) -> Option<Part> {
    let present = raw_fields(object)?;
    let available = raw_fields(source)?;
    let (head, tail) = object.split_at(object[..object.rfind('}')?].trim_end().len());
    let mut parts = vec![Part::new(head.to_owned())];
    for (position, key) in keys.iter().enumerate() {
        if present.iter().any(|(known, _)| known == key) {
            return None;
        }
        let (_, raw) = available.iter().rfind(|(known, _)| known == key)?;
        let comma = if present.is_empty() && position == 0 { "" } else { "," };
        parts.push(Part::new([comma, &Value::from(key.as_str()).to_string(), ":", raw].concat()));
    }
    let parts: Vec<&str> = parts.iter().map(|part| part.as_str()).chain([tail]).collect();
    Some(Part::new(parts.concat()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn blank_object_has_types_and_no_values() {
        let blank = blank_object(r#"{"s":"x","n":-1.5,"b":true,"z":null,"l":["x"],"o\"":{"k":"x"}}"#);
        assert_eq!(blank.unwrap(), r#"{"s":"","n":0,"b":false,"z":null,"l":[],"o\"":{}}"#);
        assert_eq!(blank_object("text"), None);
    }

    #[test]
    fn added_fields_keep_their_text() {
        let add = |object, keys: &[&str]| {
            let keys: Vec<_> = keys.iter().map(|key| (*key).to_owned()).collect();
            with_fields_of(object, r#"{"n":1.10,"o":{"k": true},"s":"x"}"#, &keys).map(|text| text.to_string())
        };
        assert_eq!(add("{ }", &["n", "o"]).unwrap(), r#"{"n":1.10,"o":{"k": true} }"#);
        assert_eq!(add("{\n  \"a\": {}\n}\n", &["s"]).unwrap(), "{\n  \"a\": {},\"s\":\"x\"\n}\n");
        for (object, key) in [("text", "n"), (r#"{"n":2}"#, "n"), ("{}", "absent")] {
            assert_eq!(add(object, &[key]), None, "{object}");
        }
    }
}
