//! Tests of the operations on a secret's resource policy.

use proptest::prelude::*;
use state::Command;
use types::{ApiError, ErrorCode, SecretArn, limits};

use crate::secrets::messages::{
    DeleteResourcePolicyInput, GetResourcePolicyInput, GetResourcePolicyOutput, ListResourcePoliciesInput,
    PolicyFinding, PutResourcePolicyInput, ResourcePolicyOutput, RestoreSecretInput, ValidateResourcePolicyInput,
};
use crate::secrets::{
    DeleteResourcePolicy, GetResourcePolicy, ListResourcePolicies, PutResourcePolicy, RestoreSecret,
    ValidateResourcePolicy,
};
use crate::tests::support::world::{World, text, token};

/// Deliberately formatted in a way that no serializer would produce.
const NARROW: &str = "{ \"Version\":\"2012-10-17\",\"Id\":\"ä\",\n\t\"Statement\": {\"Effect\":\"Allow\",\"Principal\":{\"AWS\":\
                      \"arn:aws:iam::123456789012:root\"},\"Action\":\"secretsmanager:Get*\",\"Resource\":\"*\"}}\n";
const BROAD: &str = r#"{"Statement":[{"Effect":"Allow","Principal":"*","Action":"*","Resource":"*"}]}"#;
/// Denies everything. Root is not affected.
const DENIES_ALL: &str = r#"{"Statement":[{"Effect":"Deny","Principal":"*","Action":"*","Resource":"*"}]}"#;
const MARKED: &str = "You can't perform this operation on the secret because it was marked for deletion.";

fn put_input(id: &str, policy: &str) -> PutResourcePolicyInput {
    PutResourcePolicyInput { secret_id: text(id), resource_policy: text(policy), ..Default::default() }
}

fn validate_input(id: Option<&str>, policy: &str) -> ValidateResourcePolicyInput {
    ValidateResourcePolicyInput { secret_id: id.and_then(text), resource_policy: text(policy) }
}

async fn put(world: &World, id: &str, policy: &str) -> Result<ResourcePolicyOutput, ApiError> {
    world.write::<PutResourcePolicy>(put_input(id, policy)).await
}

async fn get(world: &World, id: &str) -> Result<GetResourcePolicyOutput, ApiError> {
    world.read::<GetResourcePolicy>(GetResourcePolicyInput { secret_id: text(id), policy_name: None }).await
}

async fn delete(world: &World, id: &str) -> Result<ResourcePolicyOutput, ApiError> {
    world.write::<DeleteResourcePolicy>(DeleteResourcePolicyInput { secret_id: text(id), policy_name: None }).await
}

async fn validate(world: &World, id: Option<&str>, policy: &str) -> Result<Vec<PolicyFinding>, ApiError> {
    world.read::<ValidateResourcePolicy>(validate_input(id, policy)).await.map(|output| output.validation_errors)
}

async fn list(world: &World, id: &str) -> Result<Vec<&'static str>, ApiError> {
    let input = ListResourcePoliciesInput { secret_id: text(id), ..Default::default() };
    world.read::<ListResourcePolicies>(input).await.map(|output| output.policy_names)
}

/// Returns the policy of `s`.
async fn policy(world: &World) -> Option<String> {
    get(world, "s").await.unwrap().resource_policy.map(|text| text.as_ref().to_owned())
}

async fn world() -> World {
    let world = World::new();
    world.create("s", Some("one")).await.unwrap();
    world
}

/// Asserts that all four operations on an existing secret fail with this error.
async fn refused_by_all(world: &World, id: &str, code: ErrorCode, message: &str) {
    let errors = [
        put(world, id, NARROW).await.map(drop),
        get(world, id).await.map(drop),
        delete(world, id).await.map(drop),
        list(world, id).await.map(drop),
    ];
    for error in errors {
        let error = error.unwrap_err();
        assert_eq!((error.code, error.message.as_ref()), (code, message), "{id}");
    }
}

