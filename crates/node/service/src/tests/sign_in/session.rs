//! Tests of console passwords, sign-in links and sessions, using a manual clock.

use std::sync::OnceLock;
use std::time::Duration;

use api::console::{CreateConsoleLinkInput, SearchSecretsInput};
use api::login_profiles::{
    ChangePasswordInput, CreateLoginProfileInput, DeleteLoginProfileInput, GetLoginProfileInput,
    UpdateLoginProfileInput,
};
use types::{ApiError, ErrorCode, Plaintext, limits};

use crate::iam::messages::DeleteUserInput;
use crate::iam::{DeleteLoginProfile, DeleteUser, GetLoginProfile, RevokeUserSessions};
use crate::pipeline::caller::{Caller, Credential};
use crate::secrets::SearchSecrets;
use crate::sign_in::{ConsoleEndpoint, CreateConsoleLink};
use crate::sts::messages::{AssumeRoleInput, RevokeUserSessionsInput};
use crate::sts::operations::AssumeRole;
use crate::tests::support::principals::{People, USER_KEY, USER_SECRET, put};
use crate::tests::support::world::{bytes, caller, text};
use crate::{SessionTimeouts, SignIn};

pub(crate) const PASSWORD: &str = "correct horse";
pub(crate) const TIMES: SessionTimeouts =
    SessionTimeouts { whole: Duration::from_hours(8), idle: Duration::from_mins(30) };

fn typed(text: &str) -> Plaintext {
    Plaintext::copy_from(text.as_bytes())
}

pub(crate) fn password(user: &str, password: &str) -> SignIn {
    let account = String::new();
    let user = user.to_owned();
    SignIn::Password { account, user, password: typed(password), code: typed(""), new_password: typed("") }
}

pub(crate) fn access_key(secret: &[u8]) -> SignIn {
    SignIn::AccessKey {
        id: USER_KEY.to_owned(),
        secret: Plaintext::copy_from(secret),
        token: typed(""),
        code: typed(""),
    }
}

pub(crate) fn code<T>(result: Result<T, ApiError>) -> Option<ErrorCode> {
    result.err().map(|error| error.code)
}

/// Returns a cluster with a console and the user `ann`, who has all permissions.
pub(crate) fn people() -> People {
    let people = People::new();
    people.allow("*", "*");
    people.world.pipeline.extension::<OnceLock<ConsoleEndpoint>>().get_or_init(|| ConsoleEndpoint {
        url: String::new(),
        certificate: Box::new(|| None),
        session_lifetime: TIMES.whole,
    });
    people
}

pub(crate) async fn set_password(people: &People, user: &str, password: &str) -> Result<(), ApiError> {
    let input = CreateLoginProfileInput { user_name: text(user), password: bytes(password), ..Default::default() };
    people.world.pipeline.create_login_profile(&people.world.caller, input).await.map(drop)
}

/// Signs in and returns a caller that presents the session cookie.
pub(crate) async fn sign_in(people: &People, method: SignIn, times: SessionTimeouts) -> Result<Caller, ApiError> {
    let cookie =
        Box::pin(people.world.pipeline.sign_in(caller(Credential::Nothing, "us-east-1"), method, times)).await?;
    Ok(caller(Credential::Console(cookie), "us-east-1"))
}

pub(crate) async fn is_served(people: &People, browser: &Caller) -> bool {
    people.world.pipeline.read::<SearchSecrets>(browser, SearchSecretsInput::default()).await.is_ok()
}

pub(crate) async fn link(people: &People, creator: &Caller) -> impl Fn() -> SignIn + use<> {
    let link =
        people.world.pipeline.write::<CreateConsoleLink>(creator, CreateConsoleLinkInput::default()).await.unwrap();
    move || SignIn::Link(Plaintext::copy_from(link.output.token.expose_secret()))
}

