//! Password sessions share the console's lockout, policies and audit events.
//!
//! The integration tests cover MFA codes, and the full matrix of revocations.

use std::sync::Arc;

use api::console::SearchSecretsInput;
use api::login_profiles::{ChangePasswordInput, GetLoginProfileInput, UpdateLoginProfileInput};
use api::sessions::{SignInInput, SignOutInput};
use types::{ApiError, ErrorCode};

use super::session::{PASSWORD, TIMES, code, is_served, link, password, people, set_password, sign_in};
use crate::iam::GetLoginProfile;
use crate::pipeline::caller::{Caller, Credential};
use crate::secrets::SearchSecrets;
use crate::sts::messages::{AssumeRoleInput, Credentials};
use crate::sts::operations::AssumeRole;
use crate::tests::support::principals::{People, put};
use crate::tests::support::world::{Signed, bytes, caller, text};

fn input(user: &str, password: &str) -> SignInInput {
    SignInInput { user_name: text(user), password: bytes(password), ..Default::default() }
}

async fn credentials(people: &People, input: SignInInput) -> Result<Credentials, ApiError> {
    let anonymous = caller(Credential::Nothing, "us-east-1");
    Ok(people.world.pipeline.start_password_session(&anonymous, input).await?.output.credentials)
}

async fn log_in(people: &People, input: SignInInput) -> Result<Caller, ApiError> {
    Ok(signed_with(credentials(people, input).await?))
}

fn signed_with(issued: Credentials) -> Caller {
    let token = String::from_utf8(issued.session_token.expose_secret().to_vec()).ok();
    let signed = Signed { id: issued.access_key_id, secret: issued.secret_access_key.expose_secret().to_vec(), token };
    caller(Credential::Signature(Arc::new(signed)), "us-east-1")
}

async fn with_password() -> People {
    let people = people();
    set_password(&people, "ann", PASSWORD).await.unwrap();
    people
}

#[tokio::test]
async fn failures_count_toward_the_console_lockout() {
    let people = with_password().await;
    let unknown = log_in(&people, input("nobody", PASSWORD)).await.unwrap_err();
    for tried in ["one", "two", "three"] {
        assert_eq!(log_in(&people, input("ann", tried)).await.unwrap_err(), unknown);
    }
    for tried in ["four", "five", PASSWORD] {
        assert_eq!(sign_in(&people, password("ann", tried), TIMES).await.unwrap_err(), unknown);
    }
    assert_eq!(log_in(&people, input("ann", PASSWORD)).await.unwrap_err(), unknown);
    people.world.pass_hours(1);
    log_in(&people, input("ann", PASSWORD)).await.unwrap();
}

#[tokio::test]
async fn session_expires_or_is_signed_out() {
    let people = with_password().await;
    let pipeline = &people.world.pipeline;
    let lasting = |seconds| SignInInput { duration_seconds: Some(seconds), ..input("ann", PASSWORD) };
    for seconds in [-1, 899, 43_201] {
        assert_eq!(code(log_in(&people, lasting(seconds)).await), Some(ErrorCode::Validation));
    }
    let short = log_in(&people, lasting(900)).await.unwrap();
    let long = log_in(&people, lasting(3_600)).await.unwrap();
    pipeline.read::<GetLoginProfile>(&short, GetLoginProfileInput::default()).await.unwrap();
    people.world.pass_minutes(16);
    let late = pipeline.read::<SearchSecrets>(&short, SearchSecretsInput::default()).await;
    assert_eq!(code(late), Some(ErrorCode::ExpiredToken));

    assert!(is_served(&people, &long).await);
    pipeline.end_password_session(&long, SignOutInput::default()).await.unwrap();
    assert!(!is_served(&people, &long).await);
    let by_key = pipeline.end_password_session(&people.ann, SignOutInput::default()).await;
    assert_eq!(code(by_key), Some(ErrorCode::InvalidRequest));
}

#[tokio::test]
async fn explicit_deny_blocks_and_suspends_sessions() {
    let people = with_password().await;
    let open = log_in(&people, input("ann", PASSWORD)).await.unwrap();
    people.allow_all(
        r#"{"Effect":"Allow","Action":"*","Resource":"*"},{"Effect":"Deny","Action":"signin:*","Resource":"*"}"#,
    );
    assert_eq!(code(log_in(&people, input("ann", PASSWORD)).await), Some(ErrorCode::AccessDenied));
    assert!(!is_served(&people, &open).await);
}

#[tokio::test]
async fn required_password_change_comes_first() {
    let people = with_password().await;
    let reset =
        UpdateLoginProfileInput { user_name: text("ann"), password_reset_required: Some(true), ..Default::default() };
    people.world.pipeline.update_login_profile(&people.world.caller, reset).await.unwrap();
    assert_eq!(code(log_in(&people, input("ann", PASSWORD)).await), Some(ErrorCode::PasswordPolicyViolation));
    let unchanged = SignInInput { new_password: bytes(PASSWORD), ..input("ann", PASSWORD) };
    assert_eq!(code(log_in(&people, unchanged).await), Some(ErrorCode::PasswordPolicyViolation));
    people.allow("*", "*");
    let unchanged = ChangePasswordInput { old_password: bytes(PASSWORD), new_password: bytes(PASSWORD) };
    let refused = people.world.pipeline.change_password(&people.ann, unchanged).await;
    assert_eq!(code(refused), Some(ErrorCode::PasswordPolicyViolation));

    let changing = SignInInput { new_password: bytes("second password"), ..input("ann", PASSWORD) };
    assert!(is_served(&people, &log_in(&people, changing).await.unwrap()).await);
    assert_eq!(code(log_in(&people, input("ann", PASSWORD)).await), Some(ErrorCode::UnrecognizedClient));
}

