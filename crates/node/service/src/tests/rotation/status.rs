//! A secret's statuses, and the step that readers see of an unfinished rotation.

use rotation::Step;
use state::{Command, DeleteRotator, RotationResult};
use types::SecretStatus::{self, Failing, HalfApplied, NeverRotated, Retiring};

use super::site::Site;
use crate::tests::support::rotation::{RotationFixture, StepBehaviour};
use crate::tests::support::world::{World, home, token};

async fn statuses(world: &World) -> Vec<SecretStatus> {
    world.describe("a").await.unwrap().statuses
}

async fn is_half_applied(stage: &RotationFixture) -> bool {
    statuses(&stage.world).await.contains(&HalfApplied)
}

async fn step(stage: &RotationFixture) -> Option<Step> {
    stage.world.get("a").await.unwrap().rotation_step
}

#[tokio::test(start_paused = true)]
async fn rotation_is_half_applied_from_its_first_failure_until_it_is_repaired() {
    let stage = RotationFixture::new().await;
    stage.fail_once("one").await;
    assert!(is_half_applied(&stage).await);

    stage.cancel().await;
    assert!(is_half_applied(&stage).await);

    stage.roll_back().await;
    stage.wait_until_finished_with(RotationResult::RolledBack).await;
    assert!(!is_half_applied(&stage).await);
}

#[tokio::test(start_paused = true)]
async fn rotation_that_is_running_or_has_changed_nothing_is_not_half_applied() {
    let stage = RotationFixture::new().await;
    stage.rotator.then(Step::CreateSecret, StepBehaviour::Fail);
    stage.rotator.then(Step::TestSecret, StepBehaviour::HangBefore);
    stage.rotate("one").await;
    stage.until(|job| job.failures == 1).await;
    assert!(!is_half_applied(&stage).await);

    stage.retry().await;
    stage.until(|job| job.step == Step::TestSecret).await;

    assert!(!is_half_applied(&stage).await);
}

#[tokio::test(start_paused = true)]
async fn readers_learn_that_the_target_has_the_pending_value() {
    let stage = RotationFixture::new().await;
    assert_eq!(step(&stage).await, None);

    stage.fail_at_test("one").await;
    assert_eq!(step(&stage).await, Some(Step::TestSecret));

    // The resumed rotation starts from its first step again.
    stage.rotator.then(Step::CreateSecret, StepBehaviour::HangBefore);
    stage.retry().await;
    assert_eq!(step(&stage).await, Some(Step::TestSecret));
    assert!(is_half_applied(&stage).await);

    stage.world.put("a", &token("manual"), "other", &[]).await.unwrap();
    assert_eq!(step(&stage).await, None);
}

#[tokio::test(start_paused = true)]
async fn statuses_follow_the_retirement_and_the_rotator() {
    let site = Site::new().await;
    assert_eq!(statuses(site.world()).await, [NeverRotated]);

    site.rotate("second").await.unwrap();
    assert_eq!(statuses(site.world()).await, [Retiring]);
    site.pass(30).await;
    assert_eq!(statuses(site.world()).await, []);

    let delete = DeleteRotator { namespace: home(), name: "tokens".into() };
    site.world().cluster.lock().commit(Command::DeleteRotator(delete)).unwrap();
    assert_eq!(statuses(site.world()).await, [Failing]);
}