#[tokio::test]
async fn login_profile_errors_match_iam() {
    let people = people();
    let get = async |user| {
        let found = people.world.read::<GetLoginProfile>(GetLoginProfileInput { user_name: text(user) }).await;
        found.err().map(|error| error.message.into_owned())
    };
    assert_eq!(get("nobody").await.unwrap(), "The user with name nobody cannot be found.");
    for invalid_value in ["1234567".to_owned(), "x".repeat(129)] {
        assert_eq!(code(set_password(&people, "ann", &invalid_value).await), Some(ErrorCode::PasswordPolicyViolation));
    }
    assert_eq!(get("ann").await.unwrap(), "Login Profile for User ann cannot be found.");

    people.create_user_named(crate::tests::support::principals::id(types::IdentityKind::User, b'C'), "bert");
    set_password(&people, "bert", PASSWORD).await.unwrap();
    assert_eq!(get("bert").await, None);
    assert_eq!(code(set_password(&people, "bert", PASSWORD).await), Some(ErrorCode::EntityAlreadyExists));
    let delete_user = || people.world.write::<DeleteUser>(DeleteUserInput { user_name: text("bert") });
    assert_eq!(code(delete_user().await), Some(ErrorCode::DeleteConflict));
    people.world.write::<DeleteLoginProfile>(DeleteLoginProfileInput { user_name: text("bert") }).await.unwrap();
    delete_user().await.unwrap();
}

#[tokio::test]
async fn session_expires_on_idle_age_or_sign_out() {
    let people = people();
    assert_eq!(code(sign_in(&people, access_key(b"wrong"), TIMES).await), Some(ErrorCode::UnrecognizedClient));
    let idle = sign_in(&people, access_key(USER_SECRET), TIMES).await.unwrap();
    let never_idle = SessionTimeouts { idle: Duration::from_hours(36), ..TIMES };
    let old = sign_in(&people, access_key(USER_SECRET), never_idle).await.unwrap();
    let signed_out = sign_in(&people, access_key(USER_SECRET), never_idle).await.unwrap();
    people.world.pipeline.sign_out(&signed_out).await.unwrap();
    for (minutes, expected) in [(29, [true, true]), (2, [false, true]), (448, [false, true]), (2, [false, false])] {
        people.world.pass_minutes(minutes);
        assert_eq!([is_served(&people, &idle).await, is_served(&people, &old).await], expected);
        assert!(!is_served(&people, &signed_out).await);
    }
}

#[tokio::test]
async fn password_change_revokes_its_sessions() {
    let people = people();
    let pipeline = &people.world.pipeline;
    let root = &people.world.caller;
    set_password(&people, "ann", PASSWORD).await.unwrap();
    let by_key = sign_in(&people, access_key(USER_SECRET), TIMES).await.unwrap();

    let first = sign_in(&people, password("ann", PASSWORD), TIMES).await.unwrap();
    let change = |old| ChangePasswordInput { old_password: bytes(old), new_password: bytes("second password") };
    assert_eq!(code(pipeline.change_password(&first, change("a guess")).await), Some(ErrorCode::AccessDenied));
    assert!(is_served(&people, &first).await);
    pipeline.change_password(&first, change(PASSWORD)).await.unwrap();
    assert!(!is_served(&people, &first).await);

    let second = sign_in(&people, password("ann", "second password"), TIMES).await.unwrap();
    let third = UpdateLoginProfileInput { user_name: text("ann"), password: bytes(PASSWORD), ..Default::default() };
    pipeline.update_login_profile(root, third).await.unwrap();
    assert!(!is_served(&people, &second).await);
    assert!(is_served(&people, &by_key).await);
}

#[tokio::test]
async fn five_wrong_passwords_trigger_lockout() {
    let people = people();
    set_password(&people, "ann", PASSWORD).await.unwrap();
    let unknown = sign_in(&people, password("nobody", PASSWORD), TIMES).await.unwrap_err();
    for tried in ["one", "two", "three", "four", "five", PASSWORD] {
        assert_eq!(sign_in(&people, password("ann", tried), TIMES).await.unwrap_err(), unknown);
    }
    people.world.pass_hours(1);
    sign_in(&people, password("ann", PASSWORD), TIMES).await.unwrap();
}

