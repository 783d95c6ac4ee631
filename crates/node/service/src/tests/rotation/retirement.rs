//! When the previous credential is retired, and what must never retire it.

use state::Level;
use types::{ErrorCode, Reason, StagingLabel};

use super::site::{Site, instance};
use crate::rotation::messages::RetireCredentialInput;
use crate::rotation::retirement::RetireCredential;
use crate::rotation::rotate_secret::RotateSecret;
use crate::secrets::UpdateSecretVersionStage;
use crate::secrets::messages::{RotateSecretInput, RotationRulesInput, UpdateSecretVersionStageInput};
use crate::tests::support::rotation::RotationFixture;
use crate::tests::support::world::{text, token};

fn previous(site: &Site) -> String {
    site.secret().version_with_label(&StagingLabel::Previous).unwrap().to_string()
}

#[tokio::test(start_paused = true)]
async fn credential_is_retired_once_its_consumers_have_moved() {
    let site = Site::new().await;
    let holder = site.follow(1, Some("first")).await;
    site.rotate("second").await.unwrap();
    site.pass(120).await;
    assert_eq!((site.retired(), previous(&site)), (None, token("first")));

    let _moved = site.follow(1, Some("second")).await;
    drop(holder);
    site.pass(8).await;
    assert_eq!(site.retired(), None, "the consumers must have been current for ten seconds");
    site.pass(12).await;

    assert_eq!((site.retired(), previous(&site)), (Some("consumers"), token("second")));
    let records = site.world().trail.records();
    let event =
        records.iter().map(|located| &located.record).find(|record| record.name() == "CredentialRetired").unwrap();
    assert_eq!(event.version_id, Some(token("first")));
}

#[tokio::test(start_paused = true)]
async fn reader_delays_the_retirement_until_it_reads_again() {
    let site = Site::new().await;
    site.read(&instance(1)).await;
    site.rotate("second").await.unwrap();
    site.pass(120).await;
    assert_eq!(site.retired(), None);

    site.read(&instance(1)).await;
    site.pass(20).await;

    assert_eq!(site.retired(), Some("consumers"));
}

#[tokio::test(start_paused = true)]
async fn new_leader_keeps_the_deadline() {
    let mut site = Site::new().await;
    site.read("boto3").await;
    let input = RotateSecretInput { retire_after_seconds: Some(300), ..RotateSecretInput::default() };
    site.rotate_with("tokens", "second", input).await.unwrap();
    site.pass(200).await;

    site.restart();
    site.pass(90).await;
    assert_eq!(site.retired(), None);
    site.pass(60).await;

    assert_eq!(site.retired(), Some("deadline"));
}

#[tokio::test(start_paused = true)]
async fn next_window_caps_the_deadline() {
    let site = Site::new().await;
    site.read("boto3").await;
    let rules = RotationRulesInput { schedule_expression: text("rate(4 hours)"), ..RotationRulesInput::default() };
    let input = RotateSecretInput { rotation_rules: Some(rules), ..RotateSecretInput::default() };
    site.rotate_with("tokens", "second", input).await.unwrap();
    site.read("boto3").await;

    site.world().pass_hours(5);
    site.pass(10).await;

    let records = site.world().trail.records();
    let event =
        records.iter().map(|located| &located.record).find(|record| record.name() == "CredentialRetired").unwrap();
    assert!(event.details.contains(&("reason".to_owned(), audit::Value::Text("deadline".to_owned()))));
}

#[tokio::test(start_paused = true)]
async fn rotation_is_refused_while_a_consumer_holds_the_previous_version() {
    let site = Site::new().await;
    let holder = site.follow(1, Some("first")).await;
    site.rotate("second").await.unwrap();

    assert_eq!(site.rotate("third").await.unwrap_err().reason(), Some(Reason::CredentialInUse));
    assert_eq!(site.rotate("second").await, Ok(()), "a retry is not another rotation");
    holder.time_out();
    site.pass(15).await;
    assert_eq!(site.rotate("third").await.unwrap_err().reason(), Some(Reason::CredentialInUse));

    site.world().write::<RetireCredential>(RetireCredentialInput { secret_id: text("a") }).await.unwrap();
    site.pass(2).await;
    assert_eq!(site.retired(), Some("requested"));
    site.rotate("third").await.unwrap();
    assert_eq!(site.retirement().unwrap().version.as_str(), token("second"));
}

#[tokio::test(start_paused = true)]
async fn version_that_is_current_again_is_never_retired() {
    let site = Site::new().await;
    site.rotate("second").await.unwrap();

    let back = UpdateSecretVersionStageInput {
        secret_id: text("a"),
        version_stage: text("AWSCURRENT"),
        move_to_version_id: Some(token("first")),
        remove_from_version_id: Some(token("second")),
        ..UpdateSecretVersionStageInput::default()
    };
    site.world().write::<UpdateSecretVersionStage>(back).await.unwrap();

    assert_eq!(site.retirement(), None);
}

#[tokio::test(start_paused = true)]
async fn value_that_is_stored_again_is_never_retired() {
    let site = Site::new().await;
    site.rotate("second").await.unwrap();

    site.world().put("a", &token("copy"), "first-key", &[]).await.unwrap();
    site.pass(30).await;

    assert_eq!(site.retirement(), None);
}

#[tokio::test(start_paused = true)]
async fn rotator_that_cannot_retire_rejects_both_requests() {
    let stage = RotationFixture::new().await;
    let input = RotateSecretInput { retire_after_seconds: Some(60), ..RotationFixture::input("one") };
    assert_eq!(stage.world.write::<RotateSecret>(input).await.unwrap_err().code, ErrorCode::InvalidRequest);
    assert_eq!(stage.job(), None);

    stage.rotate("one").await;
    stage.wait_for_result().await;

    let refused = stage.world.write::<RetireCredential>(RetireCredentialInput { secret_id: text("a") }).await;
    assert_eq!(refused.unwrap_err().code, ErrorCode::InvalidRequest);
}

#[tokio::test(start_paused = true)]
async fn only_unfinished_work_blocks_a_revert() {
    let site = Site::new().await;
    let blocks =
        || site.world().state().records_above(Level(7)).iter().any(|key| key.kind == state::RecordKind::Retirement);
    site.rotate("second").await.unwrap();
    assert!(blocks());

    site.pass(30).await;
    assert!(!blocks());
    for name in ["tokens", "vendor"] {
        let delete = state::DeleteRotator { namespace: site.secret().namespace.clone(), name: name.into() };
        site.world().cluster.lock().commit(state::Command::DeleteRotator(delete)).unwrap();
    }

    assert_eq!(site.world().set_level(Level(7)), Ok(()));
    assert_eq!(site.retirement(), None);
    assert_eq!(site.world().state().invariants(), Ok(()));
}