#[tokio::test]
async fn audit_events_are_those_of_the_console_and_hold_no_secret() {
    let people = with_password().await;
    log_in(&people, input(PASSWORD, "ann")).await.unwrap_err();
    log_in(&people, input("ann", "a wrong guess")).await.unwrap_err();
    let issued = credentials(&people, input("ann", PASSWORD)).await.unwrap();
    let records = people.world.trail.records();
    let logins: Vec<_> = records.iter().map(|found| &found.record).filter(|it| it.name() == "ConsoleLogin").collect();
    assert_eq!(logins.iter().map(|it| it.is_failed_sign_in()).collect::<Vec<_>>(), [true, true, false]);
    let recorded = format!("{logins:?}");
    assert!(recorded.contains(issued.access_key_id.as_str()) && recorded.contains("LoginTo"), "{recorded}");
    let issued =
        [&issued.secret_access_key, &issued.session_token].map(|it| str::from_utf8(it.expose_secret()).unwrap());
    for secret in issued.into_iter().chain([PASSWORD, "a wrong guess"]) {
        assert!(!recorded.contains(secret), "{recorded}");
    }
}

#[tokio::test]
async fn node_without_console_refuses_passwords() {
    let people = People::new();
    set_password(&people, "ann", PASSWORD).await.unwrap();
    for tried in [PASSWORD, "a wrong guess"] {
        let refused = log_in(&people, input("ann", tried)).await.unwrap_err();
        assert!(refused.code == ErrorCode::InvalidRequest && refused.message.contains("[console]"), "{refused}");
    }
}

#[tokio::test]
async fn session_lasts_no_longer_than_a_console_session() {
    let people = with_password().await;
    let default = log_in(&people, input("ann", PASSWORD)).await.unwrap();
    let longest = SignInInput { duration_seconds: Some(43_200), ..input("ann", PASSWORD) };
    let longest = log_in(&people, longest).await.unwrap();
    for (minutes, expected) in [(479, true), (2, false)] {
        people.world.pass_minutes(minutes);
        assert_eq!([is_served(&people, &default).await, is_served(&people, &longest).await], [expected; 2]);
    }
}

async fn assume_role(people: &People, caller: &Caller) -> Credentials {
    people.change(put(people.role, r#"{"Effect":"Allow","Action":"*","Resource":"*"}"#)).unwrap();
    let role_arn = text("arn:aws:iam::123456789012:role/app");
    let role_session_name = text("ann");
    let input = AssumeRoleInput { role_arn, role_session_name, ..Default::default() };
    people.world.pipeline.write::<AssumeRole>(caller, input).await.unwrap().output.credentials
}

async fn open_console(people: &People, caller: &Caller) -> Caller {
    let link = link(people, caller).await;
    sign_in(people, link(), TIMES).await.unwrap()
}

#[tokio::test]
async fn sign_out_revokes_derived_sessions() {
    let people = with_password().await;
    let sign_out = async |caller: &Caller| {
        people.world.pipeline.end_password_session(caller, SignOutInput::default()).await.unwrap();
    };
    let user = log_in(&people, input("ann", PASSWORD)).await.unwrap();
    let unrelated = log_in(&people, input("ann", PASSWORD)).await.unwrap();

    let role = signed_with(assume_role(&people, &user).await);
    let browser = open_console(&people, &role).await;
    assert!(is_served(&people, &browser).await);
    sign_out(&role).await;
    assert!(!is_served(&people, &browser).await);

    let role = signed_with(assume_role(&people, &user).await);
    let derived = [open_console(&people, &user).await, open_console(&people, &role).await, role];
    let unused_link = link(&people, &user).await;
    for session in &derived {
        assert!(is_served(&people, session).await);
    }
    sign_out(&user).await;
    for session in &derived {
        assert!(!is_served(&people, session).await);
    }
    assert_eq!(code(sign_in(&people, unused_link(), TIMES).await), Some(ErrorCode::UnrecognizedClient));
    assert!(is_served(&people, &unrelated).await);
}

#[tokio::test]
async fn role_session_expires_with_its_password_session() {
    let people = with_password().await;
    let short = SignInInput { duration_seconds: Some(900), ..input("ann", PASSWORD) };
    let user = credentials(&people, short).await.unwrap();
    let expiration = user.expiration;
    let role = assume_role(&people, &signed_with(user)).await;
    assert_eq!(role.expiration, expiration);
    people.world.pass_minutes(16);
    assert!(!is_served(&people, &signed_with(role)).await);
}

#[tokio::test]
async fn suspended_session_can_sign_out() {
    let people = with_password().await;
    let session = log_in(&people, input("ann", PASSWORD)).await.unwrap();
    people.allow_all(r#"{"Effect":"Deny","Action":"*","Resource":"*"}"#);
    people.world.pipeline.end_password_session(&session, SignOutInput {}).await.unwrap();
    people.allow("*", "*");
    assert!(!is_served(&people, &session).await);
}

#[tokio::test]
async fn sign_out_succeeds_after_a_copy_has_filled_the_list() {
    let people = with_password().await;
    let session = log_in(&people, input("ann", PASSWORD)).await.unwrap();
    for _ in 0..types::limits::REVOKED_SESSIONS_PER_PRINCIPAL {
        sign_in(&people, (link(&people, &session).await)(), TIMES).await.unwrap();
    }
    people.world.pipeline.end_password_session(&session, SignOutInput {}).await.unwrap();
    assert!(!is_served(&people, &session).await);
    sign_in(&people, (link(&people, &people.ann).await)(), TIMES).await.unwrap();
}
