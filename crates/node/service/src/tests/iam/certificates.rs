//! Authorization of client certificate bindings.

use std::sync::Arc;

use state::{CertificateName, IdentityChange, Level};
use types::ErrorCode;

use crate::iam::messages::{BindCertificateInput, ListCertificateBindingsInput, UnbindCertificateInput};
use crate::iam::{BindCertificate, ListCertificateBindings, UnbindCertificate};
use crate::pipeline::caller::{Caller, Credential};
use crate::secrets::GetSecretValue;
use crate::secrets::messages::GetSecretValueInput;
use crate::sts::messages::{AssumeRoleInput, Credentials, GetSessionTokenInput};
use crate::sts::operations::{AssumeRole, GetSessionToken};
use crate::tests::support::principals::{People, denied, put};
use crate::tests::support::world::{ROOT_URI, Signed, caller, certificate, text};

const APP: &str = "spiffe://corp/app";
const READ: &str = r#"{"Effect":"Allow","Action":"secretsmanager:GetSecretValue","Resource":"*"}"#;

fn to_user(uri: &str, user: &str) -> BindCertificateInput {
    BindCertificateInput { certificate_uri: text(uri), user_name: text(user), ..Default::default() }
}

fn to_role(uri: &str, role: &str, session: Option<&str>) -> BindCertificateInput {
    let role_session_name = session.and_then(text);
    BindCertificateInput { certificate_uri: text(uri), role_name: text(role), role_session_name, ..Default::default() }
}

fn unbind(uri: &str) -> UnbindCertificateInput {
    UnbindCertificateInput { certificate_uri: text(uri) }
}

/// Returns an AWS API caller that signs with a session's credentials.
fn signer(credentials: &Credentials) -> Caller {
    let token = String::from_utf8(credentials.session_token.expose_secret().to_vec()).unwrap();
    let id = credentials.access_key_id.clone();
    let secret = credentials.secret_access_key.expose_secret().to_vec();
    caller(Credential::Signature(Arc::new(Signed { id, secret, token: Some(token) })), "us-east-1")
}

#[tokio::test]
async fn binding_requires_permission_on_its_principal() {
    let people = People::new();
    people.world.create("db", Some("v")).await.unwrap();
    people.change(put(people.role, READ)).unwrap();
    people.allow("iam:*Certificate", "arn:aws:iam::123456789012:role/app");
    assert!(denied(people.write::<BindCertificate>(to_user(APP, "ann")).await).is_some());
    let bound = people.write::<BindCertificate>(to_role(APP, "app", Some("pod-1"))).await.unwrap().binding;
    assert_eq!(bound.principal_arn, "arn:aws:sts::123456789012:assumed-role/app/pod-1");

    let app = caller(certificate(APP), "us-east-1");
    let get = async || {
        let input = GetSecretValueInput { secret_id: text("db"), ..Default::default() };
        people.world.pipeline.read::<GetSecretValue>(&app, input).await
    };
    get().await.unwrap();
    let again = people.write::<BindCertificate>(to_role(APP, "app", Some("pod-2"))).await.unwrap_err();
    assert_eq!(again.code, ErrorCode::EntityAlreadyExists);
    let listed = people.world.read::<ListCertificateBindings>(ListCertificateBindingsInput::default()).await.unwrap();
    assert!(listed.bindings.contains(&bound) && listed.bindings.len() == 2, "{listed:?}");
    assert!(denied(people.read::<ListCertificateBindings>(ListCertificateBindingsInput::default()).await).is_some());

    people.write::<UnbindCertificate>(unbind(APP)).await.unwrap();
    assert_eq!(get().await.unwrap_err().code, ErrorCode::UnrecognizedClient);
    // A caller without permission on the previously bound principal does not learn that the certificate is unbound.
    assert!(denied(people.write::<UnbindCertificate>(unbind(APP)).await).is_some());
    let gone = people.world.write::<UnbindCertificate>(unbind(APP)).await.unwrap_err();
    assert_eq!(gone.code, ErrorCode::NoSuchEntity);
}

#[tokio::test]
async fn rejection_does_not_suggest_reviving_the_certificate() {
    let people = People::new();
    let nobody = caller(certificate(APP), "us-east-1");
    let input = GetSecretValueInput { secret_id: text("db"), ..Default::default() };
    let rejected = people.world.pipeline.read::<GetSecretValue>(&nobody, input).await.unwrap_err();
    assert!(rejected.message.contains("a new certificate with a new URI"), "{rejected}");
    assert!(!rejected.message.contains("bind-certificate"), "{rejected}");
}

