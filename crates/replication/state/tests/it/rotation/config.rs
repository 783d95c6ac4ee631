//! Rotation configuration, and the placeholder version that starts a rotation.

use state::{
    CancelRotateSecret, ChangeRotation, Command, DeleteMode, Level, Outcome, RotateSecret, Rotation, RotationChange,
    RotationRules, RotationSchedule, SetLevel,
};
use types::{ErrorCode, RotationStep, limits};

use crate::support::node::{Node, refused, token, written};

const FUNCTION: &str = "arn:aws:lambda:us-east-1:123456789012:function:rotate";
const INCOMPLETE: &str = "A previous rotation isn't complete. That rotation will be reattempted.";

fn days(days: u32) -> Option<RotationRules> {
    Some(RotationRules { schedule: RotationSchedule::AfterDays(days), duration: None })
}

/// Returns a node with a secret that has one version.
fn node() -> Node {
    let mut node = Node::new();
    node.create("a", "1", Some("v1")).unwrap();
    node.pass(1_000);
    node
}

fn command(node: &Node, version: &str, rules: Option<RotationRules>) -> RotateSecret {
    RotateSecret {
        target: node.secret("a").arn.clone(),
        token: token(version),
        function: Some(FUNCTION.into()),
        rules,
        immediately: true,
        retire_after_seconds: None,
    }
}

fn rotate(node: &mut Node, version: &str, rules: Option<RotationRules>) -> Outcome {
    let command = command(node, version, rules);
    node.run(Command::RotateSecret(command))
}

/// Rotates using the stored configuration.
fn rotate_again(node: &mut Node, version: &str) -> Outcome {
    let command = RotateSecret { function: None, ..command(node, version, None) };
    node.run(Command::RotateSecret(command))
}

fn cancel(node: &mut Node) -> Outcome {
    let target = node.secret("a").arn.clone();
    node.run(Command::CancelRotateSecret(CancelRotateSecret { target }))
}

fn rotation(node: &Node) -> Rotation {
    node.secret("a").rotation.as_deref().unwrap().clone()
}

#[test]
fn rotation_starts_with_placeholder() {
    let mut node = node();
    let before = node.secret("a").clone();
    let (arn, version, stages) = written(&rotate(&mut node, "2", days(30)));
    assert_eq!((arn, version, stages.as_str()), (before.arn.clone(), Some(token("2")), "AWSPENDING"));
    let secret = node.secret("a");
    assert_eq!((node.stages("a", "1").as_str(), node.stages("a", "2").as_str()), ("AWSCURRENT", "AWSPENDING"));
    assert!(secret.version(&token("2")).unwrap().version.value.is_none());
    assert!(secret.last_changed > before.last_changed);
    let expected = Rotation {
        enabled: true,
        disabled_by_deletion: false,
        function: FUNCTION.into(),
        rules: days(30),
        counted_from: secret.last_changed,
        last_rotated: None,
        function_since: None,
        reset_token: None,
        retire_after_seconds: None,
    };
    assert_eq!(rotation(&node), expected);
}

#[test]
fn rotation_token_fills_placeholder_once() {
    let mut node = node();
    rotate(&mut node, "2", None).unwrap();
    let (_, version, stages) = written(&node.put("a", "2", "v2", "AWSPENDING"));
    assert_eq!((version, stages.as_str()), (Some(token("2")), "AWSPENDING"));
    let filled = node.secret("a").clone();
    assert_eq!(filled.versions.len(), 2);
    assert!(filled.version(&token("2")).unwrap().version.value.is_some());
    node.put("a", "2", "v2", "AWSPENDING").unwrap();
    assert_eq!(*node.secret("a"), filled);
    assert_eq!(refused(&node.put("a", "2", "other", "AWSPENDING")).0, ErrorCode::ResourceExists);

    let mut by_update = self::node();
    rotate(&mut by_update, "2", None).unwrap();
    by_update.update("a", "2", Some("v2")).unwrap();
    assert_eq!(by_update.stages("a", "2"), "AWSCURRENT AWSPENDING");
}

#[test]
fn moving_current_completes_rotation() {
    let mut node = node();
    rotate(&mut node, "2", days(30)).unwrap();
    node.put("a", "2", "v2", "AWSPENDING").unwrap();
    assert_eq!(rotation(&node).last_rotated, None);
    node.pass(5_000);
    node.move_stage("a", "AWSCURRENT", "2", "1").unwrap();
    let ended = rotation(&node);
    assert_eq!(ended.last_rotated, Some(ended.counted_from));
    assert_eq!(node.stages("a", "2"), "AWSCURRENT AWSPENDING");

    // A function may leave AWSPENDING attached. The next rotation moves it.
    rotate_again(&mut node, "3").unwrap();
    assert_eq!(["1", "2", "3"].map(|version| node.stages("a", version)), ["AWSPREVIOUS", "AWSCURRENT", "AWSPENDING"]);
    assert_eq!((rotation(&node).rules, rotation(&node).last_rotated), (days(30), ended.last_rotated));
}

