//! Which AWSPENDING versions a rotator resumes.

use state::{Command, Proposal, RotationChange};
use types::{ErrorCode, Principal, RotationStep, VersionId};

use super::resets::{BUILT_IN, FUNCTION, change, configure, node, rotate};
use crate::support::node::{Node, account, refused, token};

fn to_resume(node: &Node) -> Option<VersionId> {
    node.state.rotation_to_resume(node.secret("a")).cloned()
}

fn fail(node: &mut Node, version: &str, step: RotationStep) {
    node.run(change(
        node,
        version,
        RotationChange::Failed { step, reason: "down".into(), message: None, retry_at: None },
    ))
    .unwrap();
}

/// The ways in which a writer can label a value that they know, after the rotation that created version 2.
const PLANTS: [fn(&mut Node); 3] = [
    |node| drop(node.put("a", "3", "chosen", "AWSPENDING").unwrap()),
    |node| drop(node.move_stage("a", "AWSPENDING", "1", "2").unwrap()),
    // The cluster has generated this one.
    |node| drop(node.move_stage("a", "AWSCURRENT", "1", "2").unwrap()),
];

#[test]
fn requested_rotation_ignores_a_planted_version() {
    for plant in PLANTS {
        let mut node = node(7);
        rotate(&mut node, BUILT_IN, Principal::System);
        plant(&mut node);

        configure(&mut node, BUILT_IN, "9", true);

        assert_eq!(node.secret("a").pending_rotation(), Some(&token("9")));
    }
}

#[test]
fn scheduled_rotation_ignores_a_planted_version() {
    for plant in PLANTS {
        let mut node = node(7);
        rotate(&mut node, BUILT_IN, Principal::System);
        plant(&mut node);
        let counted_from = node.secret("a").rotation.as_ref().unwrap().counted_from;

        node.run(change(&node, "9", RotationChange::Begin { counted_from, until: node.now })).unwrap();

        assert_eq!(node.secret("a").pending_rotation(), Some(&token("9")));
    }
}

#[test]
fn first_rotation_ignores_a_planted_version() {
    let mut node = node(7);
    node.put("a", "2", "chosen", "AWSPENDING").unwrap();
    configure(&mut node, BUILT_IN, "9", true);
    assert_eq!(to_resume(&node), Some(token("9")));
}

#[test]
fn failed_rotation_is_resumed_even_after_its_label_was_put_back() {
    let mut node = node(7);
    configure(&mut node, BUILT_IN, "2", true);
    let put = node.proposal(Command::PutSecretValue(node.put_command("a", "2", "new", "AWSPENDING")));
    node.apply(Proposal { principal: Principal::System, ..put }).unwrap();
    node.run(change(&node, "2", RotationChange::Done(RotationStep::CreateSecret))).unwrap();
    fail(&mut node, "2", RotationStep::SetSecret);
    assert_eq!(to_resume(&node), Some(token("2")));

    node.move_stage("a", "AWSPENDING", "", "2").unwrap();
    node.move_stage("a", "AWSPENDING", "2", "").unwrap();
    assert_eq!(to_resume(&node), Some(token("2")));
}

#[test]
fn writer_cannot_fill_the_version_of_a_built_in_rotator() {
    let mut node = node(7);
    configure(&mut node, BUILT_IN, "2", true);
    fail(&mut node, "2", RotationStep::CreateSecret);
    for stages in ["AWSPENDING", "AWSCURRENT"] {
        assert_eq!(refused(&node.put("a", "2", "chosen", stages)).0, ErrorCode::InvalidRequest);
    }
}

#[test]
fn function_resumes_any_pending_version() {
    let mut node = node(7);
    rotate(&mut node, FUNCTION, Principal::Root(account()));
    node.put("a", "3", "chosen", "AWSPENDING").unwrap();
    assert_eq!(to_resume(&node), Some(token("3")));
}
