//! ClientRequestToken: retries are idempotent, and a token identifies one value.

use std::sync::Arc;

use state::{Command, Record, State};
use types::{ErrorCode, StagingLabel, ValueKind};

use crate::records::{edited, records_of, write};
use crate::support::node::{Node, refused, sealed, token, written};

fn in_use(node: &Node, version: &str) -> (ErrorCode, String) {
    let token = token(version);
    let arn = &node.secret("a").arn;
    let message = format!(
        "You can't use ClientRequestToken {token} because that value is already in use for a version of secret {arn}."
    );
    (ErrorCode::ResourceExists, message)
}

#[track_caller]
fn assert_in_use(node: &Node, outcome: &state::Outcome, version: &str) {
    let (code, message) = in_use(node, version);
    assert_eq!(refused(outcome), (code, message.as_str()));
}

#[test]
fn racing_identical_puts_create_one_version() {
    let mut node = Node::new();
    node.create("a", "1", Some("v1")).unwrap();
    let first = node.proposal(Command::PutSecretValue(node.put_command("a", "2", "v2", "AWSCURRENT")));
    let mut second = first.clone();
    second.id.0[15] = 1;
    let Command::PutSecretValue(put) = &mut second.command else { unreachable!() };
    put.value = sealed("v2", ValueKind::String, 999);

    let winner = written(&node.apply(first));
    let after = node.secret("a").clone();
    node.pass(1000);
    assert_eq!(written(&node.apply(second)), winner);
    // Even the last-changed date is unchanged.
    assert_eq!(*node.secret("a"), after);
}

#[test]
fn token_reuse_with_different_value_is_rejected() {
    let mut node = Node::new();
    node.create("a", "1", Some("v1")).unwrap();
    node.put("a", "2", "v2", "AWSCURRENT").unwrap();
    let after = node.secret("a").clone();
    let outcome = node.put("a", "2", "other", "AWSCURRENT");
    assert_in_use(&node, &outcome, "2");
    assert_eq!(*node.secret("a"), after);
}

#[test]
fn value_kind_is_part_of_identity() {
    let mut node = Node::new();
    node.create("a", "1", Some("v1")).unwrap();
    let mut put = node.put_command("a", "1", "v1", "AWSCURRENT");
    put.value = sealed("v1", ValueKind::Binary, 5);
    put.value.fingerprint = sealed("v1", ValueKind::String, 5).fingerprint;
    let outcome = node.run(Command::PutSecretValue(put));
    assert_in_use(&node, &outcome, "1");
}

#[test]
fn retry_does_not_move_labels() {
    let mut node = Node::new();
    node.create("a", "1", Some("v1")).unwrap();
    node.put("a", "2", "v2", "AWSCURRENT").unwrap();
    let (.., stages) = written(&node.put("a", "1", "v1", "AWSCURRENT mine"));
    assert_eq!(stages, "AWSPREVIOUS");
    assert_eq!(node.stages("a", "2"), "AWSCURRENT");
}

#[test]
fn identical_create_returns_existing_secret() {
    let mut node = Node::new();
    let first = written(&node.create("a", "1", Some("v1")));
    let after = node.secret("a").clone();
    // The ARN suffix, ciphertext and description all differ.
    let mut again = node.create_command("a", "1", Some("v1"));
    again.description = Some("ignored".into());
    assert_eq!(written(&node.run(Command::CreateSecret(again))), first);
    assert_eq!(*node.secret("a"), after);
    node.put("a", "2", "v2", "AWSCURRENT").unwrap();
    let (arn, version, stages) = written(&node.create("a", "1", Some("v1")));
    assert_eq!((arn, version, stages.as_str()), (first.0.clone(), first.1, "AWSPREVIOUS"));
    // Any version's token works, including one from a put.
    let (arn, version, stages) = written(&node.create("a", "2", Some("v2")));
    assert_eq!((arn, version, stages.as_str()), (first.0, Some(token("2")), "AWSCURRENT"));
}

#[test]
fn create_with_reused_token_is_rejected() {
    let mut node = Node::new();
    node.create("a", "1", Some("v1")).unwrap();
    for value in [Some("other"), None] {
        let outcome = node.create("a", "1", value);
        assert_in_use(&node, &outcome, "1");
    }
}

#[test]
fn create_without_value_is_idempotent() {
    let mut node = Node::new();
    let first = written(&node.create("a", "1", None));
    assert_eq!(written(&node.create("a", "1", None)), first);
    let exists = (ErrorCode::ResourceExists, "The operation failed because the secret a already exists.");
    assert_eq!(refused(&node.create("a", "2", None)), exists);
    // No version has this token, so the error is about the name.
    assert_eq!(refused(&node.create("a", "1", Some("v"))), exists);
}

/// Returns the state with version 2 of "a" turned into a rotation placeholder: AWSPENDING with no value.
fn with_placeholder(state: &State) -> State {
    let edit = |_, record: &mut Record| match record {
        Record::Version(version) if version.id == token("2") => Arc::make_mut(version).value = None,
        _ => {}
    };
    edited(state, edit).unwrap()
}

#[test]
fn placeholder_is_filled_by_its_token() {
    let mut node = Node::new();
    node.create("a", "1", Some("v1")).unwrap();
    node.put("a", "2", "v2", "AWSPENDING").unwrap();
    node.state = with_placeholder(&node.state);
    let state = node.state.clone();
    let before = node.secret("a").clone();
    assert!(before.versions[1].version.value.is_none());

    node.pass(1000);
    let (_, version, stages) = written(&node.put("a", "2", "new", "AWSPENDING"));
    assert_eq!((version, stages.as_str()), (Some(token("2")), "AWSPENDING"));
    let secret = node.secret("a").clone();
    let old = &before.versions[1].version;
    let new = &secret.versions[1].version;
    assert_eq!((new.part, new.created), (old.part, old.created));
    assert!(new.value.is_some());
    assert_eq!((secret.versions.len(), secret.next_part, secret.last_changed), (2, before.next_part, node.now));
    assert_eq!(secret.version_with_label(&StagingLabel::Current), Some(&token("1")));
    let mut records = records_of(&state);
    write(&mut records, node.state.changes_since(&state).collect());
    assert_eq!(records, records_of(&node.state));
    // It now behaves like any other version.
    let outcome = node.put("a", "2", "newer", "AWSPENDING");
    assert_in_use(&node, &outcome, "2");
}

#[test]
fn create_does_not_fill_placeholder() {
    let mut node = Node::new();
    node.create("a", "1", Some("v1")).unwrap();
    node.put("a", "2", "v2", "AWSPENDING").unwrap();
    node.state = with_placeholder(&node.state);
    assert_eq!(refused(&node.create("a", "2", Some("v2"))).0, ErrorCode::ResourceExists);
    assert!(node.secret("a").versions[1].version.value.is_none());
}
