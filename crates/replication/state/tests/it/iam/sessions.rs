//! Starting and revoking sessions: revocation, MFA devices and identity providers.

use std::sync::Arc;
use std::time::Duration;

use state::{
    Command, EndSession, IdentityChange as I, IdentityRefusal as R, MfaChange, NewMfaDevice, ProviderFacts, Refusal,
    SealedKey, TokenReview,
};
use types::{IdentityKind, Principal, Timestamp, UniqueId, limits};

use crate::records::rebuilt;
use crate::support::iam::{command, id, key, new_policy, new_role, new_user, refusal, session};
use crate::support::node::Node;

const SERIAL: &str = "arn:aws:iam::000000000042:mfa/anna";

fn user(node: &mut Node, name: &str) -> UniqueId {
    let id = id(IdentityKind::User, node.index + 1);
    node.change_identity(I::CreateUser(new_user(id, name))).unwrap();
    id
}

fn role(node: &mut Node) -> UniqueId {
    let id = id(IdentityKind::Role, node.index + 1);
    node.change_identity(I::CreateRole(new_role(id, "app"))).unwrap();
    id
}

fn device(node: &mut Node, serial: &str) {
    let seed = b"sealed".as_slice().into();
    let new = NewMfaDevice { serial: serial.into(), seed, tags: Vec::new() };
    node.change_identity(I::CreateMfaDevice(new)).unwrap();
}

fn of_device(change: MfaChange) -> I {
    I::ChangeMfaDevice { serial: SERIAL.into(), change }
}

fn used(step: u64) -> I {
    of_device(MfaChange::Use { step, role: None })
}

fn provider(url: &str) -> ProviderFacts {
    ProviderFacts {
        arn: format!("arn:aws:iam::000000000042:oidc-provider/{url}").into(),
        url: format!("https://{url}").into(),
        token_issuer: None,
        client_ids: vec!["sts.amazonaws.com".into()],
        thumbprints: Vec::new(),
        keys: None,
        keys_url: None,
        authorities: None,
        tags: Vec::new(),
    }
}

#[test]
fn session_revocation_changes_the_principal() {
    let mut node = Node::new();
    let anna = user(&mut node, "anna");
    let app = role(&mut node);
    let before = node.index;
    let principals =
        [node.state.user(&anna).unwrap().principal(), node.state.role(&app).unwrap().session(session("web"))];
    for (id, principal) in [anna, app].into_iter().zip(&principals) {
        assert!(node.state.principal_unchanged_since(principal, before));
        node.change_identity(I::RevokeSessions(id)).unwrap();
        assert!(!node.state.principal_unchanged_since(principal, before));
        assert!(node.state.principal_unchanged_since(principal, node.index));
    }
    assert_eq!(node.state.user(&anna).unwrap().sessions_revoked_at, node.index - 1);
    assert_eq!(node.state.role(&app).unwrap().sessions_revoked_at, node.index);
    assert_eq!(rebuilt(node.state.records()).unwrap(), node.state);
}

/// A stale read waits only for access changes, so each way to revoke a password session must count as one.
#[test]
fn sign_out_and_mfa_deactivation_are_access_changes() {
    let mut node = Node::at_newest_level();
    let anna = user(&mut node, "anna");
    device(&mut node, SERIAL);
    node.change_identity(of_device(MfaChange::Enable { user: anna, drift: 0, step: 100 })).unwrap();

    let before = node.state.clone();
    let account = crate::support::node::account();
    let until = node.now.plus_days(1);
    let sign_out =
        EndSession { account, id: key("ASIAANNA"), until, not_after: node.now, holder: Some(anna), role: None };
    node.run(Command::EndSession(sign_out)).unwrap();
    assert!(!node.state.is_authorization_unchanged(&before));

    let before = node.state.clone();
    node.change_identity(of_device(MfaChange::Deactivate)).unwrap();
    assert!(!node.state.is_authorization_unchanged(&before));
}

#[test]
fn limited_session_decisions_depend_on_session_policies() {
    let mut node = Node::new();
    let app = role(&mut node);
    let policy = id(IdentityKind::Policy, node.index + 1);
    node.change_identity(I::CreatePolicy(new_policy(policy, "limit", "s:A"))).unwrap();
    let limited = node.state.role(&app).unwrap().limited_session(session("web"), vec![policy]);
    let free = node.state.role(&app).unwrap().session(session("web"));
    let before = node.index;
    let document = crate::support::iam::document("s:B");
    node.change_identity(I::CreatePolicyVersion { policy, document, set_default: true }).unwrap();
    assert!(node.state.principal_unchanged_since(&free, before));
    assert!(!node.state.principal_unchanged_since(&limited, before));
}

