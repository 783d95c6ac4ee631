//! Tests of the console's queries. A user search has no RPC, so tests that iterate over `api::OPERATIONS` miss it.

use api::console::ListSecretFieldsInput;
use api::{Output, Value, Writer};
use types::{ApiError, ErrorCode, IdentityKind};

use crate::UserSearch;
use crate::iam::user_search::SearchUsers;
use crate::pipeline::{Call, DynRead};
use crate::secrets::ListSecretFields;
use crate::tests::sign_in::session::code;
use crate::tests::support::principals::{People, id};
use crate::tests::support::world::text;

/// Returns each query, about the secret `secret` and all users.
pub(crate) fn queries() -> [Box<dyn DynRead>; 2] {
    let fields = ListSecretFieldsInput { secret_id: text("secret"), ..Default::default() };
    [
        Box::new(Call::<ListSecretFields>::new(fields)),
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
    let expected =
        [("secretsmanager:GetSecretValue", "ListSecretFields", Some("secret")), ("iam:ListUsers", "ListUsers", None)];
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
    let [fields, _] = queries();
    assert_eq!(code(run(&people, fields).await), Some(ErrorCode::AccessDenied));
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
