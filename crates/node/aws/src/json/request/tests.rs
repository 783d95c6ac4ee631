//! Tests of decoding valid and invalid JSON requests.

use api::secrets::{
    CreateSecretInput, DeleteResourcePolicyInput, DeleteSecretInput, DescribeSecretInput, GetRandomPasswordInput,
    GetResourcePolicyInput, GetSecretValueInput, ListResourcePoliciesInput, ListSecretVersionIdsInput,
    ListSecretsInput, PutResourcePolicyInput, PutSecretValueInput, RestoreSecretInput, TagResourceInput,
    UntagResourceInput, UpdateSecretInput, UpdateSecretVersionStageInput, ValidateResourcePolicyInput,
};
use proptest::prelude::*;

use super::*;

fn create(body: &str) -> CreateSecretInput {
    decode::<CreateSecretInput>(body.as_bytes()).unwrap()
}

fn refusal<I: api::RequestInput>(body: &[u8]) -> String {
    let error = decode::<I>(body).err().unwrap();
    assert_eq!(error.code, ErrorCode::Serialization);
    error.message.into_owned()
}

fn exposed(value: Option<&Plaintext>) -> &[u8] {
    value.unwrap().expose_secret()
}

#[test]
fn every_field_is_decoded() {
    let input = create(
        r#"{"Name":"prod/db","ClientRequestToken":"6c155336","Description":"d","KmsKeyId":"k",
            "SecretString":"{\"u\":\"\u00e9\ud83d\ude00\/\"}","SecretBinary":"Zm9vdGVzdA==",
            "Tags":[{"Key":"env","Value":"p"},{"Key":"x"}],"AddReplicaRegions":[{"Region":"eu-west-1"},{}]}"#,
    );
    assert_eq!(input.name.as_deref(), Some("prod/db"));
    assert_eq!(input.client_request_token.as_deref(), Some("6c155336"));
    assert_eq!((input.description.as_deref(), input.kms_key_id.as_deref()), (Some("d"), Some("k")));
    assert_eq!(exposed(input.secret_string.as_ref()), "{\"u\":\"\u{e9}\u{1f600}/\"}".as_bytes());
    assert_eq!(exposed(input.secret_binary.as_ref()), b"footest");
    let tags: Vec<_> = input.tags.unwrap().into_iter().map(|tag| (tag.key.unwrap(), tag.value)).collect();
    assert_eq!(tags, [("env".to_owned(), Some("p".to_owned())), ("x".to_owned(), None)]);
    assert_eq!(input.add_replica_regions.map(|regions| regions.len()), Some(2));

    let body = br#"{"SecretId":"a","VersionId":"b","VersionStage":"c"}"#;
    let input = decode::<GetSecretValueInput>(body).unwrap();
    let members = [input.secret_id, input.version_id, input.version_stage];
    assert_eq!(members, ["a", "b", "c"].map(|text| Some(text.to_owned())));

    let body = br#"{"SecretId":"a","ClientRequestToken":"b","SecretString":"v","SecretBinary":"dg==",
                    "VersionStages":["X","Y"],"RotationToken":"r"}"#;
    let input = decode::<PutSecretValueInput>(body).unwrap();
    assert_eq!(input.version_stages, Some(vec!["X".to_owned(), "Y".to_owned()]));
    assert_eq!(input.client_request_token.as_deref(), Some("b"));
    assert_eq!(exposed(input.rotation_token.as_ref()), b"r");
    assert_eq!((exposed(input.secret_string.as_ref()), exposed(input.secret_binary.as_ref())), (&b"v"[..], &b"v"[..]));

    assert_eq!(decode::<DescribeSecretInput>(br#"{"SecretId":"a"}"#).unwrap().secret_id.as_deref(), Some("a"));

    let body = br#"{"MaxResults":7,"NextToken":"n","Filters":[{"Key":"name","Values":["a","!b"]}],
                    "SortOrder":"asc","SortBy":"name","IncludePlannedDeletion":true}"#;
    let input = decode::<ListSecretsInput>(body).unwrap();
    assert_eq!((input.max_results, input.include_planned_deletion), (Some(7), Some(true)));
    let texts = [input.next_token, input.sort_order, input.sort_by];
    assert_eq!(texts, ["n", "asc", "name"].map(|text| Some(text.to_owned())));
    let filter = &input.filters.unwrap()[0];
    assert_eq!(filter.key.as_deref(), Some("name"));
    assert_eq!(filter.values, Some(vec!["a".to_owned(), "!b".to_owned()]));

    let body = br#"{"SecretId":"a","RecoveryWindowInDays":7,"ForceDeleteWithoutRecovery":false}"#;
    let input = decode::<DeleteSecretInput>(body).unwrap();
    assert_eq!((input.recovery_window_in_days, input.force_delete_without_recovery), (Some(7), Some(false)));
}

