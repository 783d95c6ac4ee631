//! Whoever can read is listed, and a listing's work does not multiply identities by secrets.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use api::access::ListPathAccessInput;
use api::console::{ListAllowedPrincipalsInput, SearchSecretsInput};
use serde_json::{Value, json};
use state::{IdentityChange, NewRole};
use types::{IamPath, IdentityKind, RoleName, Steps, UniqueId, limits};

use super::{create_group, grant, revoke};
use crate::iam::{ListAllowedPrincipals, ListPathAccess};
use crate::kms::CreateGrant;
use crate::kms::messages::CreateGrantInput;
use crate::pipeline::Call;
use crate::pipeline::UseCase;
use crate::pipeline::authorize::Action;
use crate::pipeline::budget::RequestBudget;
use crate::pipeline::caller::Caller;
use crate::secrets::messages::{CreateSecretInput, GetSecretValueInput, TagInput, UpdateSecretInput};
use crate::secrets::{CreateSecret, GetSecretValue, SearchSecrets, UpdateSecret};
use crate::sts::messages::AssumeRoleInput;
use crate::sts::operations::AssumeRole;
use crate::tests::sts::sessions::in_session;
use crate::tests::support::principals::{People, denied, put};
use crate::tests::support::world::{bytes, text, token};

type PathAccess = <ListPathAccess as UseCase>::Output;

const ACCOUNT: &str = "123456789012";
const ANN: &str = "arn:aws:iam::123456789012:user/ann";
const ROLE: &str = "arn:aws:iam::123456789012:role/app";
const SESSION: &str = "arn:aws:sts::123456789012:assumed-role/app/night";
const READ: &str = "secretsmanager:GetSecretValue";

fn arn(names: &str) -> String {
    format!("arn:aws:secretsmanager:*:*:secret:{names}")
}

/// Returns a statement about reading any secret, with some of its elements replaced.
fn statement(effect: &str, elements: Value) -> String {
    let mut statement = json!({"Effect": effect, "Action": READ});
    if elements.get("NotResource").is_none() {
        statement["Resource"] = json!("*");
    }
    statement.as_object_mut().unwrap().extend(elements.as_object().unwrap().clone());
    statement.to_string()
}

fn allow(elements: Value) -> String {
    statement("Allow", elements)
}

fn all_but(elements: Value) -> String {
    format!("{},{}", allow(json!({"Action": "*"})), statement("Deny", elements))
}

fn when(operator: &str, key: &str, value: &str) -> Value {
    json!({"Condition": {operator: {key: value}}})
}

/// Allows reading the existing secrets, but not a new one, which would have the default key.
fn allow_tagged() -> String {
    allow(when("StringLike", "aws:ResourceTag/team", "*"))
}

fn same_team() -> Value {
    when("StringEquals", "aws:ResourceTag/team", "${aws:PrincipalTag/team}")
}

async fn create(people: &People, name: &str, team: &str, key: Option<&str>) {
    let input = CreateSecretInput {
        name: text(name),
        client_request_token: text(&token("first")),
        secret_string: bytes("v"),
        tags: Some(vec![TagInput { key: text("team"), value: text(team) }]),
        kms_key_id: key.map(str::to_owned),
        ..Default::default()
    };
    people.world.pipeline.write::<CreateSecret>(&people.world.caller.with_fresh_deadline(), input).await.unwrap();
}

