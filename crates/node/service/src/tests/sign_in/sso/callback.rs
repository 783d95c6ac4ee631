//! Tests of the round trip to the provider, and of console sessions.

use serde_json::json;
use state::{IdentityChange, ProviderFacts};
use types::{ErrorCode, IdentityKind, Plaintext, UniqueId, limits};

use super::provider::{CLIENT_ID, CLIENT_SECRET};
use super::{DEVELOPERS, Fixture, OPERATORS, anonymous, copy, new_role, trust};
use crate::pipeline::caller::Credential;
use crate::tests::sign_in::session::code;
use crate::tests::support::principals::{command, id};
use crate::tests::support::world::{START, account, caller};
use crate::{SsoCallback, SsoRequest};

#[tokio::test]
async fn person_gets_a_session_that_names_them() {
    for method in ["client_secret_basic", "client_secret_post", "none"] {
        let sso = Fixture::with_method(method).await;
        let before = sso.world.cluster.lock().next_index();
        let grant = sso.grant(json!({"preferred_username": "Anna Müller"})).await.unwrap();
        assert_eq!(sso.world.cluster.lock().next_index(), before, "nothing is written before a role is chosen");
        assert_eq!((grant.name.as_str(), grant.context.as_str()), ("Anna Müller", "/next"));
        assert_eq!(sso.last_record().actor.name.as_deref(), Some("Anna Müller"));

        let browser = sso.browser(&grant, DEVELOPERS).await.unwrap();
        let record = sso.last_record();
        let arn = "arn:aws:sts::123456789012:assumed-role/developers/Anna-M-ller";
        assert_eq!((record.name(), record.actor.arn.as_deref()), ("ConsoleLogin", Some(arn)));
        assert_eq!(sso.identity(&browser).await.unwrap(), arn);
        assert_eq!(sso.last_record().actor.session.unwrap().federation.unwrap().subject, "subject-1");
    }
}

#[tokio::test]
async fn groups_decide_the_roles_and_stay_out_of_the_cookie() {
    let sso = Fixture::new().await;
    let mut groups: Vec<_> = (0..498).map(|number| format!("/engineering/platform/{number:036}")).collect();
    groups.extend(["operators", "developers"].map(str::to_owned));
    let grant = sso.grant(json!({"groups": groups})).await.unwrap();
    assert_eq!(grant.roles.iter().map(|role| role.arn.as_str()).collect::<Vec<_>>(), [DEVELOPERS, OPERATORS]);
    let Credential::Console(cookie) = sso.browser(&grant, OPERATORS).await.unwrap().credential else { panic!() };
    assert!(cookie.len() < 1_000, "{}", cookie.len());

    let grant = sso.grant(json!({})).await.unwrap();
    for role in [OPERATORS, "arn:aws:iam::123456789012:role/app", "arn:aws:iam::210987654321:role/developers", ""] {
        assert_eq!(code(sso.browser(&grant, role).await), Some(ErrorCode::AccessDenied), "{role}");
    }
    sso.browser(&grant, DEVELOPERS).await.unwrap();
}

#[tokio::test]
async fn invalid_id_token_is_refused_and_recorded() {
    use ErrorCode::{AccessDenied, ExpiredIdentityToken, InvalidIdentityToken};
    let sso = Fixture::new().await;
    for (claims, expected, reason) in [
        (json!({"nonce": "other"}), InvalidIdentityToken, "nonce"),
        (json!({"nonce": null}), InvalidIdentityToken, "nonce"),
        (json!({"aud": "other"}), InvalidIdentityToken, "audience"),
        (json!({"aud": [CLIENT_ID, "other"]}), InvalidIdentityToken, "azp"),
        (json!({"azp": "other"}), InvalidIdentityToken, "azp"),
        (json!({"iss": "https://idp.example"}), InvalidIdentityToken, "issuer"),
        (json!({"exp": START.as_millis() / 1_000 - 120}), ExpiredIdentityToken, "expired"),
        (json!({"sub": "s".repeat(256)}), InvalidIdentityToken, "subject"),
        (json!({"preferred_username": null}), InvalidIdentityToken, "preferred_username"),
        (json!({"groups": null, "_claim_names": {"groups": "src1"}}), InvalidIdentityToken, "_claim_names"),
        (json!({"groups": ["sales"]}), AccessDenied, "No role trusts anna"),
        (json!({"https://aws.amazon.com/roles": OPERATORS}), AccessDenied, "No role"),
    ] {
        // Unauthenticated records are limited per second.
        sso.world.pass_minutes(1);
        let error = sso.grant(claims.clone()).await.unwrap_err();
        assert!(error.code == expected && error.message.contains(reason), "{claims}: {error}");
        let record = sso.last_record();
        assert_eq!((record.name(), &*record.resources[0].arn), ("SsoCallback", &*sso.arn));
        assert_eq!(record.failure.unwrap().message, error.message);
    }
    sso.grant(json!({"aud": [CLIENT_ID, "other"], "azp": CLIENT_ID})).await.unwrap();
}

