//! Sets and removes one key of a JSON object, and leaves all other bytes unchanged.
//!
//! A key such as `db.password` refers to a key of the nested object `db`, unless the outer object has that exact key
//! or `db` is not an object.

use anyhow::{Context, bail, ensure};
use inject::json::{self, Field, JsonObject};
use serde_json::value::RawValue;
use types::text::strip_byte_order_mark;
use zeroize::Zeroizing;

/// A change to one key.
#[derive(Clone, Copy)]
pub(super) enum Change<'v> {
    /// Keeps the JSON type of the value that it replaces. A new key is a string.
    Text(&'v str),
    Json(&'v str),
    Remove,
}

pub(super) fn apply(document: &str, key: &str, change: Change<'_>) -> anyhow::Result<Zeroizing<String>> {
    let object = JsonObject::parse(document)?;
    if let Some((outer, field, inner)) = find_parent(&object, key) {
        ensure!(field.raw().starts_with('{'), "{outer:?} is a list: set the whole list, or use `conclave secret edit`");
        return Ok(object.with(outer, &apply(field.raw(), inner, change)?));
    }
    let raw = match (change, object.get(key)) {
        (Change::Remove, _) => return remove(document, &object, key),
        (Change::Json(text), _) => Zeroizing::new(parse(text)?.to_owned()),
        (Change::Text(text), None) => json::quote(text),
        (Change::Text(text), Some(old)) => old.replacement(text).with_context(|| {
            let was = old.type_name();
            format!("{key:?} is {was}, but the new value is not: to change its type, pass --json and a JSON value")
        })?,
    };
    Ok(object.with(key, &raw))
}

/// The parser's message is discarded, because it could quote the value.
fn parse(text: &str) -> anyhow::Result<&str> {
    match serde_json::from_str::<&RawValue>(strip_byte_order_mark(text)) {
        Ok(raw) => Ok(raw.get()),
        Err(error) => bail!("the value has invalid JSON on line {}, column {}", error.line(), error.column()),
    }
}

/// Returns the key and value of the nested object or list that `key` leads into, and the rest of `key`.
fn find_parent<'t, 'k>(object: &JsonObject<'t>, key: &'k str) -> Option<(&'k str, Field<'t>, &'k str)> {
    if object.get(key).is_some() {
        return None;
    }
    key.rmatch_indices('.').find_map(|(dot, _)| {
        let field = object.get(&key[..dot]).filter(|field| field.raw().starts_with(['{', '[']))?;
        Some((&key[..dot], field, &key[dot + 1..]))
    })
}

fn remove(document: &str, object: &JsonObject<'_>, key: &str) -> anyhow::Result<Zeroizing<String>> {
    let position = object.fields().position(|(known, _)| known == key);
    let position = position.with_context(|| format!("there is no key {key:?}"))?;
    // Values are slices of the document.
    let end_of = |field: Field<'_>| field.raw().as_ptr().addr() + field.raw().len() - document.as_ptr().addr();
    let ends: Vec<usize> = object.fields().map(|(_, field)| end_of(field)).collect();
    let next = |from: usize, c: char| from + document[from..].find(c).unwrap_or_default();
    let (start, end) = match position {
        0 if ends.len() == 1 => (next(0, '{') + 1, ends[0]),
        0 => (next(0, '"'), next(ends[0], '"')),
        _ => (ends[position - 1], ends[position]),
    };
    Ok(Zeroizing::new([&document[..start], &document[end..]].concat()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn changed(document: &str, key: &str, change: Change<'_>) -> Result<String, String> {
        apply(document, key, change).map(|it| it.to_string()).map_err(|error| error.to_string())
    }

    #[test]
    fn type_changes_only_with_json() {
        for (old, text, expected) in [
            ("1", "1.10", "1.10"),
            ("true", "False", "false"),
            ("\"1\"", "2", "\"2\""),
            ("null", "1,\"a\":2", r#""1,\"a\":2""#),
            ("[1]", "[2, 3]\n", "[2, 3]"),
            ("[1]", "\u{feff}[2]", "[2]"),
            ("{}", "{\"a\":1}", "{\"a\":1}"),
        ] {
            let new = apply(&format!("{{\"k\":{old}}}"), "k", Change::Text(text)).unwrap();
            assert_eq!(*new, format!("{{\"k\":{expected}}}"));
        }
        for (document, text) in [
            (r#"{"k":1}"#, "007"),
            (r#"{"k":true}"#, "no"),
            (r#"{"k":[1]}"#, "hunter2"),
            (r#"{"k":[1]}"#, "{}"),
            (r#"{"k":{}}"#, "{hunter2"),
        ] {
            let error = changed(document, "k", Change::Text(text)).unwrap_err();
            assert!(error.contains("--json") && !error.contains("hunter2"), "{error}");
        }
        assert_eq!(changed(r#"{"k":[1]}"#, "k", Change::Json("\"a\"\n")).unwrap(), r#"{"k":"a"}"#);
        assert!(changed("{}", "k", Change::Json("1,\"a\":2")).is_err());
    }

    #[test]
    fn dotted_key_follows_nested_objects() {
        for (before, key, after) in [
            (r#"{"db": {"pw": "a"}}"#, "db.pw", r#"{"db": {"pw": "v"}}"#),
            (r#"{"a":{"b":{}}}"#, "a.b.c", r#"{"a":{"b":{"c":"v"}}}"#),
            (r#"{"a.b":{}}"#, "a.b.c", r#"{"a.b":{"c":"v"}}"#),
            (r#"{"db":{},"db.pw":"a"}"#, "db.pw", r#"{"db":{},"db.pw":"v"}"#),
            (r#"{"db":"a"}"#, "db.pw", r#"{"db":"a","db.pw":"v"}"#),
        ] {
            assert_eq!(changed(before, key, Change::Text("v")).unwrap(), after);
        }
        assert!(changed(r#"{"hosts":[]}"#, "hosts.0", Change::Text("v")).unwrap_err().contains("is a list"));
    }

    #[test]
    fn removal_keeps_the_other_keys_as_written() {
        let document = "{\n  \"a\": 1.10,\n  \"b\": {\"c\": \"}\"},\n  \"d\": []\n}";
        for (key, expected) in [
            ("a", "{\n  \"b\": {\"c\": \"}\"},\n  \"d\": []\n}"),
            ("b", "{\n  \"a\": 1.10,\n  \"d\": []\n}"),
            ("b.c", "{\n  \"a\": 1.10,\n  \"b\": {},\n  \"d\": []\n}"),
            ("d", "{\n  \"a\": 1.10,\n  \"b\": {\"c\": \"}\"}\n}"),
        ] {
            assert_eq!(changed(document, key, Change::Remove).unwrap(), expected);
        }
        assert!(changed(document, "x", Change::Remove).unwrap_err().contains("no key"));
    }
}
