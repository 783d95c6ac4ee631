//! Restore: starting a new epoch from a backup, and point-in-time restore of secrets.

use std::sync::Arc;

use state::{
    BeginHistory, Boots, ChangeRotation, Command, DataId, DeleteMode, Effect, EffectBlocked, FormerMember,
    IdentityChange, KeyChange, KeyVersion, Level, Lineage, Owner, Purge, PurgeKeys, PutResourcePolicy, Refusal,
    RegisterBoot, Resealed, RestoreParams, Resume, RevocationCounts, RewrapDataKeys, RotateSecret, RotationChange,
    RotationKind, RotationRules, RotationSchedule, SecretUid, SetLevel, State,
};
use types::{NodeId, RotationStep, Timestamp};

use crate::records::{rebuilt, records_of};
use crate::support::iam::key;
use crate::support::kms::{bytes, grant, grant_id, key as id_of, rotate, terms};
use crate::support::node::{HOUR_MS, Node, START, token};

const DAY_MS: u64 = 24 * HOUR_MS;
const EPOCH_SPAN: u64 = 1 << 40;
/// The number of the key that is rotated.
const ROTATED: u8 = 3;
const FUNCTION: &str = "arn:aws:lambda:us-east-1:123456789012:function:rotate";
const EFFECTS: [Effect; 8] = [
    Effect::Fencing,
    Effect::ScheduledBackup,
    Effect::BackupRewrap,
    Effect::AuditDelivery,
    Effect::Notification,
    Effect::Rotation,
    Effect::RotationRequest,
    Effect::RotatorTest,
];

fn found(lineage: u8) -> RestoreParams {
    RestoreParams {
        lineage: Lineage([lineage; 16]),
        at: START,
        from_index: 0,
        last_epoch: 0,
        last_index: 0,
        level: Level::FIRST,
        former: vec![FormerMember { node: NodeId(1), peer_address: "node1.example.com:7400".into() }],
        keyring: Some((bytes("sealed keyring"), bytes("chain"))),
    }
}

/// Returns a node that starts from a restored state.
#[track_caller]
fn restored_node(state: State, now: Timestamp) -> Node {
    assert_eq!(state.invariants(), Ok(()));
    assert_eq!(rebuilt(state.records()).as_ref(), Ok(&state));
    let index = state.last_restore().unwrap().index;
    Node { index, now, checkpoint: state.clone(), records: records_of(&state), state }
}

fn purge(node: &mut Node, days: u64) -> usize {
    let later = Timestamp::from_millis(node.now.as_millis() + days * DAY_MS);
    let secrets = node.state.due(later).collect();
    let proposal = node.proposal(Command::Purge(Purge { secrets, not_after: later }));
    node.apply_at(later, proposal).unwrap();
    node.state.secret_count()
}

#[test]
fn new_epoch_continues_and_drops_proposal_results() {
    let mut node = Node::new();
    assert_eq!((node.state.epoch(), node.state.lineage(), node.state.is_paused_after_restore()), (1, None, false));
    node.run(Command::BeginHistory(BeginHistory { id: [1; 16] })).unwrap();
    let boots = Boots::new(1, vec![9]).unwrap();
    node.run(Command::RegisterBoot(RegisterBoot { node: NodeId(1), data: DataId([1; 16]), boots })).unwrap();
    let late = node.proposal(Command::CreateSecret(node.create_command("late", "1", Some("v"))));
    node.create("a", "1", Some("v")).unwrap();

    let mut restored = restored_node(node.state.clone().start_epoch(found(1)).unwrap(), node.now);
    let restore = restored.state.last_restore().unwrap().clone();
    assert_eq!((restore.epoch, restore.lineage, restore.index / EPOCH_SPAN), (2, Lineage([1; 16]), 1));
    assert_eq!(restored.state.level(), Level::FLOOR);
    assert!(restored.state.proposals().is_empty() && restored.state.history().is_none());
    assert_eq!(restored.state.node_boot(NodeId(1)), None);
    let keyring = restored.state.keyring().unwrap();
    assert_eq!((keyring.revision, keyring.index, &keyring.sealed), (1, restore.index, &bytes("sealed keyring")));

    assert_eq!(restored.apply(late), Err(Refusal::Forgotten));
    restored.put("a", "2", "v2", "AWSCURRENT").unwrap();

    let last = RestoreParams { last_epoch: 7, last_index: 5 * EPOCH_SPAN, ..found(2) };
    let again = restored.state.clone().start_epoch(last).unwrap();
    assert_eq!((again.epoch(), again.last_restore().unwrap().index / EPOCH_SPAN), (8, 6));
    assert_eq!(again.keyring().unwrap().revision, 2);
    assert_eq!(State::default().start_epoch(found(1)), None);
}

