use state::{Applied, Command, DeleteMode, KmsKeyId, Refusal, UpdateSecret};
use types::{ErrorCode, limits};

use crate::support::node::{DEFAULT_KEY, Node, refused, token, written};

const MARKED: &str = "You can't perform this operation on the secret because it was marked for deletion.";

fn described(node: &Node) -> (Option<&str>, Option<&str>) {
    let secret = node.secret("a");
    (secret.description.as_deref(), secret.kms_key_id.as_ref().map(KmsKeyId::as_given))
}

#[test]
fn metadata_update_creates_no_version() {
    let mut node = Node::new();
    node.create("a", "1", Some("v1")).unwrap();
    let before = node.secret("a").clone();
    let update = UpdateSecret { description: Some("d".into()), ..node.update_command("a", "2", None) };
    let (arn, version, stages) = written(&node.run(Command::UpdateSecret(update)));
    assert_eq!((arn, version, stages.as_str()), (before.arn.clone(), None, ""));
    let after = node.secret("a");
    assert_eq!(described(&node), (Some("d"), None));
    assert!(after.last_changed > before.last_changed);
    assert!(after.versions == before.versions && after.labels == before.labels);
}

#[test]
fn omitted_fields_persist_and_empty_ones_clear() {
    let mut node = Node::new();
    node.create("a", "1", None).unwrap();
    for (description, kms_key_id, expected) in [
        (Some("d"), Some("k"), (Some("d"), Some("k"))),
        (None, None, (Some("d"), Some("k"))),
        (Some(""), None, (None, Some("k"))),
        (None, Some(""), (None, None)),
        (Some(""), Some(""), (None, None)),
    ] {
        let update = UpdateSecret {
            description: description.map(Into::into),
            kms_key_id: kms_key_id.map(Into::into),
            ..node.update_command("a", "2", None)
        };
        let before = node.secret("a").last_changed;
        node.run(Command::UpdateSecret(update)).unwrap();
        assert_eq!(described(&node), expected);
        assert!(node.secret("a").last_changed > before, "every update counts as a change");
    }
}

#[test]
fn value_and_metadata_update_together() {
    let mut node = Node::new();
    node.create("a", "1", Some("v1")).unwrap();
    node.put("a", "2", "v2", "AWSPENDING mine").unwrap();
    let update = UpdateSecret { description: Some("d".into()), ..node.update_command("a", "3", Some("v3")) };
    let (_, version, stages) = written(&node.run(Command::UpdateSecret(update)));
    assert_eq!((version, stages.as_str()), (Some(token("3")), "AWSCURRENT"));
    assert_eq!((node.stages("a", "1").as_str(), node.stages("a", "2").as_str()), ("AWSPREVIOUS", "mine"));
    assert_eq!(described(&node), (Some("d"), None));
    // The same value with a new token creates a new version.
    node.update("a", "4", Some("v3")).unwrap();
    assert_eq!((node.stages("a", "4").as_str(), node.secret("a").versions.len()), ("AWSCURRENT", 4));
}

#[test]
fn update_removes_pending_from_demoted_version() {
    let mut node = Node::new();
    node.create("a", "1", Some("v1")).unwrap();
    node.put("a", "2", "v2", "AWSCURRENT AWSPENDING mine").unwrap();
    node.update("a", "3", Some("v3")).unwrap();
    assert_eq!(node.stages("a", "2"), "AWSPREVIOUS mine");
}

#[test]
fn reused_token_is_no_op_or_rejected() {
    let mut node = Node::new();
    node.create("a", "1", Some("v1")).unwrap();
    node.update("a", "2", Some("v2")).unwrap();
    node.put("a", "3", "v3", "AWSCURRENT").unwrap();
    let before = node.secret("a").clone();
    let again = UpdateSecret { description: Some("late".into()), ..node.update_command("a", "2", Some("v2")) };
    let (_, version, stages) = written(&node.run(Command::UpdateSecret(again)));
    assert_eq!((version, stages.as_str()), (Some(token("2")), "AWSPREVIOUS"));
    assert_eq!(*node.secret("a"), before);

    let outcome = node.update("a", "2", Some("other"));
    let (code, message) = refused(&outcome);
    assert_eq!(code, ErrorCode::ResourceExists);
    assert!(message.starts_with("You can't use ClientRequestToken "), "{message}");
    assert_eq!(*node.secret("a"), before);
    // Without a value, the token is ignored.
    node.update("a", "2", None).unwrap();
}

#[test]
fn update_over_quota_changes_nothing() {
    let mut node = Node::new();
    node.create("a", "1", Some("v1")).unwrap();
    for version in 2..=limits::VERSIONS_PER_SECRET {
        node.put("a", &version.to_string(), "v", "AWSCURRENT").unwrap();
    }
    let before = node.secret("a").clone();
    let update = UpdateSecret { description: Some("d".into()), ..node.update_command("a", "past", Some("v")) };
    assert_eq!(refused(&node.run(Command::UpdateSecret(update))).0, ErrorCode::LimitExceeded);
    assert_eq!(*node.secret("a"), before);
}

#[test]
fn updating_scheduled_or_missing_secret_fails() {
    let mut node = Node::new();
    node.create("a", "1", Some("v1")).unwrap();
    let update = node.update_command("a", "2", Some("v2"));
    node.delete("a", DeleteMode::Window { days: 7 }).unwrap();
    for version in ["1", "2"] {
        assert_eq!(refused(&node.update("a", version, Some("v1"))), (ErrorCode::InvalidRequest, MARKED));
    }
    assert_eq!(refused(&node.update("a", "1", None)), (ErrorCode::InvalidRequest, MARKED));
    node.delete("a", DeleteMode::Force).unwrap();
    assert_eq!(node.run(Command::UpdateSecret(update)), Err(Refusal::Conflict));
}

#[test]
fn value_under_unknown_key_conflicts() {
    let mut node = Node::new();
    node.create("a", "1", Some("v1")).unwrap();
    let mut update = node.update_command("a", "2", Some("v2"));
    let value = update.value.as_mut().unwrap();
    value.key.0[0] = !DEFAULT_KEY.0[0];
    assert_eq!(node.run(Command::UpdateSecret(update)), Err(Refusal::Conflict));
}

#[test]
fn restore_preserves_secret() {
    let mut node = Node::new();
    node.create("a", "1", Some("v1")).unwrap();
    let before = node.secret("a").clone();
    node.delete("a", DeleteMode::Window { days: 7 }).unwrap();
    let scheduled = node.secret("a").last_changed;
    let (arn, version, _) = written(&node.restore("a"));
    assert_eq!((arn, version), (before.arn.clone(), None));
    let after = node.secret("a").clone();
    assert_eq!((after.deletion, &after.labels), (None, &before.labels));
    assert!(after.last_changed > scheduled);
    node.put("a", "2", "v2", "AWSCURRENT").unwrap();
}

#[test]
fn restoring_live_secret_is_no_op() {
    let mut node = Node::new();
    node.create("a", "1", Some("v1")).unwrap();
    let before = node.secret("a").clone();
    assert!(matches!(node.restore("a"), Ok(Applied::Written { .. })));
    assert_eq!(*node.secret("a"), before);
}
