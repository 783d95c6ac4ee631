//! Rewrapping: which key decrypts a version after a key change or key rotation, and that a disabled key is never used.

use std::sync::Arc;

use state::{
    Applied, ChangeKey, Command, KeyChange, KeyRefusal, KeyVersion, KmsKeyId, Outcome, Proposal, PutSecretValue,
    Refusal, Rewrap, RewrapDataKeys, RotationKind, SealedValue, SecretUid, UpdateSecret, VersionWrap, VersionWraps,
};
use types::KeyId;

use crate::support::kms::{bytes, key, refused_by_key, rotate, sealed_under};
use crate::support::node::{DEFAULT_KEY, HOUR_MS, Node, refused, token};

const OLD: KeyVersion = KeyVersion { key: DEFAULT_KEY, material: 1 };

fn of(key: KeyId, material: u32) -> KeyVersion {
    KeyVersion { key, material }
}

fn value(node: &Node, secret: &str, version: &str) -> SealedValue {
    node.secret(secret).version(&token(version)).unwrap().version.value.clone().unwrap()
}

fn wrapped_by(node: &Node, secret: &str, version: &str) -> KeyVersion {
    value(node, secret, version).wrapped_by()
}

/// Builds new wrapped keys for versions that are under the default key.
fn rewrap(by: KeyVersion, versions: &[&str]) -> VersionWraps {
    let rewrapped = |version: &&str| VersionWrap {
        version: token(version),
        from: OLD,
        wrapped_key: Some(bytes(&format!("{version} rewrapped"))),
    };
    VersionWraps { by, versions: versions.iter().map(rewrapped).collect() }
}

fn change_key_of(node: &mut Node, rewrap: VersionWraps) -> Outcome {
    let update = UpdateSecret {
        kms_key_id: Some("alias/own".into()),
        rewrap: Some(rewrap),
        ..node.update_command("s", "9", None)
    };
    node.run(Command::UpdateSecret(update))
}

/// Returns a node with a secret whose version 1 is unlabelled, 2 is AWSPREVIOUS, 3 is AWSCURRENT and 4 has a custom
/// label.
fn secret_of_four() -> Node {
    let mut node = Node::new();
    node.create("s", "1", Some("v1")).unwrap();
    node.put("s", "2", "v2", "AWSCURRENT").unwrap();
    node.put("s", "3", "v3", "AWSCURRENT").unwrap();
    node.put("s", "4", "v4", "mine").unwrap();
    node
}

#[test]
fn key_change_rewraps_labelled_versions() {
    let mut node = secret_of_four();
    let own = of(node.create_key(1), 1);
    let before = ["1", "2", "3", "4"].map(|version| value(&node, "s", version));
    node.pass(HOUR_MS);
    change_key_of(&mut node, rewrap(own, &["4", "2", "3"])).unwrap();
    assert_eq!(node.secret("s").kms_key_id.as_ref().map(KmsKeyId::as_given), Some("alias/own"));
    assert_eq!(node.secret("s").last_changed, node.now);
    assert_eq!(value(&node, "s", "1"), before[0], "an unlabelled version is unchanged");
    for (version, before) in ["2", "3", "4"].into_iter().zip(&before[1..]) {
        let ciphertexts = before.ciphertexts.with_wrapped_key(&bytes(&format!("{version} rewrapped")));
        let expected = SealedValue { key: own.key, material: 1, ciphertexts, ..before.clone() };
        assert_eq!(value(&node, "s", version), expected);
    }
    assert_eq!(node.stages("s", "3"), "AWSCURRENT");
}

