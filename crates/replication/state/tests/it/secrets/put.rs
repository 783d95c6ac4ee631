use state::{Command, DeleteMode, DeleteSecret, ExpectedCurrent, PutSecretValue, Refusal};
use types::{ErrorCode, Timestamp, limits};

use crate::support::node::{HOUR_MS, Node, labels, refused, token, written};

#[test]
fn last_two_versions_stay_labelled() {
    let mut node = Node::new();
    node.create("a", "1", Some("v1")).unwrap();
    let (_, version, stages) = written(&node.put("a", "2", "v2", "AWSCURRENT"));
    assert_eq!((version, stages.as_str()), (Some(token("2")), "AWSCURRENT"));
    assert_eq!((node.stages("a", "1").as_str(), node.stages("a", "2").as_str()), ("AWSPREVIOUS", "AWSCURRENT"));
    node.put("a", "3", "v3", "AWSCURRENT").unwrap();
    assert_eq!(node.stages("a", "1"), "");
    assert_eq!((node.stages("a", "2").as_str(), node.stages("a", "3").as_str()), ("AWSPREVIOUS", "AWSCURRENT"));
    assert_eq!(node.secret("a").versions.len(), 3);
}

#[test]
fn only_one_first_value_is_stored() {
    let mut node = Node::at_newest_level();
    node.create("a", "0", None).unwrap();
    let mut put_first = |version| {
        let put = node.put_command("a", version, version, "AWSCURRENT");
        node.run(Command::PutSecretValue(PutSecretValue { expected_current: Some(ExpectedCurrent::NoValue), ..put }))
    };
    put_first("1").unwrap();
    assert_eq!(refused(&put_first("2")).0, ErrorCode::PreconditionNotMet);
    assert_eq!(written(&put_first("1")).1, Some(token("1")));

    let target = node.secret("a").arn.clone();
    let delete = DeleteSecret { target, mode: DeleteMode::Force, expected_current: Some(ExpectedCurrent::NoValue) };
    assert_eq!(refused(&node.run(Command::DeleteSecret(delete))).0, ErrorCode::PreconditionNotMet);
}

#[test]
fn pending_put_keeps_current_version() {
    let mut node = Node::new();
    node.create("a", "1", Some("v1")).unwrap();
    let (.., stages) = written(&node.put("a", "2", "v2", "AWSPENDING"));
    assert_eq!(stages, "AWSPENDING");
    assert_eq!(node.stages("a", "1"), "AWSCURRENT");
    // The next AWSCURRENT put removes AWSPENDING.
    node.put("a", "3", "v3", "AWSCURRENT").unwrap();
    assert_eq!((node.stages("a", "1").as_str(), node.stages("a", "2").as_str()), ("AWSPREVIOUS", ""));
}

#[test]
fn put_moves_custom_labels() {
    let mut node = Node::new();
    node.create("a", "1", Some("v1")).unwrap();
    node.put("a", "2", "v2", "one two three").unwrap();
    let (.., stages) = written(&node.put("a", "3", "v3", "one two four"));
    assert_eq!(stages, "four one two");
    assert_eq!((node.stages("a", "1").as_str(), node.stages("a", "2").as_str()), ("AWSCURRENT", "three"));
    node.put("a", "4", "v4", "three").unwrap();
    assert_eq!(node.stages("a", "2"), "");
}

#[test]
fn put_removes_pending_from_demoted_version() {
    let mut node = Node::new();
    node.create("a", "1", Some("v1")).unwrap();
    node.put("a", "2", "v2", "AWSCURRENT AWSPENDING mine").unwrap();
    assert_eq!(node.stages("a", "2"), "AWSCURRENT AWSPENDING mine");
    node.put("a", "3", "v3", "AWSCURRENT").unwrap();
    assert_eq!((node.stages("a", "3").as_str(), node.stages("a", "2").as_str()), ("AWSCURRENT", "AWSPREVIOUS mine"));
}

#[test]
fn first_version_becomes_current() {
    let mut node = Node::new();
    node.create("a", "1", None).unwrap();
    let (.., stages) = written(&node.put("a", "2", "v", "AWSPENDING"));
    assert_eq!(stages, "AWSCURRENT AWSPENDING");
}

#[test]
fn label_quota_is_enforced() {
    let mut node = Node::new();
    node.create("a", "1", Some("v1")).unwrap();
    let twenty: Vec<String> = (1..=limits::STAGING_LABELS_PER_SECRET).map(|n| format!("l{n}")).collect();
    node.put("a", "2", "v2", &twenty.join(" ")).unwrap();
    let before = node.secret("a").clone();
    assert_eq!(refused(&node.put("a", "3", "v3", "one-more")).0, ErrorCode::LimitExceeded);
    assert_eq!(*node.secret("a"), before);
    // AWS's built-in labels do not count towards the quota.
    node.put("a", "3", "v3", "AWSCURRENT AWSPENDING l1 l2").unwrap();
    assert_eq!(node.secret("a").labels.len(), limits::STAGING_LABELS_PER_SECRET + 3);
}

