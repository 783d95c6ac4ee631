//! End-to-end rotation tests, with leader changes and failing steps.

use std::time::Duration;

use rotation::Step;
use state::{RotationResult, RotationTask};
use tokio::time::Instant;
use types::StagingLabel;

use crate::rotation::RotationSettings;
use crate::rotation::rotate_secret::RotateSecret;
use crate::secrets::messages::RotateSecretInput;
use crate::tests::support::rotation::{RotationFixture, StepBehaviour};
use crate::tests::support::world::{Replication, text, token};

const STEPS: [Step; 4] = [Step::CreateSecret, Step::SetSecret, Step::TestSecret, Step::FinishSecret];

#[tokio::test(start_paused = true)]
async fn secret_rotates_end_to_end() {
    let stage = RotationFixture::new().await;
    for (round, start) in (2..).zip(["one", "two", "three"]) {
        stage.rotate(start).await;
        assert_eq!(stage.wait_for_result().await, RotationResult::Succeeded);
        stage.assert_consistent(round).await;
        assert_eq!(stage.world.get("a").await.unwrap().version_id.as_str(), token(start));
    }
    // The final step is a login with AWSCURRENT.
    assert_eq!(stage.rotator.steps()[..5], [&STEPS[..], &[Step::TestSecret]].concat());
    stage.settle().await;
    assert_eq!(stage.events.0.lock()[..2], ["RotationStarted", "RotationSucceeded"]);
    let description = stage.world.describe("a").await.unwrap().rotation.unwrap();
    assert!(description.last_rotated_date.is_some());
}

#[tokio::test(start_paused = true)]
async fn due_window_rotates_once() {
    let stage = RotationFixture::new().await;
    stage.schedule_every(30).await;
    stage.assert_consistent(1).await;
    stage.world.pass_days(29);
    stage.settle().await;
    assert_eq!(stage.job().unwrap().task, RotationTask::Test);
    // The rotation starts at some point in the first quarter of its due day.
    stage.world.pass_days(2);
    let job = stage.until(|job| job.task == RotationTask::Rotate && !job.is_in_progress()).await;
    assert!(job.until.is_some());
    stage.assert_consistent(2).await;
    stage.settle().await;
    stage.assert_consistent(2).await;
    stage.world.pass_days(31);
    stage.until(|next| next.token != job.token && !next.is_in_progress()).await;
    stage.assert_consistent(3).await;
}

#[tokio::test(start_paused = true)]
async fn failed_step_retries_with_same_value() {
    let stage = RotationFixture::new().await;
    stage.schedule_every(30).await;
    (0..4).for_each(|_| stage.rotator.then(Step::SetSecret, StepBehaviour::Fail));
    stage.world.pass_days(31);
    let mut token = None;
    for (failures, minutes) in [(1, 1), (2, 5), (3, 25)] {
        let job = stage.until(|job| job.failures == failures).await;
        assert_eq!((job.step, job.retry_at.is_some()), (Step::SetSecret, true));
        token.get_or_insert(job.token);
        stage.settle().await;
        assert_eq!(stage.job().unwrap().failures, failures, "it was retried too early");
        stage.world.pass_minutes(minutes + 1);
    }
    let failed = stage.until(|job| !job.is_in_progress()).await;
    assert_eq!(failed.ended.unwrap().1, RotationResult::Failed);
    assert_eq!(&*failed.last_failure.unwrap().reason, "scripted failure");
    // AWSCURRENT is unchanged, and the new value is still pending.
    assert_eq!(stage.value().await, b"v1");
    let created = stage.world.get_version("a", None, Some("AWSPENDING")).await.unwrap().value;
    stage.world.pass_days(1);
    let again = stage.wait_until_finished_with(RotationResult::Succeeded).await;
    assert_eq!(Some(again.token), token);
    assert_eq!(stage.value().await, created.plaintext().expose_secret());
    stage.assert_consistent(2).await;
    let events = stage.events.0.lock().clone();
    assert!(events.contains(&"RotationFailed") && events.contains(&"TestRotationSucceeded"), "{events:?}");
}

#[tokio::test(start_paused = true)]
async fn changed_password_is_retried_before_next_window() {
    let stage = RotationFixture::new().await;
    stage.fail_at_test("one").await;
    assert_ne!(stage.value().await, stage.password());
    stage.settle().await;
    assert!(!stage.job().unwrap().is_in_progress(), "it was started too early");
    stage.world.pass_minutes(26);
    stage.wait_until_finished_with(RotationResult::Succeeded).await;
    stage.assert_consistent(2).await;
}