#[test]
fn purges_and_rotations_wait_for_resume() {
    let mut node = Node::new();
    let gone = node.create_key(2);
    for secret in ["a", "b"] {
        node.create(secret, "1", Some("v")).unwrap();
    }
    node.delete("b", DeleteMode::Window { days: 7 }).unwrap();
    node.change_key(gone, KeyChange::ScheduleDeletion { window_days: 7 }).unwrap();
    node.run(Command::RotateSecret(RotateSecret {
        target: node.secret("a").arn.clone(),
        token: token("r"),
        function: Some(FUNCTION.into()),
        rules: Some(RotationRules { schedule: RotationSchedule::AfterDays(30), duration: None }),
        immediately: false,
        retire_after_seconds: None,
    }))
    .unwrap();
    let step = RotationStep::TestSecret;
    let test_ended = RotationChange::Failed { step, reason: "no answer".into(), message: None, retry_at: None };
    let target = node.secret("a").arn.clone();
    let change = |change, token| Command::ChangeRotation(ChangeRotation { target: target.clone(), token, change });
    node.run(change(test_ended, token("r"))).unwrap();

    let mut node = restored_node(node.state.start_epoch(found(1)).unwrap(), node.now);
    let counted_from = node.secret("a").rotation.as_ref().unwrap().counted_from;
    let begin = change(RotationChange::Begin { counted_from, until: Timestamp::from_millis(u64::MAX) }, token("s"));
    let destroy = |node: &Node| {
        let later = Timestamp::from_millis(node.now.as_millis() + 8 * DAY_MS);
        node.proposal(Command::PurgeKeys(PurgeKeys { keys: vec![gone], not_after: later }))
    };
    assert_eq!(node.run(begin.clone()), Err(Refusal::Conflict));
    assert_eq!(purge(&mut node, 8), 2);
    node.apply_at(node.state.time(), destroy(&node)).unwrap();
    assert!(node.state.encryption_key(&gone).is_some());

    assert_eq!(node.run(Command::Resume(Resume { epoch: 3 })), Err(Refusal::Conflict));
    assert!(node.state.is_paused_after_restore());
    for _ in 0..2 {
        node.run(Command::Resume(Resume { epoch: 2 })).unwrap();
    }
    assert!(!node.state.is_paused_after_restore());
    node.run(begin).unwrap();
    assert_eq!(purge(&mut node, 8), 1);
    node.apply_at(node.state.time(), destroy(&node)).unwrap();
    assert!(node.state.encryption_key(&gone).is_none());
    assert!(Node::new().run(Command::Resume(Resume { epoch: 1 })).is_err());
}

/// Returns a saved state, and the same node after it has later revoked keys, removed users and deleted a secret.
fn backup_and_later_node() -> (State, Node) {
    let mut node = Node::new();
    let destroyed = node.create_key(2);
    let rotated = node.create_key(ROTATED);
    let user = node.create_user("alice");
    let own = |number: u32| IdentityChange::CreateAccessKey {
        owner: Owner::User(user),
        id: key(&format!("AKIAALICE{number}")),
        secret: bytes("sealed"),
    };
    for number in 1..=2 {
        node.change_identity(own(number)).unwrap();
    }
    for secret in ["a", "b", "c"] {
        node.create(secret, "1", Some("old")).unwrap();
        set_policy(&mut node, secret, "old");
    }
    let saved = node.state.clone();

    node.change_identity(IdentityChange::DeleteAccessKey(key("AKIAALICE1"))).unwrap();
    node.create_role("later");
    node.put("a", "2", "new", "AWSCURRENT").unwrap();
    node.change_key(rotated, rotate(2, RotationKind::OnDemand)).unwrap();
    let to = KeyVersion { key: rotated, material: 2 };
    let cursor = SecretUid(0);
    let next = None;
    let secrets = 3;
    let failed = 0;
    let rewraps = Vec::new();
    node.run(Command::RewrapDataKeys(RewrapDataKeys { to, cursor, next, secrets, failed, rewraps })).unwrap();
    set_policy(&mut node, "a", "new");
    node.delete("b", DeleteMode::Force).unwrap();
    node.change_key(destroyed, KeyChange::ScheduleDeletion { window_days: 7 }).unwrap();
    node.pass(8 * DAY_MS);
    node.run(Command::PurgeKeys(PurgeKeys { keys: vec![destroyed], not_after: node.now })).unwrap();
    (saved, node)
}

