//! Rotation jobs: each resumes where it stopped and ends exactly once.

use state::{
    ChangeRotation, Command, DeleteMode, Outcome, Proposal, Refusal, RotateSecret, RotationChange, RotationJob,
    RotationResult, RotationRules, RotationSchedule, RotationTask,
};
use types::{ErrorCode, Principal, RotationStep, Timestamp};

use crate::support::node::{HOUR_MS, Node, refused, token};

const FUNCTION: &str = "arn:aws:lambda:us-east-1:123456789012:function:rotate";

/// Returns a node with a secret that has a value and rotates every 30 days.
fn node() -> Node {
    let mut node = Node::new();
    node.create("a", "1", Some("v1")).unwrap();
    node.pass(1_000);
    rotate(&mut node, "c", false).unwrap();
    // The function was unreachable during the test.
    change(&mut node, "c", failed(RotationStep::TestSecret, None)).unwrap();
    node.pass(1_000);
    node
}

fn rotate(node: &mut Node, version: &str, immediately: bool) -> Outcome {
    node.run(Command::RotateSecret(RotateSecret {
        target: node.secret("a").arn.clone(),
        token: token(version),
        function: Some(FUNCTION.into()),
        rules: Some(RotationRules { schedule: RotationSchedule::AfterDays(30), duration: None }),
        immediately,
        retire_after_seconds: None,
    }))
}

fn change(node: &mut Node, version: &str, change: RotationChange) -> Outcome {
    let target = node.secret("a").arn.clone();
    let token = token(version);
    node.run(Command::ChangeRotation(ChangeRotation { target, token, change }))
}

fn done(node: &mut Node, version: &str, steps: &[RotationStep]) {
    for step in steps.iter() {
        change(node, version, RotationChange::Done(*step)).unwrap();
    }
}

fn failed(step: RotationStep, retry_at: Option<Timestamp>) -> RotationChange {
    RotationChange::Failed { step, reason: "no answer".into(), message: None, retry_at }
}

fn begin(node: &Node) -> RotationChange {
    let counted_from = node.secret("a").rotation.as_ref().unwrap().counted_from;
    RotationChange::Begin { counted_from, until: Timestamp::from_millis(node.now.as_millis() + HOUR_MS) }
}

fn job(node: &Node) -> RotationJob {
    node.state.rotation_job(node.secret("a").uid).unwrap().as_ref().clone()
}

fn result(node: &Node) -> Option<RotationResult> {
    job(node).ended.map(|(_, result)| result)
}

#[test]
fn rotation_runs_all_steps() {
    let mut node = node();
    let begins = begin(&node);
    change(&mut node, "2", begins.clone()).unwrap();
    assert_eq!((job(&node).step, job(&node).task), (RotationStep::CreateSecret, RotationTask::Rotate));
    assert_eq!(node.stages("a", "2"), "AWSPENDING");
    // Two leaders cannot both start the rotation, and each step completes only once.
    assert_eq!(change(&mut node, "3", begins), Err(Refusal::Conflict));
    node.put("a", "2", "v2", "AWSPENDING").unwrap();
    done(&mut node, "2", &[RotationStep::CreateSecret]);
    assert_eq!(change(&mut node, "2", RotationChange::Done(RotationStep::CreateSecret)), Err(Refusal::Conflict));
    assert!(job(&node).is_set);
    done(&mut node, "2", &[RotationStep::SetSecret, RotationStep::TestSecret]);
    // A step that is reported as done but had no effect is rejected.
    assert_eq!(change(&mut node, "2", RotationChange::Done(RotationStep::FinishSecret)), Err(Refusal::Conflict));
    node.move_stage("a", "AWSCURRENT", "2", "1").unwrap();
    done(&mut node, "2", &[RotationStep::FinishSecret]);
    assert_eq!((result(&node), job(&node).done.len()), (Some(RotationResult::Succeeded), 4));
    assert_eq!(change(&mut node, "2", RotationChange::Done(RotationStep::FinishSecret)), Err(Refusal::Conflict));
}

