//! Interrupted rotations: manual intervention, and how the database and the secret become consistent again.

use std::time::Duration;

use rotation::Step;
use state::{RotationResult, RotationTask};
use types::ErrorCode;

use crate::rotation::messages::{DescribeRotationInput, RetryRotationInput, RollBackRotationInput};
use crate::rotation::progress::{DescribeRotation, RetryRotation, RollBackRotation};
use crate::rotation::rotate_secret::RotateSecret;
use crate::secrets::messages::{PutSecretValueInput, RestoreSecretInput, RotateSecretInput, RotationRulesInput};
use crate::secrets::{PutSecretValue, RestoreSecret};
use crate::tests::support::principals::People;
use crate::tests::support::rotation::{RotationFixture, StepBehaviour, TIMEOUT};
use crate::tests::support::world::{World, bytes, text, token};

#[tokio::test(start_paused = true)]
async fn cancelled_rotation_preserves_later_put() {
    let stage = RotationFixture::new().await;
    stage.hang_at_test("one").await;
    stage.cancel().await;
    stage.world.put("a", &token("mine"), "mine", &[]).await.unwrap();
    stage.rotator.set_password(&stage.arn(), b"mine");

    let busy = stage.world.write::<RotateSecret>(RotationFixture::input("two")).await.unwrap_err();
    assert_eq!(busy.code, ErrorCode::InvalidRequest);
    stage.wait_until_finished_with(RotationResult::RolledBack).await;
    stage.assert_value_and_password(b"mine").await;
    stage.rotate("two").await;
    stage.wait_until_finished_with(RotationResult::Succeeded).await;
    assert_eq!(stage.world.get("a").await.unwrap().version_id.as_str(), token("two"));
    assert_eq!(stage.value().await, stage.password());
}

#[tokio::test(start_paused = true)]
async fn put_or_cancel_interrupts_rotation() {
    let stage = RotationFixture::new().await;
    stage.rotator.then(Step::CreateSecret, StepBehaviour::HangBefore);
    stage.rotate("one").await;
    stage.until(|_| !stage.rotator.steps().is_empty()).await;
    stage.world.put("a", &token("mine"), "mine", &[]).await.unwrap();
    assert_eq!(stage.wait_for_result().await, RotationResult::Superseded);
    stage.rotator.set_password(&stage.arn(), b"mine");
    stage.settle().await;
    assert_eq!(stage.events.0.lock()[..], ["RotationStarted", "RotationAbandoned"]);
    stage.rotate("two").await;
    assert_eq!(stage.wait_for_result().await, RotationResult::Succeeded);

    stage.hang_at_test("three").await;
    stage.cancel().await;
    assert_eq!(stage.wait_for_result().await, RotationResult::Cancelled);
    stage.settle().await;
    let calls = stage.rotator.steps().len();
    tokio::time::sleep(2 * TIMEOUT).await;
    assert_eq!(stage.rotator.steps().len(), calls, "a cancelled rotation continued");

    // The value that the rotation set is not discarded: the next request resumes with it.
    let resumed = stage.world.write::<RotateSecret>(RotationFixture::input("four")).await.unwrap();
    assert_eq!(resumed.version_id.unwrap().as_str(), token("three"));
    assert_eq!(stage.wait_for_result().await, RotationResult::Succeeded);
    assert_eq!(stage.world.get("a").await.unwrap().version_id.as_str(), token("three"));
}