#[tokio::test]
async fn foreign_callback_is_refused_and_recorded() {
    let sso = Fixture::new().await;
    let own = async || sso.callback(json!({})).await;
    let other = own().await;
    let empty = || Plaintext::new(Vec::new());
    let grant = sso.grant(json!({})).await.unwrap();
    for (callback, reason) in [
        (SsoCallback { ticket: empty(), ..own().await }, "no sign-in in progress"),
        (SsoCallback { ticket: copy(&grant.token), ..own().await }, "no sign-in in progress"),
        (SsoCallback { state: other.state.clone(), ..own().await }, "different sign-in"),
        (SsoCallback { state: String::new(), ..own().await }, "different sign-in"),
        (SsoCallback { code: copy(&other.code), ..own().await }, "invalid_grant"),
        (SsoCallback { code: empty(), ..own().await }, "no valid authorization code"),
        (SsoCallback { issuer: "https://other.example".to_owned(), ..own().await }, "issuer"),
        (SsoCallback { error: "access_denied".to_owned(), ..own().await }, "access_denied"),
    ] {
        let error = sso.complete(callback).await.unwrap_err();
        assert!(error.message.contains(reason), "{reason}: {error}");
        assert_eq!(sso.last_record().failure.unwrap().message, error.message);
    }
    for ticket in [&other.ticket, &grant.token] {
        let cookie = caller(Credential::Console(copy(ticket)), "us-east-1");
        assert_eq!(code(sso.identity(&cookie).await), Some(ErrorCode::UnrecognizedClient));
    }
    sso.configure(Some(CLIENT_ID), Some("wrong")).await.unwrap();
    assert!(sso.grant(json!({})).await.unwrap_err().message.contains("client secret"));
}

/// In a mix-up attack, the provider of the sign-in forwards the browser to another provider, whose response then
/// arrives with the right state and without `iss`.
#[tokio::test]
async fn response_for_another_provider_is_refused() {
    let sso = Fixture::new().await;
    let own = async || SsoCallback { issuer: String::new(), ..sso.callback(json!({})).await };
    assert_eq!(own().await.path, "/123456789012/idp.example");
    for path in ["", "/123456789012/other.example", "/210987654321/idp.example", "/123456789012/idp.example/realm"] {
        let error = sso.complete(SsoCallback { path: path.to_owned(), ..own().await }).await.unwrap_err();
        assert!(error.message.contains("not the identity provider"), "{path}: {error}");
    }
    sso.complete(own().await).await.unwrap();
}

/// Release 0.2.0 could register such a provider. Its claims would set condition keys such as `aws:SourceIp`.
#[tokio::test]
async fn provider_with_a_reserved_name_is_refused() {
    let mut sso = Fixture::new().await;
    let facts = sso.world.state().oidc_provider(&sso.arn).unwrap().facts.clone();
    sso.arn = sso.arn.replace("idp.example", "aws");
    let facts = ProviderFacts { arn: sso.arn.as_str().into(), url: "https://aws".into(), ..facts };
    sso.world.cluster.lock().commit(command(IdentityChange::CreateOidcProvider(facts))).unwrap();
    sso.configure(Some(CLIENT_ID), Some(CLIENT_SECRET)).await.unwrap();
    assert!(sso.grant(json!({})).await.unwrap_err().message.contains("built-in keys"));
}

#[tokio::test]
async fn most_roles_and_many_groups_stay_within_the_step_budget() {
    let sso = Fixture::new().await;
    let existing = sso.world.state().roles(account(), None).count();
    let document = trust(&sso.arn, "developers");
    for number in existing..limits::ROLES_PER_ACCOUNT {
        let digits = std::array::from_fn(|at| u8::from((number >> at) & 1 == 1));
        let role = new_role(UniqueId::new(IdentityKind::Role, digits), &format!("role-{number}"), &document);
        sso.world.cluster.lock().commit(command(role)).unwrap();
    }
    let groups: Vec<_> = (0..499).map(|number| format!("{number:036}")).chain(["developers".to_owned()]).collect();
    let callback = sso.callback(json!({"groups": groups})).await;
    // The deadline depends on the machine's load, and the step budget does not.
    let mut patient = anonymous();
    patient.arrived += std::time::Duration::from_hours(1);
    let grant = sso.world.pipeline.complete_sso(&patient, callback).await.unwrap();
    assert_eq!(grant.roles.len(), limits::ROLES_PER_ACCOUNT - existing + 1);
    sso.browser(&grant, &grant.roles.last().unwrap().arn).await.unwrap();
}

#[tokio::test]
async fn one_sign_in_yields_one_session() {
    let sso = Fixture::new().await;
    let first = sso.callback(json!({})).await;
    let replay = || SsoCallback {
        ticket: copy(&first.ticket),
        path: first.path.clone(),
        state: first.state.clone(),
        code: copy(&first.code),
        issuer: String::new(),
        error: String::new(),
        error_description: String::new(),
    };
    let one = sso.complete(replay()).await.unwrap();
    let other = sso.complete(replay()).await.unwrap();
    let results = tokio::join!(sso.browser(&one, DEVELOPERS), sso.browser(&other, DEVELOPERS));
    assert_ne!(results.0.is_ok(), results.1.is_ok());
    assert_eq!(code(sso.browser(&one, DEVELOPERS).await), Some(ErrorCode::UnrecognizedClient));
    let error = sso.complete(replay()).await.unwrap_err();
    assert!(error.message.contains("already been used"), "{error}");
    assert_eq!(sso.last_record().failure.unwrap().message, error.message);
}