#[tokio::test(start_paused = true)]
async fn fast_leader_clock_neither_starts_nor_blocks_rotation() {
    let stage = RotationFixture::new().await;
    stage.schedule_every(30).await;
    // Advance only the clocks of the nodes that can become leader, not those of the quorum.
    stage.world.pass_days_locally(31);
    stage.settle().await;
    assert_eq!(stage.job().unwrap().task, RotationTask::Test);
    stage.assert_consistent(1).await;

    // Once the clock is corrected, a change timestamped 400 days ahead is treated as being in the distant past.
    let stage = RotationFixture::new().await;
    stage.schedule_every(30).await;
    stage.world.set_leader_ahead(400);
    stage.world.put("a", &token("mine"), "mine", &[]).await.unwrap();
    stage.rotator.set_password(&stage.arn(), b"mine");
    stage.world.set_leader_ahead(0);
    stage.world.pass_days(1);
    stage.until(|job| job.task == RotationTask::Rotate && !job.is_in_progress()).await;
    stage.assert_consistent(3).await;
}

#[tokio::test(start_paused = true)]
async fn hanging_rotator_times_out() {
    let stage = RotationFixture::new().await;
    for act in [StepBehaviour::HangBefore, StepBehaviour::HangAfter] {
        stage.rotator.then(Step::SetSecret, act);
    }
    stage.rotate("one").await;
    for failures in [1, 2] {
        let job = stage.until(|job| job.failures == failures).await;
        assert!(job.last_failure.unwrap().reason.starts_with("setSecret timed out after 20s"));
        assert_eq!(stage.value().await, b"v1");
        stage.world.pass_minutes(6);
    }
    assert_eq!(stage.wait_for_result().await, RotationResult::Succeeded);
    stage.assert_consistent(2).await;
}

#[tokio::test(start_paused = true)]
async fn rotator_crash_counts_as_one_failure() {
    let stage = RotationFixture::new().await;
    stage.rotator.then(Step::TestSecret, StepBehaviour::Crash);
    stage.rotate("one").await;
    let job = stage.until(|job| job.failures == 1).await;
    assert!(job.last_failure.unwrap().reason.contains("the rotator crashed in testSecret"));
    stage.settle().await;
    assert_eq!(stage.rotator.steps().len(), 3);
    stage.world.pass_minutes(2);
    assert_eq!(stage.wait_for_result().await, RotationResult::Succeeded);
    stage.assert_consistent(2).await;
}

#[tokio::test(start_paused = true)]
async fn new_leader_resumes_step_without_counting_failure() {
    for step in STEPS {
        for act in [StepBehaviour::HangBefore, StepBehaviour::HangAfter, StepBehaviour::LoseLeadership] {
            let stage = RotationFixture::new().await;
            stage.rotator.then(step, act);
            stage.rotate("one").await;
            if act != StepBehaviour::LoseLeadership {
                stage.until(|_| stage.rotator.steps().contains(&step)).await;
                stage.settle().await;
                assert_eq!(stage.job().unwrap().step, step);
                *stage.leader.lock() = (2, 2);
            }
            assert_eq!(stage.wait_for_result().await, RotationResult::Succeeded, "{step:?} {act:?}");
            assert_eq!(stage.job().unwrap().last_failure, None, "{step:?} {act:?}");
            stage.assert_consistent(2).await;
            let calls = stage.rotator.calls.lock().clone();
            assert!(calls.iter().all(|(_, version)| version.as_str() == token("one")), "{calls:?}");
            // No earlier step is repeated.
            let first = calls.iter().position(|(called, _)| *called == step).unwrap();
            assert!(calls[first..].iter().all(|(called, _)| *called >= step || step == Step::FinishSecret));
        }
    }
}

#[tokio::test(start_paused = true)]
async fn next_password_waits_out_former_leader() {
    let stage = RotationFixture::new().await;
    stage.rotator.then(Step::SetSecret, StepBehaviour::HangBefore);
    stage.rotate("one").await;
    stage.until(|_| stage.rotator.steps().contains(&Step::SetSecret)).await;
    *stage.leader.lock() = (2, 2);
    let since = Instant::now();
    assert_eq!(stage.wait_for_result().await, RotationResult::Succeeded);
    // The former leader's statement would undo the next rotation, even if the new leader's clock is ahead.
    stage.world.pass_days_locally(1);
    let password = stage.password();
    stage.rotate("two").await;
    stage.until(|_| stage.password() != password).await;
    assert!(since.elapsed() >= rotators::FENCE, "{:?}", since.elapsed());
    assert_eq!(stage.wait_for_result().await, RotationResult::Succeeded);
    stage.assert_consistent(3).await;
}

