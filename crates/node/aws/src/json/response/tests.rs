//! Tests that JSON responses match AWS byte for byte.

use std::collections::BTreeMap;

use proptest::prelude::*;
use service::api::kms::{
    DecryptOutput, GrantConstraints, GrantListEntry, ListGrantsOutput, ListKeyRotationsOutput, RotationsListEntry,
    ScheduleKeyDeletionOutput,
};
use service::api::{
    BatchErrorOutput, BatchGetSecretValueOutput, CreateSecretOutput, DeleteSecretOutput, GetRandomPasswordOutput,
    GetResourcePolicyOutput, GetSecretValueOutput, ListResourcePoliciesOutput, ListSecretVersionIdsOutput,
    ListSecretsOutput, PolicyFinding, PutSecretValueOutput, ResourcePolicyOutput, SecretDescription, SecretOutput,
    SecretValue, UpdateSecretOutput, ValidateResourcePolicyOutput, VersionDescription,
};
use types::{Plaintext, SecretArn, SecretName, StagingLabel, Tag, VersionId};

use super::*;

const ARN: &str = "arn:aws:secretsmanager:eu-central-1:111122223333:secret:prod/db-a1B2c3";
const VERSION: &str = "6c155336-210f-43ee-9d2d-57a29a32e31c";
const CREATED: Timestamp = Timestamp::from_millis(1_727_176_691_830);

fn name() -> SecretName {
    SecretName::parse("prod/db").unwrap()
}

fn version() -> VersionId {
    VersionId::parse(VERSION).unwrap()
}

fn text(output: &dyn Output) -> String {
    String::from_utf8(write(output).unwrap().to_vec()).unwrap().replace(ARN, "<arn>").replace(VERSION, "<version>")
}

fn value(value: SecretValue, version_stages: Vec<StagingLabel>) -> String {
    text(&GetSecretValueOutput {
        arn: SecretArn::from_stored(ARN),
        name: name(),
        version_id: version(),
        value,
        version_stages,
        created_date: CREATED,
        rotation_step: None,
    })
}

fn description() -> SecretDescription {
    SecretDescription {
        usage: service::api::SecretUsage::default(),
        statuses: Vec::new(),
        value_date: None,
        arn: SecretArn::from_stored(ARN),
        name: name(),
        description: None,
        kms_key_id: None,
        tags: None,
        created_date: CREATED,
        last_changed_date: CREATED,
        last_accessed_date: None,
        deleted_date: None,
        primary_region: None,
        replication_status: Vec::new(),
        rotation: None,
        version_ids_to_stages: Vec::new(),
    }
}

