//! Tests of the console's queries. A user search has no RPC, so tests that iterate over `api::OPERATIONS` miss it.

use api::console::{BatchExplainOwnAccessInput, ListSecretFieldsInput};
use api::{Output, Value, Writer};
use types::{ApiError, ErrorCode, IdentityKind};

use crate::UserSearch;
use crate::iam::user_search::SearchUsers;
use crate::pipeline::{Call, DynRead};
use crate::secrets::changed_keys::{ChangedKeysQuery, ListChangedKeys};
use crate::secrets::{BatchExplainOwnAccess, ListSecretFields};
use crate::tests::sign_in::session::code;
use crate::tests::support::principals::{People, id};
use crate::tests::support::world::{text, token};

/// Returns each query, about the secret `secret` and all users.
pub(crate) fn queries() -> [Box<dyn DynRead>; 3] {
    let fields = ListSecretFieldsInput { secret_id: text("secret"), ..Default::default() };
    [
        Box::new(Call::<ListSecretFields>::new(fields)),
        Box::new(Call::<ListChangedKeys>::new(ChangedKeysQuery::new("secret"))),
        Box::new(Call::<SearchUsers>::new(UserSearch { text: String::new(), offset: 0, limit: usize::MAX })),
    ]
}

/// Lists the fields of a response, with their values if those are text.
#[derive(Default)]
struct Fields(Vec<String>);

impl Writer for Fields {
    fn is_aws(&self) -> bool {
        false
    }

    fn member(&mut self, name: &'static str, value: Value<'_>) {
        match value {
            Value::Absent => {}
            Value::Object(object) => object.members(self),
            Value::List(list) => list.each(&mut |entry| self.member(name, entry)),
            Value::Text(text) => self.0.push(format!("{name}={text}")),
            Value::Bool(false) | Value::Integer(0) if ["IsReplaced", "OmittedKeys"].contains(&name) => {}
            Value::SecretText(_) | Value::SecretBlob(_) => panic!("{name} is secret"),
            _ => self.0.push(name.to_owned()),
        }
    }
}

async fn run(people: &People, mut query: Box<dyn DynRead>) -> Result<String, ApiError> {
    people.world.pipeline.run_read(&people.ann, query.as_mut()).await?;
    let mut fields = Fields::default();
    Output::members(query.output().unwrap(), &mut fields);
    Ok(fields.0.join(" "))
}

