//! Explanations match real authorization decisions, and simulations do not starve other requests.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use state::IdentityChange;
use types::ErrorCode;

use crate::iam::messages::{ContextEntryInput, ExplainDecisionInput, ExplainDecisionOutput, SimulateCustomPolicyInput};
use crate::iam::{ExplainDecision, SimulateCustomPolicy};
use crate::secrets::CreateSecret;
use crate::secrets::messages::CreateSecretInput;
use crate::tests::support::principals::{People, denied};
use crate::tests::support::world::{text, token};

const ANN: &str = "arn:aws:iam::123456789012:user/ann";
const GET: &str = "secretsmanager:GetSecretValue";

fn explain_input(principal: &str, action: &str, resource: Option<&str>) -> ExplainDecisionInput {
    ExplainDecisionInput {
        principal_arn: text(principal),
        action_name: text(action),
        resource: resource.and_then(text),
        context_entries: None,
    }
}

async fn explained(people: &People, input: ExplainDecisionInput) -> ExplainDecisionOutput {
    people.world.read::<ExplainDecision>(input).await.unwrap()
}

#[tokio::test]
async fn explanation_matches_real_decision() {
    let people = People::new();
    for name in ["prod/db", "dev/db"] {
        people.world.create(name, Some("v")).await.unwrap();
    }
    let deny =
        format!(r#"{{"Effect":"Deny","Principal":{{"AWS":"{ANN}"}},"Action":"secretsmanager:*","Resource":"*"}}"#);
    let mut served = 0;
    let mut rejected = 0;
    for denies in [false, true] {
        if denies {
            people.secret_policy("prod/db", &deny).await.unwrap();
        }
        for statements in [
            r#"{"Effect":"Allow","Action":"secretsmanager:*","Resource":"*"}"#,
            r#"{"Effect":"Allow","Action":"secretsmanager:Describe*","Resource":"*"}"#,
            r#"{"Effect":"Allow","Action":"*","Resource":"arn:aws:secretsmanager:*:*:secret:dev/*"}"#,
            r#"{"Effect":"Allow","Action":"*","Resource":"*","Condition":{"StringEquals":{"secretsmanager:VersionStage":"AWSCURRENT"}}}"#,
            r#"{"Effect":"Allow","Action":"*","Resource":"*","Condition":{"StringEquals":{"aws:PrincipalTag/team":"red"}}}"#,
            r#"{"Effect":"Allow","Action":"*","Resource":"*"},{"Effect":"Deny","Action":"*","Resource":"arn:aws:secretsmanager:*:*:secret:dev/*"}"#,
        ] {
            people.allow_all(statements);
            for name in ["prod/db", "dev/db", "prod/none"] {
                let output = explained(&people, explain_input(ANN, GET, Some(name))).await;
                let is_denied = denied(people.get(name).await).is_some();
                assert_eq!(output.decision != "allowed", is_denied, "{statements} {name} {output:?}");
                assert_eq!(output.needed.is_empty(), !is_denied);
                if is_denied { rejected += 1 } else { served += 1 }
            }
        }
    }
    assert!(served > 5 && rejected > 5, "{served} {rejected}");
}

#[tokio::test]
async fn explanation_names_statement_and_missing_permission() {
    let people = People::new();
    people.world.create("db", Some("v")).await.unwrap();
    let output = explained(&people, explain_input(ANN, GET, Some("db"))).await;
    assert_eq!((output.decision, output.layer), ("implicitDeny", "identity-based policy"));
    assert!(output.decided_by.is_none() && output.needed[0].contains(ANN), "{output:?}");

    let office = r#"{"Sid":"Office","Effect":"Allow","Action":"*","Resource":"*","Condition":{"IpAddress":{"aws:SourceIp":"10.0.0.0/8"}}}"#;
    people.allow_all(office);
    let output = explained(&people, explain_input(ANN, "SecretsManager:getsecretvalue", Some("db"))).await;
    assert_eq!(output.missing_context_values, ["aws:SourceIp"], "the caller's address is not used");
    assert_eq!((output.near_misses[0].sid.as_deref(), output.near_misses[0].number), (Some("Office"), 1));
    let key = ContextEntryInput {
        context_key_name: text("AWS:sourceip"),
        context_key_values: Some(vec!["10.1.2.3".to_owned()]),
        context_key_type: None,
    };
    let inside = ExplainDecisionInput { context_entries: Some(vec![key]), ..explain_input(ANN, GET, Some("db")) };
    let output = explained(&people, inside).await;
    assert_eq!((output.decision, output.decided_by.unwrap().policy.as_str()), ("allowed", "own"));

    let root = explained(&people, explain_input("arn:aws:iam::123456789012:root", GET, Some("db"))).await;
    assert_eq!((root.decision, root.layer), ("allowed", "account root"));
    let role = explained(&people, explain_input("arn:aws:iam::123456789012:role/app", GET, Some("db"))).await;
    assert_eq!(role.decision, "implicitDeny");
}

#[tokio::test]
async fn new_secret_is_explained_with_arn_suffix() {
    let people = People::new();
    people.allow("secretsmanager:CreateSecret", "arn:aws:secretsmanager:*:*:secret:app/new-??????");
    let output = explained(&people, explain_input(ANN, "secretsmanager:CreateSecret", Some("app/new"))).await;
    assert_eq!(output.decision, "allowed");
    let input =
        CreateSecretInput { name: text("app/new"), client_request_token: text(&token("new")), ..Default::default() };
    people.write::<CreateSecret>(input).await.unwrap();
}

#[tokio::test]
async fn explanation_requires_access_to_policies() {
    let people = People::new();
    people.world.create("db", Some("v")).await.unwrap();
    let question = || explain_input(ANN, GET, Some("db"));
    assert!(denied(people.read::<ExplainDecision>(question()).await).is_some());
    people.allow("iam:SimulatePrincipalPolicy", ANN);
    let rejected = denied(people.read::<ExplainDecision>(question()).await).unwrap();
    assert!(rejected.contains("secretsmanager:GetResourcePolicy"), "{rejected}");
    people.allow_all(
        r#"{"Effect":"Allow","Action":["iam:SimulatePrincipalPolicy","secretsmanager:GetResourcePolicy"],"Resource":"*"}"#,
    );
    people.read::<ExplainDecision>(question()).await.unwrap();
}

#[tokio::test]
async fn cross_account_resources_are_not_explained() {
    let people = People::new();
    for (action, resource) in [
        (GET, "arn:aws:secretsmanager:us-east-1:210987654321:secret:db-AbCdEf"),
        ("kms:Decrypt", "arn:aws:kms:us-east-1:210987654321:key/5e11a1ec-0000-4000-8000-000000000000"),
        ("iam:GetUser", "arn:aws:iam::210987654321:user/ann"),
        ("sts:AssumeRole", "arn:aws:iam::210987654321:role/app"),
    ] {
        let rejected =
            people.world.read::<ExplainDecision>(explain_input(ANN, action, Some(resource))).await.unwrap_err();
        assert!(rejected.message.contains("another account"), "{rejected:?}");
    }
}

#[tokio::test]
async fn assume_role_explanation_includes_trust_policy() {
    let people = People::new();
    let role = "arn:aws:iam::123456789012:role/app";
    let explained = async || explained(&people, explain_input(ANN, "sts:AssumeRole", Some(role))).await.decision;
    assert_eq!(explained().await, "implicitDeny", "the account is trusted, the user has no policy");
    people.allow("sts:AssumeRole", role);
    assert_eq!(explained().await, "allowed");
    let trust = r#"{"Version":"2012-10-17","Statement":{"Effect":"Allow","Principal":{"AWS":"arn:aws:iam::123456789012:role/app"},"Action":"sts:AssumeRole"}}"#;
    people.change(IdentityChange::UpdateTrustPolicy { role: people.role, document: trust.into() }).unwrap();
    assert_eq!(explained().await, "implicitDeny");
}

#[tokio::test]
async fn invalid_questions_are_rejected() {
    let people = People::new();
    for (input, code) in [
        (explain_input(ANN, "secretsmanager:Frobnicate", None), ErrorCode::InvalidInput),
        (explain_input(ANN, "secretsmanager:ListSecrets", Some("db")), ErrorCode::InvalidInput),
        (explain_input(ANN, "conclave:RemoveNode", Some("7")), ErrorCode::InvalidInput),
        (explain_input("arn:aws:iam::123456789012:user/bert", GET, None), ErrorCode::NoSuchEntity),
        (explain_input("arn:aws:iam::123456789012:group/readers", GET, None), ErrorCode::NoSuchEntity),
        (explain_input("ann", GET, None), ErrorCode::Validation),
    ] {
        let shown = format!("{input:?}");
        assert_eq!(people.world.read::<ExplainDecision>(input).await.unwrap_err().code, code, "{shown}");
    }
}

#[tokio::test]
async fn large_simulation_yields_and_paginates() {
    let people = People::new();
    let turns = Arc::new(AtomicUsize::new(0));
    let counting = turns.clone();
    let other = tokio::spawn(async move {
        loop {
            counting.fetch_add(1, Ordering::Relaxed);
            tokio::task::yield_now().await;
        }
    });
    let actions: Vec<String> = (0..500).map(|number| format!("secretsmanager:Get{number}")).collect();
    let policy =
        r#"{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"secretsmanager:Get7*","Resource":"*"}}"#;
    let input = |marker| SimulateCustomPolicyInput {
        policy_input_list: Some(vec![policy.to_owned()]),
        action_names: Some(actions.clone()),
        max_items: Some(200),
        marker,
        ..Default::default()
    };
    let mut seen = Vec::new();
    let mut marker = None;
    loop {
        let response = people.world.read::<SimulateCustomPolicy>(input(marker)).await.unwrap();
        seen.extend(response.evaluation_results);
        marker = response.marker;
        if marker.is_none() {
            break;
        }
    }
    other.abort();
    assert!(turns.load(Ordering::Relaxed) >= 500, "{turns:?}");
    assert!(seen.iter().map(|result| &result.action).eq(&actions), "each once, in order");
    assert_eq!(seen.iter().filter(|result| result.decision == "allowed").count(), 11);
}

#[tokio::test]
async fn large_simulation_results_end_the_page_early() {
    let world = People::new().world;
    let statements = vec![r#"{"Effect":"Allow","Action":"*","Resource":"*"}"#; 1_000].join(",");
    let actions: Vec<String> = (0..30).map(|number| format!("kms:Action{number}")).collect();
    let mut seen = Vec::new();
    let mut marker = None;
    loop {
        let input = SimulateCustomPolicyInput {
            policy_input_list: Some(vec![format!(r#"{{"Statement":[{statements}]}}"#)]),
            action_names: Some(actions.clone()),
            marker,
            ..Default::default()
        };
        let page = world.read::<SimulateCustomPolicy>(input).await.unwrap();
        assert!((1..=12).contains(&page.evaluation_results.len()), "{} results", page.evaluation_results.len());
        seen.extend(page.evaluation_results.into_iter().map(|result| result.action));
        marker = page.marker;
        if marker.is_none() {
            break;
        }
    }
    assert_eq!(seen, actions);
}
