//! Tests of revocation by subject, and of its interaction with lagging nodes and downgrades.

use api::sessions::StartDeviceSignInInput;
use serde_json::json;
use state::{Command, EndSession, IdentityChange, Level, RevokeSubject};
use types::{AccessKeyId, ErrorCode, Timestamp, limits};

use super::provider::{CLIENT_ID, CLIENT_SECRET};
use super::{DEVELOPERS, Fixture, OPERATORS, anonymous, signed_with};
use crate::iam::messages::{AddClientIDToOpenIDConnectProviderInput, RemoveClientIDFromOpenIDConnectProviderInput};
use crate::iam::{AddClientIDToOpenIDConnectProvider, RemoveClientIDFromOpenIDConnectProvider};
use crate::pipeline::caller::Caller;
use crate::secrets::CreateSecret;
use crate::secrets::messages::CreateSecretInput;
use crate::sts::messages::{AssumeRoleInput, AssumeRoleWithWebIdentityInput};
use crate::sts::operations::AssumeRole;
use crate::tests::sign_in::session::code;
use crate::tests::support::principals::{command, put};
use crate::tests::support::world::{bytes, text};

impl Fixture {
    async fn web_identity(&self) -> Caller {
        let input = AssumeRoleWithWebIdentityInput {
            role_arn: text(DEVELOPERS),
            role_session_name: text("job"),
            web_identity_token: bytes(&self.provider.id_token(&json!({}))),
            ..Default::default()
        };
        let response = Box::pin(self.world.pipeline.assume_role_with_web_identity(&anonymous(), input)).await;
        signed_with(response.unwrap().output.credentials)
    }

    async fn chain(&self, caller: &Caller) -> Caller {
        let input =
            AssumeRoleInput { role_arn: text(OPERATORS), role_session_name: text("somebody"), ..Default::default() };
        signed_with(self.world.pipeline.write::<AssumeRole>(caller, input).await.unwrap().output.credentials)
    }

    fn revocation(&self, subject: &str) -> Command {
        let provider = self.arn.as_str().into();
        let not_after = Timestamp::from_millis(u64::MAX);
        command(IdentityChange::RevokeSubject(RevokeSubject { provider, subject: subject.into(), not_after }))
    }
}

#[tokio::test]
async fn revoking_a_subject_revokes_everything_derived_from_it() {
    let sso = Fixture::new().await;
    let cli = sso.poll(&sso.approved_device(StartDeviceSignInInput::default()).await).await.unwrap().unwrap();
    let browser = sso.sign_in(json!({})).await;
    let job = sso.web_identity().await;
    let chained_cli = sso.chain(&cli).await;
    let chained_job = sso.chain(&sso.chain(&job).await).await;
    let sessions = [cli, browser, job, chained_cli, chained_job];
    for session in &sessions {
        sso.identity(session).await.unwrap();
        assert_eq!(sso.last_record().actor.session.unwrap().federation.unwrap().subject, "subject-1");
    }
    let colleague = sso.sign_in(json!({"sub": "subject-2"})).await;
    let callback = sso.callback(json!({})).await;
    let grant = sso.grant(json!({})).await.unwrap();
    let device = sso.approved_device(StartDeviceSignInInput::default()).await;

    sso.revoke("subject-1").await;
    assert!(sso.last_record().parameters.contains(&("subject".to_owned(), audit::Value::Text("subject-1".to_owned()))));
    for session in &sessions {
        assert_eq!(code(sso.identity(session).await), Some(ErrorCode::UnrecognizedClient));
    }
    assert_eq!(code(sso.complete(callback).await), Some(ErrorCode::AccessDenied));
    assert_eq!(code(sso.browser(&grant, DEVELOPERS).await), Some(ErrorCode::AccessDenied));
    assert_eq!(code(sso.poll(&device).await), Some(ErrorCode::AccessDenied));
    sso.identity(&colleague).await.unwrap();
    sso.identity(&sso.sign_in(json!({})).await).await.unwrap();
}