#[test]
fn failed_rotation_resumes_in_next_window() {
    let mut node = node();
    let begins = begin(&node);
    change(&mut node, "2", begins).unwrap();
    node.put("a", "2", "v2", "AWSPENDING").unwrap();
    done(&mut node, "2", &[RotationStep::CreateSecret]);
    let later = Some(Timestamp::from_millis(node.now.as_millis() + 60_000));
    change(&mut node, "2", failed(RotationStep::SetSecret, later)).unwrap();
    let waiting = job(&node);
    assert_eq!((waiting.failures, waiting.retry_at, waiting.is_in_progress()), (1, later, true));
    assert_eq!(&*waiting.last_failure.unwrap().reason, "no answer");
    change(&mut node, "2", failed(RotationStep::SetSecret, None)).unwrap();
    assert_eq!((result(&node), node.stages("a", "2").as_str()), (Some(RotationResult::Failed), "AWSPENDING"));

    let begins = begin(&node);
    assert_eq!(change(&mut node, "3", begins.clone()), Err(Refusal::Conflict));
    change(&mut node, "2", begins).unwrap();
    let again = job(&node);
    assert_eq!((again.step, again.failures, again.is_set), (RotationStep::CreateSecret, 0, true));
    assert_eq!(node.secret("a").versions.len(), 2);
}

#[test]
fn external_change_ends_rotation() {
    let rotating_node = || {
        let mut node = node();
        rotate(&mut node, "2", true).unwrap();
        assert_eq!(result(&node), None);
        node
    };
    let mut node = rotating_node();
    node.put("a", "3", "mine", "AWSCURRENT").unwrap();
    assert_eq!((result(&node), node.stages("a", "2").as_str()), (Some(RotationResult::Superseded), ""));
    // A write that was still in flight does not revive the version.
    let late = Command::PutSecretValue(node.put_command("a", "2", "late", "AWSPENDING"));
    let late = Proposal { principal: Principal::System, ..node.proposal(late) };
    assert_eq!(node.apply(late), Err(Refusal::Conflict));

    let mut node = rotating_node();
    let target = node.secret("a").arn.clone();
    node.run(Command::CancelRotateSecret(state::CancelRotateSecret { target })).unwrap();
    assert_eq!((result(&node), node.stages("a", "2").as_str()), (Some(RotationResult::Cancelled), "AWSPENDING"));
    assert_eq!(node.state.rotations().configured(node.secret("a").uid), None);

    let mut node = rotating_node();
    node.move_stage("a", "AWSPENDING", "", "2").unwrap();
    assert_eq!(result(&node), Some(RotationResult::Superseded));

    let mut node = rotating_node();
    node.delete("a", DeleteMode::Window { days: 7 }).unwrap();
    assert_eq!(result(&node), Some(RotationResult::Cancelled));
    node.restore("a").unwrap();
    assert_eq!(node.state.rotations().configured(node.secret("a").uid), None);
    node.delete("a", DeleteMode::Force).unwrap();
    assert_eq!(node.state.rotations().jobs().count(), 0);
}

#[test]
fn test_task_leaves_no_version() {
    let mut node = node();
    let before = node.secret("a").clone();
    rotate(&mut node, "t", false).unwrap();
    assert_eq!((job(&node).task, job(&node).step), (RotationTask::Test, RotationStep::TestSecret));
    change(&mut node, "t", RotationChange::Sample).unwrap();
    assert_eq!(change(&mut node, "t", RotationChange::Sample), Err(Refusal::Conflict));
    assert_eq!(node.stages("a", "t"), "AWSPENDING");
    node.put("a", "t", "v1", "AWSPENDING").unwrap();
    done(&mut node, "t", &[RotationStep::TestSecret]);
    assert_eq!(result(&node), Some(RotationResult::Succeeded));
    let after = node.secret("a");
    assert!((&after.labels, after.versions.len()) == (&before.labels, 1) && after.rotation == before.rotation);
    // A retry does not start another test.
    rotate(&mut node, "t", false).unwrap();
    assert_eq!(result(&node), Some(RotationResult::Succeeded));
}