#[tokio::test(start_paused = true)]
async fn rollback_waits_out_failed_statement() {
    let stage = RotationFixture::new().await;
    tokio::time::sleep(rotators::FENCE).await;
    stage.rotator.then(Step::SetSecret, StepBehaviour::HangAfter);
    stage.rotate("one").await;
    stage.until(|job| job.failures == 1).await;
    let since = Instant::now();
    stage.roll_back().await;
    stage.until(|_| stage.password() == b"v1").await;
    assert!(since.elapsed() >= rotators::FENCE, "{:?}", since.elapsed());
}

#[tokio::test(start_paused = true)]
async fn unrecorded_failure_is_waited_out() {
    let stage = RotationFixture::new().await;
    stage.rotator.then(Step::SetSecret, StepBehaviour::HangBefore);
    stage.rotate("one").await;
    stage.until(|_| stage.rotator.steps().contains(&Step::SetSecret)).await;
    let proposals = stage.world.cluster.lock().proposals;
    stage.world.before_next_proposal(Replication::lose_quorum);
    stage.until(|_| stage.world.cluster.lock().proposals > proposals).await;
    stage.world.cluster.lock().regain_quorum();
    // The failure was noticed up to one polling interval ago.
    let earliest = Instant::now() + rotators::FENCE.saturating_sub(Duration::from_millis(100));
    assert_eq!(stage.until(|job| !job.is_in_progress()).await.failures, 0);
    assert!(Instant::now() >= earliest);
}

#[tokio::test(start_paused = true)]
async fn rotations_finish_while_leader_changes_every_five_seconds() {
    let stage = RotationFixture::new().await;
    let churn = async {
        for term in 2..u64::MAX {
            tokio::time::sleep(Duration::from_secs(5)).await;
            stage.world.pass_seconds(5);
            *stage.leader.lock() = (1 + (term + 1) % 2, term);
        }
    };
    let rotations = async {
        for (versions, start) in (2..).zip(["one", "two", "three"]) {
            stage.rotator.then(Step::SetSecret, StepBehaviour::HangBefore);
            stage.rotate(start).await;
            assert_eq!(stage.wait_for_result().await, RotationResult::Succeeded);
            stage.assert_consistent(versions).await;
        }
        // A failure is recorded too, and can be rolled back.
        stage.rotator.then(Step::SetSecret, StepBehaviour::Fail);
        stage.rotate("four").await;
        stage.until(|job| job.failures == 1).await;
        stage.roll_back().await;
        assert_eq!(stage.wait_for_result().await, RotationResult::RolledBack);
        assert_eq!(stage.value().await, stage.password());
    };
    tokio::select! {
        () = churn => {}
        () = rotations => {}
    }
}

#[tokio::test(start_paused = true)]
async fn late_statement_from_former_leader_is_repaired() {
    let stage = RotationFixture::new().await;
    stage.rotator.then(Step::FinishSecret, StepBehaviour::LateStatement);
    stage.rotate("one").await;
    assert_eq!(stage.wait_for_result().await, RotationResult::Succeeded);
    stage.assert_consistent(2).await;
}

#[tokio::test(start_paused = true)]
async fn configuration_test_tries_only_current_value() {
    let stage = RotationFixture::new().await;
    let later = RotateSecretInput { rotate_immediately: Some(false), ..RotationFixture::input("test") };
    stage.world.write::<RotateSecret>(later).await.unwrap();
    assert_eq!(stage.wait_for_result().await, RotationResult::Succeeded);
    assert_eq!(stage.rotator.steps(), [Step::TestSecret]);
    stage.assert_consistent(1).await;

    // The response was lost, and the SDK retries while the test is in progress.
    stage.rotator.then(Step::TestSecret, StepBehaviour::HangBefore);
    for _ in 0..2 {
        let later = RotateSecretInput { rotate_immediately: Some(false), ..RotationFixture::input("twice") };
        stage.world.write::<RotateSecret>(later).await.unwrap();
        stage.until(|job| job.token.as_str() == token("twice")).await;
        stage.settle().await;
    }
    stage.until(|job| !job.is_in_progress()).await;

    stage.rotator.set_password(&stage.arn(), b"another");
    let later = RotateSecretInput { rotate_immediately: Some(false), ..RotationFixture::input("again") };
    stage.world.write::<RotateSecret>(later).await.unwrap();
    let failed = stage.until(|job| job.token.as_str() == token("again") && !job.is_in_progress()).await;
    assert_eq!(failed.ended.unwrap().1, RotationResult::Failed);
    let secret = stage.secret("a");
    assert_eq!((secret.versions.len(), secret.version_with_label(&StagingLabel::Pending)), (1, None));
}