#[tokio::test]
async fn every_step_and_the_session_expire() {
    let sso = Fixture::new().await;
    let callback = sso.callback(json!({})).await;
    let grant = sso.grant(json!({})).await.unwrap();
    let browser = sso.sign_in(json!({})).await;
    sso.world.pass_minutes(10);
    assert_eq!(code(sso.complete(callback).await), Some(ErrorCode::UnrecognizedClient));
    assert_eq!(code(sso.browser(&grant, DEVELOPERS).await), Some(ErrorCode::UnrecognizedClient));
    let state = sso.world.state();
    let session = sso.world.pipeline.authenticator.authenticate(&browser.credential, &state, START).unwrap().session;
    assert_eq!(session.unwrap().expires.since(START).as_secs(), 3_600, "the role's maximum applies");
}

#[tokio::test]
async fn grant_does_not_outlive_the_trust_policy() {
    let sso = Fixture::new().await;
    let grant = sso.grant(json!({})).await.unwrap();
    let document = r#"{"Version":"2012-10-17","Statement":{"Effect":"Allow","Principal":{"AWS":"123456789012"},"Action":"sts:AssumeRole"}}"#;
    let change = IdentityChange::UpdateTrustPolicy { role: id(IdentityKind::Role, b'd'), document: document.into() };
    sso.world.cluster.lock().commit(command(change)).unwrap();
    assert_eq!(code(sso.browser(&grant, DEVELOPERS).await), Some(ErrorCode::AccessDenied));
}

#[tokio::test]
async fn invalid_start_is_refused_and_recorded() {
    let sso = Fixture::new().await;
    for (request, expected) in [
        (SsoRequest { provider: format!("{}.other", sso.arn), ..sso.request() }, ErrorCode::NoSuchEntity),
        (SsoRequest { callback_url: "javascript:alert(1)".to_owned(), ..sso.request() }, ErrorCode::Validation),
        (SsoRequest { context: "x".repeat(1_537), ..sso.request() }, ErrorCode::Validation),
        (SsoRequest { context: "\0".repeat(1_536), ..sso.request() }, ErrorCode::Validation),
    ] {
        assert_eq!(code(sso.world.pipeline.begin_sso(&anonymous(), request).await), Some(expected));
        assert_eq!(sso.last_record().failure.unwrap().code, expected.aws_name());
    }
    let longest = SsoRequest { context: "x".repeat(1_536), ..sso.request() };
    sso.world.pipeline.begin_sso(&anonymous(), longest).await.unwrap();
}

#[tokio::test]
async fn user_info_adds_claims_and_its_failure_skips_no_deny() {
    let sso = Fixture::new().await;
    let statement = |effect| json!({"Effect": effect, "Action": "sts:AssumeRoleWithWebIdentity", "Principal": {"Federated": sso.arn}});
    let mut deny = statement("Deny");
    deny["Condition"] = json!({"ForAnyValue:StringEquals": {"idp.example:groups": "contractors"}});
    let policy = json!({"Version": "2012-10-17", "Statement": [statement("Allow"), deny]}).to_string();
    let role =
        new_role(UniqueId::new(IdentityKind::Role, std::array::from_fn(|at| u8::from(at == 0))), "staff", &policy);
    sso.world.cluster.lock().commit(command(role)).unwrap();
    let roles = async |user_info, groups: Option<[&str; 1]>| {
        *sso.provider.user_info.lock() = Some(user_info);
        sso.world.pass_minutes(1);
        sso.grant(json!({"groups": groups})).await.map(|grant| grant.roles.len()).map_err(|error| error.message)
    };
    let member_of = |group| json!({"sub": "subject-1", "groups": [group]});
    assert_eq!(roles(member_of("developers"), None).await, Ok(2));
    assert_eq!(roles(member_of("developers"), Some(["sales"])).await, Ok(1));
    let refusal = roles(member_of("contractors"), None).await.unwrap_err();
    assert!(refusal.contains("sent these claims") && refusal.contains("groups"), "{refusal}");
    assert!(roles(json!({"sub": "other"}), None).await.unwrap_err().contains("different subject"));
    assert!(roles(json!("broken"), None).await.unwrap_err().contains("UserInfo endpoint failed"));
    assert_eq!(roles(json!("broken"), Some(["developers"])).await, Ok(2));
}

#[tokio::test]
async fn refusal_quotes_the_description_unless_it_repeats_the_code() {
    let sso = Fixture::new().await;
    for (code, reason) in [("other", "(invalid_grant: AADSTS70008: expired)"), ("70008", "(invalid_grant)")] {
        let callback = SsoCallback { code: Plaintext::copy_from(code.as_bytes()), ..sso.callback(json!({})).await };
        let error = sso.complete(callback).await.unwrap_err();
        assert!(error.message.contains(reason), "{error}");
    }
}