#[test]
fn mismatched_rewrap_set_conflicts() {
    let mut node = secret_of_four();
    let own = of(node.create_key(1), 1);
    let before = node.secret("s").clone();
    let wrong = [
        rewrap(own, &["2", "3"]),
        rewrap(own, &["1", "2", "3", "4"]),
        rewrap(own, &["1", "2", "3"]),
        rewrap(own, &["2", "3", "4", "4"]),
        rewrap(own, &["2", "3", "5"]),
        rewrap(own, &[]),
    ];
    for rewrap in wrong {
        assert_eq!(change_key_of(&mut node, rewrap), Err(Refusal::Conflict));
    }
    // A version that is now under a different key version.
    let mut elsewhere = rewrap(own, &["2", "3", "4"]);
    elsewhere.versions[1].from = of(DEFAULT_KEY, 2);
    assert_eq!(change_key_of(&mut node, elsewhere), Err(Refusal::Conflict));
    assert_eq!(*node.secret("s"), before);

    let placed = node.proposal(Command::UpdateSecret(UpdateSecret {
        rewrap: Some(rewrap(own, &["2", "3", "4"])),
        ..node.update_command("s", "9", None)
    }));
    node.move_stage("s", "mine", "", "4").unwrap();
    let late = Proposal { id: types::ProposalId([9; 16]), ..placed };
    assert_eq!(node.apply(late), Err(Refusal::Conflict), "a label was removed concurrently");
    change_key_of(&mut node, rewrap(own, &["2", "3"])).unwrap();
    assert_eq!(wrapped_by(&node, "s", "4"), OLD);
}

#[test]
fn key_change_invalidates_earlier_decisions() {
    let mut node = secret_of_four();
    let own = of(node.create_key(1), 1);
    let put = node.proposal(Command::PutSecretValue(node.put_command("s", "5", "v5", "AWSCURRENT")));
    let with_value = node.proposal(Command::UpdateSecret(node.update_command("s", "6", Some("v6"))));
    let to_default = UpdateSecret { kms_key_id: Some("".into()), ..node.update_command("s", "7", None) };
    let to_default = node.proposal(Command::UpdateSecret(to_default));
    let described = UpdateSecret { description: Some("d".into()), ..node.update_command("s", "8", None) };
    let described = node.proposal(Command::UpdateSecret(described));
    change_key_of(&mut node, rewrap(own, &["2", "3", "4"])).unwrap();
    let before = node.secret("s").clone();
    for (number, late) in [(100, put), (101, with_value), (102, to_default)] {
        let late = Proposal { id: types::ProposalId([number; 16]), ..late };
        assert_eq!(node.apply(late), Err(Refusal::Conflict), "{number}");
    }
    assert_eq!(*node.secret("s"), before);
    // A command that does not involve keys still applies.
    node.apply(Proposal { id: types::ProposalId([103; 16]), ..described }).unwrap();
    let value = sealed_under("v5", own);
    node.run(Command::PutSecretValue(PutSecretValue { value, ..node.put_command("s", "5", "v5", "AWSCURRENT") }))
        .unwrap();
    assert_eq!(wrapped_by(&node, "s", "5"), own);
}

#[test]
fn skipping_rewrap_requires_unchanged_key() {
    let mut node = secret_of_four();
    let own = of(node.create_key(1), 1);
    change_key_of(&mut node, rewrap(own, &["2", "3", "4"])).unwrap();
    let change = |node: &mut Node, change| node.run(Command::ChangeKey(ChangeKey { key: own.key, change })).unwrap();
    change(&mut node, KeyChange::Disable);
    let left = |version: &str| VersionWrap { version: token(version), from: own, wrapped_key: None };
    let leave = |node: &Node| UpdateSecret {
        kms_key_id: Some("".into()),
        rewrap: Some(VersionWraps { by: OLD, versions: ["2", "3", "4"].map(left).into() }),
        ..node.update_command("s", "9", None)
    };
    let late = node.proposal(Command::UpdateSecret(leave(&node)));
    change(&mut node, KeyChange::Enable);
    let late = Proposal { id: types::ProposalId([100; 16]), ..late };
    assert_eq!(node.apply(late), Err(Refusal::Conflict), "the key can be used again");
    change(&mut node, KeyChange::Disable);
    node.run(Command::UpdateSecret(leave(&node))).unwrap();
    assert_eq!(
        (node.secret("s").kms_key_id.as_ref().map(KmsKeyId::as_given), wrapped_by(&node, "s", "3")),
        (None, own)
    );
}

#[test]
fn value_and_key_change_atomically() {
    let mut node = secret_of_four();
    let own = of(node.create_key(1), 1);
    let update = UpdateSecret {
        value: Some(sealed_under("v5", own)),
        rewrap: Some(rewrap(own, &["2", "3", "4"])),
        ..node.update_command("s", "5", None)
    };
    node.run(Command::UpdateSecret(update)).unwrap();
    assert_eq!(
        (node.stages("s", "5"), node.stages("s", "3"), node.stages("s", "2")),
        ("AWSCURRENT".into(), "AWSPREVIOUS".into(), String::new())
    );
    assert_eq!(["1", "2", "3", "4", "5"].map(|version| wrapped_by(&node, "s", version)), [OLD, own, own, own, own]);
}