#[tokio::test]
async fn policy_is_returned_verbatim() {
    let world = world().await;
    assert_eq!((policy(&world).await, list(&world, "s").await.unwrap()), (None, vec![]));
    let arn = world.describe("s").await.unwrap().arn;
    let mut changed = world.describe("s").await.unwrap().last_changed_date;
    for text in [NARROW, BROAD, DENIES_ALL] {
        let response = put(&world, "s", text).await.unwrap();
        assert_eq!((&response.arn, response.name.as_str()), (&arn, "s"));
        assert_eq!(policy(&world).await.as_deref(), Some(text));
        assert_eq!(list(&world, "s").await.unwrap(), ["default"]);
        let now = world.describe("s").await.unwrap().last_changed_date;
        assert!(now > changed);
        changed = now;
    }
    // Like every other operation, these accept the ARN with or without its suffix.
    let partial = &arn.as_str()[..arn.as_str().len() - 7];
    for id in [arn.as_str(), partial] {
        assert_eq!(get(&world, id).await.unwrap().resource_policy.as_deref(), Some(DENIES_ALL));
    }
    assert_eq!(delete(&world, "s").await.unwrap().arn, arn);
    assert_eq!((policy(&world).await, list(&world, "s").await.unwrap()), (None, vec![]));
    let gone = world.describe("s").await.unwrap().last_changed_date;
    assert!(gone > changed);
    delete(&world, "s").await.unwrap();
    assert_eq!(world.describe("s").await.unwrap().last_changed_date, gone, "there was nothing to delete");
}

#[tokio::test]
async fn only_default_policy_name_is_accepted() {
    let world = world().await;
    let named = |name: &str| PutResourcePolicyInput { policy_name: text(name), ..put_input("s", NARROW) };
    world.write::<PutResourcePolicy>(named("default")).await.unwrap();
    let get = |name: &str| GetResourcePolicyInput { secret_id: text("s"), policy_name: text(name) };
    assert!(world.read::<GetResourcePolicy>(get("default")).await.unwrap().resource_policy.is_some());
    let delete = |name: &str| DeleteResourcePolicyInput { secret_id: text("s"), policy_name: text(name) };

    assert_eq!(world.write::<PutResourcePolicy>(named("Default")).await.unwrap_err().code, ErrorCode::InvalidParameter);
    let rejected = world.write::<DeleteResourcePolicy>(delete("other")).await.unwrap_err();
    assert_eq!(rejected.code, ErrorCode::InvalidParameter);
    assert_eq!(world.read::<GetResourcePolicy>(get("other")).await.unwrap_err().code, ErrorCode::ResourceNotFound);
    assert_eq!(policy(&world).await.as_deref(), Some(NARROW));
    world.write::<DeleteResourcePolicy>(delete("default")).await.unwrap();
    assert_eq!(policy(&world).await, None);
}

#[tokio::test]
async fn malformed_policy_error_has_aws_text_and_position() {
    let world = world().await;
    let principal = r#"{"Statement":{"Effect":"Allow","Principal":{"AWS":"alice"},"Action":"*","Resource":"*"}}"#;
    let cases = [
        ("not json", "This resource policy contains a syntax error. Details: expected ident (line 1, column 2)."),
        (
            "{\"Version\":\n\"2020-01-01\"}",
            "This resource policy contains a syntax error. Details: the Version is neither 2012-10-17 nor 2008-10-17 (line 2, \
             column 13).",
        ),
        (
            "{}",
            "This resource policy contains a syntax error. Details: the policy has no Statement (line 1, column 2).",
        ),
        (principal, "This resource policy contains an unsupported principal \"alice\" (line 1, column 58)."),
    ];
    for (text, message) in cases {
        for error in [
            put(&world, "s", text).await.unwrap_err(),
            validate(&world, None, text).await.unwrap_err(),
            validate(&world, Some("s"), text).await.unwrap_err(),
        ] {
            assert_eq!((error.code, error.message.as_ref()), (ErrorCode::MalformedPolicyDocument, message));
        }
    }
    assert_eq!(policy(&world).await, None);
    // An error about the secret is reported first.
    assert_eq!(put(&world, "nobody", "{}").await.unwrap_err().code, ErrorCode::ResourceNotFound);
    // A policy can be validated before its secret exists.
    assert_eq!(validate(&world, Some("nobody"), NARROW).await.unwrap(), []);
}

