//! What ListExposedSecrets tells callers who may not read the secrets. The model covers the comparison itself.

use api::access::{ListExposedSecretsInput, SeenSecretInput};
use serde_json::{Value, json};

use crate::pipeline::caller::Caller;
use crate::secrets::ListExposedSecrets;
use crate::secrets::PutSecretValue;
use crate::secrets::messages::PutSecretValueInput;
use crate::tests::access_model::api::to_json;
use crate::tests::support::principals::People;
use crate::tests::support::world::{bytes, text, token};

const FIRST: &str = r#"{"PASSWORD":"hunter2","LEVEL":"info"}"#;
const SEARCH: &str = r#"{"Effect":"Allow","Action":"cloudtrail:LookupEvents","Resource":"*"}"#;

/// Creates the secret `db`, and allows ann the search and these actions of Secrets Manager.
async fn people(actions: &[&str]) -> People {
    let people = People::new();
    people.world.create("db", Some(FIRST)).await.unwrap();
    let actions: Vec<_> = actions.iter().map(|action| format!("secretsmanager:{action}")).collect();
    people.allow_all(&format!("{SEARCH},{}", json!({"Effect": "Allow", "Action": actions, "Resource": "*"})));
    people
}

async fn finding(people: &People, caller: &Caller, version: &str) -> Value {
    let seen = SeenSecretInput { secret_id: text("db"), version_ids: Some(vec![token(version)]), ..Default::default() };
    let input = ListExposedSecretsInput { seen_secrets: Some(vec![seen]) };
    let response = people.world.pipeline.read::<ListExposedSecrets>(&caller.with_fresh_deadline(), input).await;
    let mut finding = to_json(&response.unwrap().output)["ExposedSecrets"][0].take();
    finding["Arn"].take();
    finding
}

#[tokio::test]
async fn documented_permissions_get_the_answer_without_key_names() {
    for (next, state, keys) in [
        (r#"{"PASSWORD":"hunter2","LEVEL":"debug"}"#, "live", json!(["PASSWORD"])),
        (r#"{"PASSWORD":"new"}"#, "changed", json!([])),
    ] {
        let people = people(&["DescribeSecret"]).await;
        people.world.put("db", &token("second"), next, &[]).await.unwrap();

        let limited = finding(&people, &people.ann, "first").await;
        assert_eq!(limited["State"], state);
        assert_eq!(limited["Doubt"], Value::Null);
        assert_eq!(limited["KnownKeys"], json!([]));
        assert_eq!(finding(&people, &people.world.caller, "first").await["KnownKeys"], keys);
    }
}

#[tokio::test]
async fn right_and_wrong_guesses_look_alike() {
    for (stage, seen) in [("GUESS", "guess"), ("AWSPENDING", "first"), ("AWSCURRENT", "first")] {
        let mut findings = Vec::new();
        for guess in ["hunter2", "wrong"] {
            let people = people(&["DescribeSecret", "PutSecretValue"]).await;
            let input = PutSecretValueInput {
                secret_id: text("db"),
                client_request_token: text(&token("guess")),
                secret_string: bytes(guess),
                version_stages: Some(vec![stage.to_owned()]),
                ..Default::default()
            };
            people.write::<PutSecretValue>(input).await.unwrap();
            findings.push(finding(&people, &people.ann, seen).await);
        }
        assert_eq!(findings[0], findings[1], "{stage}");
        assert_eq!(findings[0]["State"], "live", "{stage}");
    }
}

#[tokio::test]
async fn secret_stays_live_without_evidence() {
    let people = people(&["ListSecrets"]).await;
    people.world.put("db", &token("second"), "replaced", &[]).await.unwrap();
    for (caller, seen) in [(&people.ann, "first"), (&people.world.caller, "evicted")] {
        let finding = finding(&people, caller, seen).await;
        assert_eq!(finding["State"], "live", "{seen}");
        assert!(finding["Doubt"].is_string(), "{seen}");
    }
}