#[tokio::test(start_paused = true)]
async fn stuck_rotation_can_retry_or_roll_back() {
    let stage = RotationFixture::new().await;
    let nothing = stage.world.write::<RetryRotation>(RetryRotationInput { secret_id: text("a") }).await.unwrap_err();
    assert_eq!(nothing.code, ErrorCode::InvalidRequest);
    stage.fail_once("one").await;
    let report = stage.world.read::<DescribeRotation>(DescribeRotationInput { secret_id: text("a") }).await.unwrap();
    let progress = report.progress.unwrap();
    assert_eq!((progress.task, progress.step, progress.done.len()), ("rotation", "testSecret", 2));
    assert!(progress.retry_at.is_some() && progress.ended.is_none());
    assert_eq!(progress.last_failure.unwrap().reason, "scripted failure");
    stage.retry().await;
    assert_eq!(stage.wait_for_result().await, RotationResult::Succeeded);
    stage.assert_consistent(2).await;

    // The database has the new password, and the rollback must restore the old one.
    let before = stage.value().await;
    stage.fail_once("two").await;
    assert_ne!(stage.password(), before);
    stage.roll_back().await;
    assert_eq!(stage.wait_for_result().await, RotationResult::RolledBack);
    assert_eq!(stage.password(), before);
    assert_eq!(stage.value().await, before);
    stage.rotate("three").await;
    assert_eq!(stage.wait_for_result().await, RotationResult::Succeeded);
}

/// The database may get the new password after a user has already put a value in the secret.
#[tokio::test(start_paused = true)]
async fn concurrent_put_is_applied_to_database() {
    let stage = RotationFixture::new().await;
    stage.rotator.then(Step::SetSecret, StepBehaviour::HangAfter);
    stage.rotate("one").await;
    stage.until(|_| stage.password() != b"v1").await;
    stage.world.put("a", &token("mine"), "v1", &[]).await.unwrap();
    assert_eq!(stage.wait_for_result().await, RotationResult::Superseded);
    stage.settle().await;
    assert_eq!(stage.job().unwrap().task, RotationTask::Rotate, "a statement in flight may still take effect");
    stage.world.pass_minutes(1);
    stage.wait_until_finished_with(RotationResult::RolledBack).await;
    stage.assert_value_and_password(b"v1").await;
    assert_eq!(stage.world.get("a").await.unwrap().version_id.as_str(), token("mine"));
    stage.settle().await;
    assert_eq!(stage.rotator.steps().last(), Some(&Step::TestSecret), "a step ran afterwards");
}

#[tokio::test(start_paused = true)]
async fn rollback_consumes_the_rotation_window() {
    let stage = RotationFixture::new().await;
    stage.schedule_every(1).await;
    stage.rotator.then(Step::TestSecret, StepBehaviour::Fail);
    stage.world.pass_days(2);
    stage.until(|job| job.failures == 1).await;
    stage.roll_back().await;
    assert_eq!(stage.wait_for_result().await, RotationResult::RolledBack);
    stage.settle().await;
    assert_eq!(stage.job().unwrap().ended.unwrap().1, RotationResult::RolledBack);
    stage.assert_value_and_password(b"v1").await;
    stage.world.pass_days(1);
    stage.wait_until_finished_with(RotationResult::Succeeded).await;
    assert_ne!(stage.value().await, b"v1");
}

/// Without the label, the rotation cannot resume, but nothing in the rotation job changes to indicate that.
#[tokio::test(start_paused = true)]
async fn removing_pending_label_preserves_schedule() {
    let stage = RotationFixture::new().await;
    stage.schedule_cron("cron(0 8 * * ? *)").await;
    stage.fail_at_test("one").await;
    stage.move_stage("AWSPENDING", Some("one"), None).await;
    stage.rotator.set_password(&stage.arn(), b"v1");
    stage.world.pass_minutes(26);
    stage.settle().await;
    assert_eq!(stage.wait_for_result().await, RotationResult::Failed);
    stage.world.pass_days(1);
    let next = stage.wait_until_finished_with(RotationResult::Succeeded).await;
    assert_ne!(next.token.as_str(), token("one"));
    stage.assert_consistent(3).await;
}