#[test]
fn concurrent_rotation_is_rejected() {
    let mut node = node();
    rotate(&mut node, "2", days(30)).unwrap();
    let before = node.secret("a").clone();
    for immediately in [true, false] {
        let other = RotateSecret { immediately, ..command(&node, "3", days(7)) };
        let outcome = node.run(Command::RotateSecret(other));
        assert_eq!(refused(&outcome), (ErrorCode::InvalidRequest, INCOMPLETE));
        assert_eq!(*node.secret("a"), before);
    }
    // A retry returns the same rotation, both while it is in progress and after it ends.
    assert_eq!(written(&rotate(&mut node, "2", days(30))).1, Some(token("2")));
    assert_eq!(*node.secret("a"), before);
    node.put("a", "2", "v2", "AWSPENDING").unwrap();
    node.move_stage("a", "AWSCURRENT", "2", "1").unwrap();
    let before = node.secret("a").clone();
    assert_eq!(written(&rotate(&mut node, "2", days(30))).1, Some(token("2")));
    assert_eq!(*node.secret("a"), before);
}

#[test]
fn token_of_existing_version_is_rejected() {
    let mut node = node();
    let before = node.secret("a").clone();
    let outcome = rotate(&mut node, "1", days(30));
    let (code, message) = refused(&outcome);
    assert_eq!(code, ErrorCode::InvalidParameter);
    assert!(message.starts_with("You can't use ClientRequestToken "), "{message}");
    assert_eq!(*node.secret("a"), before);
}

#[test]
fn rotation_without_function_changes_nothing() {
    let mut node = node();
    let before = node.secret("a").clone();
    let outcome = rotate_again(&mut node, "2");
    let expected = "No Lambda rotation function ARN is associated with this secret.";
    assert_eq!(refused(&outcome), (ErrorCode::InvalidRequest, expected));
    assert_eq!(*node.secret("a"), before);
}

#[test]
fn configuration_alone_creates_no_version() {
    let mut node = node();
    let later = RotateSecret { immediately: false, ..command(&node, "2", days(30)) };
    let (_, version, stages) = written(&node.run(Command::RotateSecret(later.clone())));
    assert_eq!((version, stages.as_str()), (None, ""));
    assert_eq!((node.secret("a").versions.len(), node.secret("a").labels.len()), (1, 1));
    let before = node.secret("a").clone();
    node.pass(5_000);
    node.run(Command::RotateSecret(later.clone())).unwrap();
    assert_eq!(*node.secret("a"), before);
    // The schedule for new rules starts when they are set.
    node.run(Command::RotateSecret(RotateSecret { rules: days(7), ..later })).unwrap();
    assert_eq!(rotation(&node).counted_from, node.secret("a").last_changed);
    assert!(rotation(&node).counted_from > before.last_changed);
}

#[test]
fn manual_write_resets_only_the_schedule() {
    let mut node = node();
    let later = RotateSecret { immediately: false, ..command(&node, "2", days(30)) };
    node.run(Command::RotateSecret(later)).unwrap();
    let configured = rotation(&node);
    node.pass(5_000);
    node.put("a", "2", "v2", "blue").unwrap();
    assert_eq!(rotation(&node), configured);
    node.put("a", "3", "v3", "AWSCURRENT").unwrap();
    let counted = rotation(&node);
    assert!(counted.counted_from > configured.counted_from);
    assert_eq!(Rotation { counted_from: configured.counted_from, ..counted }, configured);
}

#[test]
fn manual_write_abandons_placeholder() {
    let mut node = node();
    rotate(&mut node, "2", days(30)).unwrap();
    node.put("a", "3", "v3", "AWSCURRENT").unwrap();
    assert_eq!(["1", "2", "3"].map(|version| node.stages("a", version)), ["AWSPREVIOUS", "", "AWSCURRENT"]);
    assert_eq!(rotation(&node).last_rotated, None);
    rotate_again(&mut node, "4").unwrap();

    // A pending version with a value is also abandoned, unless the rotation has set that value on the target service. A
    // write with a different label does not abandon it.
    let mut node = self::node();
    rotate(&mut node, "2", days(30)).unwrap();
    node.put("a", "3", "v3", "blue").unwrap();
    assert_eq!(node.stages("a", "2"), "AWSPENDING");
    node.put("a", "2", "v2", "AWSPENDING").unwrap();
    node.put("a", "4", "v4", "AWSCURRENT").unwrap();
    assert_eq!(node.stages("a", "2"), "");
}

#[test]
fn manual_write_keeps_pending_after_set_secret() {
    let mut node = node();
    rotate(&mut node, "2", days(30)).unwrap();
    node.put("a", "2", "v2", "AWSPENDING").unwrap();
    let target = node.secret("a").arn.clone();
    let change = RotationChange::Done(RotationStep::CreateSecret);
    node.run(Command::ChangeRotation(ChangeRotation { target, token: token("2"), change })).unwrap();
    node.put("a", "3", "v3", "AWSCURRENT").unwrap();
    assert_eq!(["1", "2", "3"].map(|version| node.stages("a", version)), ["AWSPREVIOUS", "AWSPENDING", "AWSCURRENT"]);
}

