//! Selects one field of a secret value.

use std::collections::BTreeMap;

use anyhow::Context;
use client::SecretValue;
use serde_json::value::RawValue;
use types::text::strip_byte_order_mark;

use crate::output::stdio;

/// Returns the raw JSON of a field of the secret `name`. Unlike `run`, this accepts duplicate keys: the last one wins.
pub(crate) fn json_field<'a>(name: &str, value: &'a SecretValue, field: &str) -> anyhow::Result<&'a RawValue> {
    let text = strip_byte_order_mark(value.expose_str().unwrap_or_default());
    // Discard the parser's error, which could quote the secret.
    let Ok(fields) = serde_json::from_str::<BTreeMap<String, &RawValue>>(text) else {
        anyhow::bail!("the value of {name} is not a JSON object, so it has no field {field}");
    };
    find(&fields, field).with_context(|| {
        let keys = fields.keys().map(|key| stdio::escape(key)).collect::<Vec<_>>().join(", ");
        format!("{name} has no field {field}; available fields: {keys}")
    })
}

/// Follows a key such as `db.password` into nested objects. As in `secret set`, the longest matching key wins.
fn find<'a>(fields: &BTreeMap<String, &'a RawValue>, key: &str) -> Option<&'a RawValue> {
    if let Some(value) = fields.get(key) {
        return Some(value);
    }
    let (nested, rest) = key.rmatch_indices('.').find_map(|(dot, _)| {
        let outer: &'a RawValue = fields.get(&key[..dot])?;
        Some((serde_json::from_str(outer.get()).ok()?, &key[dot + 1..]))
    })?;
    find(&nested, rest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dotted_field_follows_nested_objects() {
        let value = SecretValue::string(r#"{"db": {"port": 1, "user": 2, "a.b": {"c": 3}}, "db.user": 4}"#);
        let field = |key| json_field("app", &value, key).ok().map(RawValue::get);
        assert_eq!(["db.port", "db.a.b.c", "db.user"].map(field), ["1", "3", "4"].map(Some));
        assert_eq!(["db.", "db.host", "db.port.x"].map(field), [None; 3]);
    }
}
