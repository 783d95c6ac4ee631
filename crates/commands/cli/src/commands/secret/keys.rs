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
    /// Stores a string, unless the text has the same JSON type as the value that it replaces.
    Text(&'v str),
    Json(&'v str),
    Remove,
}

pub(super) struct Changed {
    pub(super) document: Zeroizing<String>,
    /// The previous type, if a number or a boolean has become a string.
    pub(super) lost_type: Option<&'static str>,
}

pub(super) fn apply(document: &str, key: &str, change: Change<'_>) -> anyhow::Result<Changed> {
    let object = JsonObject::parse(document)?;
    if let Some((outer, field, inner)) = find_parent(&object, key) {
        ensure!(field.raw().starts_with('{'), "{outer:?} is a list: set the whole list, or use `conclave secret edit`");
        let changed = apply(field.raw(), inner, change)?;
        return Ok(Changed { document: object.with(outer, &changed.document), ..changed });
    }
    let (raw, lost_type) = match change {
        Change::Remove => return Ok(Changed { document: remove(document, &object, key)?, lost_type: None }),
        Change::Json(text) => (Zeroizing::new(parse(text)?.to_owned()), None),
        Change::Text(text) => match object.get(key).map(|old| (old, old.replacement(text))) {
            None => (json::quote(text), None),
            Some((_, Some(raw))) => (raw, None),
            Some((old, None)) if old.raw().starts_with(['[', '{']) => bail!(
                "{key:?} is {}, but the new value is not: to change its type, pass --json and a JSON value",
                old.type_name()
            ),
            Some((old, None)) => (json::quote(text), Some(old.type_name())),
        },
    };
    Ok(Changed { document: object.with(key, &raw), lost_type })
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
        apply(document, key, change).map(|it| it.document.to_string()).map_err(|error| error.to_string())
    }

    #[test]
    fn type_never_changes_silently() {
        for (old, text, expected, lost_type) in [
            ("1", "1.10", "1.10", None),
            ("1", "007", "\"007\"", Some("a number")),
            ("true", "false", "false", None),
            ("true", "1", "\"1\"", Some("a boolean")),
            ("\"1\"", "2", "\"2\"", None),
            ("null", "1,\"a\":2", r#""1,\"a\":2""#, None),
            ("[1]", "[2, 3]\n", "[2, 3]", None),
            ("[1]", "\u{feff}[2]", "[2]", None),
            ("{}", "{\"a\":1}", "{\"a\":1}", None),
        ] {
            let new = apply(&format!("{{\"k\":{old}}}"), "k", Change::Text(text)).unwrap();
            assert_eq!((new.document.to_string(), new.lost_type), (format!("{{\"k\":{expected}}}"), lost_type));
        }
        for (document, text) in [(r#"{"k":[1]}"#, "hunter2"), (r#"{"k":[1]}"#, "{}"), (r#"{"k":{}}"#, "{hunter2")] {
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