/// Starts the session `night` of the role, with the tag `team=pay`.
async fn session(people: &People) -> Caller {
    let trust =
        allow(json!({"Action": "sts:*", "Principal": {"AWS": "123456789012"}})).replace(r#","Resource":"*""#, "");
    let document = format!(r#"{{"Version":"2012-10-17","Statement":{trust}}}"#).into();
    people.change(IdentityChange::UpdateTrustPolicy { role: people.role, document }).unwrap();
    people.allow("sts:*", "*");
    let mut input = AssumeRoleInput { role_arn: text(ROLE), role_session_name: text("night"), ..Default::default() };
    let tags = input.tags.insert(vec![Default::default()]);
    tags[0].key = text("team");
    tags[0].value = text("pay");
    in_session(&people.write::<AssumeRole>(input).await.unwrap().credentials)
}

async fn reads(people: &People, caller: &Caller, name: &str, version_id: Option<String>) -> bool {
    let input = GetSecretValueInput { secret_id: text(name), version_id, ..Default::default() };
    people.world.pipeline.read::<GetSecretValue>(caller, input).await.is_ok()
}

/// Lists a path within a budget, and returns the steps that it took.
async fn list_within(people: &People, path: &str, steps: u64) -> (PathAccess, u64) {
    let caller = people.world.caller.with_fresh_deadline();
    let mut record = people.world.pipeline.open_record(Action::SimulatePrincipalPolicy, &caller);
    let work = Arc::new(RequestBudget::new(Steps::new(steps), Instant::now() + Duration::from_hours(1)));
    record.work = work.clone();
    let mut call = Call::<ListPathAccess>::new(ListPathAccessInput { secret_path: text(path) });
    people.world.pipeline.read_recorded(&caller, &mut call, &mut record).await.unwrap();
    (call.output.take().unwrap(), steps - work.steps.left())
}

async fn readers(people: &People, path: &str) -> BTreeSet<String> {
    let (listed, _) = list_within(people, path, limits::REQUEST_STEPS).await;
    listed.summary().iter().filter(|(_, level, ..)| *level == "read").map(|(name, ..)| (*name).to_owned()).collect()
}

/// Returns the conditions under which `policy who` lists a principal.
async fn conditions(people: &People, name: &str, arn: &str) -> Option<Vec<String>> {
    let input = ListAllowedPrincipalsInput { secret_id: text(name), ..Default::default() };
    people.world.read::<ListAllowedPrincipals>(input).await.unwrap().conditions_of(arn)
}

async fn assert_role_reads_conditionally(people: &People, case: &str) {
    assert!(reads(people, &session(people).await, "prod/pay/night", None).await, "{case}");
    assert!(readers(people, "prod/pay/night").await.contains("role/app"), "{case}");
    assert!(readers(people, "prod/").await.contains("role/app"), "{case}");
    assert!(conditions(people, "prod/pay/night", ROLE).await.is_some_and(|all| !all.is_empty()), "{case}");
    let warning = revoke(people, "prod/", "app").await.unwrap();
    assert!(warning.contains("still has conditional read access"), "{case}: {warning}");
}

#[tokio::test]
async fn session_attributes_are_conditions() {
    for statements in [
        allow(same_team()),
        allow(when("StringEquals", "aws:PrincipalTag/team", "pay")),
        allow(when("StringLike", "aws:userid", "*:night")),
        allow(json!({"Resource": arn("prod/${aws:PrincipalTag/team}/*")})),
        all_but(when("StringNotEquals", "aws:ResourceTag/team", "${aws:PrincipalTag/team}")),
        all_but(json!({"NotResource": arn("prod/${aws:PrincipalTag/team}/*")})),
    ] {
        let people = People::new();
        create(&people, "prod/pay/night", "pay", None).await;
        people.change(put(people.role, &statements)).unwrap();
        assert_role_reads_conditionally(&people, &statements).await;
    }
}

#[tokio::test]
async fn session_that_a_policy_or_grant_names_is_listed() {
    let people = People::new();
    create(&people, "prod/pay/night", "pay", None).await;
    people.secret_policy("prod/pay/night", &allow(json!({"Principal": {"AWS": SESSION}}))).await.unwrap();
    assert_role_reads_conditionally(&people, "resource policy").await;

    let people = People::new();
    let (key, _) = people.key(None).await;
    create(&people, "prod/pay/night", "pay", Some(&key)).await;
    people.change(put(people.role, &allow_tagged())).unwrap();
    assert!(!readers(&people, "prod/").await.contains("role/app"));
    let operations = Some(vec!["Decrypt".to_owned()]);
    let grantee_principal = text(SESSION);
    let input = CreateGrantInput { key_id: text(&key), grantee_principal, operations, ..Default::default() };
    people.world.write::<CreateGrant>(input).await.unwrap();
    assert_role_reads_conditionally(&people, "grant").await;
}

#[tokio::test]
async fn role_that_no_session_helps_is_not_listed() {
    let people = People::new();
    create(&people, "prod/db", "pay", None).await;
    for statements in [
        allow(when("StringEquals", "aws:ResourceTag/owner", "${aws:PrincipalTag/team}")),
        allow(when("StringLike", "aws:userid", "AROAANOTHERROLE:*")),
        allow(json!({"Resource": arn("dev/${aws:PrincipalTag/team}/*")})),
        allow(json!({"Resource": arn("${aws:username}/*")})),
        format!("{},{}", allow(same_team()), statement("Deny", json!({"Resource": arn("prod/*")}))),
    ] {
        people.change(put(people.role, &statements)).unwrap();
        assert!(!readers(&people, "prod/").await.contains("role/app"), "{statements}");
        assert_eq!(conditions(&people, "prod/db", ROLE).await, None, "{statements}");
    }
}

#[tokio::test]
async fn revocation_from_a_group_considers_its_members_tags() {
    let people = People::new();
    create(&people, "prod/db", "blue", None).await;
    people.change(put(create_group(&people, "team"), &allow(same_team()))).unwrap();
    people.get("prod/db").await.unwrap();
    assert!(revoke(&people, "prod/", "team").await.unwrap().contains("still has conditional read access"));
}

#[tokio::test]
async fn reader_of_another_version_is_listed() {
    let people = People::new();
    create(&people, "prod/db", "pay", None).await;
    for version in ["second", "third"] {
        people.allow("secretsmanager:*", "*");
        people.put_value("prod/db", version).await.unwrap();
    }
    people.allow_all(&allow(when("StringEquals", "secretsmanager:VersionStage", "AWSPREVIOUS")));
    assert!(readers(&people, "prod/").await.contains("user/ann"));

    people.allow_all(&allow_tagged());
    let (key, _) = people.key(None).await;
    let client_request_token = text(&token("move"));
    let input = UpdateSecretInput {
        secret_id: text("prod/db"),
        kms_key_id: text(&key),
        client_request_token,
        ..Default::default()
    };
    people.world.write::<UpdateSecret>(input).await.unwrap();
    assert!(reads(&people, &people.ann, "prod/db", Some(token("first"))).await);
    assert!(readers(&people, "prod/").await.contains("user/ann"));
    assert!(denied(people.get("prod/db").await).is_some());
    let conditions = conditions(&people, "prod/db", "arn:aws:iam::123456789012:user/ann").await.unwrap();
    assert_eq!(conditions, ["the request is for a version other than the current one"]);
}

#[tokio::test]
async fn every_kind_of_foreign_principal_is_listed() {
    let people = People::new();
    create(&people, "prod/db", "pay", Some(&people.key(None).await.0)).await;
    for principal in ["210987654321", "arn:aws:iam::210987654321:role/ci", "arn:aws:iam::210987654321:user/bob"] {
        people.secret_policy("prod/db", &allow(json!({"Principal": {"AWS": principal}}))).await.unwrap();
        assert!(readers(&people, "prod/").await.iter().any(|name| name.contains(principal)), "{principal}");
    }
}

/// In each case, one property sets the readable secret apart from those around it.
#[tokio::test]
async fn folder_listing_finds_the_only_readable_secret() {
    let ann = json!({"AWS": "arn:aws:iam::123456789012:user/ann"});
    let deny_all = statement("Deny", json!({"Principal": "*"}));
    let decrypts = |elements: Value| allow(elements).replace(READ, "kms:Decrypt");
    let on_context = when("StringLike", "kms:EncryptionContext:SecretARN", "*:secret:prod/m-*");
    let tagged = allow_tagged();
    let with_key = format!("{},{}", allow(same_team()), decrypts(json!({})));
    for (own, of_others, of_readable) in [
        (with_key, None, None),
        (all_but(json!({"NotResource": arn("*/m-*")})), None, None),
        (all_but(when("ArnNotLike", "secretsmanager:SecretId", &arn("prod/m-*"))), None, None),
        (format!("{tagged},{}", decrypts(on_context)), None, None),
        (format!("{tagged},{}", decrypts(json!({}))), Some(deny_all), None),
        (decrypts(json!({})), None, Some(allow(json!({"Principal": ann})))),
    ] {
        let people = People::new();
        let (key, _) = people.key(None).await;
        for (name, team, policy) in
            [("prod/a", "red", &of_others), ("prod/m", "blue", &of_readable), ("prod/z", "red", &of_others)]
        {
            create(&people, name, team, Some(&key)).await;
            if let Some(policy) = policy {
                people.secret_policy(name, policy).await.unwrap();
            }
        }
        people.allow_all(&own);

        assert!(denied(people.get("prod/a").await).is_some(), "{own}");
        people.get("prod/m").await.unwrap();
        assert!(readers(&people, "prod/").await.contains("user/ann"), "{own}");
    }
}

fn add_developers(people: &People, numbers: std::ops::Range<u8>) {
    for number in numbers {
        let id = UniqueId::new(IdentityKind::User, key_service::random());
        people.create_user_named(id, &format!("developer{number}"));
        let statements = match number % 2 {
            0 => all_but(json!({"Action": "*", "Resource": arn("prod/*")})),
            _ => allow(same_team()),
        };
        people.change(put(id, &statements)).unwrap();
    }
}

#[tokio::test]
async fn work_for_an_identity_does_not_depend_on_the_number_of_secrets() {
    let mut costs = Vec::new();
    for secrets in [10, 100] {
        let people = People::new();
        for number in 0..secrets {
            create(&people, &format!("prod/{number}"), "red", None).await;
        }
        add_developers(&people, 0..2);
        let (_, before) = list_within(&people, "prod/", limits::REQUEST_STEPS).await;
        add_developers(&people, 2..20);
        let (listed, after) = list_within(&people, "prod/", limits::REQUEST_STEPS).await;
        assert!(listed.summary().iter().all(|(name, ..)| *name == "root"));
        costs.push(after - before);
    }
    assert!(costs[1] < costs[0] * 11 / 10, "{costs:?}");
}

/// Creates a role that can read `prod/`, and whose trust policy names `principal`.
async fn add_reading_role(people: &People, name: &str, principal: &str) {
    let statement = json!({"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": {"AWS": principal}});
    let role = NewRole {
        id: UniqueId::new(IdentityKind::Role, key_service::random()),
        name: RoleName::parse(name).unwrap(),
        path: IamPath::root(),
        trust: json!({"Version": "2012-10-17", "Statement": statement}).to_string().into(),
        description: None,
        max_session_secs: 3_600,
        boundary: None,
        tags: Vec::new(),
    };
    people.change(IdentityChange::CreateRole(role)).unwrap();
    grant(people, "prod/", name, false).await.unwrap();
}

#[tokio::test]
async fn work_for_an_identity_does_not_depend_on_the_roles_that_it_cannot_assume() {
    let mut costs = Vec::new();
    for roles in [2, 20] {
        let people = People::new();
        create(&people, "prod/db", "red", None).await;
        for (number, principal) in (0..roles).zip([ACCOUNT, ANN].into_iter().cycle()) {
            add_reading_role(&people, &format!("service{number}"), principal).await;
        }
        add_developers(&people, 1..2);
        let (_, before) = list_within(&people, "prod/", limits::REQUEST_STEPS).await;
        add_developers(&people, 3..4);
        let (_, after) = list_within(&people, "prod/", limits::REQUEST_STEPS).await;
        costs.push(after - before);
    }
    assert!(costs[1] < costs[0] * 11 / 10, "{costs:?}");
}

#[tokio::test]
async fn whoever_can_assume_a_reading_role_is_listed() {
    for (principal, has_permission, can_assume) in [
        (ANN, false, true),
        ("*", false, true),
        (ACCOUNT, true, true),
        (ACCOUNT, false, false),
        ("210987654321", true, false),
    ] {
        let people = People::new();
        create(&people, "prod/db", "red", None).await;
        add_reading_role(&people, "reader", principal).await;
        if has_permission {
            people.allow("sts:AssumeRole", "*");
        }
        let role_arn = text("arn:aws:iam::123456789012:role/reader");
        let input = AssumeRoleInput { role_arn, role_session_name: text("night"), ..Default::default() };

        assert_eq!(people.write::<AssumeRole>(input).await.is_ok(), can_assume, "{principal}");
        assert_eq!(readers(&people, "prod/").await.contains("user/ann"), can_assume, "{principal}");
        let warning = revoke(&people, "prod/", "ann").await;
        assert_eq!(warning.is_ok_and(|text| text.contains("can still assume role/reader")), can_assume, "{principal}");
    }
}

#[tokio::test]
async fn chain_of_roles_beyond_the_work_limit_hides_nobody() {
    let people = People::new();
    create(&people, "prod/db", "red", None).await;
    add_reading_role(&people, "reader", ROLE).await;
    let (listed, _) = list_within(&people, "prod/db", limits::REQUEST_STEPS / 3).await;
    assert!(listed.summary().contains(&("user/ann", "read", false, 1)), "{:?}", listed.summary());
}

#[tokio::test]
async fn identity_beyond_the_work_limit_is_listed_with_a_condition() {
    let people = People::new();
    create(&people, "prod/db", "red", None).await;
    people.allow_all(&allow(same_team()));
    let (listed, _) = list_within(&people, "prod/", limits::REQUEST_STEPS / 8).await;
    assert_eq!(listed.summary()[2..], [("user/ann", "read", true, 1)]);
}

#[tokio::test]
async fn holder_of_a_grant_lists_in_one_page() {
    let people = People::new();
    for number in 0..101 {
        create(&people, &format!("dev/{number}"), "red", None).await;
    }
    grant(&people, "dev/", "ann", false).await.unwrap();
    let input = SearchSecretsInput { accessible_only: Some(true), max_results: Some(10_000), ..Default::default() };
    let page =
        people.world.pipeline.read::<SearchSecrets>(&people.ann.with_fresh_deadline(), input).await.unwrap().output;
    assert_eq!(page.secrets.len(), 101);
    assert_eq!(page.next_token, None);
}
