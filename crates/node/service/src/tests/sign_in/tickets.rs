//! Console tickets: sign-in policies, the audit trail, downgrades and compatibility with release 0.2.0.
//!
//! The integration tests cover the full matrix of credential kinds and revocations.

use api::console::CreateConsoleLinkInput;
use base64::Engine as _;
use key_service::SealedKind;
use state::{Holder, IdentityChange, Level};
use types::{AccessKeyId, ErrorCode};

use super::session::{PASSWORD, TIMES, access_key, code, is_served, link, password, people, set_password, sign_in};
use crate::iam::BindCertificate;
use crate::iam::messages::BindCertificateInput;
use crate::pipeline::authenticate::session::{Claims, ConsoleAttributes, Purpose, SignedInUser};
use crate::pipeline::caller::{Caller, Credential};
use crate::sign_in::CreateConsoleLink;
use crate::tests::support::principals::{People, USER_KEY, USER_SECRET};
use crate::tests::support::world::{ROOT_URI, START, account, caller, text};

const ALLOW_ALL: &str = r#"{"Effect":"Allow","Action":"*","Resource":"*"}"#;

/// Steps the cluster through these cluster versions.
fn set_levels(people: &People, levels: &[u32]) {
    for to in levels {
        people.world.set_level(Level(*to)).unwrap();
    }
}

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
async fn downgrade_revives_no_session_or_link() {
    let people = people();
    let used_link = link(&people, &people.ann).await;
    let signed_out = sign_in(&people, used_link(), TIMES).await.unwrap();
    people.world.pipeline.sign_out(&signed_out).await.unwrap();
    let open = sign_in_by_key(&people).await;

    for (levels, is_open_valid) in [(&[2][..], true), (&[3], true), (&[2, 1, 2], false), (&[3], false)] {
        set_levels(&people, levels);
        // A new sign-in creates the sign-out list if it is missing.
        assert!(is_served(&people, &sign_in_by_key(&people).await).await);
        assert!(!is_served(&people, &signed_out).await, "{levels:?}");
        assert_eq!(code(sign_in(&people, used_link(), TIMES).await), Some(ErrorCode::UnrecognizedClient));
        assert_eq!(is_served(&people, &open).await, is_open_valid, "{levels:?}");
    }
}

#[tokio::test]
async fn release_0_2_reads_only_level_2_tickets() {
    let people = people();
    for (level, is_readable) in [(3, false), (2, true)] {
        set_levels(&people, &[level]);
        let Credential::Console(cookie) = sign_in_by_key(&people).await.credential else { panic!("not a cookie") };
        let sealed = base64::engine::general_purpose::URL_SAFE_NO_PAD.decode(cookie.expose_secret()).unwrap();
        assert_eq!(people.world.barrier.open(SealedKind::ConsoleTicket, &[1], &sealed).is_ok(), is_readable);
    }
}

#[tokio::test]
async fn legacy_ticket_is_revoked_with_any_user_key() {
    let people = people();
    set_levels(&people, &[2]);
    let state = people.world.state();
    let begun_on = people.world.cluster.lock().next_index() - 1;
    let principal = state.user(&people.user).unwrap().principal();
    let claims = Claims::new(&principal, begun_on, START).unwrap();
    let attributes = ConsoleAttributes { idle_expires: START.plus_days(1), person: SignedInUser::of(&claims, false) };
    let cookie = claims.ticket(&people.world.barrier, &state, Purpose::Cookie, attributes).unwrap();
    let session = caller(Credential::Console(cookie), "us-east-1");
    assert!(is_served(&people, &session).await);
    people.change(IdentityChange::DeleteAccessKey(user_key())).unwrap();
    assert!(!is_served(&people, &session).await);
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