#[test]
fn incomplete_rotation_can_retry_or_roll_back() {
    let mut node = node();
    rotate(&mut node, "2", true).unwrap();
    let later = Some(Timestamp::from_millis(node.now.as_millis() + 60_000));
    change(&mut node, "2", failed(RotationStep::CreateSecret, later)).unwrap();
    change(&mut node, "2", RotationChange::Retry).unwrap();
    assert_eq!((job(&node).retry_at, job(&node).failures), (None, 0));

    // Retrying a cancelled rotation also re-enables rotation.
    let target = node.secret("a").arn.clone();
    node.run(Command::CancelRotateSecret(state::CancelRotateSecret { target })).unwrap();
    change(&mut node, "2", RotationChange::Retry).unwrap();
    assert!(job(&node).is_in_progress() && node.secret("a").rotation.as_ref().unwrap().enabled);

    // Nothing has been set yet, so there is nothing to undo on the target service.
    let mut unset = node.clone();
    change(&mut unset, "2", RotationChange::RollBack).unwrap();
    assert_eq!((result(&unset), unset.stages("a", "2").as_str()), (Some(RotationResult::RolledBack), ""));

    node.put("a", "2", "v2", "AWSPENDING").unwrap();
    done(&mut node, "2", &[RotationStep::CreateSecret]);
    change(&mut node, "2", RotationChange::RollBack).unwrap();
    assert_eq!((job(&node).task, job(&node).step), (RotationTask::RollBack, RotationStep::SetSecret));
    assert_eq!(node.stages("a", "2"), "AWSPENDING");
    done(&mut node, "2", &[RotationStep::SetSecret, RotationStep::TestSecret]);
    assert_eq!((result(&node), node.stages("a", "1").as_str()), (Some(RotationResult::RolledBack), "AWSCURRENT"));
    assert_eq!(node.stages("a", "2"), "");
    assert_eq!(change(&mut node, "2", RotationChange::Retry), Err(Refusal::Conflict));
}

#[test]
fn version_quota_failure_is_recorded() {
    let mut node = node();
    for version in 2..=types::limits::VERSIONS_PER_SECRET {
        node.put("a", &version.to_string(), "v", "AWSCURRENT").unwrap();
    }
    let begins = begin(&node);
    change(&mut node, "next", begins).unwrap();
    assert_eq!(result(&node), Some(RotationResult::Failed));
    assert!(job(&node).last_failure.unwrap().reason.starts_with("The secret can have "));
}

#[test]
fn rotator_lookup_is_regional() {
    use state::{CreateRotator, DeleteRotator, RotatorKind, RotatorSettings};

    use crate::support::node::{namespace, namespace_of};

    let mut node = node();
    let settings = |url: &str| RotatorSettings {
        kind: RotatorKind::Lambda { url: url.into() },
        ca: None,
        timeout_ms: 1_000,
        at_once: 1,
    };
    let create = |name: &str, url: &str| {
        Command::CreateRotator(CreateRotator { namespace: namespace(), name: name.into(), settings: settings(url) })
    };
    let before = node.state.rotations();
    node.run(create("one", "http://a")).unwrap();
    // A rotation may have been waiting for this rotator.
    let after = node.state.rotations();
    assert_eq!(after.changed_since(&before).collect::<Vec<_>>(), [node.secret("a").uid]);
    assert_eq!(after.changed_since(&after).count(), 0);
    node.run(create("two", "http://a")).unwrap();
    node.run(create("one", "http://a")).unwrap();
    assert_eq!(refused(&node.run(create("one", "http://b"))).0, ErrorCode::ResourceExists);
    let here = namespace();
    let names: Vec<_> = node.state.rotators(&here).map(|rotator| rotator.name.to_string()).collect();
    assert_eq!(names, ["one", "two"]);
    let arn = node.state.rotators(&here).next().unwrap().arn();
    assert_eq!(arn, "arn:aws:lambda:us-east-1:123456789012:function:one");
    assert!(node.state.rotator(&here, &arn).is_some());
    assert!(node.state.rotator(&namespace_of("eu-west-1"), &arn).is_none());
    assert!(node.state.rotator(&here, &format!("{arn}:1")).is_none());
    let delete = || Command::DeleteRotator(DeleteRotator { namespace: namespace(), name: "one".into() });
    node.run(delete()).unwrap();
    assert_eq!(refused(&node.run(delete())).0, ErrorCode::ResourceNotFound);
}