#[test]
fn placeholder_needs_no_wrap() {
    let mut node = Node::new();
    let own = of(node.create_key(1), 1);
    node.create("s", "1", Some("v1")).unwrap();
    let rotation = state::RotateSecret {
        target: node.secret("s").arn.clone(),
        token: token("2"),
        function: Some("f".into()),
        rules: None,
        immediately: true,
        retire_after_seconds: None,
    };
    node.run(Command::RotateSecret(rotation)).unwrap();
    change_key_of(&mut node, rewrap(own, &["1"])).unwrap();
    assert_eq!(wrapped_by(&node, "s", "1"), own);
}

#[test]
fn replica_sees_new_wraps() {
    let mut node = Node::new();
    let own = of(node.create_key(1), 1);
    node.create("s", "1", Some("v1")).unwrap();
    let region = state::ReplicaRegion {
        region: types::Region::parse("eu-west-1").unwrap(),
        kms_key_id: None,
        key_alias: None,
        wraps: None,
        lacks_key: false,
    };
    let add = state::AddReplicas { regions: vec![region], force: None };
    let target = node.secret("s").arn.clone();
    node.run(Command::ReplicateSecretToRegions(state::ReplicateSecretToRegions { target, add })).unwrap();
    change_key_of(&mut node, rewrap(own, &["1"])).unwrap();
    let shown = node
        .state
        .secret_named(&crate::support::node::namespace_of("eu-west-1"), &crate::support::node::name("s"))
        .unwrap();
    assert_eq!(shown.versions[0].version.value.as_ref().unwrap().wrapped_by(), own);
}

/// Returns every command that wraps data with a key, authorized against the current state.
fn writes_under(node: &Node, by: KeyVersion) -> Vec<Proposal> {
    let create = state::CreateSecret { value: Some(sealed_under("v", by)), ..node.create_command("new", "1", None) };
    let put = PutSecretValue { value: sealed_under("w", by), ..node.put_command("s", "7", "w", "AWSCURRENT") };
    let update = UpdateSecret { value: Some(sealed_under("w", by)), ..node.update_command("s", "8", None) };
    let rewrap = UpdateSecret { rewrap: Some(rewrap(by, &["1"])), ..node.update_command("s", "9", None) };
    let commands = [
        Command::CreateSecret(create),
        Command::PutSecretValue(put),
        Command::UpdateSecret(update),
        Command::UpdateSecret(rewrap),
    ];
    let proposal = |(number, command)| Proposal { id: types::ProposalId([number; 16]), ..node.proposal(command) };
    (200..).zip(commands).map(proposal).collect()
}

#[test]
fn disabled_key_blocks_writes() {
    let mut node = Node::new();
    node.create("s", "1", Some("v1")).unwrap();
    let own = of(node.create_key(1), 1);
    let before = writes_under(&node, own);
    node.change_key(own.key, KeyChange::Disable).unwrap();
    let kept = node.secret("s").clone();
    for late in before {
        assert_eq!(node.apply(late), Err(Refusal::Conflict), "decided while the key was enabled");
    }
    for wrong in writes_under(&node, own) {
        let wrong = Proposal { id: types::ProposalId([wrong.id.0[0] + 10; 16]), ..wrong };
        assert_eq!(refused_by_key(&node.apply(wrong)), KeyRefusal::Disabled);
    }
    assert_eq!(*node.secret("s"), kept);
    node.change_key(own.key, KeyChange::Enable).unwrap();
    for (number, right) in (1..).zip(writes_under(&node, own)) {
        let right = Proposal { id: types::ProposalId([number; 16]), ..right };
        let is_rewrap = matches!(&right.command, Command::UpdateSecret(update) if update.rewrap.is_some());
        let outcome = node.apply(right);
        assert_eq!(outcome.is_ok(), !is_rewrap, "{outcome:?}");
    }
}

