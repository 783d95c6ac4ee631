//! Tests that identity-based and resource-based policies authorize every request.

use state::{Command, IdentityChange, PolicyRef};
use types::{AccessKeyId, ApiError, ErrorCode, IdentityKind, PolicyName, SessionName};

use crate::iam::messages::{
    CreateGroupInput, CreatePolicyInput, CreateRoleInput, CreateUserInput, UpdateGroupInput, UpdateUserInput,
};
use crate::iam::{CreateGroup, CreatePolicy, CreateRole, CreateUser, UpdateGroup, UpdateUser};
use crate::kms::CreateKey;
use crate::kms::messages::CreateKeyInput;
use crate::pipeline::caller::Credential;
use crate::rotation::rotate_secret::RotateSecret;
use crate::secrets::messages::{
    BatchGetSecretValueInput, CreateSecretInput, DeleteSecretInput, GetRandomPasswordInput, GetSecretValueInput,
    ListSecretsInput, PutResourcePolicyInput, ReplicaRegionInput, ReplicateSecretToRegionsInput, RotateSecretInput,
    RotationRulesInput, TagInput, TagResourceInput, UntagResourceInput, UpdateSecretInput,
    UpdateSecretVersionStageInput,
};
use crate::secrets::{
    BatchGetSecretValue, CreateSecret, DeleteSecret, GetRandomPassword, GetSecretValue, ListSecrets, PutResourcePolicy,
    ReplicateSecretToRegions, TagResource, UntagResource, UpdateSecret, UpdateSecretVersionStage,
};
use crate::tests::support::principals::{People, USER_KEY, USER_SECRET, command, denied, id, put};
use crate::tests::support::world::{caller, signed, text, token};

const FUNCTION: &str = "arn:aws:lambda:us-east-1:123456789012:function:rotate";

#[tokio::test]
async fn default_deny_uses_aws_message() {
    let people = People::new();
    people.world.create("prod/db", Some("v")).await.unwrap();
    assert_eq!(
        denied(people.get("prod/db").await).unwrap(),
        "User: arn:aws:iam::123456789012:user/ann is not authorized to perform: secretsmanager:GetSecretValue on \
         resource: prod/db because no identity-based policy allows the secretsmanager:GetSecretValue action"
    );
    people.allow("secretsmanager:GetSecretValue", "*");
    people.get("prod/db").await.unwrap();
    assert!(denied(people.put_value("prod/db", "second").await).is_some());
    let deny = r#"{"Effect":"Allow","Action":"*","Resource":"*"},{"Effect":"Deny","Action":"secretsmanager:Get*","Resource":"*"}"#;
    people.allow_all(deny);
    assert!(
        denied(people.get("prod/db").await).unwrap().ends_with("with an explicit deny in an identity-based policy")
    );
    people.put_value("prod/db", "second").await.unwrap();
}