#[tokio::test]
async fn block_public_policy_rejects_public_access() {
    let world = world().await;
    let blocked = |policy| PutResourcePolicyInput { block_public_policy: Some(true), ..put_input("s", policy) };
    let rejected = world.write::<PutResourcePolicy>(blocked(BROAD)).await.unwrap_err();
    assert_eq!(rejected.code, ErrorCode::PublicPolicy);
    assert_eq!(rejected.message, "You can not attach a resource policy that grants Public access to your secret.");
    assert_eq!(policy(&world).await, None);
    for narrow in [NARROW, DENIES_ALL] {
        world.write::<PutResourcePolicy>(blocked(narrow)).await.unwrap();
    }
    // `BlockPublicPolicy` applies to a single request and is not stored with the secret.
    put(&world, "s", BROAD).await.unwrap();

    let found = validate(&world, None, BROAD).await.unwrap();
    let [finding] = found.as_slice() else { panic!("{found:?}") };
    assert_eq!(finding.check_name, "BlockPublicPolicyCheck");
    for (id, policy) in [(None, NARROW), (Some("s"), NARROW), (Some("s"), DENIES_ALL)] {
        assert_eq!(validate(&world, id, policy).await.unwrap(), []);
    }
}

#[tokio::test]
async fn unknown_principal_is_reported_with_position() {
    let world = world().await;
    let policy = |account: &str| {
        let text = r#"{"Statement": {"Effect": "Allow", "Action": "*", "Resource": "*",
 "Principal": {"AWS": ["ACCOUNT", "arn:aws:iam::ACCOUNT:user/ana"]}}}"#;
        text.replace("ACCOUNT", account)
    };
    let error = put(&world, "s", &policy("123456789012")).await.unwrap_err();
    let message = "This resource policy contains an unsupported principal \"arn:aws:iam::123456789012:user/ana\", which \
                   does not exist (line 2, column 41).";
    assert_eq!((error.code, error.message.as_ref()), (ErrorCode::MalformedPolicyDocument, message));
    // An account cannot learn which principals exist in another account.
    put(&world, "s", &policy("210987654321")).await.unwrap();
}

/// No policy restricts the account root.
#[tokio::test]
async fn deny_all_does_not_lock_out_root() {
    let world = world().await;
    put(&world, "s", DENIES_ALL).await.unwrap();
    assert!(world.get("s").await.is_ok());
    put(&world, "s", NARROW).await.unwrap();
}

#[tokio::test]
async fn out_of_range_fields_get_aws_messages() {
    let world = world().await;
    let longest = format!("{NARROW}{}", " ".repeat(limits::RESOURCE_POLICY_CHARS - NARROW.chars().count()));
    put(&world, "s", &longest).await.unwrap();
    assert_eq!(policy(&world).await, Some(longest.clone()));

    let error = put(&world, "s", &format!("{longest} ")).await.unwrap_err();
    assert_eq!((error.code, &*error.message), (ErrorCode::InvalidParameter, "ResourcePolicy exceeds size limit."));
    let error = put(&world, "s", "").await.unwrap_err();
    assert!(error.message.contains("Member must have length greater than or equal to 1"), "{error}");
    let error = world.write::<PutResourcePolicy>(PutResourcePolicyInput::default()).await.unwrap_err();
    assert_eq!(
        error.message,
        "2 validation errors detected: Value null at 'secretId' failed to satisfy constraint: Member must not be null; \
         Value null at 'resourcePolicy' failed to satisfy constraint: Member must not be null"
    );
    let named = |name: &str| PutResourcePolicyInput { policy_name: text(name), ..put_input("s", NARROW) };
    let error = world.write::<PutResourcePolicy>(named("a/b")).await.unwrap_err();
    assert_eq!(
        error.message,
        "1 validation error detected: Value 'a/b' at 'policyName' failed to satisfy constraint: Member must satisfy \
         regular expression pattern: [0-9A-Za-z\\-\\_]+"
    );
    let long = "n".repeat(limits::POLICY_NAME_CHARS);
    assert_eq!(world.write::<PutResourcePolicy>(named(&long)).await.unwrap_err().code, ErrorCode::InvalidParameter);
    assert_eq!(world.write::<PutResourcePolicy>(named(&(long + "n"))).await.unwrap_err().code, ErrorCode::Validation);

    for (max_results, next_token, code) in [
        (Some(0), None, ErrorCode::Validation),
        (Some(101), None, ErrorCode::Validation),
        (None, text(""), ErrorCode::Validation),
        (Some(1), text("made up"), ErrorCode::InvalidNextToken),
    ] {
        let input = ListResourcePoliciesInput { secret_id: text("s"), max_results, next_token };
        assert_eq!(world.read::<ListResourcePolicies>(input).await.unwrap_err().code, code);
    }
}

