//! Tests of the RPCs that manage rotators and in-progress rotations.

use proto::rotations::v1 as pb;
use proto::rotations::v1::rotations_client::RotationsClient;
use service::api::{
    BuiltInDescription, CreateRotatorInput, CreateRotatorOutput, DeleteRotatorInput, DescribeRotationInput,
    ListRotatorsInput, ListRotatorsOutput, ListedRotator, ResumedRotationOutput, RetryRotationInput,
    RollBackRotationInput, RotationFailureReport, RotationProgress, RotationReport, RotationStepReport,
    RotatorDescription, TestRotatorInput, TestRotatorOutput,
};

use super::fake::version;
use super::*;

const ROTATOR: &str = "arn:aws:lambda:us-east-1:123456789012:function:pg";

/// Returns the fake's response to an input tested in this module, or `None` for any other input.
pub(super) fn output(input: &dyn Any) -> Option<Box<dyn Output>> {
    Some(if input.is::<DescribeRotationInput>() {
        Box::new(report())
    } else if input.is::<RetryRotationInput>() || input.is::<RollBackRotationInput>() {
        Box::new(ResumedRotationOutput { arn: arn(), version_id: Some(version()) })
    } else if input.is::<CreateRotatorInput>() {
        Box::new(CreateRotatorOutput { arn: ROTATOR.to_owned() })
    } else if input.is::<ListRotatorsInput>() {
        let listed = ListedRotator {
            arn: ROTATOR.to_owned(),
            rotator: described(),
            created: Timestamp::from_millis(1_500),
            secret_count: 2,
        };
        Box::new(ListRotatorsOutput { rotators: vec![listed] })
    } else if input.is::<TestRotatorInput>() {
        Box::new(TestRotatorOutput { failure: Some("no host".to_owned()) })
    } else if input.is::<DeleteRotatorInput>() {
        Box::new(())
    } else {
        return None;
    })
}

fn report() -> RotationReport {
    let at = Timestamp::from_millis;
    let progress = RotationProgress {
        version_id: version(),
        task: "rotation",
        began: at(1_000),
        until: None,
        step: "setSecret",
        failures: 2,
        retry_at: Some(at(4_000)),
        done: vec![RotationStepReport { step: "createSecret", at: at(2_000) }],
        last_failure: Some(RotationFailureReport {
            step: "setSecret",
            at: at(3_000),
            reason: "no host".to_owned(),
            rotator_message: None,
        }),
        ended: None,
    };
    RotationReport {
        arn: arn(),
        name: name(),
        configured: None,
        pending: Some(version()),
        progress: Some(progress),
        retirement: None,
        retire_after_seconds: None,
        statuses: Vec::new(),
    }
}

fn described() -> RotatorDescription {
    let one = |text: &str| vec![text.into()];
    RotatorDescription {
        name: "pg".into(),
        built_in: Some(BuiltInDescription {
            database: "postgres",
            allow_hosts: one("db"),
            allow_cidrs: one("10.0.0.0/8"),
            allow_users: one("app"),
            master_secrets: one("arn:m"),
        }),
        lambda_url: None,
        grpc_url: None,
        generator: None,
        worker: None,
        ca: Some("PEM".into()),
        timeout_ms: 9_000,
        at_once: 3,
        tls_mode: Some("verify-ca"),
    }
}

fn wire() -> pb::Rotator {
    let one = |text: &str| vec![text.to_owned()];
    pb::Rotator {
        name: "pg".to_owned(),
        kind: Some(pb::rotator::Kind::BuiltIn(pb::BuiltIn {
            database: "postgres".to_owned(),
            allow_hosts: one("db"),
            allow_cidrs: one("10.0.0.0/8"),
            allow_users: one("app"),
            master_secrets: one("arn:m"),
        })),
        ca: Some("PEM".to_owned()),
        timeout_ms: 9_000,
        at_once: 3,
        tls_mode: Some("verify-ca".to_owned()),
    }
}

fn rotations(fake: &Fake) -> RotationsClient<Router> {
    RotationsClient::new(app(fake))
}