#[tokio::test]
async fn lagging_node_rejects_writes_of_a_revoked_subject() {
    let sso = Fixture::new().await;
    sso.world.create("first", Some("value")).await.unwrap();
    let job = sso.web_identity().await;
    sso.world.lag();
    sso.world.cluster.lock().commit(sso.revocation("subject-1")).unwrap();
    let input = CreateSecretInput { name: text("late"), ..Default::default() };
    assert_eq!(code(sso.world.pipeline.write::<CreateSecret>(&job, input).await), Some(ErrorCode::UnrecognizedClient));
}

/// A stale read waits only for the changes that this comparison detects.
#[tokio::test]
async fn every_revocation_counts_as_an_access_change() {
    let sso = Fixture::new().await;
    let browser = sso.sign_in(json!({})).await;
    let before = sso.world.state();
    sso.world.pipeline.sign_out(&browser).await.unwrap();
    let signed_out = sso.world.state();
    sso.revoke("subject-1").await;
    let revoked = sso.world.state();
    sso.configure(None, None).await.unwrap();
    assert!(!signed_out.is_authorization_unchanged(&before));
    assert!(!revoked.is_authorization_unchanged(&signed_out));
    assert!(!sso.world.state().is_authorization_unchanged(&revoked));
}

#[tokio::test]
async fn sessions_survive_a_new_secret_but_not_a_pause() {
    let sso = Fixture::new().await;
    let browser = sso.sign_in(json!({})).await;
    sso.configure(Some(CLIENT_ID), Some("rotated")).await.unwrap();
    sso.identity(&browser).await.unwrap();
    sso.configure(None, None).await.unwrap();
    sso.configure(Some(CLIENT_ID), Some(CLIENT_SECRET)).await.unwrap();
    assert_eq!(code(sso.identity(&browser).await), Some(ErrorCode::UnrecognizedClient));

    let browser = sso.sign_in(json!({})).await;
    let arn = || text(&sso.arn);
    let id = || text(CLIENT_ID);
    let remove = RemoveClientIDFromOpenIDConnectProviderInput { open_id_connect_provider_arn: arn(), client_id: id() };
    sso.world.write::<RemoveClientIDFromOpenIDConnectProvider>(remove).await.unwrap();
    assert_eq!(code(sso.world.pipeline.begin_sso(&anonymous(), sso.request()).await), Some(ErrorCode::NoSuchEntity));
    let add = AddClientIDToOpenIDConnectProviderInput { open_id_connect_provider_arn: arn(), client_id: id() };
    sso.world.write::<AddClientIDToOpenIDConnectProvider>(add).await.unwrap();
    assert_eq!(code(sso.identity(&browser).await), Some(ErrorCode::UnrecognizedClient));
    sso.identity(&sso.sign_in(json!({})).await).await.unwrap();
}

#[tokio::test]
async fn old_revert_waited_until_revoked_sessions_had_expired() {
    let sso = Fixture::new().await;
    sso.approved_device(StartDeviceSignInInput::default()).await;
    sso.revoke("subject-1").await;
    sso.configure(None, None).await.unwrap();
    let downgrade = || sso.world.set_level(Level(2));
    sso.world.pass_hours(12);
    downgrade().unwrap_err();
    sso.world.pass_hours(2);
    downgrade().unwrap();
    let is_new = |kind| matches!(kind, state::RecordKind::RevokedSubject | state::RecordKind::DeviceApproval);
    assert!(!sso.world.state().records().any(|(key, _)| is_new(key.kind)));
    sso.world.cluster.lock().commit(sso.revocation("subject-2")).unwrap_err();
}