#[tokio::test]
async fn policy_survives_restore_but_not_purge() {
    let world = world().await;
    put(&world, "s", NARROW).await.unwrap();
    world.delete("s", None).await.unwrap();
    refused_by_all(&world, "s", ErrorCode::InvalidRequest, MARKED).await;
    world.write::<RestoreSecret>(RestoreSecretInput { secret_id: text("s"), ..Default::default() }).await.unwrap();
    assert_eq!(policy(&world).await.as_deref(), Some(NARROW));

    world.force_delete("s").await.unwrap();
    refused_by_all(&world, "s", ErrorCode::ResourceNotFound, "Secrets Manager can't find the specified secret.").await;
    world.create("s", Some("one")).await.unwrap();
    assert_eq!(policy(&world).await, None);
}

#[tokio::test]
async fn every_operation_rejects_invalid_name() {
    let message = "Invalid name. Must be a valid name containing alphanumeric characters, or any of the following: \
                   -/_+=.@!";
    refused_by_all(&world().await, "not a name", ErrorCode::Validation, message).await;
}

fn policy_of_another_node(arn: &SecretArn, policy: &str) -> Command {
    Command::PutResourcePolicy(state::PutResourcePolicy { target: arn.clone(), policy: policy.into() })
}

/// The test cannot see which of the two attempts was rejected, only that the request was authorized twice.
#[tokio::test(start_paused = true)]
async fn concurrent_policy_change_reauthorizes_write() {
    let world = world().await;
    let arn = world.describe("s").await.unwrap().arn;
    let before = world.cluster.lock().proposals;
    let changed = arn.clone();
    world.before_next_proposal(move |cluster| drop(cluster.commit(policy_of_another_node(&changed, NARROW)).unwrap()));
    world.put("s", &token("v2"), "two", &[]).await.unwrap();
    assert_eq!(world.cluster.lock().proposals, before + 2);
    assert_eq!(policy(&world).await.as_deref(), Some(NARROW));

    // If the policy keeps changing, the request fails without effect.
    for number in 0..limits::DECISIONS_PER_REQUEST {
        let arn = arn.clone();
        let policy = format!("{NARROW}{}", " ".repeat(number + 1));
        world.before_next_proposal(move |cluster| drop(cluster.commit(policy_of_another_node(&arn, &policy)).unwrap()));
    }
    let given_up = world.put("s", &token("v3"), "three", &[]).await.unwrap_err();
    assert_eq!(given_up.code, ErrorCode::ServiceUnavailable);
    assert_eq!(world.get("s").await.unwrap().value.plaintext().expose_secret(), b"two");
}

#[tokio::test]
async fn lagging_node_returns_no_stale_policy() {
    let world = world().await;
    let arn = world.describe("s").await.unwrap().arn;
    world.lag();
    world.cluster.lock().commit(policy_of_another_node(&arn, NARROW)).unwrap();
    assert_eq!(list(&world, "s").await.unwrap(), ["default"]);
    world.cluster.lock().commit(policy_of_another_node(&arn, BROAD)).unwrap();
    assert_eq!(policy(&world).await.as_deref(), Some(BROAD));
    world.cluster.lock().commit(policy_of_another_node(&arn, NARROW)).unwrap();
    delete(&world, "s").await.unwrap();
    assert_eq!(policy(&world).await, None);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn corrupt_policy_never_panics(start in 0..NARROW.len(), text_of in any::<String>(), id in any::<Option<String>>()) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
        runtime.block_on(async {
            let world = world().await;
            let damaged: String = NARROW.chars().take(start).chain(text_of.chars()).collect();
            let _response = put(&world, "s", &damaged).await;
            let _response = validate(&world, id.as_deref(), &damaged).await;
            let _response = put(&world, id.as_deref().unwrap_or_default(), NARROW).await;
            let kept = policy(&world).await;
            assert!(kept.is_none_or(|kept| kept == damaged || kept == NARROW));
        });
    }
}
