//! Console tickets: sign-in policies and the audit trail.
//!
//! The integration tests cover the full matrix of credential kinds and revocations.

use api::console::CreateConsoleLinkInput;
use state::{Holder, IdentityChange};
use types::{AccessKeyId, ErrorCode};

use super::session::{PASSWORD, TIMES, access_key, code, is_served, link, password, people, set_password, sign_in};
use crate::iam::BindCertificate;
use crate::iam::messages::BindCertificateInput;
use crate::pipeline::caller::Caller;
use crate::sign_in::CreateConsoleLink;
use crate::tests::support::principals::{People, USER_KEY, USER_SECRET};
use crate::tests::support::world::{ROOT_URI, account, text};

const ALLOW_ALL: &str = r#"{"Effect":"Allow","Action":"*","Resource":"*"}"#;

fn user_key() -> AccessKeyId {
    AccessKeyId::parse(USER_KEY).unwrap()
}

async fn sign_in_by_key(people: &People) -> Caller {
    sign_in(people, access_key(USER_SECRET), TIMES).await.unwrap()
}

#[tokio::test]
async fn explicit_deny_blocks_every_sign_in_method() {
    let people = people();
    set_password(&people, "ann", PASSWORD).await.unwrap();
    let open = sign_in_by_key(&people).await;
    let earlier_link = link(&people, &people.ann).await;

    people.allow_all(&format!(r#"{ALLOW_ALL},{{"Effect":"Deny","Action":"signin:*","Resource":"*"}}"#));
    for method in [access_key(USER_SECRET), password("ann", PASSWORD), earlier_link()] {
        assert_eq!(code(sign_in(&people, method, TIMES).await), Some(ErrorCode::AccessDenied));
    }
    let new_link = people.write::<CreateConsoleLink>(CreateConsoleLinkInput::default()).await;
    assert_eq!(code(new_link), Some(ErrorCode::AccessDenied));
    assert!(!is_served(&people, &open).await);

    people.allow("kms:ListKeys", "*");
    for method in [access_key(USER_SECRET), password("ann", PASSWORD), (link(&people, &people.ann).await)()] {
        sign_in(&people, method, TIMES).await.unwrap();
    }
}

#[tokio::test]
async fn reactivated_key_does_not_revive_its_session() {
    let people = people();
    let session = sign_in_by_key(&people).await;
    for active in [false, true] {
        people.change(IdentityChange::UpdateAccessKey { id: user_key(), active }).unwrap();
        assert!(!is_served(&people, &session).await);
    }
    assert!(is_served(&people, &sign_in_by_key(&people).await).await);
}

#[tokio::test]
async fn audit_records_link_a_session_to_its_key() {
    let people = people();
    let by_link = sign_in(&people, (link(&people, &people.ann).await)(), TIMES).await.unwrap();
    for session in [by_link, sign_in_by_key(&people).await] {
        assert!(is_served(&people, &session).await);
    }
    let records = people.world.trail.records();
    let named =
        |name: &'static str| records.iter().map(|found| &found.record).filter(move |record| record.name() == name);
    let logins = format!("{:?}", named("ConsoleLogin").map(|record| &record.response).collect::<Vec<_>>());
    assert_eq!(named("SearchSecrets").count(), 2);
    for record in named("SearchSecrets") {
        assert_eq!(record.actor.source_access_key.as_deref(), Some(USER_KEY));
        assert!(logins.contains(record.actor.access_key.as_ref().unwrap()), "{logins}");
    }
}

#[tokio::test]
async fn revoking_all_credentials_keeps_one_root_certificate() {
    const SECOND: &str = "spiffe://corp/admin";
    let people = people();
    let input = BindCertificateInput { certificate_uri: text(SECOND), ..Default::default() };
    people.world.write::<BindCertificate>(input).await.unwrap();
    for (preferred, expected) in [(vec![], ROOT_URI), (vec![SECOND.to_owned()], SECOND)] {
        let mut state = people.world.state();
        state.revoke_credentials(&state.recovery_bindings(&preferred));
        let left: Vec<_> = state.root_bindings(account()).map(|kept| (&**kept.name.text(), &kept.holder)).collect();
        assert_eq!(left, [(expected, &Holder::Root(account()))]);
    }
}
