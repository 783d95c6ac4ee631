//! Tests of single sign-on for the command line.

use api::sessions::{PollDeviceSignInInput, SignOutInput, StartDeviceSignInInput};
use serde_json::json;
use types::{ApiError, ErrorCode, Plaintext};

use super::{DEVELOPERS, Fixture, OPERATORS, anonymous, copy, signed_with};
use crate::SsoGrant;
use crate::pipeline::caller::Caller;
use crate::tests::sign_in::session::code;
use crate::tests::support::world::text;

impl Fixture {
    /// Returns the user code and the device code.
    pub(super) async fn start_device(&self, input: StartDeviceSignInInput) -> Result<(String, Plaintext), ApiError> {
        let output = self.world.pipeline.start_device_sign_in(&anonymous(), input).await?.output;
        assert!(output.verification_uri.starts_with("/sign-in/device?account=123456789012"));
        Ok((output.user_code, output.device_code))
    }

    pub(super) async fn approve(&self, grant: &SsoGrant, user_code: &str) -> Result<(), ApiError> {
        self.world.pipeline.approve_device(&anonymous(), &grant.token, DEVELOPERS, user_code).await
    }

    pub(super) async fn poll(&self, device_code: &Plaintext) -> Result<Option<Caller>, ApiError> {
        let input = PollDeviceSignInInput { device_code: Some(copy(device_code)) };
        Ok(self.world.pipeline.poll_device_sign_in(&anonymous(), input).await?.output.credentials.map(signed_with))
    }

    /// Starts a sign-in that Anna approves, and returns its device code.
    pub(super) async fn approved_device(&self, input: StartDeviceSignInInput) -> Plaintext {
        let (user_code, device_code) = self.start_device(input).await.unwrap();
        self.approve(&self.grant(json!({})).await.unwrap(), &user_code).await.unwrap();
        device_code
    }
}

#[tokio::test]
async fn approved_device_gets_credentials_once() {
    let sso = Fixture::new().await;
    let before = sso.world.cluster.lock().next_index();
    let (user_code, device_code) = sso.start_device(StartDeviceSignInInput::default()).await.unwrap();
    let (other_code, other_device) = sso.start_device(StartDeviceSignInInput::default()).await.unwrap();
    let records = sso.world.trail.records().len();
    assert!(sso.poll(&device_code).await.unwrap().is_none());
    assert_eq!((sso.world.cluster.lock().next_index(), sso.world.trail.records().len()), (before, records));

    let grant = sso.grant(json!({})).await.unwrap();
    assert_eq!(code(sso.approve(&grant, &user_code[1..]).await), Some(ErrorCode::Validation));
    sso.approve(&grant, &user_code.to_lowercase()).await.unwrap();
    let record = sso.last_record();
    assert_eq!((record.name(), record.actor.name.as_deref()), ("ApproveDeviceSignIn", Some("anna")));
    assert_eq!(code(sso.approve(&grant, &other_code).await), Some(ErrorCode::UnrecognizedClient));
    assert!(sso.poll(&other_device).await.unwrap().is_none());
    let guess = Plaintext::copy_from(user_code.as_bytes());
    assert_eq!(code(sso.poll(&guess).await), Some(ErrorCode::UnrecognizedClient));

    let cli = sso.poll(&device_code).await.unwrap().unwrap();
    let record = sso.last_record();
    assert_eq!((record.name(), record.actor.name.as_deref()), ("ConsoleLogin", Some("anna")));
    assert_eq!(sso.identity(&cli).await.unwrap(), "arn:aws:sts::123456789012:assumed-role/developers/anna");
    assert_eq!(code(sso.poll(&device_code).await), Some(ErrorCode::UnrecognizedClient));
    assert!(sso.last_record().is_failed_sign_in());
    assert_eq!(code(sso.approve(&sso.grant(json!({})).await.unwrap(), &user_code).await), Some(ErrorCode::Validation));

    sso.world.pipeline.end_password_session(&cli, SignOutInput::default()).await.unwrap();
    assert_eq!(code(sso.identity(&cli).await), Some(ErrorCode::UnrecognizedClient));
}

#[tokio::test]
async fn codes_expire_and_approvals_are_removed() {
    let sso = Fixture::new().await;
    let late = sso.approved_device(StartDeviceSignInInput::default()).await;
    sso.world.pass_minutes(11);
    assert_eq!(code(sso.poll(&late).await), Some(ErrorCode::ExpiredToken));

    let short = StartDeviceSignInInput { duration_seconds: Some(900), ..Default::default() };
    let cli = sso.poll(&sso.approved_device(short).await).await.unwrap().unwrap();
    let approvals = sso.world.state().records().filter(|(key, _)| key.kind == state::RecordKind::DeviceApproval);
    assert_eq!(approvals.count(), 1);
    sso.world.pass_minutes(15);
    assert_eq!(code(sso.identity(&cli).await), Some(ErrorCode::ExpiredToken));
}

#[tokio::test]
async fn device_gets_only_the_requested_role() {
    let sso = Fixture::new().await;
    let wants = |role: &str| StartDeviceSignInInput { role_arn: text(role), ..Default::default() };
    assert_eq!(code(sso.poll(&sso.approved_device(wants(OPERATORS)).await).await), Some(ErrorCode::AccessDenied));
    assert!(sso.poll(&sso.approved_device(wants(DEVELOPERS)).await).await.unwrap().is_some());

    let foreign = "arn:aws:iam::210987654321:role/developers";
    for (input, expected) in [
        (wants("developers"), ErrorCode::Validation),
        (wants(foreign), ErrorCode::InvalidRequest),
        (StartDeviceSignInInput { account: text("123456789012"), ..wants(foreign) }, ErrorCode::Validation),
        (StartDeviceSignInInput { duration_seconds: Some(1), ..Default::default() }, ErrorCode::Validation),
    ] {
        assert_eq!(code(sso.start_device(input).await), Some(expected));
    }
}