/// Creates a secret that is at the version quota.
fn full(node: &mut Node) {
    node.create("a", "1", Some("v")).unwrap();
    for version in 2..=limits::VERSIONS_PER_SECRET {
        node.put("a", &version.to_string(), "v", "AWSCURRENT").unwrap();
    }
}

#[test]
fn put_over_quota_fails_while_versions_are_recent() {
    let mut node = Node::new();
    full(&mut node);
    node.pass(24 * HOUR_MS);
    let before = node.secret("a").clone();
    assert_eq!(refused(&node.put("a", "more", "v", "AWSCURRENT")).0, ErrorCode::LimitExceeded);
    assert_eq!(*node.secret("a"), before);
    // A retry with a known token needs no new version.
    written(&node.put("a", "5", "v", "AWSCURRENT"));
}

#[test]
fn oldest_unlabelled_version_is_evicted_after_a_day() {
    let mut node = Node::new();
    full(&mut node);
    node.pass(24 * HOUR_MS + 1);
    node.put("a", "more", "v", "AWSCURRENT").unwrap();
    let secret = node.secret("a");
    assert_eq!(secret.versions.len(), limits::VERSIONS_PER_SECRET);
    assert!(secret.version(&token("1")).is_none());
    assert!(secret.version(&token("2")).is_some());
}

#[test]
fn labelled_version_is_never_evicted() {
    let mut node = Node::new();
    node.create("a", "1", Some("v")).unwrap();
    node.put("a", "2", "v", "keep").unwrap();
    for version in 3..=limits::VERSIONS_PER_SECRET {
        node.put("a", &version.to_string(), "v", "AWSCURRENT").unwrap();
    }
    node.pass(25 * HOUR_MS);
    node.put("a", "x", "v", "AWSCURRENT").unwrap();
    node.put("a", "y", "v", "AWSCURRENT").unwrap();
    let secret = node.secret("a");
    assert_eq!(node.stages("a", "2"), "keep");
    assert!(secret.version(&token("1")).is_none());
    assert!(secret.version(&token("3")).is_none());
    assert!(secret.version(&token("4")).is_some());
}

#[test]
fn last_changed_increases_without_advancing_log_time() {
    let mut node = Node::new();
    node.create("a", "1", Some("v1")).unwrap();
    node.create("b", "1", Some("v1")).unwrap();
    let created = node.secret("a").created;
    let mut last = node.secret("a").last_changed;
    for version in 2..6 {
        node.put("a", &version.to_string(), "v", "AWSCURRENT").unwrap();
        assert!(node.secret("a").last_changed > last);
        last = node.secret("a").last_changed;
    }
    assert_eq!(node.state.time(), created);
    assert_eq!(node.secret("b").last_changed, created);
    assert!(node.secret("a").versions.iter().all(|entry| entry.version.created == created));
}

#[test]
fn log_time_is_monotonic() {
    let mut node = Node::new();
    node.create("a", "1", Some("v1")).unwrap();
    let start = node.now;
    node.now = Timestamp::from_millis(5);
    node.put("a", "2", "v2", "AWSCURRENT").unwrap();
    assert_eq!(node.state.time(), start);
    assert_eq!(node.secret("a").versions.last().unwrap().version.created, start);
}

#[test]
fn put_fails_when_scheduled_for_deletion() {
    let mut node = Node::new();
    node.create("a", "1", Some("v")).unwrap();
    node.delete("a", DeleteMode::Window { days: 7 }).unwrap();
    for version in ["1", "2"] {
        assert_eq!(
            refused(&node.put("a", version, "v", "AWSCURRENT")),
            (
                ErrorCode::InvalidRequest,
                "You can't perform this operation on the secret because it was marked for deletion."
            )
        );
    }
}

#[test]
fn put_on_deleted_target_conflicts() {
    let mut node = Node::new();
    node.create("a", "1", Some("v")).unwrap();
    let old = node.secret("a").arn.clone();
    let mut put = node.put_command("a", "2", "v", "AWSCURRENT");
    node.delete("a", DeleteMode::Force).unwrap();
    node.create("a", "3", Some("v")).unwrap();
    put.stages = labels("AWSCURRENT");
    assert_eq!(node.run(Command::PutSecretValue(put)), Err(Refusal::Conflict));
    let delete = DeleteSecret { target: old, mode: DeleteMode::Force, expected_current: None };
    assert_eq!(node.run(Command::DeleteSecret(delete)), Err(Refusal::Conflict));
    assert_eq!(node.secret("a").versions.len(), 1);
}