#[tokio::test]
async fn describe_rotation_shows_steps_and_failure() {
    let fake = Fake::new();
    let message = pb::DescribeRotationRequest { secret_id: "prod/db".to_owned() };
    let shown = rotations(&fake).describe_rotation(message).await.unwrap().into_inner();
    assert_eq!(fake.only_call().input, "DescribeRotationInput { secret_id: Some(\"prod/db\") }");
    assert_eq!((shown.rotation_enabled, shown.pending_version_id.as_deref()), (None, Some(version().as_str())));
    let progress = shown.progress.unwrap();
    assert_eq!((progress.step.as_str(), progress.failures, progress.result.as_str()), ("setSecret", 2, ""));
    assert_eq!((progress.done[0].step.as_str(), progress.until, progress.ended), ("createSecret", None, None));
    assert_eq!(progress.last_failure.unwrap().reason, "no host");
}

#[tokio::test]
async fn rotations_are_retried_and_rolled_back() {
    let fake = Fake::new();
    let message = pb::RetryRotationRequest { secret_id: "a".to_owned() };
    let retried = rotations(&fake).retry_rotation(message).await.unwrap().into_inner();
    assert_eq!((retried.arn.as_str(), retried.version_id.as_str()), (arn().as_str(), version().as_str()));
    assert_eq!(fake.only_call().input, "RetryRotationInput { secret_id: Some(\"a\") }");
    let message = pb::RollBackRotationRequest { secret_id: "a".to_owned() };
    let back = rotations(&fake).roll_back_rotation(message).await.unwrap().into_inner();
    assert_eq!((back.arn.as_str(), back.version_id.as_str()), (arn().as_str(), version().as_str()));
    assert_eq!(fake.only_call().input, "RollBackRotationInput { secret_id: Some(\"a\") }");
}

#[tokio::test]
async fn rotator_fields_round_trip() {
    let fake = Fake::new();
    let message =
        pb::CreateRotatorRequest { rotator: Some(wire()), account_id: Some("210987654321".to_owned()), replaces: None };
    let created = rotations(&fake).create_rotator(message).await.unwrap().into_inner();
    assert_eq!(created.arn, ROTATOR);
    assert_eq!(
        fake.only_call().input,
        "CreateRotatorInput { rotator: Some(RotatorInput { name: Some(\"pg\"), built_in: Some(BuiltInInput { database: \
         Some(\"postgres\"), allow_hosts: Some([\"db\"]), allow_cidrs: Some([\"10.0.0.0/8\"]), allow_users: \
         Some([\"app\"]), master_secrets: Some([\"arn:m\"]) }), lambda_url: None, grpc_url: None, ca: Some(\"PEM\"), \
         timeout_ms: Some(9000), at_once: Some(3), tls_mode: Some(\"verify-ca\"), generator: None, worker: None }), \
         account_id: Some(\"210987654321\"), replaces: None }"
    );
    let listed = rotations(&fake).list_rotators(pb::ListRotatorsRequest { account_id: None }).await.unwrap();
    assert_eq!(listed.into_inner().rotators[0].rotator, Some(wire()));
    assert_eq!(fake.only_call().input, "ListRotatorsInput { account_id: None }");
}

#[tokio::test]
async fn rotators_are_tested_and_deleted() {
    let fake = Fake::new();
    let message = pb::TestRotatorRequest { name: "pg".to_owned(), secret_id: "a".to_owned() };
    let tested = rotations(&fake).test_rotator(message).await.unwrap().into_inner();
    assert_eq!(tested.failure.as_deref(), Some("no host"));
    assert_eq!(fake.only_call().input, "TestRotatorInput { name: Some(\"pg\"), secret_id: Some(\"a\") }");
    let message = pb::DeleteRotatorRequest { name: "pg".to_owned(), account_id: None };
    rotations(&fake).delete_rotator(message).await.unwrap();
    assert_eq!(fake.only_call().input, "DeleteRotatorInput { name: Some(\"pg\"), account_id: None }");
}