#[test]
fn version_tag_and_password_fields_are_decoded() {
    let body = br#"{"SecretId":"a","ClientRequestToken":"b","Description":"","KmsKeyId":"","SecretString":"v",
                    "SecretBinary":"dg==","Type":"x"}"#;
    let input = decode::<UpdateSecretInput>(body).unwrap();
    let texts = [input.secret_id, input.client_request_token, input.description, input.kms_key_id];
    assert_eq!(texts, ["a", "b", "", ""].map(|text| Some(text.to_owned())));
    assert_eq!(exposed(input.secret_string.as_ref()), exposed(input.secret_binary.as_ref()));

    let body = br#"{"SecretId":"a","VersionStage":"b","RemoveFromVersionId":"c","MoveToVersionId":"d"}"#;
    let input = decode::<UpdateSecretVersionStageInput>(body).unwrap();
    let texts = [input.secret_id, input.version_stage, input.remove_from_version_id, input.move_to_version_id];
    assert_eq!(texts, ["a", "b", "c", "d"].map(|text| Some(text.to_owned())));

    let body = br#"{"SecretId":"a","MaxResults":7,"NextToken":"n","IncludeDeprecated":true}"#;
    let input = decode::<ListSecretVersionIdsInput>(body).unwrap();
    assert_eq!((input.secret_id.as_deref(), input.next_token.as_deref()), (Some("a"), Some("n")));
    assert_eq!((input.max_results, input.include_deprecated), (Some(7), Some(true)));

    assert_eq!(decode::<RestoreSecretInput>(br#"{"SecretId":"a"}"#).unwrap().secret_id.as_deref(), Some("a"));
    let input = decode::<TagResourceInput>(br#"{"SecretId":"a","Tags":[{"Key":"k"}]}"#).unwrap();
    assert_eq!((input.secret_id.as_deref(), input.tags.unwrap()[0].key.as_deref()), (Some("a"), Some("k")));
    let input = decode::<UntagResourceInput>(br#"{"SecretId":"a","TagKeys":["k","l"]}"#).unwrap();
    assert_eq!(input.tag_keys, Some(vec!["k".to_owned(), "l".to_owned()]));

    let body = br#"{"PasswordLength":7,"ExcludeCharacters":"x","ExcludeNumbers":true,"ExcludePunctuation":false,
                    "ExcludeUppercase":true,"ExcludeLowercase":false,"IncludeSpace":true,
                    "RequireEachIncludedType":false}"#;
    let input = decode::<GetRandomPasswordInput>(body).unwrap();
    assert_eq!((input.password_length, input.exclude_characters.as_deref()), (Some(7), Some("x")));
    let excluded = [input.exclude_numbers, input.exclude_punctuation, input.exclude_uppercase, input.exclude_lowercase];
    assert_eq!(excluded, [Some(true), Some(false), Some(true), Some(false)]);
    assert_eq!((input.include_space, input.require_each_included_type), (Some(true), Some(false)));
}

#[test]
fn unknown_fields_and_nulls_are_ignored() {
    let input = create(r#" {"Type":{"a":[1,{"b":null}]},"Type":2, "Name":null,"Tags":null,"SecretString":null} "#);
    assert!(input.name.is_none() && input.tags.is_none() && input.secret_string.is_none());
    assert!(decode::<ListSecretsInput>(b"{}").is_ok());
    let empty = create(r#"{"Name":"","SecretString":"","Tags":[]}"#);
    assert_eq!(empty.name.as_deref(), Some(""));
    assert!(empty.secret_string.unwrap().is_empty() && empty.tags.unwrap().is_empty());
}

#[test]
fn integers_are_accepted_in_every_notation() {
    let days = |number: &str| {
        let body = format!(r#"{{"RecoveryWindowInDays":{number}}}"#);
        decode::<DeleteSecretInput>(body.as_bytes()).map(|input| input.recovery_window_in_days.unwrap())
    };
    for (number, whole) in [("7", 7), ("7.0", 7), ("7e0", 7), ("0.7E1", 7), ("-7", -7), ("-7.00", -7), ("-0", 0)] {
        assert_eq!(days(number).unwrap(), whole, "{number}");
    }
    assert_eq!(days("9223372036854775807").unwrap(), i64::MAX);
    for number in ["7.5", "9223372036854775808", "1e300", "1e999", "\"7\"", "true", "[7]", "07", "+7", "7.", "NaN"] {
        assert_eq!(days(number).unwrap_err().code, ErrorCode::Serialization, "{number}");
    }
}

#[test]
fn errors_are_clear_and_never_echo_input() {
    let deep = format!(r#"{{"x":{}{}}}"#, "[".repeat(limits::JSON_DEPTH), "]".repeat(limits::JSON_DEPTH));
    let very_deep = format!(r#"{{"x":{}"#, "[{\"x\":".repeat(100_000));
    let not_utf8 = b"{\"Name\":\"canary\xff\"}";
    let not_utf8_value = b"{\"SecretString\":\"canary\xff\"}";
    let cases: [(&[u8], &str); 32] = [
        (b"", "is empty"),
        (b" \n ", "is empty"),
        (b"null", "wrong type"),
        (b"\"canary\"", "wrong type"),
        (b"[\"canary\"]", "wrong type"),
        (b"{", "is truncated"),
        (b"{\"Name\":\"canary", "is truncated"),
        (b"{\"Name\":\"canary\"", "is truncated"),
        (b"{\"SecretString\":\"canary", "is truncated"),
        (b"{\"Name\":\"canary\"}}", "not valid JSON"),
        (b"{\"Name\":\"canary\"}{}", "not valid JSON"),
        (b"{\"Name\":'canary'}", "not valid JSON"),
        (b"{\"Name\":\"canary\",}", "not valid JSON"),
        (b"{Name:\"canary\"}", "not valid JSON"),
        (b"{\"Name\":\"canary\\x\"}", "not valid JSON"),
        (b"{\"SecretString\":\"canary\\x\"}", "not valid JSON"),
        (b"{\"SecretString\":\"canary\n\"}", "not valid JSON"),
        (b"\xef\xbb\xbf{\"Name\":\"canary\"}", "not valid JSON"),
        (not_utf8, "not valid JSON"),
        (not_utf8_value, "not valid JSON"),
        (b"{\"Name\":\"a\",\"Name\":\"canary\"}", "duplicate field"),
        (b"{\"Name\":7}", "wrong type"),
        (b"{\"Name\":[\"canary\"]}", "wrong type"),
        (b"{\"SecretString\":{\"canary\":1}}", "wrong type"),
        (b"{\"SecretString\":\"canary\\ud800\"}", "wrong type"),
        (b"{\"SecretBinary\":\"Zm9vdGVzdA\"}", "wrong type"),
        (b"{\"SecretBinary\":\"canary!!\"}", "wrong type"),
        (b"{\"Tags\":{\"Key\":\"canary\"}}", "wrong type"),
        (b"{\"Tags\":[[\"canary\",\"canary\"]]}", "wrong type"),
        (b"{\"Tags\":[null]}", "wrong type"),
        (deep.as_bytes(), "deeper than 32"),
        (very_deep.as_bytes(), "deeper than 32"),
    ];
    for (body, text) in cases {
        let message = refusal::<CreateSecretInput>(body);
        let shown = String::from_utf8_lossy(&body[..body.len().min(60)]);
        assert!(message.contains(text), "{shown}: {message}");
        assert!(!message.contains("canary") && message.len() < 200, "{message}");
    }
    assert!(refusal::<DeleteSecretInput>(br#"{"ForceDeleteWithoutRecovery":"true"}"#).contains("wrong type"));
    assert!(refusal::<PutSecretValueInput>(br#"{"VersionStages":"X"}"#).contains("wrong type"));
}

#[test]
fn lists_are_bounded_before_decoding() {
    let tags = |count: usize| format!(r#"{{"Tags":[{}]}}"#, vec!["{}"; count].join(","));
    assert_eq!(create(&tags(limits::REQUEST_ENTRIES)).tags.unwrap().len(), limits::REQUEST_ENTRIES);
    for body in [tags(limits::REQUEST_ENTRIES + 2), format!(r#"{{"x":{}}}"#, tags(300_000))] {
        let error = decode::<CreateSecretInput>(body.as_bytes()).err().unwrap();
        assert_eq!(error.code, ErrorCode::Validation);
    }
    // A string is one entry, even if it contains commas.
    create(&format!(r#"{{"SecretString":"{}\",,"}}"#, ",".repeat(10_000)));
}

#[test]
fn maximum_nesting_is_accepted() {
    let inside = limits::JSON_DEPTH - 1;
    create(&format!(r#"{{"x":{}{}}}"#, "[".repeat(inside), "]".repeat(inside)));
    create(&format!(r#"{{"x":"{}\"{{"}}"#, "[".repeat(1000)));
}

#[test]
fn policy_fields_are_decoded() {
    let body = br#"{"SecretId":"s","ResourcePolicy":"{}","PolicyName":"default","BlockPublicPolicy":true}"#;
    let put = decode::<PutResourcePolicyInput>(body).unwrap();
    assert_eq!((put.secret_id.as_deref(), put.resource_policy.as_deref()), (Some("s"), Some("{}")));
    assert_eq!((put.policy_name.as_deref(), put.block_public_policy), (Some("default"), Some(true)));
    let get = decode::<GetResourcePolicyInput>(br#"{"SecretId":"s","PolicyName":"p"}"#).unwrap();
    assert_eq!((get.secret_id.as_deref(), get.policy_name.as_deref()), (Some("s"), Some("p")));
    let delete = decode::<DeleteResourcePolicyInput>(br#"{"SecretId":"s","PolicyName":null}"#).unwrap();
    assert_eq!((delete.secret_id.as_deref(), delete.policy_name), (Some("s"), None));
    let validate = decode::<ValidateResourcePolicyInput>(br#"{"SecretId":"s","ResourcePolicy":"{}"}"#).unwrap();
    assert_eq!((validate.secret_id.as_deref(), validate.resource_policy.as_deref()), (Some("s"), Some("{}")));
    let list = decode::<ListResourcePoliciesInput>(br#"{"SecretId":"s","MaxResults":5.0,"NextToken":"t"}"#);
    let list = list.unwrap();
    assert_eq!(
        (list.secret_id.as_deref(), list.max_results, list.next_token.as_deref()),
        (Some("s"), Some(5), Some("t"))
    );
    // A policy is a string containing JSON, not a JSON object.
    assert!(decode::<PutResourcePolicyInput>(br#"{"ResourcePolicy":{"Statement":[]}}"#).is_err());
}

proptest! {
    #[test]
    fn random_body_never_panics(body in prop::collection::vec(any::<u8>(), 0..64), at in 0_usize..80, byte in any::<u8>()) {
        let _ = decode::<CreateSecretInput>(&body);
        let mut usual = br#"{"Name":"a\u00e9","SecretString":"\ud83d\ude00","SecretBinary":"dg==","Tags":[{"Key":"k"}]}"#.to_vec();
        let at = at % usual.len();
        usual[at] = byte;
        let _ = decode::<CreateSecretInput>(&usual);
        let _ = decode::<CreateSecretInput>(&usual[..at]);
    }
}