#[tokio::test]
async fn unbinding_revokes_sessions_on_both_apis() {
    let people = People::new();
    people.world.create("db", Some("v")).await.unwrap();
    people.allow("*", "*");
    people.change(put(people.role, READ)).unwrap();
    people.write::<BindCertificate>(to_user(APP, "ann")).await.unwrap();
    let app = caller(certificate(APP), "us-east-1");
    let started = people.world.pipeline.write::<GetSessionToken>(&app, GetSessionTokenInput::default()).await.unwrap();
    let signer = signer(&started.output.credentials);
    let role = AssumeRoleInput {
        role_arn: text("arn:aws:iam::123456789012:role/app"),
        role_session_name: text("night"),
        ..AssumeRoleInput::default()
    };
    let assumed = people.world.pipeline.write::<AssumeRole>(&signer, role).await.unwrap();
    let token = started.output.credentials.session_token;
    let with_certificate = caller(Credential::CertificateWithSession { uri: APP.to_owned(), token }, "us-east-1");
    let callers = [with_certificate, signer, self::signer(&assumed.output.credentials)];
    let refusals = async || {
        let mut refusals = Vec::new();
        for caller in &callers {
            let input = GetSecretValueInput { secret_id: text("db"), ..Default::default() };
            refusals
                .push(people.world.pipeline.read::<GetSecretValue>(caller, input).await.err().map(|error| error.code));
        }
        refusals
    };
    assert_eq!(refusals().await, [None; 3]);
    people.write::<UnbindCertificate>(unbind(APP)).await.unwrap();
    assert_eq!(refusals().await, [Some(ErrorCode::UnrecognizedClient); 3]);
    for level in [Level::NEWEST, Level::FLOOR] {
        people.world.set_level(level).unwrap();
        let refused = people.write::<BindCertificate>(to_user(APP, "ann")).await.unwrap_err();
        assert_eq!(refused.code, ErrorCode::InvalidInput);
    }
    assert_eq!(refusals().await, [Some(ErrorCode::UnrecognizedClient); 3]);
}

#[tokio::test]
async fn root_bindings_are_protected() {
    const SECOND: &str = "spiffe://corp/second";
    let people = People::new();
    people.allow("*", "*");
    let own = BindCertificateInput { certificate_uri: text(SECOND), ..Default::default() };
    let bound = people.world.write::<BindCertificate>(own).await.unwrap().binding;
    assert_eq!(bound.principal_arn, "arn:aws:iam::123456789012:root");
    assert_eq!(people.write::<UnbindCertificate>(unbind(SECOND)).await.unwrap_err().code, ErrorCode::AccessDenied);

    people.change(IdentityChange::UnbindCertificate(CertificateName::Uri(ROOT_URI.into()))).unwrap();
    let second = caller(certificate(SECOND), "us-east-1");
    let last = people.world.pipeline.write::<UnbindCertificate>(&second, unbind(SECOND)).await.unwrap_err();
    assert_eq!(last.code, ErrorCode::DeleteConflict);
}

#[tokio::test]
async fn incomplete_or_ambiguous_binding_is_rejected() {
    let people = People::new();
    let bind = async |input| people.world.write::<BindCertificate>(input).await.unwrap_err().code;
    let both = BindCertificateInput { user_name: text("ann"), ..to_role(APP, "app", Some("pod-1")) };
    for (input, code) in [
        (BindCertificateInput::default(), ErrorCode::Validation),
        (to_user("", "ann"), ErrorCode::Validation),
        (to_user("billing", "ann"), ErrorCode::Validation),
        (to_user("spiffe://a b", "ann"), ErrorCode::Validation),
        (to_user("spiffe://corp/\u{e4}", "ann"), ErrorCode::Validation),
        (to_user(&format!("spiffe://{}", "a".repeat(2_048)), "ann"), ErrorCode::Validation),
        (to_role(APP, "app", None), ErrorCode::Validation),
        (BindCertificateInput { role_name: None, ..to_role(APP, "app", Some("pod-1")) }, ErrorCode::InvalidInput),
        (both, ErrorCode::InvalidInput),
        (to_user(APP, "bert"), ErrorCode::NoSuchEntity),
        (to_role(APP, "none", Some("pod-1")), ErrorCode::NoSuchEntity),
    ] {
        let shown = format!("{input:?}");
        assert_eq!(bind(input).await, code, "{shown}");
    }
}