#[tokio::test(start_paused = true)]
async fn leader_churn_completes_each_rotation_once() {
    const SECRETS: usize = 100;
    let stage = RotationFixture::with_settings(RotationSettings { at_once: 16, ..RotationSettings::default() }).await;
    let names: Vec<String> = (0..SECRETS).map(|number| format!("s{number}")).collect();
    for name in &names {
        stage.world.create(name, Some("v1")).await.unwrap();
        let input = RotateSecretInput { secret_id: text(name), ..RotationFixture::input("storm") };
        stage.world.write::<RotateSecret>(input).await.unwrap();
    }
    for term in 2..60 {
        tokio::time::sleep(Duration::from_secs(1)).await;
        *stage.leader.lock() = (1 + term % 2, term);
    }
    tokio::time::sleep(Duration::from_secs(600)).await;
    let state = stage.world.state();
    for name in &names {
        let secret = stage.secret(name);
        let job = state.rotation_job(secret.uid).unwrap();
        assert_eq!(job.ended.map(|(_, result)| result), Some(RotationResult::Succeeded), "{name}: {job:?}");
        assert_eq!((secret.versions.len(), &job.last_failure), (2, &None), "{name}");
        let value = stage.world.get(name).await.unwrap().value;
        assert_eq!(value.plaintext().expose_secret(), stage.rotator.password(&secret.arn), "{name}");
    }
}

/// When the leader dies, one rotation has changed its database and a hundred others are queued.
#[tokio::test(start_paused = true)]
async fn interrupted_rotation_resumes_before_queued_ones() {
    let stage = RotationFixture::new().await;
    let names: Vec<String> = (0..100).map(|number| format!("s{number}")).collect();
    for name in &names {
        stage.world.create(name, Some("v1")).await.unwrap();
    }
    let rotate = async |name: &str| {
        let input = RotateSecretInput { secret_id: text(name), ..RotationFixture::input("one") };
        stage.world.write::<RotateSecret>(input).await.unwrap();
    };
    let (interrupted, others) = names.split_last().unwrap();
    stage.rotator.then(Step::TestSecret, StepBehaviour::HangBefore);
    rotate(interrupted).await;
    while !stage.rotator.steps().contains(&Step::TestSecret) {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    for name in others {
        rotate(name).await;
    }
    *stage.leader.lock() = (2, 2);
    let has_ended = |name: &String| {
        let uid = stage.secret(name).uid;
        stage.world.state().rotation_job(uid).is_some_and(|job| !job.is_in_progress())
    };
    while !has_ended(interrupted) {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    let before = others.iter().filter(|name| has_ended(name)).count();
    assert!(before < 20, "{before} were done before it");
}

#[tokio::test(start_paused = true)]
async fn half_done_rotation_backs_off_with_retries_disabled() {
    let settings = RotationSettings { retry_after: Vec::new(), ..RotationSettings::default() };
    let stage = RotationFixture::with_settings(settings).await;
    stage.rotator.then(Step::TestSecret, StepBehaviour::Fail);
    stage.rotate("one").await;
    assert_eq!(stage.wait_for_result().await, RotationResult::Failed);
    stage.settle().await;
    assert!(!stage.job().unwrap().is_in_progress());
    stage.world.pass_minutes(26);
    stage.wait_until_finished_with(RotationResult::Succeeded).await;
    stage.assert_consistent(2).await;
}

/// AWSCURRENT has moved, and the final login hangs.
#[tokio::test(start_paused = true)]
async fn rotation_superseded_after_finishing_counts_as_success() {
    let stage = RotationFixture::new().await;
    stage.rotator.then(Step::FinishSecret, StepBehaviour::HangAfter);
    stage.rotate("one").await;
    stage.until(|_| stage.rotator.steps().contains(&Step::FinishSecret)).await;
    stage.settle().await;
    let later = RotateSecretInput { rotate_immediately: Some(false), ..RotationFixture::input("test") };
    stage.world.write::<RotateSecret>(later).await.unwrap();
    assert_eq!(stage.job().unwrap().token.as_str(), token("one"), "a rotation test ended a real rotation");
    stage.rotate("two").await;
    assert_eq!(stage.wait_for_result().await, RotationResult::Succeeded);
    stage.assert_consistent(3).await;
    stage.settle().await;
    let both = ["RotationStarted", "RotationSucceeded", "RotationStarted", "RotationSucceeded"];
    assert_eq!(stage.events.0.lock()[..], both);
}
