//! Tests of SearchSecrets with `accessible_only`: it finds what DescribeSecret allows, and reveals nothing else.

use std::sync::Arc;
use std::time::{Duration, Instant};

use api::console::SearchSecretsInput;
use state::{BuiltInPolicy, IdentityChange, PolicyRef};
use types::{ErrorCode, Steps};

use crate::pipeline::Call;
use crate::pipeline::authorize::Action;
use crate::pipeline::budget::{RequestBudget, budget_exceeded};
use crate::pipeline::caller::Caller;
use crate::secrets::messages::{CreateSecretInput, DescribeSecretInput, ListSecretsInput, TagInput};
use crate::secrets::{CreateSecret, DescribeSecret, ListSecrets, SearchSecrets};
use crate::sts::messages::AssumeRoleInput;
use crate::sts::operations::AssumeRole;
use crate::tests::sign_in::session::code;
use crate::tests::sts::sessions::in_session;
use crate::tests::support::principals::{People, USER_KEY, USER_SECRET, put};
use crate::tests::support::world::{caller, signed, text, token};

/// Each secret's name and `team` tag, in the order of their names.
const SECRETS: [(&str, &str); 7] = [
    ("ann/notes", "red"),
    ("app", "red"),
    ("app/db", "blue"),
    ("app/hidden/key", "red"),
    ("app/web/key", "red"),
    ("blue/db", "blue"),
    ("other/db", "red"),
];

async fn people() -> People {
    let people = People::new();
    for (name, team) in SECRETS.into_iter().rev() {
        let name = text(name);
        let tags = Some(vec![TagInput { key: text("team"), value: text(team) }]);
        let input = CreateSecretInput { name, tags, client_request_token: text(&token("1")), ..Default::default() };
        people.world.write::<CreateSecret>(input).await.unwrap();
    }
    people
}

pub(super) fn statement(effect: &str, names: &str, condition: &str) -> String {
    format!(
        r#"{{"Effect":"{effect}","Action":"secretsmanager:DescribeSecret",
            "Resource":"arn:aws:secretsmanager:us-east-1:123456789012:secret:{names}"{condition}}}"#
    )
}

pub(super) fn allow(names: &str) -> String {
    statement("Allow", names, "")
}

pub(super) fn accessible() -> SearchSecretsInput {
    SearchSecretsInput { accessible_only: Some(true), ..Default::default() }
}

/// Returns the names from all pages, and checks that DescribeSecret allows exactly those.
async fn found_by(people: &People, caller: &Caller) -> String {
    let pipeline = &people.world.pipeline;
    let mut found = Vec::new();
    let mut next_token = None;
    loop {
        let input = SearchSecretsInput { max_results: Some(2), next_token, ..accessible() };
        let page = pipeline.read::<SearchSecrets>(caller, input).await.unwrap().output;
        found.extend(page.secrets.iter().map(|row| row.secret.name.to_string()));
        next_token = page.next_token;
        if next_token.is_none() {
            assert_eq!(page.total, Some(found.len()));
            break;
        }
    }
    for (name, _) in SECRETS {
        let described = pipeline.read::<DescribeSecret>(caller, DescribeSecretInput { secret_id: text(name) }).await;
        assert_eq!(described.is_ok(), found.iter().any(|one| one == name), "{name}");
    }
    found.join(" ")
}