#[test]
fn responses_match_aws() {
    let arn = SecretArn::from_stored(ARN);
    let name = name();
    let mut created = CreateSecretOutput {
        arn: arn.clone(),
        name: name.clone(),
        version_id: Some(version()),
        replication_status: Vec::new(),
    };
    assert_eq!(text(&created), r#"{"ARN":"<arn>","Name":"prod/db","VersionId":"<version>"}"#);
    created.version_id = None;
    assert_eq!(text(&created), r#"{"ARN":"<arn>","Name":"prod/db"}"#);

    assert_eq!(
        value(SecretValue::String(Plaintext::copy_from(b"{\"u\":\"a\"}\x01")), vec![StagingLabel::Current]),
        r#"{"ARN":"<arn>","CreatedDate":1727176691.83,"Name":"prod/db","SecretString":"{\"u\":\"a\"}\u0001","VersionId":"<version>","VersionStages":["AWSCURRENT"]}"#
    );
    assert_eq!(
        value(SecretValue::Binary(Plaintext::copy_from(b"footest")), vec![]),
        r#"{"ARN":"<arn>","CreatedDate":1727176691.83,"Name":"prod/db","SecretBinary":"Zm9vdGVzdA==","VersionId":"<version>"}"#
    );

    let put = PutSecretValueOutput {
        arn,
        name,
        version_id: version(),
        version_stages: vec![StagingLabel::Pending, StagingLabel::parse("blue").unwrap()],
    };
    assert_eq!(
        text(&put),
        r#"{"ARN":"<arn>","Name":"prod/db","VersionId":"<version>","VersionStages":["AWSPENDING","blue"]}"#
    );
    let deleted = DeleteSecretOutput {
        dependents: Vec::new(),
        arn: ARN.to_owned(),
        name: "prod/db".to_owned(),
        deletion_date: Timestamp::from_millis(1_729_768_691_900),
    };
    assert_eq!(text(&deleted), r#"{"ARN":"<arn>","Name":"prod/db","DeletionDate":1729768691.9}"#);
}

#[test]
fn version_tag_and_password_responses_match_aws() {
    let arn = SecretArn::from_stored(ARN);
    let name = name();
    let mut updated = UpdateSecretOutput { arn: arn.clone(), name: name.clone(), version_id: Some(version()) };
    assert_eq!(text(&updated), r#"{"ARN":"<arn>","Name":"prod/db","VersionId":"<version>"}"#);
    updated.version_id = None;
    assert_eq!(text(&updated), r#"{"ARN":"<arn>","Name":"prod/db"}"#);
    let output = SecretOutput { arn: arn.clone(), name: name.clone() };
    assert_eq!(text(&output), r#"{"ARN":"<arn>","Name":"prod/db"}"#);
    assert_eq!(text(&()), "");

    let current = VersionDescription {
        version_id: version(),
        version_stages: vec![StagingLabel::Current],
        created_date: CREATED,
        last_accessed_date: Some(CREATED.start_of_day()),
        kms_key_ids: vec!["DefaultEncryptionKey".to_owned()],
    };
    let deprecated = VersionDescription { version_stages: Vec::new(), last_accessed_date: None, ..current.clone() };
    let mut page =
        ListSecretVersionIdsOutput { arn, name, versions: vec![current, deprecated], next_token: Some("t".to_owned()) };
    assert_eq!(
        text(&page),
        r#"{"ARN":"<arn>","Name":"prod/db","Versions":[{"CreatedDate":1727176691.83,"KmsKeyIds":["DefaultEncryptionKey"],"LastAccessedDate":1727136000,"VersionId":"<version>","VersionStages":["AWSCURRENT"]},{"CreatedDate":1727176691.83,"KmsKeyIds":["DefaultEncryptionKey"],"VersionId":"<version>"}],"NextToken":"t"}"#
    );
    page.versions = Vec::new();
    page.next_token = None;
    assert_eq!(text(&page), r#"{"ARN":"<arn>","Name":"prod/db","Versions":[]}"#);

    let created = GetRandomPasswordOutput { random_password: Plaintext::copy_from(br#"a"\b"#) };
    assert_eq!(text(&created), r#"{"RandomPassword":"a\"\\b"}"#);
}

#[test]
fn batch_includes_empty_lists() {
    let mut batch = BatchGetSecretValueOutput { secret_values: vec![], errors: vec![], next_token: None };
    assert_eq!(text(&batch), r#"{"SecretValues":[],"Errors":[]}"#);
    for value in [SecretValue::String(Plaintext::copy_from(b"a")), SecretValue::Binary(Plaintext::copy_from(b"a"))] {
        batch.secret_values.push(GetSecretValueOutput {
            arn: SecretArn::from_stored(ARN),
            name: name(),
            version_id: version(),
            value,
            version_stages: vec![StagingLabel::Current],
            created_date: CREATED,
            rotation_step: None,
        });
    }
    batch.errors.push(BatchErrorOutput { secret_id: "nope".to_owned(), error: ApiError::secret_not_found() });
    batch.next_token = Some("t".to_owned());
    assert_eq!(
        text(&batch),
        r#"{"SecretValues":[{"ARN":"<arn>","CreatedDate":1727176691.83,"Name":"prod/db","SecretString":"a","VersionId":"<version>","VersionStages":["AWSCURRENT"]},{"ARN":"<arn>","CreatedDate":1727176691.83,"Name":"prod/db","SecretBinary":"YQ==","VersionId":"<version>","VersionStages":["AWSCURRENT"]}],"Errors":[{"SecretId":"nope","ErrorCode":"ResourceNotFoundException","Message":"Secrets Manager can't find the specified secret."}],"NextToken":"t"}"#
    );
}

#[test]
fn descriptions_omit_absent_fields() {
    let bare = r#"{"ARN":"<arn>","CreatedDate":1727176691.83,"LastChangedDate":1727176691.83,"Name":"prod/db"}"#;
    assert_eq!(text(&description()), bare);

    let full = SecretDescription {
        description: Some("d".to_owned()),
        kms_key_id: Some("k".to_owned()),
        tags: Some(vec![Tag { key: "env".into(), value: "".into() }]),
        last_accessed_date: Some(CREATED.start_of_day()),
        deleted_date: Some(CREATED.plus_days(30)),
        version_ids_to_stages: vec![(version(), vec![StagingLabel::Current])],
        ..description()
    };
    let dates = r#""CreatedDate":1727176691.83,"DeletedDate":1729768691.83,"Description":"d","KmsKeyId":"k","LastAccessedDate":1727136000,"LastChangedDate":1727176691.83"#;
    let tags = r#""Tags":[{"Key":"env","Value":""}]"#;
    let stages = r#"{"<version>":["AWSCURRENT"]}"#;
    assert_eq!(
        text(&full),
        format!(r#"{{"ARN":"<arn>",{dates},"Name":"prod/db",{tags},"VersionIdsToStages":{stages}}}"#)
    );
    let untagged = SecretDescription { tags: Some(Vec::new()), ..description() };
    let page = ListSecretsOutput { secrets: vec![full, untagged], next_token: Some("t".to_owned()) };
    let entry = format!(r#"{{"ARN":"<arn>",{dates},"Name":"prod/db","SecretVersionsToStages":{stages},{tags}}}"#);
    let untagged = bare.replace('}', r#","Tags":[]}"#);
    assert_eq!(text(&page), format!(r#"{{"SecretList":[{entry},{untagged}],"NextToken":"t"}}"#));
    let nothing = ListSecretsOutput { secrets: Vec::new(), next_token: None };
    assert_eq!(text(&nothing), r#"{"SecretList":[]}"#);
}

#[test]
fn non_utf8_string_is_internal_error() {
    let output = GetSecretValueOutput {
        arn: SecretArn::from_stored(ARN),
        name: name(),
        version_id: version(),
        value: SecretValue::String(Plaintext::copy_from(b"\xff")),
        version_stages: Vec::new(),
        created_date: CREATED,
        rotation_step: None,
    };
    assert_eq!(write(&output).unwrap_err().code, ErrorCode::InternalService);
}

#[test]
fn policy_responses_match_aws() {
    let arn = SecretArn::from_stored(ARN);
    let name = SecretName::parse("prod/db").unwrap();
    let put = ResourcePolicyOutput { arn: arn.clone(), name: name.clone() };
    assert_eq!(text(&put), r#"{"ARN":"<arn>","Name":"prod/db","PolicyName":"default"}"#);

    let none = GetResourcePolicyOutput { arn, name, resource_policy: None };
    assert_eq!(text(&none), r#"{"ARN":"<arn>","Name":"prod/db","PolicyName":"default"}"#);
    let some = GetResourcePolicyOutput { resource_policy: Some(r#"{ "Id":"ä" }"#.into()), ..none };
    assert_eq!(
        text(&some),
        r#"{"ARN":"<arn>","Name":"prod/db","ResourcePolicy":"{ \"Id\":\"ä\" }","PolicyName":"default"}"#
    );

    let valid = ValidateResourcePolicyOutput { validation_errors: Vec::new() };
    assert_eq!(text(&valid), r#"{"PolicyValidationPassed":true,"ValidationErrors":[]}"#);
    let finding = PolicyFinding { check_name: "A", error_message: "b" };
    let bad = ValidateResourcePolicyOutput { validation_errors: vec![finding] };
    assert_eq!(
        text(&bad),
        r#"{"PolicyValidationPassed":false,"ValidationErrors":[{"CheckName":"A","ErrorMessage":"b"}]}"#
    );

    let listed = |policy_names| text(&ListResourcePoliciesOutput { policy_names });
    assert_eq!(listed(Vec::new()), r#"{"ResourcePolicies":[]}"#);
    assert_eq!(listed(vec!["default"]), r#"{"ResourcePolicies":[{"PolicyName":"default"}]}"#);
}

#[test]
fn blobs_dates_and_absent_fields_match_aws() {
    let decrypted = DecryptOutput {
        key_id: "arn".to_owned(),
        plaintext: Plaintext::copy_from(b"hunter2"),
        encryption_algorithm: "SYMMETRIC_DEFAULT",
        key_material_id: "ab".to_owned(),
    };
    assert_eq!(
        text(&decrypted),
        r#"{"KeyId":"arn","Plaintext":"aHVudGVyMg==","EncryptionAlgorithm":"SYMMETRIC_DEFAULT","KeyMaterialId":"ab"}"#
    );
    let scheduled = ScheduleKeyDeletionOutput {
        key_id: "arn".to_owned(),
        deletion_date: Timestamp::from_millis(1_727_176_691_830),
        key_state: "PendingDeletion",
        pending_window_in_days: 7,
    };
    assert_eq!(
        text(&scheduled),
        r#"{"KeyId":"arn","DeletionDate":1727176691.83,"KeyState":"PendingDeletion","PendingWindowInDays":7}"#
    );
    let first = RotationsListEntry {
        key_id: "arn".to_owned(),
        key_material_id: "ab".to_owned(),
        key_material_state: None,
        rotation_date: None,
        rotation_type: None,
    };
    let mut page = ListKeyRotationsOutput { rotations: vec![first], next_marker: Some("m".to_owned()) };
    assert_eq!(
        text(&page),
        r#"{"Rotations":[{"KeyId":"arn","KeyMaterialId":"ab"}],"NextMarker":"m","Truncated":true}"#
    );
    page.rotations = Vec::new();
    page.next_marker = None;
    assert_eq!(text(&page), r#"{"Rotations":[],"Truncated":false}"#);
}

#[test]
fn empty_constraint_differs_from_absent() {
    let constraints =
        GrantConstraints { encryption_context_subset: None, encryption_context_equals: Some(BTreeMap::new()) };
    let grant = GrantListEntry {
        key_id: "arn".to_owned(),
        grant_id: "g".to_owned(),
        name: None,
        creation_date: Timestamp::from_millis(1_000),
        grantee_principal: "p".to_owned(),
        retiring_principal: None,
        issuing_account: "r".to_owned(),
        operations: vec!["Decrypt".to_owned()],
        constraints: Some(constraints),
    };
    let page = ListGrantsOutput { grants: vec![grant], next_marker: None };
    assert_eq!(
        text(&page),
        r#"{"Grants":[{"KeyId":"arn","GrantId":"g","CreationDate":1,"GranteePrincipal":"p","IssuingAccount":"r","Operations":["Decrypt"],"Constraints":{"EncryptionContextEquals":{}}}],"Truncated":false}"#
    );
}

proptest! {
    #[test]
    fn dates_keep_their_milliseconds(ms in 0_u64..253_402_300_800_000) {
        let mut json = Json { bytes: Some(Zeroizing::default()), ..Json::default() };
        json.seconds(Timestamp::from_millis(ms));
        let written = String::from_utf8(json.bytes.unwrap().to_vec()).unwrap();
        let (seconds, decimals) = written.split_once('.').unwrap_or((&written, ""));
        prop_assert!(decimals.len() <= 3 && !written.contains('e'), "{}", written);
        let back = seconds.parse::<u64>().unwrap() * 1000 + format!("{decimals:0<3}").parse::<u64>().unwrap();
        prop_assert_eq!(back, ms);
    }
}