#[tokio::test]
async fn revoked_subjects_are_bounded_and_expire() {
    let sso = Fixture::new().await;
    let oldest = sso.sign_in(json!({"sub": "subject-0"})).await;
    sso.revoke("subject-0").await;
    // Loading the records is much faster than applying thousands of commands.
    let state = sso.world.state();
    let mut builder = state::StateBuilder::default();
    let count = limits::REVOKED_SUBJECTS_PER_ACCOUNT as u64;
    for (key, record) in state.records() {
        match record {
            state::Record::Counters(counters) => {
                let counters = state::Counters { next_uid: counters.next_uid + count, ..counters };
                builder.push(key, state::Record::Counters(counters)).unwrap();
            }
            state::Record::RevokedSubject(first) => {
                for number in 0..count {
                    let uid = first.uid + number;
                    let subject = format!("subject-{number}").into();
                    let revoked = state::RevokedSubject { uid, subject, ..first.as_ref().clone() };
                    builder
                        .push(state::RecordKey { id: uid, ..key }, state::Record::RevokedSubject(revoked.into()))
                        .unwrap();
                }
            }
            other => builder.push(key, other).unwrap(),
        }
    }
    sso.world.cluster.lock().rewind(builder.finish().unwrap());
    let revoke = |subject| sso.world.cluster.lock().commit(sso.revocation(subject));
    let last = sso.sign_in(json!({"sub": "last"})).await;
    let colleague = sso.sign_in(json!({"sub": "other"})).await;
    revoke("last").unwrap();
    for session in [oldest, last] {
        assert_eq!(code(sso.identity(&session).await), Some(ErrorCode::UnrecognizedClient));
    }
    sso.identity(&colleague).await.unwrap();
    sso.world.set_level(Level(3)).unwrap_err();
    revoke("subject-7").unwrap();
    sso.world.pass_days(2);
    revoke("one more").unwrap();
    let state = sso.world.cluster.lock().committed_state();
    assert_eq!(state.records().filter(|(key, _)| key.kind == state::RecordKind::RevokedSubject).count(), 1);
}

#[tokio::test]
async fn subject_can_be_revoked_after_its_provider_is_deleted() {
    let sso = Fixture::new().await;
    let chained = sso.chain(&sso.web_identity().await).await;
    sso.world.cluster.lock().commit(command(IdentityChange::DeleteOidcProvider(sso.arn.as_str().into()))).unwrap();
    assert_eq!(code(sso.identity(&chained).await), Some(ErrorCode::UnrecognizedClient));
    sso.revoke("subject-1").await;
}

#[tokio::test]
async fn explicit_deny_suspends_command_line_sessions() {
    let sso = Fixture::new().await;
    let cli = sso.poll(&sso.approved_device(StartDeviceSignInInput::default()).await).await.unwrap().unwrap();
    let job = sso.web_identity().await;
    let role = sso.world.state().role_of_arn(DEVELOPERS).unwrap().id;
    let deny = put(role, r#"{"Effect":"Deny","Action":"signin:ConsoleLogin","Resource":"*"}"#);
    sso.world.cluster.lock().commit(command(deny)).unwrap();
    assert_eq!(code(sso.identity(&cli).await), Some(ErrorCode::UnrecognizedClient));
    sso.identity(&job).await.unwrap();
}

#[tokio::test]
async fn sign_out_with_a_full_list_spares_colleagues() {
    let sso = Fixture::new().await;
    sso.world.pipeline.sign_out(&sso.sign_in(json!({})).await).await.unwrap();
    let Some((_, state::Record::EndedSession(entry))) =
        sso.world.state().records().filter(|(key, _)| key.kind == state::RecordKind::EndedSession).last()
    else {
        panic!("the sign-out left no entry");
    };
    let state::EndedSession { account, until, holder, role, .. } = *entry;
    assert_eq!(role, sso.world.state().role_of_arn(DEVELOPERS).map(|role| role.id));
    for number in 1..limits::REVOKED_SESSIONS_PER_PRINCIPAL {
        let id = AccessKeyId::parse(&format!("ASIA{number}")).unwrap();
        let end = EndSession { account, id, until, not_after: Timestamp::ZERO, holder, role };
        sso.world.cluster.lock().commit(Command::EndSession(end)).unwrap();
    }
    let browser = sso.sign_in(json!({})).await;
    let colleague = sso.sign_in(json!({"sub": "subject-2"})).await;
    sso.world.pipeline.sign_out(&browser).await.unwrap();
    assert!(sso.last_record().details.iter().any(|(key, _)| key == "RevokedAllSessionsOf"));
    assert_eq!(code(sso.identity(&browser).await), Some(ErrorCode::UnrecognizedClient));
    sso.identity(&colleague).await.unwrap();
}