#[tokio::test(start_paused = true)]
async fn failed_rollback_is_retried() {
    let stage = RotationFixture::new().await;
    stage.fail_once("one").await;
    (0..4).for_each(|_| stage.rotator.then(Step::SetSecret, StepBehaviour::Fail));
    stage.roll_back().await;
    stage.until(|job| job.task == RotationTask::RollBack).await;
    stage.exhaust_retries().await;
    assert_ne!(stage.password(), b"v1");
    stage.world.pass_minutes(26);
    stage.wait_until_finished_with(RotationResult::RolledBack).await;
    stage.assert_value_and_password(b"v1").await;

    // The label is also removed if the secret gets another value during the rollback.
    stage.fail_once("two").await;
    stage.rotator.then(Step::SetSecret, StepBehaviour::HangBefore);
    stage.roll_back().await;
    stage.until(|_| stage.rotator.steps().last() == Some(&Step::SetSecret)).await;
    stage.world.put("a", &token("mine"), "mine", &[]).await.unwrap();
    assert_eq!(stage.wait_for_result().await, RotationResult::Superseded);
    stage.world.pass_minutes(1);
    stage.wait_until_finished_with(RotationResult::RolledBack).await;
    stage.assert_value_and_password(b"mine").await;
}

/// Rotation is disabled, but applications still have the old password.
#[tokio::test(start_paused = true)]
async fn rollback_is_retried_with_rotation_disabled() {
    let stage = RotationFixture::new().await;
    stage.hang_at_test("one").await;
    stage.cancel().await;
    (0..4).for_each(|_| stage.rotator.then(Step::SetSecret, StepBehaviour::Fail));
    stage.roll_back().await;
    stage.until(|job| job.task == RotationTask::RollBack).await;
    stage.exhaust_retries().await;
    assert_ne!(stage.password(), b"v1");
    stage.world.pass_minutes(26);
    stage.wait_until_finished_with(RotationResult::RolledBack).await;
    stage.assert_value_and_password(b"v1").await;
}

/// A concurrent rotation step may have set the password last.
#[tokio::test(start_paused = true)]
async fn rollback_sets_value_again_after_failed_test() {
    let stage = RotationFixture::new().await;
    stage.fail_once("one").await;
    let new = stage.password();
    stage.rotator.then(Step::TestSecret, StepBehaviour::HangBefore);
    stage.roll_back().await;
    stage.until(|job| (job.task, job.step) == (RotationTask::RollBack, Step::TestSecret)).await;
    stage.rotator.set_password(&stage.arn(), &new);
    // A caller that lost the response retries.
    stage.roll_back().await;
    stage.until(|job| job.failures == 1).await;
    stage.world.pass_minutes(2);
    assert_eq!(stage.wait_for_result().await, RotationResult::RolledBack);
    stage.assert_value_and_password(b"v1").await;
}

/// The new schedule sets a later rotation time, but the database has a password that applications cannot retrieve.
#[tokio::test(start_paused = true)]
async fn reenabling_rotation_resumes_cancelled_one() {
    let stage = RotationFixture::new().await;
    stage.hang_at_test("one").await;
    stage.cancel().await;
    assert_eq!(stage.wait_for_result().await, RotationResult::Cancelled);
    stage.world.pass_minutes(26);
    stage.settle().await;
    assert_eq!(stage.job().unwrap().ended.unwrap().1, RotationResult::Cancelled, "nobody wants it");
    let rules = RotationRulesInput { automatically_after_days: Some(30), ..Default::default() };
    let later = RotateSecretInput {
        rotation_rules: Some(rules),
        rotate_immediately: Some(false),
        ..RotationFixture::input("rules")
    };
    stage.world.write::<RotateSecret>(later).await.unwrap();
    stage.wait_until_finished_with(RotationResult::Succeeded).await;
    assert_ne!(stage.value().await, b"v1");
    stage.assert_consistent(2).await;
}

#[tokio::test(start_paused = true)]
async fn retry_preserves_manual_revert() {
    let stage = RotationFixture::new().await;
    stage.rotate("one").await;
    assert_eq!(stage.wait_for_result().await, RotationResult::Succeeded);
    stage.fail_at_test("two").await;
    stage.move_stage("AWSCURRENT", Some("one"), Some("first")).await;
    stage.retry().await;
    assert_eq!(stage.wait_for_result().await, RotationResult::RolledBack);
    stage.assert_value_and_password(b"v1").await;
}