#[tokio::test]
async fn rename_requires_permission_on_new_arn() {
    let people = People::new();
    let new = CreateGroupInput { group_name: text("dev"), ..Default::default() };
    people.world.write::<CreateGroup>(new).await.unwrap();
    let arns = ["user/ann", "user/dev/*", "group/dev", "group/dev/*"]
        .map(|end| format!(r#""arn:aws:iam::123456789012:{end}""#));
    people.allow_all(&format!(r#"{{"Effect":"Allow","Action":"iam:Update*","Resource":[{}]}}"#, arns.join(",")));
    let user = |name: Option<&str>, path: Option<&str>| UpdateUserInput {
        user_name: text("ann"),
        new_user_name: name.map(str::to_owned),
        new_path: path.map(str::to_owned),
    };
    let group = |name: Option<&str>, path: Option<&str>| UpdateGroupInput {
        group_name: text("dev"),
        new_group_name: name.map(str::to_owned),
        new_path: path.map(str::to_owned),
    };
    for (name, path, becomes) in [(Some("root"), None, "/root"), (None, Some("/admins/"), "/admins/")] {
        let refusals =
            [people.write::<UpdateUser>(user(name, path)).await, people.write::<UpdateGroup>(group(name, path)).await];
        for rejection in refusals {
            assert!(denied(rejection).unwrap().contains(becomes), "{becomes}");
        }
    }
    people.write::<UpdateUser>(user(None, Some("/dev/"))).await.unwrap();
    people.write::<UpdateGroup>(group(None, Some("/dev/"))).await.unwrap();
}

#[tokio::test]
async fn denial_does_not_reveal_existence() {
    let people = People::new();
    people.world.create("there", Some("v")).await.unwrap();
    let arn = |name: &str| format!("arn:aws:secretsmanager:us-east-1:123456789012:secret:{name}");
    let responses = async |people: &People| (denied(people.get("there").await), denied(people.get("gone!").await));
    let (there, gone) = responses(&people).await;
    assert_eq!(there.unwrap().replace("there", "gone!"), gone.unwrap());

    // A pattern for the random suffix matches only existing secrets, whereas `*` matches any name.
    people.allow("secretsmanager:GetSecretValue", &arn("there-??????"));
    people.get("there").await.unwrap();
    people.allow("secretsmanager:GetSecretValue", &arn("gone-??????"));
    assert!(denied(people.get("gone").await).is_some());
    people.allow("secretsmanager:GetSecretValue", &arn("gone*"));
    assert_eq!(people.get("gone").await.unwrap_err().code, ErrorCode::ResourceNotFound);
}

#[tokio::test]
async fn authorized_resource_is_the_one_accessed() {
    let people = People::new();
    for name in ["app/a", "app/A", "app/a.", "app//a", "other"] {
        people.world.create(name, Some("v")).await.unwrap();
    }
    people.allow("secretsmanager:GetSecretValue", "arn:aws:secretsmanager:us-east-1:123456789012:secret:app/a-??????");
    people.get("app/a").await.unwrap();
    let other = people.world.describe("other").await.unwrap().arn.to_string();
    let suffix = &people.world.describe("app/a").await.unwrap().arn.to_string()[63..];
    for id in [
        "app/A",
        "app/a.",
        "app//a",
        "app/../app/a",
        "app/./a",
        "/app/a",
        "app%2fa",
        "app/a ",
        "APP/a",
        "app/a\0",
        "app/á",
        &other,
        &other.replace("other", "app/a"),
        suffix,
    ] {
        let response = people.get(id).await;
        assert!(
            matches!(
                response.as_ref().unwrap_err().code,
                ErrorCode::AccessDenied | ErrorCode::Validation | ErrorCode::ResourceNotFound
            ),
            "{id:?} {response:?}"
        );
    }
}

#[tokio::test]
async fn listing_requires_wildcard_resource() {
    let people = People::new();
    people.world.create("db", Some("v")).await.unwrap();
    people.allow("secretsmanager:*", "arn:aws:secretsmanager:us-east-1:123456789012:secret:*");
    let rejected = denied(people.read::<ListSecrets>(ListSecretsInput::default()).await).unwrap();
    assert!(rejected.contains("perform: secretsmanager:ListSecrets because"), "{rejected}");
    assert!(denied(people.read::<GetRandomPassword>(GetRandomPasswordInput::default()).await).is_some());
    people.allow("secretsmanager:*", "*");
    people.read::<ListSecrets>(ListSecretsInput::default()).await.unwrap();
    people.read::<GetRandomPassword>(GetRandomPasswordInput::default()).await.unwrap();
}

#[tokio::test]
async fn batch_returns_allowed_secrets_and_reports_denials() {
    let people = People::new();
    for name in ["mine", "yours"] {
        people.world.create(name, Some("v")).await.unwrap();
    }
    people.allow_all(
        r#"{"Effect":"Allow","Action":"secretsmanager:BatchGetSecretValue","Resource":"*"},
           {"Effect":"Allow","Action":"secretsmanager:GetSecretValue","Resource":"arn:aws:secretsmanager:*:*:secret:mine-*"}"#,
    );
    let ids = Some(vec!["mine".to_owned(), "yours".to_owned(), "nobody's".to_owned()]);
    let input = BatchGetSecretValueInput { secret_id_list: ids, ..Default::default() };
    let batch = people.read::<BatchGetSecretValue>(input).await.unwrap();
    assert_eq!(batch.secret_values.len(), 1);
    let errors: Vec<_> = batch.errors.iter().map(|error| error.error.code).collect();
    assert_eq!(errors[0], ErrorCode::AccessDenied);
    assert_eq!(errors.len(), 2);
}

/// Generates one test per condition, with one request that satisfies it and one that does not.
macro_rules! conditions {
    ($($name:ident: $condition:literal, $with:expr, $without:expr;)+) => {$(
        #[tokio::test]
        async fn $name() {
            let people = People::new();
            people.world.create("db", Some("v")).await.unwrap();
            people.allow_all(&format!(
                r#"{{"Effect":"Allow","Action":"secretsmanager:*","Resource":"*","Condition":{}}}"#, $condition
            ));
            let with: Result<(), ApiError> = ($with)(&people).await;
            let without: Result<(), ApiError> = ($without)(&people).await;
            assert_eq!(denied(with), None, "the condition holds");
            assert!(denied(without).is_some(), "the condition does not hold");
        }
    )+};
}

async fn delete(people: &People, days: Option<i64>, force: Option<bool>) -> Result<(), ApiError> {
    let input = DeleteSecretInput {
        secret_id: text("db"),
        recovery_window_in_days: days,
        force_delete_without_recovery: force,
        expected_current_version_id: None,
    };
    people.write::<DeleteSecret>(input).await.map(drop)
}

async fn get_stage(people: &People, stage: Option<&str>) -> Result<(), ApiError> {
    let input =
        GetSecretValueInput { secret_id: text("db"), version_stage: stage.and_then(text), ..Default::default() };
    people.read::<GetSecretValue>(input).await.map(drop)
}

async fn get_version(people: &People, start: &str) -> Result<(), ApiError> {
    let input = GetSecretValueInput { secret_id: text("db"), version_id: text(&token(start)), ..Default::default() };
    people.read::<GetSecretValue>(input).await.map(drop)
}

async fn create(people: &People, name: &str, tags: &[(&str, &str)]) -> Result<(), ApiError> {
    let tag = |&(key, value): &(&str, &str)| TagInput { key: text(key), value: text(value) };
    let input = CreateSecretInput {
        name: text(name),
        client_request_token: text(&token(name)),
        tags: Some(tags.iter().map(tag).collect()),
        ..Default::default()
    };
    people.write::<CreateSecret>(input).await.map(drop)
}

async fn tag(people: &People, key: &str, value: &str) -> Result<(), ApiError> {
    let tags = Some(vec![TagInput { key: text(key), value: text(value) }]);
    people.write::<TagResource>(TagResourceInput { secret_id: text("db"), tags }).await.map(drop)
}

async fn untag(people: &People, key: &str) -> Result<(), ApiError> {
    let input = UntagResourceInput { secret_id: text("db"), tag_keys: Some(vec![key.to_owned()]) };
    people.write::<UntagResource>(input).await.map(drop)
}

async fn describe_as(people: &People, description: &str) -> Result<(), ApiError> {
    let input = UpdateSecretInput {
        secret_id: text("db"),
        client_request_token: text(&token("u")),
        description: text(description),
        ..Default::default()
    };
    people.write::<UpdateSecret>(input).await.map(drop)
}

async fn replicate(people: &People, to: &str, force: Option<bool>) -> Result<(), ApiError> {
    let input = ReplicateSecretToRegionsInput {
        secret_id: text("db"),
        add_replica_regions: Some(vec![ReplicaRegionInput { region: text(to), ..Default::default() }]),
        force_overwrite_replica_secret: force,
        refuse_failed_replica: None,
    };
    people.write::<ReplicateSecretToRegions>(input).await.map(drop)
}

async fn rotate(people: &People, function: Option<&str>, days: Option<i64>, now: Option<bool>) -> Result<(), ApiError> {
    let rules = days.map(|days| RotationRulesInput { automatically_after_days: Some(days), ..Default::default() });
    let input = RotateSecretInput {
        secret_id: text("db"),
        client_request_token: text(&token("r")),
        rotation_lambda_arn: function.and_then(text),
        rotation_rules: rules,
        rotate_immediately: now,
        ..Default::default()
    };
    people.write::<RotateSecret>(input).await.map(drop)
}

async fn put_policy(people: &People, block: Option<bool>) -> Result<(), ApiError> {
    let policy = r#"{"Version":"2012-10-17","Statement":[{"Effect":"Deny","Principal":"*","Action":"secretsmanager:DeleteSecret","Resource":"*"}]}"#;
    let input = PutResourcePolicyInput {
        secret_id: text("db"),
        resource_policy: text(policy),
        block_public_policy: block,
        ..Default::default()
    };
    people.write::<PutResourcePolicy>(input).await.map(drop)
}

async fn move_label(people: &People, label: &str) -> Result<(), ApiError> {
    let input = UpdateSecretVersionStageInput {
        secret_id: text("db"),
        version_stage: text(label),
        move_to_version_id: text(&token("first")),
        ..Default::default()
    };
    people.write::<UpdateSecretVersionStage>(input).await.map(drop)
}

conditions! {
    only_the_current_version: r#"{"StringEquals":{"secretsmanager:VersionStage":"AWSCURRENT"}}"#,
        async |people: &People| get_stage(people, None).await,
        async |people: &People| get_stage(people, Some("AWSPREVIOUS")).await;
    a_version_by_its_id: r#"{"StringLike":{"secretsmanager:VersionId":"first*"}}"#,
        async |people: &People| get_version(people, "first").await,
        async |people: &People| get_version(people, "second").await;
    an_id_has_no_default_stage: r#"{"Null":{"secretsmanager:VersionStage":"true"}}"#,
        async |people: &People| get_version(people, "first").await,
        async |people: &People| get_stage(people, None).await;
    the_default_window_is_thirty_days: r#"{"NumericEquals":{"secretsmanager:RecoveryWindowInDays":"30"}}"#,
        async |people: &People| delete(people, None, None).await,
        async |people: &People| delete(people, Some(7), None).await;
    never_without_a_window: r#"{"Bool":{"secretsmanager:ForceDeleteWithoutRecovery":"false"}}"#,
        async |people: &People| delete(people, Some(7), None).await,
        async |people: &People| delete(people, None, Some(true)).await;
    a_name: r#"{"StringLike":{"secretsmanager:Name":"team-*"}}"#,
        async |people: &People| create(people, "team-a", &[]).await,
        async |people: &People| create(people, "other", &[]).await;
    tags_of_a_request: r#"{"StringEquals":{"aws:RequestTag/team":"${aws:PrincipalTag/team}"}}"#,
        async |people: &People| create(people, "a", &[("team", "blue")]).await,
        async |people: &People| create(people, "b", &[("team", "red")]).await;
    a_new_secret_has_the_tags_that_it_is_given: r#"{"StringEquals":{"secretsmanager:ResourceTag/team":"blue"}}"#,
        async |people: &People| create(people, "a", &[("team", "blue")]).await,
        async |people: &People| create(people, "b", &[]).await;
    keys_of_tags: r#"{"ForAllValues:StringEquals":{"aws:TagKeys":["team"]},"Null":{"aws:TagKeys":"false"}}"#,
        async |people: &People| tag(people, "team", "blue").await,
        async |people: &People| untag(people, "owner").await;
    a_description: r#"{"StringLike":{"secretsmanager:Description":"of *"}}"#,
        async |people: &People| describe_as(people, "of ann").await,
        async |people: &People| describe_as(people, "mine").await;
    regions_of_replicas: r#"{"ForAllValues:StringEquals":{"secretsmanager:AddReplicaRegions":["eu-central-1"]},"Null":{"secretsmanager:AddReplicaRegions":"false"}}"#,
        async |people: &People| replicate(people, "eu-central-1", None).await,
        async |people: &People| replicate(people, "eu-west-1", None).await;
    no_overwriting: r#"{"Bool":{"secretsmanager:ForceOverwriteReplicaSecret":"false"}}"#,
        async |people: &People| replicate(people, "eu-central-1", None).await,
        async |people: &People| replicate(people, "eu-central-1", Some(true)).await;
    a_function: r#"{"ArnEquals":{"secretsmanager:RotationLambdaARN":"arn:aws:lambda:us-east-1:123456789012:function:rotate"}}"#,
        async |people: &People| rotate(people, Some(FUNCTION), Some(7), None).await,
        async |people: &People| rotate(people, Some("arn:aws:lambda:us-east-1:123456789012:function:other"), Some(7), None).await;
    no_new_rules: r#"{"Bool":{"secretsmanager:ModifyRotationRules":"false"}}"#,
        async |people: &People| rotate(people, Some(FUNCTION), None, None).await,
        async |people: &People| rotate(people, Some(FUNCTION), Some(7), None).await;
    not_at_once: r#"{"Bool":{"secretsmanager:RotateImmediately":"false"}}"#,
        async |people: &People| rotate(people, Some(FUNCTION), Some(7), Some(false)).await,
        async |people: &People| rotate(people, Some(FUNCTION), Some(7), None).await;
    policies_that_are_not_public: r#"{"Bool":{"secretsmanager:BlockPublicPolicy":"true"}}"#,
        async |people: &People| put_policy(people, Some(true)).await,
        async |people: &People| put_policy(people, None).await;
    a_label: r#"{"StringEquals":{"secretsmanager:VersionStage":"canary"}}"#,
        async |people: &People| move_label(people, "canary").await,
        async |people: &People| move_label(people, "AWSCURRENT").await;
    the_region_of_the_primary: r#"{"StringEquals":{"secretsmanager:SecretPrimaryRegion":"us-east-1"}}"#,
        async |people: &People| get_stage(people, None).await,
        async |people: &People| people.get("not-there").await;
    the_arn_itself: r#"{"ArnLike":{"secretsmanager:SecretId":"arn:aws:secretsmanager:us-east-1:123456789012:secret:db-*"}}"#,
        async |people: &People| people.get("db").await,
        async |people: &People| people.get("dc").await;
    who_asks: r#"{"StringEquals":{"aws:username":"ann","aws:PrincipalType":"User"},"ArnEquals":{"aws:PrincipalArn":"arn:aws:iam::123456789012:user/ann"},"Bool":{"aws:SecureTransport":"true"},"DateGreaterThan":{"aws:CurrentTime":"2020-01-01T00:00:00Z"},"StringLike":{"secretsmanager:VersionStage":"AWSC*"}}"#,
        async |people: &People| people.get("db").await,
        async |people: &People| get_stage(people, Some("AWSPREVIOUS")).await;
}

#[tokio::test]
async fn resource_policy_combines_with_identity_policy() {
    let people = People::new();
    people.world.create("db", Some("v")).await.unwrap();
    let ann = r#"{"AWS":"arn:aws:iam::123456789012:user/ann"}"#;
    let statement = |effect: &str, principal: &str| {
        format!(
            r#"{{"Effect":"{effect}","Principal":{principal},"Action":"secretsmanager:GetSecretValue","Resource":"*"}}"#
        )
    };
    people.secret_policy("db", &statement("Allow", ann)).await.unwrap();
    people.get("db").await.unwrap();
    // Naming the account only delegates the decision to its identity policies.
    people.secret_policy("db", &statement("Allow", r#"{"AWS":"123456789012"}"#)).await.unwrap();
    assert!(denied(people.get("db").await).is_some());
    people.allow("secretsmanager:*", "*");
    people.get("db").await.unwrap();
    people.secret_policy("db", &statement("Deny", ann)).await.unwrap();
    let rejected = denied(people.get("db").await).unwrap();
    assert!(rejected.ends_with("with an explicit deny in a resource-based policy"), "{rejected}");

    // A new user with the same name is a different principal.
    people.secret_policy("db", &statement("Allow", ann)).await.unwrap();
    people
        .change(IdentityChange::DeleteInlinePolicy { of: people.user, name: PolicyName::parse("own").unwrap() })
        .unwrap();
    people.get("db").await.unwrap();
    people.change(IdentityChange::DeleteAccessKey(AccessKeyId::parse(USER_KEY).unwrap())).unwrap();
    people.change(IdentityChange::DeleteUser(people.user)).unwrap();
    people.create_user(id(IdentityKind::User, b'C'));
    assert!(denied(people.get("db").await).is_some());
}

#[tokio::test]
async fn self_lockout_resource_policy_is_rejected() {
    let people = People::new();
    people.world.create("db", Some("v")).await.unwrap();
    people.allow("secretsmanager:*", "*");
    let deny = r#"{"Version":"2012-10-17","Statement":[{"Effect":"Deny","Principal":"*","Action":"secretsmanager:PutResourcePolicy","Resource":"*"}]}"#;
    let input = PutResourcePolicyInput { secret_id: text("db"), resource_policy: text(deny), ..Default::default() };
    let rejected = people.write::<PutResourcePolicy>(input).await.unwrap_err();
    assert_eq!(rejected.code, ErrorCode::InvalidParameter);
    assert!(rejected.message.contains("lock you out"), "{}", rejected.message);
}

#[tokio::test]
async fn permissions_boundary_limits_but_never_grants() {
    let people = People::new();
    people.world.create("db", Some("v")).await.unwrap();
    people.allow("secretsmanager:*", "*");
    let boundary = |name| PolicyRef::BuiltIn(state::BuiltInPolicy::named(name).unwrap());
    people.change(IdentityChange::SetBoundary { of: people.user, policy: boundary("IAMFullAccess") }).unwrap();
    let rejected = denied(people.get("db").await).unwrap();
    assert!(
        rejected.ends_with("because no permissions boundary allows the secretsmanager:GetSecretValue action"),
        "{rejected}"
    );
    people.change(IdentityChange::SetBoundary { of: people.user, policy: boundary("AdministratorAccess") }).unwrap();
    people.get("db").await.unwrap();
}

#[tokio::test]
async fn write_fails_after_concurrent_revocation() {
    let people = People::new();
    people.world.create("db", Some("v")).await.unwrap();
    let user = people.user;
    people.allow("secretsmanager:*", "*");
    let takes: [(&str, IdentityChange); 3] = [
        ("policy", IdentityChange::DeleteInlinePolicy { of: user, name: PolicyName::parse("own").unwrap() }),
        (
            "boundary",
            IdentityChange::SetBoundary {
                of: user,
                policy: PolicyRef::BuiltIn(state::BuiltInPolicy::named("IAMFullAccess").unwrap()),
            },
        ),
        ("key", IdentityChange::UpdateAccessKey { id: AccessKeyId::parse(USER_KEY).unwrap(), active: false }),
    ];
    for (what, take) in takes {
        people.allow("secretsmanager:*", "*");
        people.put_value("db", what).await.unwrap();
        people.world.before_next_proposal(move |cluster| {
            cluster.commit(command(take)).unwrap();
        });
        let rejected = people.put_value("db", &format!("{what}-after")).await.unwrap_err();
        assert!(
            matches!(rejected.code, ErrorCode::AccessDenied | ErrorCode::UnrecognizedClient),
            "{what}: {rejected:?}"
        );
        let version = types::VersionId::parse(&token(&format!("{what}-after"))).unwrap();
        let namespace = crate::tests::support::world::home();
        let state = people.world.state();
        let secret = state.secret_named(&namespace, &types::SecretName::parse("db").unwrap()).unwrap();
        assert!(secret.version(&version).is_none(), "{what}");
        if what == "boundary" {
            people.change(IdentityChange::DeleteBoundary(user)).unwrap();
        }
    }
}

#[tokio::test]
async fn lagging_node_denies_revoked_read() {
    let people = People::new();
    people.world.create("db", Some("v")).await.unwrap();
    people.allow("secretsmanager:*", "*");
    people.get("db").await.unwrap();
    people.world.lag();
    people
        .change(IdentityChange::DeleteInlinePolicy { of: people.user, name: PolicyName::parse("own").unwrap() })
        .unwrap();
    assert!(denied(people.get("db").await).is_some());
}

#[tokio::test]
async fn batch_filters_require_list_permission() {
    let people = People::new();
    people.world.create("db", Some("v")).await.unwrap();
    let filter = crate::secrets::messages::FilterInput { key: text("name"), values: Some(vec!["d".to_owned()]) };
    let input = || BatchGetSecretValueInput { filters: Some(vec![filter.clone()]), ..Default::default() };
    let both = r#"{"Effect":"Allow","Action":["secretsmanager:BatchGetSecretValue","secretsmanager:GetSecretValue"],"Resource":"*"}"#;
    people.allow_all(both);
    let rejected = denied(people.read::<BatchGetSecretValue>(input()).await).unwrap();
    assert!(rejected.contains("secretsmanager:ListSecrets"), "{rejected}");
    people.allow("secretsmanager:*", "*");
    assert_eq!(people.read::<BatchGetSecretValue>(input()).await.unwrap().secret_values.len(), 1);
}

#[tokio::test]
async fn certificate_acts_as_bound_role() {
    let people = People::new();
    people.world.create("db", Some("v")).await.unwrap();
    people
        .change(put(people.role, r#"{"Effect":"Allow","Action":"secretsmanager:GetSecretValue","Resource":"*"}"#))
        .unwrap();
    let name = state::CertificateName::Uri("spiffe://corp/app".into());
    let holder = state::Holder::Role { role: people.role, session: SessionName::parse("pod-1").unwrap() };
    people
        .change(IdentityChange::BindCertificate(state::NewBinding {
            name: name.clone(),
            holder,
            pinned_ca: None,
            spares_roots: true,
        }))
        .unwrap();
    let app = caller(certificate("spiffe://corp/app"), "us-east-1");
    let get = || GetSecretValueInput { secret_id: text("db"), ..Default::default() };
    people.world.pipeline.read::<GetSecretValue>(&app, get()).await.unwrap();
    let delete = DeleteSecretInput { secret_id: text("db"), ..Default::default() };
    let rejected = denied(people.world.pipeline.write::<DeleteSecret>(&app, delete).await).unwrap();
    assert!(rejected.starts_with("User: arn:aws:sts::123456789012:assumed-role/app/pod-1 is not"), "{rejected}");
    people.change(IdentityChange::UnbindCertificate(name)).unwrap();
    let unbound = people.world.pipeline.read::<GetSecretValue>(&app, get()).await.unwrap_err();
    assert_eq!(unbound.code, ErrorCode::UnrecognizedClient);
}

fn certificate(uri: &str) -> Credential {
    crate::tests::support::world::certificate(uri)
}

#[tokio::test]
async fn unknown_inactive_or_wrong_access_keys_are_rejected() {
    let people = People::new();
    people.allow("*", "*");
    people.world.create("db", Some("v")).await.unwrap();
    let get = || GetSecretValueInput { secret_id: text("db"), ..Default::default() };
    let by = async |id: &str, secret: &[u8]| {
        let caller = caller(signed(id, secret), "us-east-1");
        people.world.pipeline.read::<GetSecretValue>(&caller, get()).await.map(drop)
    };
    by(USER_KEY, USER_SECRET).await.unwrap();
    assert_eq!(by(USER_KEY, b"another").await.unwrap_err().code, ErrorCode::InvalidSignature);
    let unknown = by("AKIANOBODY", USER_SECRET).await.unwrap_err();
    people
        .change(IdentityChange::UpdateAccessKey { id: AccessKeyId::parse(USER_KEY).unwrap(), active: false })
        .unwrap();
    let inactive = by(USER_KEY, USER_SECRET).await.unwrap_err();
    assert_eq!((unknown.code, &unknown.message), (inactive.code, &inactive.message));
    assert_eq!(inactive.code, ErrorCode::UnrecognizedClient);
}

/// A request's side effect needs its own permission.
#[tokio::test]
async fn create_with_tags_requires_tag_permission() {
    let people = People::new();
    let made = async |people: &People, tags: Option<Vec<TagInput>>| {
        let trust = r#"{"Version":"2012-10-17","Statement":{"Effect":"Allow","Principal":{"AWS":"123456789012"},"Action":"sts:AssumeRole"}}"#;
        let number = people.world.cluster.lock().next_index();
        let name = || text(&format!("new{number}"));
        let secret = CreateSecretInput {
            name: name(),
            client_request_token: text(&token(&number.to_string())),
            tags: tags.clone(),
            ..Default::default()
        };
        let role = CreateRoleInput {
            role_name: name(),
            assume_role_policy_document: text(trust),
            tags: tags.clone(),
            ..Default::default()
        };
        let policy = CreatePolicyInput {
            policy_name: name(),
            policy_document: text(
                r#"{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"*","Resource":"*"}}"#,
            ),
            tags: tags.clone(),
            ..Default::default()
        };
        let user = CreateUserInput { user_name: name(), tags: tags.clone(), ..Default::default() };
        let key = CreateKeyInput { tags: tags.clone(), ..CreateKeyInput::default() };
        [
            denied(people.write::<CreateSecret>(secret).await),
            denied(people.write::<CreateRole>(role).await),
            denied(people.write::<CreatePolicy>(policy).await),
            denied(people.write::<CreateUser>(user).await),
            denied(people.write::<CreateKey>(key).await),
        ]
    };
    let tags = || Some(vec![TagInput { key: text("team"), value: text("payments") }]);
    people.allow_all(
        r#"{"Effect":"Allow","Action":"*","Resource":"*"},{"Effect":"Deny","Action":["secretsmanager:Tag*","iam:Tag*","kms:Tag*"],"Resource":"*"}"#,
    );
    assert_eq!(made(&people, None).await, [const { None }; 5]);
    for rejection in made(&people, tags()).await {
        assert!(rejection.unwrap().contains(":Tag"));
    }
    people.allow("*", "*");
    assert_eq!(made(&people, tags()).await, [const { None }; 5]);
    // This is how AWS's example policies allow tagging keys.
    people.allow_all(
        r#"{"Effect":"Allow","Action":"kms:CreateKey","Resource":"*"},
        {"Effect":"Allow","Action":"kms:TagResource","Resource":"arn:aws:kms:*:123456789012:key/*",
        "Condition":{"ForAllValues:StringEquals":{"aws:TagKeys":["team"]}}}"#,
    );
    people.write::<CreateKey>(CreateKeyInput { tags: tags(), ..CreateKeyInput::default() }).await.unwrap();
    let other = Some(vec![TagInput { key: text("stage"), value: text("dev") }]);
    let rejected = people.write::<CreateKey>(CreateKeyInput { tags: other, ..CreateKeyInput::default() }).await;
    assert!(denied(rejected).unwrap().contains("kms:TagResource"));
}

#[tokio::test]
async fn create_with_replicas_is_authorized_per_region() {
    let mut people = People::new();
    let here = std::mem::replace(&mut people.world.caller.region, crate::tests::support::world::region("eu-central-1"));
    people.world.create("db", Some("theirs")).await.unwrap();
    people.world.caller.region = here;
    let create = async |people: &People| {
        let input = CreateSecretInput {
            name: text("db"),
            client_request_token: text(&token("c")),
            secret_string: crate::tests::support::world::bytes("mine"),
            add_replica_regions: Some(vec![ReplicaRegionInput { region: text("eu-central-1"), ..Default::default() }]),
            force_overwrite_replica_secret: Some(true),
            ..Default::default()
        };
        people.write::<CreateSecret>(input).await
    };
    let there = r#"{"StringEquals":{"aws:RequestedRegion":"eu-central-1"}}"#;
    for (denies, condition) in [("ReplicateSecretToRegions", "{}"), ("DeleteSecret", "{}"), ("DeleteSecret", there)] {
        people.allow_all(&format!(
            r#"{{"Effect":"Allow","Action":"*","Resource":"*"}},
            {{"Effect":"Deny","Action":"secretsmanager:{denies}","Resource":"*","Condition":{condition}}}"#
        ));
        let rejection = denied(create(&people).await).unwrap();
        assert!(rejection.contains(denies) && !rejection.contains("secret:db"), "{rejection}");
    }
    people.allow("*", "*");
    // The request is authorized again if the policy changes concurrently.
    let namespace = types::Namespace {
        region: crate::tests::support::world::region("eu-central-1"),
        ..crate::tests::support::world::home()
    };
    let name = types::SecretName::parse("db").unwrap();
    let target = people.world.state().secret_named(&namespace, &name).unwrap().arn.clone();
    let keeps = r#"{"Version":"2012-10-17","Statement":{"Effect":"Deny","Principal":"*","Action":"secretsmanager:DeleteSecret","Resource":"*"}}"#;
    let policy = Command::PutResourcePolicy(state::PutResourcePolicy { target: target.clone(), policy: keeps.into() });
    people.world.before_next_proposal(move |cluster| drop(cluster.commit(policy).unwrap()));
    assert!(denied(create(&people).await).is_some());
    let open = Command::DeleteResourcePolicy(state::DeleteResourcePolicy { target });
    people.world.cluster.lock().commit(open).unwrap();
    create(&people).await.unwrap();
}