#[test]
fn disabled_key_blocks_rewrap_to_another_key() {
    let mut node = Node::new();
    let [from, to] = [1, 2].map(|number| of(node.create_key(number), 1));
    let create = state::CreateSecret { value: Some(sealed_under("v", from)), ..node.create_command("s", "1", None) };
    node.run(Command::CreateSecret(create)).unwrap();
    let mut leave = rewrap(to, &["1"]);
    leave.versions[0].from = from;
    let update = UpdateSecret { rewrap: Some(leave), ..node.update_command("s", "9", None) };
    let decided = Proposal { id: types::ProposalId([9; 16]), ..node.proposal(Command::UpdateSecret(update.clone())) };
    node.change_key(from.key, KeyChange::Disable).unwrap();
    assert_eq!(node.apply(decided), Err(Refusal::Conflict));
    assert_eq!(refused_by_key(&node.run(Command::UpdateSecret(update.clone()))), KeyRefusal::Disabled);
    node.change_key(from.key, KeyChange::Enable).unwrap();
    node.run(Command::UpdateSecret(update)).unwrap();
    assert_eq!(wrapped_by(&node, "s", "1"), to);
}

/// Checks which key changes invalidate root's previously authorized writes under the key. All of them invalidate root's
/// previously authorized changes to the key itself.
#[test]
fn restrictive_key_changes_invalidate_earlier_writes() {
    let changes = [
        (KeyChange::Description("d".into()), false),
        (KeyChange::Policy("{ }".into()), true),
        (KeyChange::Tag(vec![types::Tag { key: "k".into(), value: "v".into() }]), false),
        (KeyChange::Rotation(Some(90)), false),
        (rotate(2, RotationKind::OnDemand), true),
        (KeyChange::Disable, true),
        (KeyChange::ScheduleDeletion { window_days: 7 }, true),
        (KeyChange::Revoke(crate::support::kms::grant_id(1)), false),
        (KeyChange::Retire(crate::support::kms::grant_id(1)), false),
    ];
    for (change, voids_writes) in changes {
        let mut node = Node::new();
        node.create("s", "1", Some("v1")).unwrap();
        let id = node.create_key(1);
        let reader = crate::support::kms::terms(None, "arn:aws:iam::123456789012:role/reader", None);
        node.change_key(id, crate::support::kms::grant(1, &reader)).unwrap();
        let proposal = |number, command| Proposal { id: types::ProposalId([number; 16]), ..node.proposal(command) };
        let late = writes_under(&node, of(id, 1));
        let of_key = proposal(8, Command::ChangeKey(ChangeKey { key: id, change: KeyChange::Enable }));
        node.change_key(id, change.clone()).unwrap();
        for late in late {
            assert_eq!(node.clone().apply(late) == Err(Refusal::Conflict), voids_writes, "{change:?}");
        }
        assert_eq!(node.apply(of_key), Err(Refusal::Conflict), "{change:?}");
    }
}