/// For example, the database user may not be allowed to log in from this host.
#[tokio::test(start_paused = true)]
async fn rollback_fails_if_test_never_passes() {
    let stage = RotationFixture::new().await;
    (0..5).for_each(|_| stage.rotator.then(Step::TestSecret, StepBehaviour::Fail));
    stage.rotate("one").await;
    stage.until(|job| job.failures == 1).await;
    stage.roll_back().await;
    stage.until(|job| job.task == RotationTask::RollBack).await;
    stage.exhaust_retries().await;
    assert_eq!(stage.job().unwrap().done.len(), 1);
}

/// The secret has no schedule, so the leader has no other reason to track it.
#[tokio::test(start_paused = true)]
async fn rollback_resumes_after_secret_is_restored() {
    let stage = RotationFixture::new().await;
    stage.fail_once("one").await;
    stage.rotator.then(Step::SetSecret, StepBehaviour::HangBefore);
    stage.roll_back().await;
    while stage.rotator.steps().last() != Some(&Step::SetSecret) {
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    stage.world.delete("a", None).await.unwrap();
    assert_eq!(stage.wait_for_result().await, RotationResult::Cancelled);
    stage.world.pass_minutes(26);
    stage.settle().await;
    assert_ne!(stage.password(), b"v1");
    stage
        .world
        .write::<RestoreSecret>(RestoreSecretInput { secret_id: text("a"), ..Default::default() })
        .await
        .unwrap();
    stage.wait_until_finished_with(RotationResult::RolledBack).await;
    stage.assert_value_and_password(b"v1").await;
}

/// Without the label, the active password can be found only by its version ID.
#[tokio::test(start_paused = true)]
async fn rollback_error_names_unlabelled_version() {
    let stage = RotationFixture::new().await;
    stage.fail_once("one").await;
    stage.move_stage("AWSPENDING", Some("one"), None).await;
    assert_eq!(stage.wait_for_result().await, RotationResult::Superseded);
    let lost = stage.world.write::<RollBackRotation>(RollBackRotationInput { secret_id: text("a") }).await.unwrap_err();
    assert!(lost.message.contains(&format!("the value of version {}", token("one"))), "{lost:?}");
    stage.move_stage("AWSPENDING", None, Some("one")).await;
    stage.world.pass_minutes(1);
    stage.wait_until_finished_with(RotationResult::RolledBack).await;
    stage.assert_value_and_password(b"v1").await;
}

#[tokio::test(start_paused = true)]
async fn revert_during_cancelled_rotation_is_kept() {
    let stage = RotationFixture::new().await;
    stage.rotate("one").await;
    assert_eq!(stage.wait_for_result().await, RotationResult::Succeeded);
    stage.hang_at_test("two").await;
    stage.cancel().await;
    stage.move_stage("AWSCURRENT", Some("one"), Some("first")).await;
    // The database must first be reset to the password that applications have.
    let rejected = stage.world.write::<RotateSecret>(RotationFixture::input("three")).await.unwrap_err();
    assert!(rejected.message.starts_with("A previous rotation isn't complete."), "{rejected:?}");
    stage.wait_until_finished_with(RotationResult::RolledBack).await;
    stage.assert_value_and_password(b"v1").await;
}

#[tokio::test(start_paused = true)]
async fn concurrent_revert_is_applied_to_database() {
    let stage = RotationFixture::new().await;
    stage.rotate("one").await;
    assert_eq!(stage.wait_for_result().await, RotationResult::Succeeded);
    stage.hang_at_test("two").await;
    stage.move_stage("AWSCURRENT", Some("one"), Some("first")).await;
    assert_eq!(stage.wait_for_result().await, RotationResult::Superseded);
    stage.world.pass_minutes(1);
    stage.wait_until_finished_with(RotationResult::RolledBack).await;
    stage.assert_value_and_password(b"v1").await;
}

/// The rotation is abandoned because of a newer value, not because a user cancelled it.
#[tokio::test(start_paused = true)]
async fn superseded_rotation_does_not_consume_window() {
    let stage = RotationFixture::new().await;
    stage.schedule_cron("cron(0 12 * * ? *)").await;
    stage.fail_at_test("one").await;
    stage.world.put("a", &token("mine"), "mine", &[]).await.unwrap();
    // The window opens before the rollback finishes.
    stage.world.pass_minutes(35);
    stage.wait_until_finished_with(RotationResult::RolledBack).await;
    assert_eq!(stage.password(), b"mine");
    stage.world.pass_hours(4);
    stage.wait_until_finished_with(RotationResult::Succeeded).await;
    assert_ne!(stage.password(), b"mine");
    assert_eq!(stage.value().await, stage.password());
}

#[tokio::test(start_paused = true)]
async fn rollback_at_last_step_reports_no_success() {
    let stage = RotationFixture::new().await;
    stage.rotator.then(Step::FinishSecret, StepBehaviour::HangBefore);
    stage.rotate("one").await;
    stage.until(|_| stage.rotator.steps().contains(&Step::FinishSecret)).await;
    stage.settle().await;
    stage.roll_back().await;
    assert_eq!(stage.wait_for_result().await, RotationResult::RolledBack);
    stage.settle().await;
    let events = stage.events.0.lock().clone();
    assert!(!events.contains(&"RotationSucceeded"), "{events:?}");
    stage.assert_value_and_password(b"v1").await;
}

/// A rotation request may reach a node that has not seen the latest value.
#[tokio::test(start_paused = true)]
async fn stale_resume_preserves_newer_value() {
    let stage = RotationFixture::new().await;
    stage.hang_at_test("one").await;
    stage.cancel().await;
    stage.world.lag();
    stage.world.put("a", &token("mine"), "mine", &[]).await.unwrap();
    stage.rotate("two").await;
    assert_eq!(stage.job().unwrap().token.as_str(), token("one"), "the node was not behind");
    // The read barrier brings the node up to date.
    assert_eq!(stage.value().await, b"mine");
    stage.wait_until_finished_with(RotationResult::RolledBack).await;
    stage.assert_value_and_password(b"mine").await;
}

/// The rotation would otherwise have resumed automatically.
#[tokio::test(start_paused = true)]
async fn failed_rotation_preserves_later_revert() {
    let stage = RotationFixture::new().await;
    stage.rotate("one").await;
    assert_eq!(stage.wait_for_result().await, RotationResult::Succeeded);
    stage.fail_at_test("two").await;
    stage.move_stage("AWSCURRENT", Some("one"), Some("first")).await;
    stage.world.pass_minutes(26);
    stage.wait_until_finished_with(RotationResult::RolledBack).await;
    stage.settle().await;
    stage.assert_value_and_password(b"v1").await;
    let events = stage.events.0.lock().clone();
    assert_eq!(events.last(), Some(&"RotationAbandoned"), "{events:?}");
}

#[tokio::test(start_paused = true)]
async fn pending_value_of_a_former_writer_is_never_applied() {
    let mut stage = RotationFixture::new().await;
    stage.schedule_every(30).await;
    let people = People::in_world(std::mem::replace(&mut stage.world, World::new()));
    people.allow("secretsmanager:PutSecretValue", "*");
    let planted = PutSecretValueInput {
        secret_id: text("a"),
        client_request_token: text(&token("planted")),
        secret_string: bytes("chosen by ann"),
        version_stages: Some(vec!["AWSPENDING".to_owned()]),
        ..Default::default()
    };
    people.write::<PutSecretValue>(planted).await.unwrap();
    people.allow("secretsmanager:DescribeSecret", "*");

    stage.world = people.world;
    stage.world.pass_days(30);
    stage
        .until(|job| job.task == RotationTask::Rotate && matches!(job.ended, Some((_, RotationResult::Succeeded))))
        .await;
    assert!(stage.rotator.calls.lock().iter().all(|(_, version)| version.as_str() != token("planted")));
    let password = stage.rotator.password(&stage.arn());
    assert_ne!(password, b"chosen by ann");
    stage.assert_value_and_password(&password).await;
}