#[test]
fn code_accepted_during_a_clock_error_does_not_block_the_device() {
    for (mut node, recovers) in [(Node::at_level(state::Level(4)), false), (Node::at_newest_level(), true)] {
        let anna = user(&mut node, "anna");
        device(&mut node, SERIAL);
        let present = node.now.as_millis() / 30_000;
        node.change_identity(of_device(MfaChange::Enable { user: anna, drift: 0, step: present - 9 })).unwrap();
        // Log time ignores the jump at first, whether it is an error or a suspension.
        node.change_identity(used(present + 1_000)).unwrap();
        for step in [present + 1_000, present + 999, present - 5] {
            assert_eq!(refusal(&node.change_identity(used(step))), R::MfaCodeUsed);
        }
        assert_eq!(node.change_identity(used(present)).is_ok(), recovers);
        assert_eq!(refusal(&node.change_identity(used(present))), R::MfaCodeUsed);
    }
}

#[test]
fn mfa_codes_are_single_use_and_ordered() {
    let mut node = Node::new();
    let anna = user(&mut node, "anna");
    device(&mut node, SERIAL);
    node.change_identity(of_device(MfaChange::Enable { user: anna, drift: 0, step: 100 })).unwrap();
    assert_eq!(refusal(&node.change_identity(used(100))), R::MfaCodeUsed);
    node.change_identity(used(102)).unwrap();
    for step in [101, 102] {
        assert_eq!(refusal(&node.change_identity(used(step))), R::MfaCodeUsed);
    }
    // Two nodes accepted the same code at the same log index.
    let decided_at = node.index;
    let root = Principal::Root(crate::support::node::account());
    let outcomes = [0; 2].map(|_| {
        let proposal = node.proposal_of(root.clone(), decided_at, command(used(103)));
        node.apply(proposal)
    });
    assert!(outcomes[0].is_ok());
    assert_eq!(refusal(&outcomes[1]), R::MfaCodeUsed);
    node.state.invariants().unwrap();
    assert_eq!(rebuilt(node.state.records()).unwrap(), node.state);
}

#[test]
fn wrong_mfa_codes_increase_lockout() {
    let mut node = Node::new();
    let anna = user(&mut node, "anna");
    device(&mut node, SERIAL);
    node.change_identity(of_device(MfaChange::Enable { user: anna, drift: 0, step: 100 })).unwrap();
    let rest = |node: &Node| {
        let until = node.state.mfa_device(SERIAL).unwrap().locked_until;
        until.since(node.state.time())
    };
    for _ in 0..limits::MFA_FAILURES_BEFORE_LOCKOUT {
        assert_eq!(rest(&node), Duration::ZERO);
        node.change_identity(of_device(MfaChange::Fail)).unwrap();
    }
    let mut longest = Duration::ZERO;
    for _ in 0..12 {
        let now = rest(&node);
        assert!(now > longest || now == limits::MAX_MFA_LOCKOUT, "{now:?} after {longest:?}");
        longest = now;
        // During the lockout, neither correct nor incorrect codes count.
        assert_eq!(refusal(&node.change_identity(used(200))), R::MfaDeviceRests);
        assert_eq!(refusal(&node.change_identity(of_device(MfaChange::Fail))), R::MfaDeviceRests);
        node.now = Timestamp::from_millis(node.now.as_millis() + u64::try_from(now.as_millis()).unwrap() + 1);
        node.change_identity(of_device(MfaChange::Fail)).unwrap();
    }
    assert_eq!(longest, limits::MAX_MFA_LOCKOUT);
    node.now = node.now.plus(limits::MAX_MFA_LOCKOUT + Duration::from_secs(1));
    node.change_identity(used(200)).unwrap();
    assert_eq!(node.state.mfa_device(SERIAL).unwrap().failures, 0);
}