#[test]
fn unrelated_key_changes_never_invalidate_writes() {
    let mut node = Node::new();
    node.create("s", "1", Some("v1")).unwrap();
    let id = node.create_key(1);
    let late = writes_under(&node, of(id, 1)).swap_remove(1);
    for number in 0..100 {
        let reader = format!("arn:aws:iam::123456789012:role/r{}", number % 10);
        node.change_key(id, crate::support::kms::grant(number, &crate::support::kms::terms(None, &reader, None)))
            .unwrap();
        node.change_key(id, KeyChange::Revoke(crate::support::kms::grant_id(number))).unwrap();
        let tag = types::Tag { key: "k".into(), value: number.to_string().into() };
        node.change_key(id, KeyChange::Tag(vec![tag])).unwrap();
        node.change_key(id, KeyChange::Description(number.to_string().into())).unwrap();
    }
    assert_eq!(node.key(id).ended_grants.len(), 10);
    node.apply(late).unwrap();
    // Revoking the writer's own grant or an account-wide grant does invalidate the write, as does changing tags that
    // the policy depends on.
    let root = types::Principal::Root(crate::support::node::account()).arn();
    for (number, grantee) in [(1, &*root), (2, "123456789012")] {
        let grantee = crate::support::kms::terms(None, grantee, None);
        node.change_key(id, crate::support::kms::grant(1_000, &grantee)).unwrap();
        let late = writes_under(&node, of(id, 1)).swap_remove(1);
        let late = Proposal { id: types::ProposalId([number; 16]), ..late };
        node.change_key(id, KeyChange::Revoke(crate::support::kms::grant_id(1_000))).unwrap();
        assert_eq!(node.apply(late), Err(Refusal::Conflict));
    }
    let policy = r#"{"Statement":{"Effect":"Allow","Principal":"*","Action":"*","Resource":"*","Condition":{"StringEquals":{"AWS:resourceTAG/k":"v"}}}}"#;
    node.change_key(id, KeyChange::Policy(policy.into())).unwrap();
    let late = writes_under(&node, of(id, 1)).swap_remove(1);
    node.change_key(id, KeyChange::Untag(vec!["k".into()])).unwrap();
    assert_eq!(node.apply(Proposal { id: types::ProposalId([3; 16]), ..late }), Err(Refusal::Conflict));
    // Once a revoked grant is evicted from the list, it invalidates the writes of every principal.
    let late = writes_under(&node, of(id, 1)).swap_remove(1);
    for number in 0..20 {
        let reader = format!("arn:aws:iam::123456789012:role/s{number}");
        node.change_key(id, crate::support::kms::grant(number, &crate::support::kms::terms(None, &reader, None)))
            .unwrap();
        node.change_key(id, KeyChange::Revoke(crate::support::kms::grant_id(number))).unwrap();
    }
    assert_eq!(node.key(id).ended_grants.len(), types::limits::REVOKED_GRANTS_PER_KEY);
    assert_eq!(node.apply(Proposal { id: types::ProposalId([4; 16]), ..late }), Err(Refusal::Conflict));
}

/// Builds a step of the job that rewraps key 1 under its newest material.
fn step(node: &Node, cursor: u64, next: Option<u64>, rewraps: Vec<Rewrap>) -> RewrapDataKeys {
    let to = of(key(1), node.key(key(1)).newest_material());
    RewrapDataKeys { to, cursor: SecretUid(cursor), next: next.map(SecretUid), secrets: 1, failed: 0, rewraps }
}

fn rewrap_of(node: &Node, secret: &str, version: &str, from: u32) -> Rewrap {
    let secret = node.secret(secret);
    let part = secret.version(&token(version)).unwrap().version.part;
    Rewrap { secret: secret.uid, part, from, wrapped_key: bytes("rewrapped") }
}

fn run(node: &mut Node, step: RewrapDataKeys) -> Outcome {
    node.run(Command::RewrapDataKeys(step))
}

