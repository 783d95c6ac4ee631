//! Selects one field of a secret value.

use std::collections::BTreeMap;

use anyhow::Context;
use client::SecretValue;
use serde_json::value::RawValue;

use crate::output::stdio;

/// Returns the raw JSON of a field of the secret `name`. Unlike `run`, this accepts duplicate keys: the last one wins.
pub(crate) fn json_field<'a>(name: &str, value: &'a SecretValue, field: &str) -> anyhow::Result<&'a RawValue> {
    let text = value.expose_str().unwrap_or_default().trim_start_matches('\u{feff}');
    // Discard the parser's error, which could quote the secret.
    let Ok(mut fields) = serde_json::from_str::<BTreeMap<String, &RawValue>>(text) else {
        anyhow::bail!("the value of {name} is not a JSON object, so it has no field {field}");
    };
    fields.remove(field).with_context(|| {
        let keys = fields.keys().map(|key| stdio::escape(key)).collect::<Vec<_>>().join(", ");
        format!("{name} has no field {field}; available fields: {keys}")
    })
}
