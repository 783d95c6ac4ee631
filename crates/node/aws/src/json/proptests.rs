//! Property tests: for every operation, a random JSON body is either decoded or rejected.

use api::{OPERATIONS, Operation};
use proptest::prelude::*;
use service::Request;
use types::ErrorCode;

use super::read;

const MEMBERS: [&str; 30] = [
    "Name",
    "SecretId",
    "ClientRequestToken",
    "SecretString",
    "SecretBinary",
    "Tags",
    "Key",
    "Value",
    "Values",
    "Filters",
    "MaxResults",
    "NextToken",
    "VersionStages",
    "RecoveryWindowInDays",
    "ForceDeleteWithoutRecovery",
    "AddReplicaRegions",
    "Region",
    "KmsKeyId",
    "RemoveReplicaRegions",
    "SecretIdList",
    "RotationRules",
    "AutomaticallyAfterDays",
    "RotateImmediately",
    "ExternalSecretRotationMetadata",
    "TagKeys",
    "PasswordLength",
    "ExcludeCharacters",
    "ResourcePolicy",
    "BlockPublicPolicy",
    "Unknown",
];

/// Generates a valid or invalid JSON fragment.
fn part() -> impl Strategy<Value = String> {
    let punctuation = vec!["{", "}", "[", "]", ":", ",", "\"", "\\", " ", "null", "true", "-", "\u{feff}", "\u{0}"];
    let texts =
        vec![r#""\ud800""#, r#""\ud83d\ude00""#, r#""\u0000""#, r#""\x""#, r#""YQ==""#, r#""YQ""#, "\"\u{e9}\""];
    prop_oneof![
        4 => prop::sample::select(&MEMBERS[..]).prop_map(|member| format!("\"{member}\":")),
        3 => prop::sample::select(punctuation).prop_map(str::to_owned),
        2 => prop::sample::select(texts).prop_map(str::to_owned),
        1 => "-?[0-9]{1,24}(\\.[0-9]{1,3})?([eE][+-]?[0-9]{1,3})?",
        1 => any::<String>(),
    ]
}

/// Generates well-formed JSON of any shape.
fn value() -> impl Strategy<Value = serde_json::Value> {
    use serde_json::Value;
    let leaf = prop_oneof![
        Just(Value::Null),
        any::<bool>().prop_map(Value::from),
        any::<i64>().prop_map(Value::from),
        any::<f64>().prop_map(Value::from),
        any::<String>().prop_map(Value::from),
    ];
    leaf.prop_recursive(6, 48, 6, |inner| {
        prop_oneof![
            prop::collection::vec(inner.clone(), 0..6).prop_map(Value::from),
            prop::collection::btree_map(prop::sample::select(&MEMBERS[..]), inner, 0..6)
                .prop_map(|members| members.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()),
        ]
    })
}

/// Decodes the body as the input of every JSON operation.
fn read_as_everything(body: &[u8]) {
    let is_json =
        |operation: &&Operation| matches!(operation.aws_service, Some("secretsmanager" | "kms" | "cloudtrail"));
    for operation in OPERATIONS.iter().filter(is_json) {
        if let Err(error) = read(body, operation.request, Request::new(operation).input()) {
            assert_eq!(error.code, ErrorCode::Serialization);
            assert!(error.message.len() < 200, "{}", error.message);
        }
    }
}

proptest! {
    #[test]
    fn random_json_fragments_never_panic(parts in prop::collection::vec(part(), 0..24)) {
        read_as_everything(parts.concat().as_bytes());
    }

    #[test]
    fn truncated_or_mutated_json_never_panics(value in value(), at in any::<prop::sample::Index>(), byte in any::<u8>()) {
        let mut body = value.to_string().into_bytes();
        read_as_everything(&body);
        let at = at.index(body.len());
        read_as_everything(&body[..at]);
        body[at] = byte;
        read_as_everything(&body);
    }

    #[test]
    fn random_bytes_never_panic(body in prop::collection::vec(any::<u8>(), 0..256)) {
        read_as_everything(&body);
    }
}