#[test]
fn rotation_starts_resumable_rewrap() {
    let mut node = Node::new();
    let id = node.create_key(1);
    for name in ["a", "b", "c"] {
        let value = Some(sealed_under(name, of(id, 1)));
        let create = state::CreateSecret { value, ..node.create_command(name, "1", None) };
        node.run(Command::CreateSecret(create)).unwrap();
    }
    let early = step(&node, 0, None, Vec::new());
    assert_eq!(run(&mut node, early), Err(Refusal::Conflict), "there is no job");
    node.change_key(id, rotate(2, RotationKind::OnDemand)).unwrap();
    let job = node.state.rewrap_job(node.key(id)).unwrap();
    assert_eq!((job.material, job.cursor, job.finished), (2, SecretUid(0), None));

    let [a, b, c] = ["a", "b", "c"].map(|name| node.secret(name).clone());
    let first = step(&node, 0, Some(b.uid.0), vec![rewrap_of(&node, "a", "1", 1)]);
    node.pass(HOUR_MS);
    assert_eq!(run(&mut node, first.clone()), Ok(Applied::Rewrapped { count: 1 }));
    assert_eq!(wrapped_by(&node, "a", "1"), of(id, 2));
    assert_eq!(node.secret("a").last_changed, a.last_changed, "the change is not visible");
    // The previous leader proposes the same step.
    assert_eq!(run(&mut node, first), Err(Refusal::Conflict));
    let backwards = step(&node, b.uid.0, Some(b.uid.0), Vec::new());
    assert_eq!(run(&mut node, backwards), Err(Refusal::Conflict));

    // `b` has since gained another value, and the version to rewrap is under a different key.
    let other = of(DEFAULT_KEY, 1);
    let put = PutSecretValue { value: sealed_under("x", other), ..node.put_command("b", "2", "x", "AWSCURRENT") };
    node.run(Command::PutSecretValue(put)).unwrap();
    let passed_over = [
        rewrap_of(&node, "b", "2", 1),
        rewrap_of(&node, "a", "1", 1),
        Rewrap { part: 77, ..rewrap_of(&node, "b", "1", 1) },
        Rewrap { secret: SecretUid(7_777), ..rewrap_of(&node, "b", "1", 1) },
    ];
    let before = node.secret("b").clone();
    let second = RewrapDataKeys { failed: 1, secrets: 2, ..step(&node, b.uid.0, Some(c.uid.0), passed_over.to_vec()) };
    assert_eq!(run(&mut node, second), Ok(Applied::Rewrapped { count: 0 }));
    assert_eq!(*node.secret("b"), before);
    let last = step(&node, c.uid.0, None, vec![rewrap_of(&node, "c", "1", 1)]);
    run(&mut node, last).unwrap();
    let job = node.state.rewrap_job(node.key(id)).unwrap();
    assert_eq!((job.secrets, job.rewrapped, job.failed, job.finished), (4, 2, 1, Some(node.now)));
    let again = step(&node, c.uid.0, None, Vec::new());
    assert_eq!(run(&mut node, again), Err(Refusal::Conflict), "the job has finished");

    node.change_key(id, KeyChange::Rewrap).unwrap();
    let job = node.state.rewrap_job(node.key(id)).unwrap();
    assert_eq!((job.material, job.cursor, job.rewrapped, job.finished), (2, SecretUid(0), 0, None));
    assert_eq!(node.state.secrets_from(b.uid).map(|secret| secret.uid).collect::<Vec<_>>(), [b.uid, c.uid]);
}

#[test]
fn rewrap_stops_with_key_and_restarts_on_rotation() {
    let mut node = Node::new();
    let id = node.create_key(1);
    let value = Some(sealed_under("v", of(id, 1)));
    let create = state::CreateSecret { value, ..node.create_command("a", "1", None) };
    node.run(Command::CreateSecret(create)).unwrap();
    node.change_key(id, rotate(2, RotationKind::OnDemand)).unwrap();
    let to_second = step(&node, 0, None, vec![rewrap_of(&node, "a", "1", 1)]);
    let decided =
        Proposal { id: types::ProposalId([9; 16]), ..node.proposal(Command::RewrapDataKeys(to_second.clone())) };
    node.change_key(id, KeyChange::Disable).unwrap();
    assert_eq!(node.apply(decided), Err(Refusal::Conflict));
    assert_eq!(refused_by_key(&run(&mut node, to_second.clone())), KeyRefusal::Disabled);
    node.change_key(id, KeyChange::Enable).unwrap();
    node.change_key(id, rotate(3, RotationKind::OnDemand)).unwrap();
    assert_eq!(run(&mut node, to_second), Err(Refusal::Conflict), "to material that is not the newest");
    let to_third = step(&node, 0, None, vec![rewrap_of(&node, "a", "1", 1)]);
    run(&mut node, to_third).unwrap();
    assert_eq!(wrapped_by(&node, "a", "1"), of(id, 3));
}

#[test]
fn write_under_old_material_conflicts() {
    let mut node = Node::new();
    node.create("s", "1", Some("v1")).unwrap();
    let id = node.create_key(1);
    let late = writes_under(&node, of(id, 1));
    node.change_key(id, rotate(2, RotationKind::OnDemand)).unwrap();
    for late in late {
        assert_eq!(node.apply(late), Err(Refusal::Conflict));
    }
}

#[test]
fn token_idempotency_survives_rewrap() {
    let mut node = Node::new();
    let own = of(node.create_key(1), 1);
    node.create("s", "1", Some("v1")).unwrap();
    change_key_of(&mut node, rewrap(own, &["1"])).unwrap();
    let before = node.secret("s").clone();
    node.put("s", "1", "v1", "AWSCURRENT").unwrap();
    assert!(Arc::ptr_eq(node.secret("s"), &before));
    let other = node.put("s", "1", "v2", "AWSCURRENT");
    assert_eq!(refused(&other).0, types::ErrorCode::ResourceExists);
}
