//! Steps that a worker claims, and the message with which it fails them.

use proto::raft::v1::WorkerStep;
use types::{ApiError, ErrorCode};

use super::site::{Site, TIMEOUT, root};
use crate::pipeline::caller::Caller;
use crate::rotation::messages::{
    ClaimRotationStepInput, CompleteRotationStepInput, DescribeRotationInput, RotationFailureReport,
};
use crate::rotation::progress::DescribeRotation;
use crate::rotation::workers;
use crate::secrets::messages::RotateSecretInput;
use crate::tests::support::world::text;

async fn claim_as(site: &Site, caller: &Caller) -> Result<Option<WorkerStep>, ApiError> {
    let claimed = workers::claim(&site.node, caller, ClaimRotationStepInput { name: text("vendor") }).await?;
    Ok(claimed.output.0.map(|step| step.0))
}

async fn claim(site: &Site) -> Option<WorkerStep> {
    claim_as(site, &site.people.ann.with_fresh_deadline()).await.unwrap()
}

async fn start_rotation() -> Site {
    let site = Site::new().await;
    site.rotate_with("vendor", "second", RotateSecretInput::default()).await.unwrap();
    site
}

async fn last_failure(site: &Site, caller: &Caller) -> RotationFailureReport {
    let report = site.node.read::<DescribeRotation>(caller, DescribeRotationInput { secret_id: text("a") }).await;
    report.unwrap().output.progress.unwrap().last_failure.unwrap()
}

#[tokio::test(start_paused = true)]
async fn only_the_worker_may_claim_and_each_step_is_claimed_once() {
    let site = start_rotation().await;

    assert_eq!(claim_as(&site, &root(None)).await.unwrap_err().code, ErrorCode::AccessDenied);
    assert_eq!(claim(&site).await.unwrap().step, "createSecret");
    assert_eq!(claim(&site).await, None);

    site.people.allow_all(r#"{"Effect":"Deny","Action":"conclave:ServeRotator","Resource":"*"}"#);
    let denied = claim_as(&site, &site.people.ann.with_fresh_deadline()).await;
    assert_eq!(denied.unwrap_err().code, ErrorCode::AccessDenied);
}

#[tokio::test(start_paused = true)]
async fn unclaimed_step_fails_with_its_cause() {
    let site = start_rotation().await;

    site.pass(TIMEOUT.as_secs() + 1).await;

    assert!(last_failure(&site, &root(None)).await.reason.starts_with("no worker is connected"));
}

#[tokio::test(start_paused = true)]
async fn new_leader_waits_for_the_step_that_a_worker_may_be_running() {
    let mut site = start_rotation().await;
    claim(&site).await.unwrap();

    site.restart();

    // Each empty poll takes a third of the timeout.
    let polls = [claim(&site).await, claim(&site).await, claim(&site).await, claim(&site).await];
    assert_eq!(polls[..2], [None, None]);
    assert_eq!(polls.iter().flatten().map(|step| step.step.as_str()).collect::<Vec<_>>(), ["createSecret"]);
}

#[tokio::test(start_paused = true)]
async fn message_is_masked_and_shown_only_to_readers() {
    let site = start_rotation().await;
    let input = CompleteRotationStepInput {
        name: text("vendor"),
        claim_id: Some(claim(&site).await.unwrap().claim_id),
        rotator_message: Some(format!("first-key is over quota\n{}", "x".repeat(2_000))),
    };

    workers::complete(&site.node, &site.people.ann.with_fresh_deadline(), input).await.unwrap();
    site.pass(1).await;

    let message = last_failure(&site, &root(None)).await.rotator_message.unwrap();
    assert!(message.starts_with("*** is over quota x"), "{message}");
    assert_eq!(message.len(), 1_024);
    site.people.allow("secretsmanager:DescribeSecret", "*");
    let hidden = last_failure(&site, &site.people.ann.with_fresh_deadline()).await;
    assert_eq!(hidden.rotator_message, None);
    assert!(!hidden.reason.contains("quota"));
    assert!(!format!("{:?}", site.world().trail.records()).contains("quota"));
}
