//! Reads an identity provider's signing keys from a JWKS file, and diagnoses common mistakes.

use std::path::Path;

use anyhow::Context;
use files::read_text;
use serde_json::Value;

use super::json::diagnose_json;
use crate::output::warn;

/// Reads a JWKS. A bare array of keys or a single key is wrapped in a JWKS.
///
/// # Errors
/// Fails if the file contains no usable key.
pub(crate) fn read_jwks(path: &Path) -> anyhow::Result<String> {
    parse_jwks(read_text(path)?)
        .with_context(|| format!("{} contains no usable identity provider keys", path.display()))
}

fn parse_jwks(text: String) -> anyhow::Result<String> {
    if let Some(fault) = diagnose_json(&text) {
        anyhow::bail!(fault);
    }
    let value: Value = serde_json::from_str(&text)?;
    if let Some(address) = value.get("jwks_uri").and_then(Value::as_str) {
        anyhow::bail!(
            "it is a discovery document, and the keys are at {address}: download those, or pass --jwks-url {address}"
        );
    }
    let text = match &value {
        Value::Array(_) => format!("{{\"keys\": {text}}}"),
        Value::Object(members) if members.contains_key("kty") => format!("{{\"keys\": [{text}]}}"),
        _ => text,
    };
    let keys = value.get("keys").unwrap_or(&value);
    let keys = keys.as_array().map_or(std::slice::from_ref(keys), Vec::as_slice);
    let faults: Vec<String> = keys.iter().enumerate().filter_map(|(at, key)| diagnose_key(at + 1, key)).collect();
    // One usable key is enough.
    anyhow::ensure!(faults.is_empty() || faults.len() < keys.len(), faults.join("; "));
    for fault in faults {
        warn(&format!("a key in the JWKS cannot verify tokens: {fault}"));
    }
    Ok(text)
}

/// Checks a key for mistakes that are easier to explain on the client, where the file is available. The server performs
/// the remaining validation.
fn diagnose_key(number: usize, key: &Value) -> Option<String> {
    let Some(kind) = key.get("kty").and_then(Value::as_str) else {
        return Some(format!("key {number} is missing the \"kty\" field"));
    };
    if !["RSA", "EC", "OKP"].contains(&kind) {
        return Some(format!("key {number} has unsupported key type {kind:?}; expected RSA, EC or OKP"));
    }
    let is_base64url = |text: &str| text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte));
    let broken = ["n", "e", "x", "y"].into_iter().find(|name| {
        let member = key.get(name).and_then(Value::as_str);
        member.is_some_and(|text| !is_base64url(text))
    });
    broken
        .map(|name| format!("the {name:?} field of key {number} is not base64url; line breaks and `=` are not allowed"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::input::testing::saved_forms;

    const KEY: &str = r#"{"kty": "RSA", "kid": "1", "n": "AQAB-_", "e": "AQAB"}"#;

    #[test]
    fn accepts_sets_arrays_and_single_keys() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("jwks.json");
        let wanted: Value = serde_json::from_str(&format!("{{\"keys\": [{KEY}]}}")).unwrap();
        for text in [format!("{{\"keys\": [{KEY}]}}"), format!("[{KEY}]"), KEY.to_owned()] {
            for form in saved_forms(&text) {
                std::fs::write(&path, form).unwrap();
                let read: Value = serde_json::from_str(&read_jwks(&path).unwrap()).unwrap();
                assert_eq!(read, wanted, "{text}");
            }
        }
    }

    #[test]
    fn unusable_jwks_error_explains_why() {
        for (text, why) in [
            (r#"{"issuer": "https://i", "jwks_uri": "https://i/keys"}"#.to_owned(), "--jwks-url https://i/keys"),
            ("-----BEGIN PUBLIC KEY-----\nAA\n-----END PUBLIC KEY-----\n".to_owned(), "PEM"),
            (format!("{{\"keys\": [{KEY}] // mine\n}}"), "line 1 has a comment"),
            (KEY.replace("RSA", "rsa"), "key 1 has unsupported key type \"rsa\""),
            (KEY.replace("AQAB-_", "AQ\\nAB"), "the \"n\" field of key 1 is not base64url"),
        ] {
            let rejected = parse_jwks(text.clone()).unwrap_err().to_string();
            assert!(rejected.contains(why), "{text}\n{rejected}");
        }
        let one_is_good = format!("{{\"keys\": [{KEY}, {}]}}", KEY.replace("RSA", "oct"));
        assert_eq!(parse_jwks(one_is_good.clone()).unwrap(), one_is_good);
        // The server decides whether an empty key set is acceptable.
        assert_eq!(parse_jwks("{\"keys\": []}".to_owned()).unwrap(), "{\"keys\": []}");
    }
}