#[test]
fn secret_without_value_can_rotate() {
    let mut node = Node::new();
    node.create("a", "1", None).unwrap();
    rotate(&mut node, "2", None).unwrap();
    assert_eq!(node.stages("a", "2"), "AWSPENDING");
    node.put("a", "2", "v2", "AWSPENDING").unwrap();
    assert_eq!(node.stages("a", "2"), "AWSCURRENT AWSPENDING");
}

#[test]
fn cancel_keeps_configuration_and_pending_version() {
    let mut node = node();
    assert_eq!(written(&cancel(&mut node)).1, None);
    assert_eq!(node.secret("a").rotation, None);
    rotate(&mut node, "2", days(30)).unwrap();
    let configured = rotation(&node);
    let (_, version, stages) = written(&cancel(&mut node));
    assert_eq!((version, stages.as_str()), (Some(token("2")), "AWSPENDING"));
    assert_eq!(rotation(&node), Rotation { enabled: false, ..configured });
    assert_eq!(node.stages("a", "2"), "AWSPENDING");
    let before = node.secret("a").clone();
    cancel(&mut node).unwrap();
    assert_eq!(*node.secret("a"), before);
    node.pass(5_000);
    // The next rotation resumes with the pending version instead of creating one.
    assert_eq!(written(&rotate_again(&mut node, "3")).1, Some(token("2")));
    assert_eq!((node.secret("a").versions.len(), node.stages("a", "2").as_str()), (2, "AWSPENDING"));
    let again = rotation(&node);
    assert!(again.enabled && again.rules == days(30) && again.counted_from == node.secret("a").last_changed);
    assert!(node.state.rotation_job(node.secret("a").uid).unwrap().is_in_progress());
    // A retry returns the same rotation, and a different request is rejected.
    assert_eq!(written(&rotate_again(&mut node, "3")).1, Some(token("2")));
    assert_eq!(refused(&rotate_again(&mut node, "4")), (ErrorCode::InvalidRequest, INCOMPLETE));

    // A configuration-only request leaves the pending version for the next rotation window.
    cancel(&mut node).unwrap();
    let later = RotateSecret { immediately: false, ..command(&node, "4", days(7)) };
    assert_eq!(written(&node.run(Command::RotateSecret(later))).1, None);
    assert!(rotation(&node).enabled && !node.state.rotation_job(node.secret("a").uid).unwrap().is_in_progress());
    assert_eq!(node.stages("a", "2"), "AWSPENDING");
}

#[test]
fn rotation_stays_disabled_after_restore() {
    let mut node = node();
    rotate(&mut node, "2", days(30)).unwrap();
    let configured = rotation(&node);
    node.delete("a", DeleteMode::Window { days: 7 }).unwrap();
    let marked = "You can't perform this operation on the secret because it was marked for deletion.";
    assert_eq!(refused(&rotate_again(&mut node, "3")), (ErrorCode::InvalidRequest, marked));
    assert_eq!(refused(&cancel(&mut node)), (ErrorCode::InvalidRequest, marked));
    node.restore("a").unwrap();
    assert_eq!(rotation(&node), Rotation { enabled: false, ..configured });
    assert_eq!(node.stages("a", "2"), "AWSPENDING");
    assert_eq!(written(&rotate_again(&mut node, "3")).1, Some(token("2")));
}

#[test]
fn schedule_ended_by_deletion_is_noted_until_somebody_decides() {
    let decisions: [fn(&mut Node) -> Outcome; 3] = [
        cancel,
        |node| rotate_again(node, "3"),
        |node| node.run(Command::SetLevel(SetLevel { from: Level(7), to: Level(6), held: true })),
    ];
    for decide in decisions {
        let mut node = Node::at_level(Level(7));
        node.create("a", "1", Some("v1")).unwrap();
        rotate(&mut node, "2", days(30)).unwrap();
        for _ in 0..2 {
            node.delete("a", DeleteMode::Window { days: 7 }).unwrap();
            node.restore("a").unwrap();
            assert!(rotation(&node).disabled_by_deletion);
        }

        decide(&mut node).unwrap();
        assert!(!rotation(&node).disabled_by_deletion);
    }
}

#[test]
fn deletion_is_not_noted_for_a_cancelled_rotation() {
    let mut node = Node::at_newest_level();
    node.create("a", "1", Some("v1")).unwrap();
    rotate(&mut node, "2", days(30)).unwrap();
    cancel(&mut node).unwrap();
    node.delete("a", DeleteMode::Window { days: 7 }).unwrap();
    assert!(!rotation(&node).disabled_by_deletion);
}

#[test]
fn version_quota_applies_to_placeholders() {
    let mut node = node();
    for version in 2..=limits::VERSIONS_PER_SECRET {
        node.put("a", &version.to_string(), "v", "AWSCURRENT").unwrap();
    }
    assert_eq!(refused(&rotate(&mut node, "next", None)).0, ErrorCode::LimitExceeded);
}