#[test]
fn mfa_device_has_one_user_and_blocks_deletion() {
    let mut node = Node::new();
    let anna = user(&mut node, "anna");
    let bert = user(&mut node, "bert");
    device(&mut node, SERIAL);
    let again = NewMfaDevice { serial: SERIAL.into(), seed: b"x".as_slice().into(), tags: Vec::new() };
    assert_eq!(refusal(&node.change_identity(I::CreateMfaDevice(again))), R::EntityAlreadyExists);
    node.change_identity(of_device(MfaChange::Enable { user: anna, drift: 1, step: 1 })).unwrap();
    let other = of_device(MfaChange::Enable { user: bert, drift: 1, step: 2 });
    assert_eq!(refusal(&node.change_identity(other)), R::MfaDeviceInUse);
    assert_eq!(refusal(&node.change_identity(I::DeleteMfaDevice(SERIAL.into()))), R::MfaDeviceInUse);
    assert_eq!(refusal(&node.change_identity(I::DeleteUser(anna))), R::MustDeactivateMfaDevices);
    node.change_identity(of_device(MfaChange::Deactivate)).unwrap();
    node.change_identity(I::DeleteUser(anna)).unwrap();
    node.change_identity(I::DeleteMfaDevice(SERIAL.into())).unwrap();
    assert_eq!(node.change_identity(used(9)), Err(Refusal::Conflict));
    for device_number in 0..=limits::MFA_DEVICES_PER_USER {
        let serial: Arc<str> = format!("{SERIAL}-{device_number}").into();
        device(&mut node, &serial);
        let enabled = I::ChangeMfaDevice { serial, change: MfaChange::Enable { user: bert, drift: 0, step: 1 } };
        let outcome = node.change_identity(enabled);
        if device_number == limits::MFA_DEVICES_PER_USER {
            assert_eq!(refusal(&outcome), R::MfaDevicesPerUserQuota);
        } else {
            outcome.unwrap();
        }
    }
}

#[test]
fn mfa_seeds_are_resealed() {
    let mut node = Node::new();
    device(&mut node, SERIAL);
    let key = SealedKey::MfaSeed(SERIAL.into());
    let from = node.state.sealed_keys().find(|(found, _)| *found == key).unwrap().1.clone();
    let resealed = state::Resealed { key, from, to: b"again".as_slice().into() };
    node.run(Command::Reseal(state::Reseal { keys: vec![resealed] })).unwrap();
    assert_eq!(&*node.state.mfa_device(SERIAL).unwrap().seed, b"again");
}

#[test]
fn token_review_credential_survives_reseal_and_update() {
    let mut node = Node::new();
    let facts = provider("idp.example/a");
    let review = TokenReview {
        server: "https://k8s.example:6443".into(),
        credential: b"sealed".as_slice().into(),
        authorities: None,
    };
    let reviewed = |review| I::ReviewTokens { provider: facts.arn.clone(), review };
    assert_eq!(node.change_identity(reviewed(Some(review.clone()))), Err(Refusal::Conflict));
    node.change_identity(I::CreateOidcProvider(facts.clone())).unwrap();
    let decided_at = node.index;
    node.change_identity(reviewed(Some(review.clone()))).unwrap();

    let key = SealedKey::ReviewCredential(facts.arn.clone());
    let from = node.state.sealed_keys().find(|(found, _)| *found == key).unwrap().1.clone();
    let resealed = state::Resealed { key: key.clone(), from, to: b"again".as_slice().into() };
    node.run(Command::Reseal(state::Reseal { keys: vec![resealed] })).unwrap();
    let root = Principal::Root(crate::support::node::account());
    let late = node.proposal_of(root, decided_at, command(reviewed(None)));
    assert_eq!(node.apply(late), Err(Refusal::Conflict));
    node.change_identity(I::ChangeOidcProvider(ProviderFacts { keys: Some("{}".into()), ..facts.clone() })).unwrap();
    let known = node.state.oidc_provider(&facts.arn).unwrap().review.clone().unwrap();
    assert_eq!((known.server, &*known.credential), (review.server, &b"again"[..]));
    node.state.invariants().unwrap();
    assert_eq!(rebuilt(node.state.records()).unwrap(), node.state);

    node.change_identity(reviewed(None)).unwrap();
    assert!(node.state.sealed_keys().all(|(found, _)| found != key));
}

#[test]
fn oidc_provider_create_update_delete() {
    let mut node = Node::new();
    let facts = provider("idp.example/a");
    node.change_identity(I::CreateOidcProvider(facts.clone())).unwrap();
    assert_eq!(refusal(&node.change_identity(I::CreateOidcProvider(facts.clone()))), R::EntityAlreadyExists);
    let changed = ProviderFacts { client_ids: vec!["other".into()], ..facts.clone() };
    let decided_at = node.index;
    node.change_identity(I::ChangeOidcProvider(changed.clone())).unwrap();
    assert_eq!(node.state.oidc_provider(&facts.arn).unwrap().facts, changed);
    // This change was authorized against the previous version of the provider.
    let root = Principal::Root(crate::support::node::account());
    let late = node.proposal_of(root, decided_at, command(I::ChangeOidcProvider(facts.clone())));
    assert_eq!(node.apply(late), Err(Refusal::Conflict));
    node.state.invariants().unwrap();
    assert_eq!(rebuilt(node.state.records()).unwrap(), node.state);
    node.change_identity(I::DeleteOidcProvider(facts.arn.clone())).unwrap();
    assert!(node.state.oidc_provider(&facts.arn).is_none());
}