#[tokio::test]
async fn identity_policies_decide_for_each_secret() {
    let people = people().await;
    assert_eq!(found_by(&people, &people.ann).await, "");
    let same_team = r#","Condition":{"StringEquals":{"aws:ResourceTag/team":"${aws:PrincipalTag/team}"}}"#;
    let with_mfa = r#","Condition":{"Bool":{"aws:MultiFactorAuthPresent":"true"}}"#;
    let all_but_app = r#"{"Effect":"Allow","Action":"*","NotResource":"arn:aws:secretsmanager:*:*:secret:a*"}"#;
    let red = r#","Condition":{"StringEquals":{"SecretsManager:ResourceTag/team":"red"}}"#;
    let deny_outside =
        |names, condition| statement("Deny", names, condition).replace(r#""Resource""#, r#""NotResource""#);
    for (statements, expected) in [
        (vec![allow("app*"), statement("Deny", "app-*", "")], "app/db app/hidden/key app/web/key"),
        (vec![allow("app/*"), statement("Deny", "app/db-??????", "")], "app/hidden/key app/web/key"),
        (vec![allow("app/*"), statement("Deny", "*/key-*", "")], "app/db"),
        (vec![allow("app/*"), statement("Deny", "app/w*", red)], "app/db app/hidden/key"),
        (vec![allow("*"), deny_outside("app/*", "")], "app/db app/hidden/key app/web/key"),
        (vec![allow("*"), deny_outside("app/w*", red)], "app/db app/web/key blue/db"),
        (vec![allow("app/*"), allow("app0ü*"), allow("b{*")], "app/db app/hidden/key app/web/key"),
        (vec![allow("app-*")], "app"),
        (vec![allow("app/*")], "app/db app/hidden/key app/web/key"),
        (vec![allow("app/*"), statement("Deny", "app/hidden/*", "")], "app/db app/web/key"),
        (
            vec![allow("app/d*"), allow("a*"), allow("other/*")],
            "ann/notes app app/db app/hidden/key app/web/key other/db",
        ),
        (vec![allow("app-??????")], "app"),
        (vec![allow("*/db-*")], "app/db blue/db other/db"),
        (vec![allow("${aws:username}/*"), allow("${aws:PrincipalTag/team}/*")], "ann/notes blue/db"),
        (vec![allow("${aws:ResourceTag/team, 'none'}/*")], "blue/db"),
        (vec![statement("Allow", "*", same_team)], "app/db blue/db"),
        (vec![statement("Allow", "app/*", with_mfa)], ""),
        (vec![all_but_app.to_owned()], "blue/db other/db"),
        (vec![allow("app/*").replace("DescribeSecret", "GetSecretValue")], ""),
        (vec![allow("app/*").replace("us-east-1", "us-east-2")], ""),
    ] {
        people.allow_all(&statements.join(","));
        assert_eq!(found_by(&people, &people.ann).await, expected, "{statements:?}");
    }
    assert_eq!(found_by(&people, &people.world.caller).await, SECRETS.map(|(name, _)| name).join(" "));
}

#[tokio::test]
async fn every_policy_layer_applies() {
    let people = people().await;
    let for_ann = |effect: &str| {
        let principal = r#""Principal":{"AWS":"arn:aws:iam::123456789012:user/ann"}"#;
        format!(r#"{{"Effect":"{effect}",{principal},"Action":"secretsmanager:DescribeSecret","Resource":"*"}}"#)
    };
    people.allow_all(&format!(r#"{},{{"Effect":"Allow","Action":"sts:AssumeRole","Resource":"*"}}"#, allow("app/*")));
    people.secret_policy("other/db", &for_ann("Allow")).await.unwrap();
    people.secret_policy("app/db", &for_ann("Deny")).await.unwrap();
    assert_eq!(found_by(&people, &people.ann).await, "app/hidden/key app/web/key other/db");
    assert_eq!(found_by(&people, &caller(signed(USER_KEY, USER_SECRET), "eu-central-1")).await, "");

    people.change(put(people.role, &allow("app/*"))).unwrap();
    let assume = AssumeRoleInput {
        role_arn: text("arn:aws:iam::123456789012:role/app"),
        role_session_name: text("night"),
        policy: Some(format!(r#"{{"Version":"2012-10-17","Statement":{}}}"#, allow("*/db-*"))),
        ..Default::default()
    };
    let session = in_session(&people.write::<AssumeRole>(assume).await.unwrap().credentials);
    assert_eq!(found_by(&people, &session).await, "app/db");

    let policy = PolicyRef::BuiltIn(BuiltInPolicy::named("IAMReadOnlyAccess").unwrap());
    people.change(IdentityChange::SetBoundary { of: people.role, policy }).unwrap();
    assert_eq!(found_by(&people, &session).await, "");
}

#[tokio::test]
async fn resource_policies_share_secrets_until_they_change() {
    let people = people().await;
    let allow_to =
        |principal: &str| format!(r#"{{"Effect":"Allow",{principal},"Action":"secretsmanager:D*","Resource":"*"}}"#);
    let if_named = |name| format!(r#""Principal":"*","Condition":{{"StringEquals":{{"aws:username":"{name}"}}}}"#);
    for (principal, expected) in [
        (r#""Principal":{"AWS":"arn:aws:iam::123456789012:user/ann"}"#.to_owned(), "other/db"),
        (r#""Principal":{"AWS":"arn:aws:iam::123456789012:role/app"}"#.to_owned(), ""),
        (format!(r#""Principal":{{"AWS":"{}"}}"#, people.user.as_str()), "other/db"),
        (r#""Principal":{"AWS":"123456789012"}"#.to_owned(), ""),
        (if_named("ann"), "other/db"),
        (if_named("bob"), ""),
        (r#""NotPrincipal":{"AWS":"arn:aws:iam::123456789012:role/app"}"#.to_owned(), "other/db"),
    ] {
        people.secret_policy("other/db", &allow_to(&principal)).await.unwrap();
        assert_eq!(found_by(&people, &people.ann).await, expected, "{principal}");
    }

    people.allow_all(&statement("Deny", "other/*", ""));
    assert_eq!(found_by(&people, &people.ann).await, "");
}

#[tokio::test]
async fn counts_folders_and_tokens_cover_only_accessible_secrets() {
    let people = people().await;
    people.allow_all(&[allow("app/*"), statement("Deny", "app/hidden/*", "")].join(","));
    let search = async |input| people.read::<SearchSecrets>(input).await.unwrap();
    for (prefix, folder, count) in [("", "app/", 2), ("app/", "app/web/", 1)] {
        let found = search(SearchSecretsInput { name_prefix: text(prefix), ..accessible() }).await;
        let matching: Vec<_> = found.matching_folders.iter().map(|one| (one.name.as_str(), one.count)).collect();
        assert_eq!(matching, [(folder, Some(count))]);
        assert_eq!(found.folders, [folder]);
    }
    for input in [
        SearchSecretsInput { name_prefix: text("app/hidden/"), ..accessible() },
        SearchSecretsInput { words: text("hidden"), ..accessible() },
        SearchSecretsInput { names: Some(vec!["other/db".to_owned()]), ..accessible() },
    ] {
        let found = search(input).await;
        assert_eq!((found.total, found.secrets.len(), found.matching_folders.len()), (Some(0), 0, 0));
    }
    // A forged token counts only the accessible secrets before it.
    let found = search(SearchSecretsInput { next_token: text("0:app/i"), ..accessible() }).await;
    assert_eq!((found.offset, found.previous_token.as_deref(), found.next_token), (Some(1), Some("0:app/db"), None));
}

#[tokio::test]
async fn work_is_charged_and_does_not_depend_on_hidden_matches() {
    let people = people().await;
    people.allow_all(&allow("blue/*"));
    let search = async |budget, input| {
        let pipeline = &people.world.pipeline;
        let mut call = Call::<SearchSecrets>::new(input);
        let mut record = pipeline.open_record(Action::ListSecrets, &people.ann);
        let work = Arc::new(RequestBudget::new(Steps::new(budget), Instant::now() + Duration::from_hours(1)));
        record.work = work.clone();
        pipeline.read_recorded(&people.ann, &mut call, &mut record).await.map(|_| budget - work.steps.left())
    };
    let cost = async |prefix: &str| {
        search(1 << 20, SearchSecretsInput { name_prefix: text(prefix), ..accessible() }).await.unwrap()
    };
    let steps = cost("app/").await;
    assert_eq!(cost("zoo/").await, steps);
    for budget in [steps / 2, steps * 3 / 4, steps - 1] {
        assert_eq!(search(budget, accessible()).await.unwrap_err().message, budget_exceeded().message);
    }
}

#[tokio::test]
async fn search_is_audited_and_grants_no_full_listing() {
    let people = people().await;
    people.allow_all(&allow("app/*"));
    people.read::<SearchSecrets>(accessible()).await.unwrap();
    let record = people.world.trail.records().pop().unwrap().record;
    assert_eq!((record.name(), record.actor.name.as_deref()), ("SearchSecrets", Some("ann")));
    assert!(record.parameters.contains(&("accessibleOnly".to_owned(), audit::Value::Bool(true))), "{record:?}");

    let denied = Some(ErrorCode::AccessDenied);
    assert_eq!(code(people.read::<SearchSecrets>(SearchSecretsInput::default()).await), denied);
    assert_eq!(code(people.read::<ListSecrets>(ListSecretsInput::default()).await), denied);
    let deny = r#"{"Effect":"Deny","Action":"secretsmanager:ListSecrets","Resource":"*"}"#;
    people.allow_all(&format!("{},{deny}", allow("app/*")));
    assert_eq!(code(people.read::<SearchSecrets>(accessible()).await), denied);
}