#[tokio::test]
async fn every_query_is_authorized_and_recorded() {
    let people = People::new();
    people.world.create("secret", Some(r#"{"canary-field":"canary-value"}"#)).await.unwrap();
    people.world.put("secret", &token("b"), r#"{"canary-field":"canary-value-2"}"#, &[]).await.unwrap();
    let fields = ("secretsmanager:GetSecretValue", "ListSecretFields", Some("secret"));
    let expected = [fields, fields, ("iam:ListUsers", "ListUsers", None)];
    for ((denied, allowed), (action, event, resource)) in queries().into_iter().zip(queries()).zip(expected) {
        people.allow_all(&format!(r#"{{"Effect":"Allow","NotAction":"{action}","Resource":"*"}}"#));
        let before = people.world.trail.records().len();
        assert_eq!(code(run(&people, denied).await), Some(ErrorCode::AccessDenied), "{event}");
        people.allow(action, "*");
        assert!(!run(&people, allowed).await.unwrap().contains("canary-value"), "{event}");

        let records: Vec<_> = people.world.trail.records().into_iter().skip(before).map(|entry| entry.record).collect();
        assert_eq!(records.iter().map(|record| record.failure.is_some()).collect::<Vec<_>>(), [true, false], "{event}");
        for record in records {
            let named = record.resources.first().and_then(|resource| resource.name.as_deref());
            assert_eq!((record.name(), record.actor.name.as_deref(), named), (event, Some("ann"), resource));
            assert!(record.read_only && !format!("{record:?}").contains("canary"), "{record:?}");
        }
    }
}

#[tokio::test]
async fn field_names_need_the_key_and_do_not_count_as_a_read() {
    let people = People::new();
    people.world.create("secret", Some(r#"{"user":"app","port":5432}"#)).await.unwrap();
    people.allow("secretsmanager:GetSecretValue", "*");
    let [fields, ..] = queries();
    assert!(run(&people, fields).await.unwrap().ends_with(r#"Fields=user Fields=port Outline={"port":0,"user":0}"#));
    assert_eq!(people.world.describe("secret").await.unwrap().last_accessed_date, None);

    let people = People::new();
    let (key, _) = people.key(None).await;
    people.secret_under("secret", &key).await;
    people.allow("secretsmanager:*", "*");
    let [fields, ..] = queries();
    assert_eq!(code(run(&people, fields).await), Some(ErrorCode::AccessDenied));
}

/// Returns what each version changed, newest first.
async fn changed_keys(people: &People) -> Vec<String> {
    let [_, changes, _] = queries();
    let listed = run(people, changes).await.unwrap();
    let versions = listed.split("VersionId").skip(1);
    versions.map(|fields| fields.trim_end().split_once(' ').unwrap_or_default().1.to_owned()).collect()
}

#[tokio::test]
async fn changed_keys_need_both_versions_and_do_not_count_as_a_read() {
    let people = People::new();
    people.world.create("secret", Some(r#"{"a":1,"b":1}"#)).await.unwrap();
    let values = [r#"{"a":2,"c":1}"#, r#"{ "c":1, "a":2 }"#, "A=1\nB=1", "A=1\nB=1", "A=1\nB=2"];
    for (value, id) in values.into_iter().zip(["b", "c", "d", "e", "f"]) {
        people.world.put("secret", &token(id), value, &[]).await.unwrap();
    }

    people.allow("secretsmanager:GetSecretValue", "*");
    assert_eq!(changed_keys(&people).await, ["IsReplaced", "", "IsReplaced", "", "Added=c Changed=a Removed=b"]);
    let record = people.world.trail.records().pop().unwrap().record;
    assert!(record.details.iter().any(|(name, _)| name == "comparesVersions"), "{record:?}");
    assert_eq!(people.world.describe("secret").await.unwrap().last_accessed_date, None);

    let allow_if = |condition: &str| {
        people.allow_all(&format!(r#"{{"Effect":"Allow","Action":"*","Resource":"*","Condition":{condition}}}"#));
    };
    allow_if(&format!(r#"{{"StringNotEquals":{{"secretsmanager:VersionId":"{}"}}}}"#, token("b")));
    assert_eq!(changed_keys(&people).await, ["IsReplaced", "", "IsReplaced"]);
    allow_if(r#"{"StringEquals":{"secretsmanager:VersionStage":"AWSCURRENT"}}"#);
    assert_eq!(changed_keys(&people).await, [""; 0]);
}

#[tokio::test]
async fn changed_keys_need_the_key() {
    let people = People::new();
    let (key, _) = people.key(None).await;
    people.secret_under("secret", &key).await;
    people.world.put("secret", &token("b"), r#"{"a":1}"#, &[]).await.unwrap();

    people.allow("secretsmanager:*", "*");
    assert_eq!(changed_keys(&people).await, [""; 0]);
    people.allow("*", "*");
    assert_eq!(changed_keys(&people).await, ["IsReplaced"]);
}

#[tokio::test]
async fn changed_keys_are_bounded() {
    let people = People::new();
    people.world.create("secret", Some("{}")).await.unwrap();
    for version in 10..22 {
        let value: serde_json::Value = (0..9).map(|key| (key.to_string(), version)).collect();
        people.world.put("secret", &token(&format!("v{version}")), &value.to_string(), &[]).await.unwrap();
    }

    people.allow("secretsmanager:GetSecretValue", "*");
    let keys: String = (0..8).map(|key| format!("Changed={key} ")).collect();
    assert_eq!(changed_keys(&people).await, vec![format!("{keys}OmittedKeys"); 10]);
}

#[tokio::test]
async fn user_search_shows_only_permitted_details() {
    let people = People::new();
    people.create_user_named(id(IdentityKind::User, b'C'), "bert");
    people.allow_all(
        r#"{"Effect":"Allow","Action":"iam:ListUsers","Resource":"*"},
           {"Effect":"Allow","Action":"iam:ListMFADevices","Resource":"arn:aws:iam::123456789012:user/bert"}"#,
    );
    let [.., users] = queries();
    let found = run(&people, users).await.unwrap();
    let names: Vec<_> = found.split(' ').map(|field| field.split('=').next().unwrap()).collect();
    assert_eq!(names.join(" "), "UserName Arn CreateDate UserName Arn CreateDate MfaDeviceCount TotalCount");
}

#[tokio::test]
async fn batch_predicts_the_denials_of_each_secret() {
    let people = People::new();
    people.world.create("dev/db", Some("value")).await.unwrap();
    people.world.create("prod/db", Some("value")).await.unwrap();
    people.allow("secretsmanager:GetSecretValue", "arn:aws:secretsmanager:*:*:secret:dev/*");
    let explain = async |secret_ids: &[&str]| {
        let input = BatchExplainOwnAccessInput {
            secret_id_list: Some(secret_ids.iter().copied().map(str::to_owned).collect()),
            action_names: Some(vec!["secretsmanager:GetSecretValue".to_owned()]),
        };
        run(&people, Box::new(Call::<BatchExplainOwnAccess>::new(input))).await
    };

    let denials = explain(&["dev/db", "prod/db", "dev/missing", "prod/missing"]).await.unwrap();
    let denied: Vec<_> = denials.split(' ').filter_map(|field| field.strip_prefix("SecretId=")).collect();
    assert_eq!(denied, ["prod/db", "prod/missing"]);
    assert_eq!(code(explain(&["dev/db"; 251]).await), Some(ErrorCode::Validation));
}
