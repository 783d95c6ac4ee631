//! Tests of MFA step-up. The integration tests cover the revocations of the resulting session.

use totp_rs::{Builder, Secret};
use types::{ApiError, ErrorCode, Plaintext};

use super::session::{TIMES, access_key, code, is_served, people, sign_in};
use crate::iam::messages::{CreateVirtualMFADeviceInput, EnableMFADeviceInput};
use crate::iam::{CreateVirtualMFADevice, EnableMFADevice};
use crate::pipeline::caller::{Caller, Credential};
use crate::sign_in::Proof;
use crate::tests::support::principals::{People, USER_SECRET};
use crate::tests::support::world::{START, caller, text};

const WITH_MFA: &str =
    r#"{"Effect":"Allow","Action":"*","Resource":"*","Condition":{"Bool":{"aws:MultiFactorAuthPresent":"true"}}}"#;

/// Enables an MFA device for the user, and returns its next code.
pub(crate) async fn enable_mfa(people: &People) -> String {
    let input = CreateVirtualMFADeviceInput { virtual_mfa_device_name: text("phone"), ..Default::default() };
    let device = people.write::<CreateVirtualMFADevice>(input).await.unwrap();
    let seed = String::from_utf8(device.base32_string_seed.expose_secret().to_vec()).unwrap();
    let codes = Builder::new().with_secret(Secret::try_from_base32(seed).unwrap()).build().unwrap();
    let now = START.as_millis() / 1_000;
    let input = EnableMFADeviceInput {
        user_name: text("ann"),
        serial_number: Some(device.serial_number),
        authentication_code1: Some(Plaintext::new(codes.generate(now - 30).to_string().into_bytes())),
        authentication_code2: Some(Plaintext::new(codes.generate(now).to_string().into_bytes())),
    };
    people.write::<EnableMFADevice>(input).await.unwrap();
    codes.generate(now + 30).to_string()
}

async fn step_up(people: &People, browser: &Caller, proof: Proof<'_>) -> Result<Caller, ApiError> {
    let cookie = Box::pin(people.world.pipeline.step_up(browser, proof)).await?;
    Ok(caller(Credential::Console(cookie), "us-east-1"))
}

/// Returns a session without MFA of a user who needs MFA for everything, and the user's next code.
async fn signed_in() -> (People, Caller, Plaintext) {
    let people = people();
    let next = enable_mfa(&people).await;
    people.allow_all(WITH_MFA);
    let browser = sign_in(&people, access_key(USER_SECRET), TIMES).await.unwrap();
    (people, browser, Plaintext::new(next.into_bytes()))
}

#[tokio::test]
async fn code_replaces_the_session_once_and_is_recorded() {
    let (people, first, next) = signed_in().await;
    let other = sign_in(&people, access_key(USER_SECRET), TIMES).await.unwrap();
    let last_record = || people.world.trail.records().pop().unwrap().record;
    assert!(!is_served(&people, &first).await);

    let second = step_up(&people, &first, Proof::Code(&next)).await.unwrap();
    let record = last_record();
    assert_eq!((record.name(), record.actor.name.as_deref()), ("ConsoleLogin", Some("ann")));
    assert!(record.actor.session.unwrap().has_mfa);
    assert!(is_served(&people, &second).await);
    assert_eq!(code(step_up(&people, &first, Proof::Code(&next)).await), Some(ErrorCode::UnrecognizedClient));

    assert_eq!(code(step_up(&people, &other, Proof::Code(&next)).await), Some(ErrorCode::InvalidAuthenticationCode));
    assert!(last_record().is_failed_sign_in());
    assert!(!is_served(&people, &other).await);
}

#[tokio::test]
async fn step_up_does_not_extend_the_session() {
    let (people, first, next) = signed_in().await;
    let expiry = |browser: &Caller| {
        let authenticated =
            people.world.pipeline.authenticator.authenticate(&browser.credential, &people.world.state(), START);
        authenticated.unwrap().session.unwrap().expires
    };
    let before = expiry(&first);
    assert_eq!(expiry(&step_up(&people, &first, Proof::Code(&next)).await.unwrap()), before);
}

#[tokio::test]
async fn wrong_codes_lock_the_device() {
    let (people, browser, next) = signed_in().await;
    let wrong =
        Plaintext::new(next.expose_secret().iter().map(|digit| if *digit == b'0' { b'1' } else { b'0' }).collect());
    for typed in [&wrong; 5].into_iter().chain([&next]) {
        assert_eq!(
            code(step_up(&people, &browser, Proof::Code(typed)).await),
            Some(ErrorCode::InvalidAuthenticationCode)
        );
    }
}

#[tokio::test]
async fn step_up_needs_a_console_session_and_an_own_device() {
    let (people, browser, next) = signed_in().await;
    assert_eq!(code(step_up(&people, &people.ann, Proof::Code(&next)).await), Some(ErrorCode::UnrecognizedClient));
    let input = CreateVirtualMFADeviceInput { virtual_mfa_device_name: text("spare"), ..Default::default() };
    let spare = people.world.write::<CreateVirtualMFADevice>(input).await.unwrap().serial_number;
    assert_eq!(code(step_up(&people, &browser, Proof::Enrolment(&spare)).await), Some(ErrorCode::NoSuchEntity));
}