fn policy(name: &str) -> Arc<str> {
    let rest = r#""Effect":"Deny","Principal":"*","Action":"secretsmanager:DeleteSecret","Resource":"*"}}"#;
    format!(r#"{{"Statement":{{"Sid":"{name}",{rest}"#).into()
}

fn set_policy(node: &mut Node, secret: &str, name: &str) {
    let target = node.secret(secret).arn.clone();
    node.run(Command::PutResourcePolicy(PutResourcePolicy { target, policy: policy(name) })).unwrap();
}

#[test]
fn restore_keeps_credentials_revoked() {
    let (saved, now) = backup_and_later_node();
    let ended = now.state.revocations_since(&saved);
    assert_eq!(ended, RevocationCounts { access_keys: 1, encryption_keys: 1, ..RevocationCounts::default() });
    assert_eq!(saved.revocations_since(&saved), RevocationCounts::default());

    let back = now.state.with_secrets_of(&saved).unwrap();
    let node = restored_node(back.start_epoch(found(1)).unwrap(), now.now);
    assert!(node.state.access_key(&key("AKIAALICE1")).is_none());
    assert!(node.state.access_key(&key("AKIAALICE2")).is_some());
    assert_eq!(node.state.secret_count(), 3);
    for secret in ["a", "b", "c"] {
        assert_eq!(node.secret(secret).versions.len(), 1, "{secret}");
    }
    for (secret, expected) in [("a", "new"), ("b", "old"), ("c", "old")] {
        let found = node.state.resource_policy(node.secret(secret)).unwrap();
        assert_eq!(**found, *policy(expected), "{secret}");
    }
    // Restored values are encrypted under the older key material.
    let rewrap = |state: &State| state.rewrap_job(state.encryption_key(&id_of(ROTATED)).unwrap()).unwrap().clone();
    assert!(rewrap(&now.state).finished.is_some());
    assert_eq!((rewrap(&node.state).material, rewrap(&node.state).finished), (2, None));
}

#[test]
fn disabled_keys_and_revoked_grants_count_as_revocations() {
    let mut node = Node::new();
    let [disabled, deleted, shared] = [2, 3, 4].map(|number| node.create_key(number));
    for number in 1..=2 {
        node.change_key(shared, grant(number, &terms(None, "arn:aws:iam::210987654321:role/app", None))).unwrap();
    }
    let saved = node.state.clone();
    node.change_key(disabled, KeyChange::Disable).unwrap();
    node.change_key(deleted, KeyChange::ScheduleDeletion { window_days: 7 }).unwrap();
    node.change_key(shared, KeyChange::Revoke(grant_id(1))).unwrap();
    let expected = RevocationCounts { disabled_keys: 1, keys_pending_deletion: 1, grants: 1, ..Default::default() };
    assert_eq!(node.state.revocations_since(&saved), expected);
    assert_eq!(node.state.revocations_since(&node.state), RevocationCounts::default());
}

/// Starts a rotation and makes it fail.
fn fail_to_rotate(node: &mut Node, secret: &str, version: &str) {
    let target = node.secret(secret).arn.clone();
    let token = token(version);
    let function = Some(FUNCTION.into());
    let immediately = false;
    let rules = Some(RotationRules { schedule: RotationSchedule::AfterDays(30), duration: None });
    let rotation = RotateSecret {
        target: target.clone(),
        token: token.clone(),
        function,
        rules,
        immediately,
        retire_after_seconds: None,
    };
    node.run(Command::RotateSecret(rotation)).unwrap();
    let change = RotationChange::Failed {
        step: RotationStep::TestSecret,
        reason: "no answer".into(),
        message: None,
        retry_at: None,
    };
    node.run(Command::ChangeRotation(ChangeRotation { target, token, change })).unwrap();
    node.pass(1_000);
}

#[test]
fn rotation_history_is_restored_with_secrets() {
    let mut node = Node::at_newest_level();
    for secret in ["kept", "deleted"] {
        node.create(secret, "1", Some("old")).unwrap();
        fail_to_rotate(&mut node, secret, "2");
        fail_to_rotate(&mut node, secret, "3");
    }
    let saved = node.state.clone();
    let deleted = node.secret("deleted").uid;
    fail_to_rotate(&mut node, "kept", "4");
    node.delete("deleted", DeleteMode::Force).unwrap();
    node.create("later", "1", Some("new")).unwrap();
    fail_to_rotate(&mut node, "later", "2");
    fail_to_rotate(&mut node, "later", "3");

    let secrets = [node.secret("kept").uid, deleted, node.secret("later").uid];
    let counts = |state: &State| secrets.map(|secret| state.past_rotations(secret).len());
    assert_eq!(counts(&node.state), [2, 0, 1]);
    assert_eq!(counts(&node.state.with_secrets_of(&saved).unwrap()), [1, 1, 0]);
}

/// Restores three times, each time from the fifth entry of the previous epoch.
fn restored_three_times() -> State {
    (1..=3).fold(Node::new().state, |state, lineage| {
        let from_index = u64::from(lineage - 1) * EPOCH_SPAN + 5;
        state.start_epoch(RestoreParams { from_index, ..found(lineage) }).unwrap()
    })
}

/// Replays the reverts of an old log, down to `level`. Stops at the first one that is rejected.
fn revert_to(node: &mut Node, level: Level) -> Result<(), Refusal> {
    while node.state.level() > level {
        let from = node.state.level();
        node.run(Command::SetLevel(SetLevel { from, to: from.previous().unwrap(), held: true }))?;
    }
    Ok(())
}

#[test]
fn ancestry_spans_all_restores() {
    let lineage = |id| Some(Lineage([id; 16]));
    let first = Node::new().state;
    assert_eq!((first.descends_from(None, 9), first.descends_from(lineage(1), 0)), (Some(true), Some(false)));
    let state = restored_three_times();
    for (lineage, last) in [(None, 5), (lineage(1), EPOCH_SPAN + 5), (lineage(2), 2 * EPOCH_SPAN + 5)] {
        assert_eq!(state.descends_from(lineage, last), Some(true));
        assert_eq!(state.descends_from(lineage, last + 1), Some(false));
    }
    assert_eq!(state.descends_from(lineage(3), u64::MAX), Some(true));
    assert_eq!(state.descends_from(lineage(9), 0), Some(false));
}

#[test]
fn level_2_knows_only_the_parent_epoch() {
    let mut node = restored_node(restored_three_times(), START);
    revert_to(&mut node, Level(2)).unwrap();
    assert!(node.state.last_restore().unwrap().ancestors.is_empty());
    assert_eq!(node.state.descends_from(Some(Lineage([2; 16])), 2 * EPOCH_SPAN), Some(true));
    assert_eq!(node.state.descends_from(None, 5), None);
}

/// Returns the effects that `state` blocks, and checks that it gives `reason` for each.
fn blocked_effects(state: &State, reason: EffectBlocked) -> Vec<Effect> {
    let blocked = EFFECTS.into_iter().filter(|effect| !state.allows(*effect));
    blocked.inspect(|effect| assert_eq!(state.check_effect(*effect), Err(reason))).collect()
}

#[test]
fn drill_never_becomes_a_real_cluster() {
    let node = Node::new();
    let mut drill = restored_node(node.state.start_drill(found(1)).unwrap(), node.now);
    drill.run(Command::Resume(Resume { epoch: 2 })).unwrap();
    assert!(matches!(revert_to(&mut drill, Level(3)), Err(Refusal::Api(_))));
    let restored = drill.state.clone().start_epoch(found(2)).unwrap();
    let recovered = drill.state.clone().start_recovered_epoch(found(2)).unwrap();
    for state in [drill.state, restored, recovered] {
        assert!(state.is_drill());
        assert!(state.last_restore().unwrap().former.is_empty());
        assert_eq!(blocked_effects(&state, EffectBlocked::Drill), EFFECTS);
    }
}

#[test]
fn restore_defers_backups_and_deliveries() {
    let paused = |state: &State| blocked_effects(state, EffectBlocked::Paused);
    let deferred = [Effect::ScheduledBackup, Effect::AuditDelivery, Effect::Notification, Effect::Rotation];
    let mut node = restored_node(Node::new().state.start_epoch(found(1)).unwrap(), START);
    assert_eq!(paused(&node.state), deferred);
    assert_eq!(paused(&node.state.clone().start_recovered_epoch(found(2)).unwrap()), deferred);
    node.run(Command::Resume(Resume { epoch: 2 })).unwrap();
    assert_eq!(paused(&node.state), []);

    let mut node = restored_node(node.state.start_recovered_epoch(found(2)).unwrap(), node.now);
    assert_eq!(paused(&node.state), [Effect::Notification, Effect::Rotation]);
    assert_eq!(paused(&node.state.clone().start_epoch(found(3)).unwrap()), deferred);
    revert_to(&mut node, Level(3)).unwrap();
    assert!(!node.state.last_restore().unwrap().recovered);
}

#[test]
fn restore_can_revoke_all_access_keys() {
    let (_, node) = backup_and_later_node();
    let mut state = node.state.start_epoch(found(1)).unwrap();
    let kept = state.recovery_bindings(&[]);
    assert_eq!((kept.len(), state.revoke_credentials(&kept).len()), (1, 2));
    assert_eq!(state.revoke_credentials(&kept), []);
    assert!(state.binding(&kept[0].name).is_some());
    let node = restored_node(state, node.now);
    assert!(!node.state.access_key(&key("AKIAROOT")).unwrap().active);
}

#[test]
fn clone_gets_own_keys_without_side_effects() {
    let (_, mut node) = backup_and_later_node();
    let rotation = RotateSecret {
        target: node.secret("a").arn.clone(),
        token: token("r"),
        function: Some(FUNCTION.into()),
        rules: Some(RotationRules { schedule: RotationSchedule::AfterDays(30), duration: None }),
        immediately: true,
        retire_after_seconds: None,
    };
    node.run(Command::RotateSecret(rotation)).unwrap();
    let sealed: Vec<_> = node.state.sealed_keys().map(|(key, from)| (key, from.clone())).collect();
    let again = sealed.into_iter().map(|(key, from)| Resealed { key, from, to: bytes("sealed again") });
    let copy = node.state.clone().into_cloned_cluster(again.collect(), state::SigningKeys::Keep);
    let copy = restored_node(
        copy.start_epoch(RestoreParams { keyring: None, former: Vec::new(), ..found(1) }).unwrap(),
        node.now,
    );
    assert!(copy.state.sealed_keys().all(|(_, sealed)| *sealed == bytes("sealed again")));
    assert!(copy.state.access_key(&key("AKIAROOT")).is_none());
    assert!(!copy.secret("a").rotation.as_ref().unwrap().enabled);
    assert!(copy.state.rotation_job(copy.secret("a").uid).is_none());
    assert!(copy.state.keyring().is_none() && copy.state.last_restore().unwrap().former.is_empty());
    assert_eq!(copy.state.secret_count(), node.state.secret_count());
}

#[test]
fn two_restores_of_one_backup_use_different_indexes() {
    let start = |lineage| Node::new().state.start_epoch(found(lineage)).unwrap().last_restore().unwrap().index;
    assert!(start(1).abs_diff(start(2)) > 1_000_000);
    assert!(start(0) >= EPOCH_SPAN && start(u8::MAX) < EPOCH_SPAN * 3 / 2);
}

#[test]
fn known_backups_are_stored_only_from_level_4() {
    let known = [state::Ancestor { lineage: None, index: 9 }];
    let mut node = restored_node(restored_three_times().with_known_backups(&known), START);
    assert_eq!(node.state.last_restore().unwrap().known_backups, known);
    revert_to(&mut node, Level(3)).unwrap();
    assert_eq!(node.state.last_restore().unwrap().known_backups, []);
}
