//! Tests of trust policies that would let any customer of a shared issuer assume the role.

use serde_json::json;
use state::IdentityChange;
use types::{ApiError, ErrorCode};

use super::{AUDIENCE, Cluster};
use crate::iam::messages::{CreateOpenIDConnectProviderInput, CreateRoleInput, UpdateAssumeRolePolicyInput};
use crate::iam::open_trust::open_roles;
use crate::iam::{CreateOpenIDConnectProvider, CreateRole, UpdateAssumeRolePolicy};
use crate::pipeline::caller::Credential;
use crate::sts::messages::AssumeRoleWithWebIdentityInput;
use crate::tests::support::principals::People;
use crate::tests::support::world::{START, caller, text};

const GITHUB: &str = "token.actions.githubusercontent.com";

fn trust(issuer: &str, subject: &str) -> String {
    let statement = json!({
        "Effect": "Allow", "Action": "sts:AssumeRoleWithWebIdentity",
        "Principal": {"Federated": format!("arn:aws:iam::123456789012:oidc-provider/{issuer}")},
        "Condition": {"StringLike": {format!("{issuer}:sub"): subject}},
    });
    json!({"Version": "2012-10-17", "Statement": statement}).to_string()
}

/// Registers a provider that accepts GitHub's tokens, under the given name.
async fn register(people: &People, github: &Cluster, name: &str) -> Result<(), ApiError> {
    let provider = CreateOpenIDConnectProviderInput {
        url: Some(format!("https://{name}")),
        token_issuer: Some(format!("https://{GITHUB}")),
        client_id_list: Some(vec![AUDIENCE.to_owned()]),
        keys: Some(github.jwks()),
        ..Default::default()
    };
    people.world.write::<CreateOpenIDConnectProvider>(provider).await.map(drop)
}

#[tokio::test]
async fn open_trust_is_rejected() {
    let people = People::new();
    register(&people, &Cluster::new("key"), "ci.example").await.unwrap();
    for (issuer, prefix) in [(GITHUB, "repo"), ("ci.example", "repo"), ("gitlab.com", "project_path")] {
        for (owner, expected) in [("*", Some(ErrorCode::MalformedPolicyDocument)), ("corp/*", None)] {
            let document = Some(trust(issuer, &format!("{prefix}:{owner}")));
            let create = CreateRoleInput {
                role_name: text(issuer),
                assume_role_policy_document: document.clone(),
                ..Default::default()
            };
            assert_eq!(people.world.write::<CreateRole>(create).await.err().map(|error| error.code), expected);
            let update = UpdateAssumeRolePolicyInput { role_name: text("app"), policy_document: document };
            let updated = people.world.write::<UpdateAssumeRolePolicy>(update).await;
            assert_eq!(updated.err().map(|error| error.code), expected);
        }
    }
}

#[tokio::test]
async fn provider_cannot_open_an_existing_role() {
    let people = People::new();
    let update =
        UpdateAssumeRolePolicyInput { role_name: text("app"), policy_document: Some(trust("ci.example", "*")) };
    people.world.write::<UpdateAssumeRolePolicy>(update).await.unwrap();

    let refused = register(&people, &Cluster::new("key"), "ci.example").await.unwrap_err();
    assert!(refused.message.contains("role app"), "{refused}");
}

#[tokio::test]
async fn stored_open_trust_is_reported_and_keeps_working() {
    let people = People::new();
    let github = Cluster::new("key");
    register(&people, &github, GITHUB).await.unwrap();
    people
        .change(IdentityChange::UpdateTrustPolicy { role: people.role, document: trust(GITHUB, "*").into() })
        .unwrap();
    assert_eq!(open_roles(&people.world.state()), ["arn:aws:iam::123456789012:role/app"]);
    let expiry = START.as_millis() / 1_000 + 600;
    let claims =
        json!({"iss": format!("https://{GITHUB}"), "sub": "repo:a/b:pull_request", "aud": AUDIENCE, "exp": expiry});
    let input = AssumeRoleWithWebIdentityInput {
        role_arn: text("arn:aws:iam::123456789012:role/app"),
        role_session_name: text("run"),
        web_identity_token: Some(github.sign(&claims.to_string())),
        ..Default::default()
    };
    people
        .world
        .pipeline
        .assume_role_with_web_identity(&caller(Credential::Nothing, "us-east-1"), input)
        .await
        .unwrap();
}

#[tokio::test]
async fn jwks_with_a_private_key_is_rejected() {
    let people = People::new();
    let public = Cluster::new("key").jwks();
    for field in ["d", "k"] {
        let provider = CreateOpenIDConnectProviderInput {
            url: text("https://ci.example"),
            client_id_list: Some(vec![AUDIENCE.to_owned()]),
            keys: Some(public.replacen(r#""kty""#, &format!(r#""{field}":"hunter2","kty""#), 1)),
            ..Default::default()
        };
        let error = people.world.write::<CreateOpenIDConnectProvider>(provider).await.map(drop).unwrap_err();
        assert!(error.message.contains("private or symmetric key") && !error.message.contains("hunter2"), "{error:?}");
    }
}
