//! Keeps the linter's list of condition keys in sync with the keys that the service sets.

use std::fs;
use std::path::Path;

use policy::{Kind, Policy};
use serde_json::json;

/// Collects the literal keys that the code under `directory` passes to the setters of `Conditions`.
fn collect_keys(directory: &Path, keys: &mut Vec<String>) {
    for path in fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path()) {
        if path.is_dir() {
            collect_keys(&path, keys);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            let source = fs::read_to_string(&path).unwrap();
            for setter in ["set", "set_some", "set_many", "flag", "tags"] {
                let call = format!(".{setter}(\"");
                let literals = source.split(&call).skip(1).filter_map(|rest| rest.split('"').next());
                keys.extend(literals.filter(|key| key.contains(':')).map(str::to_owned));
            }
        }
    }
}

#[test]
fn lint_knows_every_key_that_the_service_sets() {
    let mut keys = Vec::new();
    collect_keys(&Path::new(env!("CARGO_MANIFEST_DIR")).join("src"), &mut keys);
    assert!(keys.len() > 50, "{keys:?}");
    for key in keys {
        let statement = json!({"Effect": "Deny", "Action": "*", "Resource": "*", "Condition": {"Null": {&key: true}}});
        let document = json!({"Version": "2012-10-17", "Statement": statement}).to_string();
        let findings =
            policy::lint(&types::Steps::default(), &Policy::parse(&document, Kind::Identity).unwrap(), Kind::Identity);
        let is_unknown = findings.iter().any(|finding| finding.code == "CONDITION_KEY_NEVER_PRESENT");
        assert!(!is_unknown, "add {key} to policy/src/lint/condition_keys.rs");
    }
}
