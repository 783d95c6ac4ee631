//! Which rotations may reset a password after a restore.

use state::{
    ChangeRotation, Command, CreateRotator, Database, DeleteRotator, Level, Lineage, Proposal, RestoreParams,
    RotateSecret, RotationChange, RotatorAllowlist, RotatorKind, RotatorSettings, SetLevel, UpdateRotator,
};
use types::{ErrorCode, Principal, RotationStep};

use crate::records::records_of;
use crate::support::node::{Node, account, namespace, refused, token};

pub(super) const BUILT_IN: &str = "postgres";
pub(super) const FUNCTION: &str = "function";

pub(super) fn node(level: u32) -> Node {
    let mut node = Node::at_level(Level(level));
    node.create("a", "1", Some("guess")).unwrap();
    register(&mut node, BUILT_IN);
    register(&mut node, FUNCTION);
    node
}

fn register(node: &mut Node, name: &str) {
    let kind = if name == BUILT_IN {
        RotatorKind::BuiltIn { database: Database::Postgres, reach: RotatorAllowlist::default(), tls_mode: None }
    } else {
        RotatorKind::Lambda { url: "https://example.com".into() }
    };
    let settings = RotatorSettings { kind, ca: None, timeout_ms: 1_000, at_once: 1 };
    node.run(Command::CreateRotator(CreateRotator { namespace: namespace(), name: name.into(), settings })).unwrap();
    node.pass(1_000);
}

pub(super) fn configure(node: &mut Node, rotator: &str, version: &str, immediately: bool) {
    let function = Some(format!("arn:aws:lambda:{}:{}:function:{rotator}", namespace().region, account()).into());
    let target = node.secret("a").arn.clone();
    let rotate =
        RotateSecret { target, token: token(version), function, rules: None, immediately, retire_after_seconds: None };
    node.run(Command::RotateSecret(rotate)).unwrap();
}

pub(super) fn change(node: &Node, version: &str, change: RotationChange) -> Command {
    Command::ChangeRotation(ChangeRotation { target: node.secret("a").arn.clone(), token: token(version), change })
}

/// Completes a rotation whose value `author` writes.
pub(super) fn rotate(node: &mut Node, rotator: &str, author: Principal) {
    configure(node, rotator, "2", true);
    let put = node.proposal(Command::PutSecretValue(node.put_command("a", "2", "new", "AWSPENDING")));
    node.apply(Proposal { principal: author, ..put }).unwrap();
    node.move_stage("a", "AWSCURRENT", "2", "1").unwrap();
    for step in
        [RotationStep::CreateSecret, RotationStep::SetSecret, RotationStep::TestSecret, RotationStep::FinishSecret]
    {
        node.run(change(node, "2", RotationChange::Done(step))).unwrap();
    }
    node.pass(1_000);
}

fn restored(node: &Node) -> Node {
    let params = RestoreParams {
        lineage: Lineage([1; 16]),
        at: node.now,
        from_index: node.index,
        last_epoch: 0,
        last_index: 0,
        level: Level::FIRST,
        former: Vec::new(),
        keyring: None,
    };
    let state = node.state.clone().start_epoch(params).unwrap();
    let index = state.last_restore().unwrap().index;
    Node { index, now: node.now, checkpoint: state.clone(), records: records_of(&state), state }
}

fn may_reset(node: &Node, version: &str) -> bool {
    node.state.may_reset_password(node.secret("a"), &token(version))
}

/// Restores the cluster, and returns whether a rotation that the operator starts may reset the password.
fn resume_resets(node: &Node) -> bool {
    let mut node = restored(node);
    let allowed = node.run(change(&node, "9", RotationChange::AllowReset));
    assert_eq!(allowed.is_ok(), node.state.level() >= Level(5));
    may_reset(&node, "9")
}

#[test]
fn only_the_allowed_rotation_may_reset() {
    let mut node = node(5);
    rotate(&mut node, BUILT_IN, Principal::System);
    let mut node = restored(&node);
    assert!(!may_reset(&node, "3"));
    node.run(change(&node, "3", RotationChange::AllowReset)).unwrap();
    configure(&mut node, BUILT_IN, "3", true);
    assert!(may_reset(&node, "3") && !may_reset(&node, "4"));
}

#[test]
fn value_must_come_from_the_built_in_rotator() {
    for level in [4, 5] {
        let user = Principal::Root(account());
        for (rotator, author, expected) in
            [(BUILT_IN, Principal::System, true), (BUILT_IN, user.clone(), false), (FUNCTION, user, false)]
        {
            let mut node = node(level);
            configure(&mut node, FUNCTION, "7", false);
            rotate(&mut node, rotator, author);
            configure(&mut node, BUILT_IN, "8", false);
            assert_eq!(resume_resets(&node), expected, "level {level}, {rotator}");
        }
    }
}

#[test]
fn function_that_finishes_a_built_in_rotation_proves_nothing() {
    let mut node = node(5);
    rotate(&mut node, FUNCTION, Principal::System);
    configure(&mut node, BUILT_IN, "8", false);
    assert!(!resume_resets(&node));
}

#[test]
fn recreated_rotator_inherits_no_proof() {
    let mut node = node(5);
    rotate(&mut node, BUILT_IN, Principal::System);
    node.run(Command::DeleteRotator(DeleteRotator { namespace: namespace(), name: BUILT_IN.into() })).unwrap();
    register(&mut node, BUILT_IN);
    assert!(!resume_resets(&node));
}

fn settings(node: &Node, name: &str) -> RotatorSettings {
    node.state.rotators(&namespace()).find(|rotator| &*rotator.name == name).unwrap().settings.clone()
}

fn update(name: &str, from: &RotatorSettings, to: &RotatorSettings) -> Command {
    Command::UpdateRotator(UpdateRotator {
        namespace: namespace(),
        name: name.into(),
        from: from.clone(),
        to: to.clone(),
    })
}

#[test]
fn updated_rotator_keeps_its_proof_and_type() {
    let mut node = node(6);
    rotate(&mut node, BUILT_IN, Principal::System);
    let old = settings(&node, BUILT_IN);
    let new = RotatorSettings { at_once: 2, ..old.clone() };
    for _retry in 0..2 {
        node.run(update(BUILT_IN, &old, &new)).unwrap();
    }
    let concurrent = RotatorSettings { timeout_ms: 2_000, ..old.clone() };
    assert!(refused(&node.run(update(BUILT_IN, &old, &concurrent))).1.contains("has changed"));
    assert!(refused(&node.run(update(FUNCTION, &settings(&node, FUNCTION), &new))).1.contains("cannot be changed"));
    assert_eq!(refused(&node.run(update("missing", &old, &new))).0, ErrorCode::ResourceNotFound);
    assert!(resume_resets(&node));

    node.run(Command::SetLevel(SetLevel { from: Level(6), to: Level(5), held: true })).unwrap();
    assert!(refused(&node.run(update(BUILT_IN, &new, &old))).1.contains("needs level 6"));
    assert_eq!(settings(&node, BUILT_IN), new);
}

#[test]
fn downgrade_drops_the_fields_of_level_5() {
    let mut node = node(5);
    configure(&mut node, FUNCTION, "7", false);
    configure(&mut node, BUILT_IN, "8", false);
    node.run(change(&node, "9", RotationChange::AllowReset)).unwrap();
    node.run(Command::SetLevel(SetLevel { from: Level(5), to: Level(4), held: true })).unwrap();
    let rotation = node.secret("a").rotation.as_ref().unwrap();
    assert!(rotation.function_since.is_none() && rotation.reset_token.is_none());
}