#[tokio::test]
async fn link_is_single_use_and_expires() {
    let people = people();
    let used = link(&people, &people.ann).await;
    let late = link(&people, &people.ann).await;
    let browser = sign_in(&people, used(), TIMES).await.unwrap();
    assert_eq!(code(sign_in(&people, used(), TIMES).await), Some(ErrorCode::UnrecognizedClient));
    people.world.pass_minutes(2);
    assert_eq!(code(sign_in(&people, late(), TIMES).await), Some(ErrorCode::UnrecognizedClient));
    assert!(is_served(&people, &browser).await);
    // The session has the current permissions of the link's creator.
    people.allow("kms:*", "*");
    assert!(!is_served(&people, &browser).await);
}

#[tokio::test]
async fn switched_role_expires_with_password_or_session() {
    let people = people();
    let pipeline = &people.world.pipeline;
    people.change(put(people.role, r#"{"Effect":"Allow","Action":"*","Resource":"*"}"#)).unwrap();
    set_password(&people, "ann", PASSWORD).await.unwrap();
    let as_role = async |whole| {
        let user = sign_in(&people, password("ann", PASSWORD), SessionTimeouts { whole, ..TIMES }).await.unwrap();
        let role_arn = text("arn:aws:iam::123456789012:role/app");
        let role_session_name = text("ann");
        let input = AssumeRoleInput { role_arn, role_session_name, ..Default::default() };
        let got = pipeline.write::<AssumeRole>(&user, input).await.unwrap().output.credentials;
        let method = SignIn::Role {
            id: got.access_key_id.as_str().to_owned(),
            secret: got.secret_access_key,
            token: got.session_token,
        };
        let role =
            caller(Credential::Console(Box::pin(pipeline.sign_in(user, method, TIMES)).await.unwrap()), "us-east-1");
        assert!(is_served(&people, &role).await);
        role
    };

    let role = as_role(Duration::from_mins(10)).await;
    people.world.pass_minutes(11);
    assert!(!is_served(&people, &role).await);
    let role = as_role(TIMES.whole).await;
    people.world.write::<RevokeUserSessions>(RevokeUserSessionsInput { user_name: text("ann") }).await.unwrap();
    assert!(!is_served(&people, &role).await);
    let role = as_role(TIMES.whole).await;
    people.world.write::<DeleteLoginProfile>(DeleteLoginProfileInput { user_name: text("ann") }).await.unwrap();
    assert!(!is_served(&people, &role).await);
}

#[tokio::test]
async fn link_quota_is_per_user() {
    let people = people();
    let by_link = async |creator| sign_in(&people, (link(&people, creator).await)(), TIMES).await;
    for _ in 0..limits::REVOKED_SESSIONS_PER_PRINCIPAL {
        by_link(&people.ann).await.unwrap();
    }
    assert_eq!(code(by_link(&people.ann).await), Some(ErrorCode::LimitExceeded));
    by_link(&people.world.caller).await.unwrap();
    people.world.pass_days(2);
    by_link(&people.ann).await.unwrap();
}

#[tokio::test]
async fn root_can_sign_out_when_the_list_is_full() {
    let people = people();
    let by_link = async || sign_in(&people, (link(&people, &people.world.caller).await)(), TIMES).await.unwrap();
    let browser = by_link().await;
    for _ in 1..limits::REVOKED_SESSIONS_PER_PRINCIPAL {
        by_link().await;
    }
    people.world.pipeline.sign_out(&browser).await.unwrap();
    assert!(!is_served(&people, &browser).await);
    assert!(is_served(&people, &people.world.caller).await);
}
