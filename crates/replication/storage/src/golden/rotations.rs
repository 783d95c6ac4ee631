//! Golden fixtures and tests for rotation jobs and rotators.

use std::sync::Arc;

use state::{
    Applied, ChangeRotation, Command, CreateRotator, Database, DeleteRotator, Outcome, Record, RecordKey, RecordKind,
    RegisteredRotator, Retirement, RetirementReason, RotateSecret, RotationChange, RotationFailure, RotationJob,
    RotationResult, RotationStepDone, RotationTask, RotatorAllowlist, RotatorKind, RotatorSettings, SecretUid,
};
use types::{GeneratedFormat, RotationStep, TlsMode};

use super::{Golden, arn, at, namespace, rotation_function, value, version_id};
use crate::codec::{decode_record, encode_record};

fn reach() -> RotatorAllowlist {
    let one = |text: &str| vec![Arc::from(text)];
    RotatorAllowlist {
        hosts: one("db.internal"),
        cidrs: one("10.1.0.0/16"),
        users: one("app_*"),
        master_secrets: one("arn:aws:secretsmanager:eu-central-1:000000000042:secret:master-AbCdEf"),
    }
}

fn built_in(tls_mode: Option<TlsMode>) -> RotatorSettings {
    let kind = RotatorKind::BuiltIn { database: Database::Postgres, reach: reach(), tls_mode };
    RotatorSettings { kind, ca: Some("a certificate".into()), timeout_ms: 30_000, at_once: 8 }
}

fn external_rotator(kind: RotatorKind) -> RotatorSettings {
    RotatorSettings { kind, ca: None, timeout_ms: 300_000, at_once: 1 }
}

pub(super) fn commands() -> Vec<(&'static str, Command)> {
    let change = |change| Command::ChangeRotation(ChangeRotation { target: arn(), token: version_id('d'), change });
    let create = |name: &str, settings| {
        Command::CreateRotator(CreateRotator { namespace: namespace(), name: name.into(), settings })
    };
    let step = RotationStep::SetSecret;
    let reason = Arc::from("the database does not answer");
    vec![
        ("begin-rotation", change(RotationChange::Begin { counted_from: at(1), until: at(2) })),
        ("sample-rotation", change(RotationChange::Sample)),
        ("rotation-step-done", change(RotationChange::Done(RotationStep::FinishSecret))),
        ("rotation-step-failed", change(RotationChange::Failed { step, reason, message: None, retry_at: Some(at(3)) })),
        ("retry-rotation", change(RotationChange::Retry)),
        ("roll-back-rotation", change(RotationChange::RollBack)),
        ("create-rotator", create("postgres", built_in(None))),
        (
            "create-lambda-rotator",
            create("rotate", external_rotator(RotatorKind::Lambda { url: "http://l:8080".into() })),
        ),
        ("create-grpc-rotator", create("own", external_rotator(RotatorKind::Grpc { url: "https://g:7500".into() }))),
        ("delete-rotator", Command::DeleteRotator(DeleteRotator { namespace: namespace(), name: "own".into() })),
    ]
}

pub(super) fn level_8_commands() -> Vec<(&'static str, Command)> {
    let change = |change| Command::ChangeRotation(ChangeRotation { target: arn(), token: version_id('d'), change });
    let create = |kind| {
        Command::CreateRotator(CreateRotator {
            namespace: namespace(),
            name: "r".into(),
            settings: external_rotator(kind),
        })
    };
    let RotationFailure { step, reason, message, .. } = retirement_failure();
    let generator =
        RotatorKind::Generator { format: GeneratedFormat::Hex, length: Some(32), key: Some("token".into()) };
    let rotate = RotateSecret {
        target: arn(),
        token: version_id('d'),
        function: None,
        rules: None,
        immediately: true,
        retire_after_seconds: Some(7_200),
    };
    vec![
        ("rotate-and-retire", Command::RotateSecret(rotate)),
        ("keep-previous", change(RotationChange::KeepPrevious)),
        ("retire", change(RotationChange::Retire(RetirementReason::Requested))),
        ("retirement-failed", change(RotationChange::Failed { step, reason, message, retry_at: Some(at(3)) })),
        ("create-generator", create(generator)),
        ("create-worker-rotator", create(RotatorKind::Worker { identity: "user/worker".into() })),
        (
            "create-redis-rotator",
            create(RotatorKind::BuiltIn { database: Database::Redis, reach: reach(), tls_mode: None }),
        ),
    ]
}

fn retirement_failure() -> RotationFailure {
    RotationFailure { step: RotationStep::RetireSecret, at: at(2), reason: "no worker".into(), message: Some(value()) }
}

pub(super) fn retirement() -> Record {
    Record::Retirement(Arc::new(Retirement {
        secret: SecretUid(9),
        version: version_id('c'),
        successor: version_id('d'),
        function: rotation_function(),
        began: at(1),
        deadline: Some(at(5)),
        reason: Some(RetirementReason::Consumers),
        retry_at: Some(at(3)),
        last_failure: Some(retirement_failure()),
        retired: Some(at(4)),
    }))
}

pub(super) fn outcomes() -> Vec<(&'static str, Outcome)> {
    vec![("rotator-changed", Ok(Applied::RotatorChanged))]
}

fn rotator(tls_mode: Option<TlsMode>) -> Record {
    Record::Rotator(Arc::new(RegisteredRotator {
        uid: 30,
        namespace: namespace(),
        name: "postgres".into(),
        settings: built_in(tls_mode),
        created: at(1),
    }))
}

pub(super) fn job_in_progress() -> RotationJob {
    RotationJob {
        secret: SecretUid(9),
        token: version_id('d'),
        request: None,
        task: RotationTask::Rotate,
        began: at(1),
        until: Some(at(5)),
        step: RotationStep::SetSecret,
        failures: 2,
        retry_at: Some(at(4)),
        is_set: true,
        done: vec![RotationStepDone { step: RotationStep::CreateSecret, at: at(2) }],
        last_failure: Some(RotationFailure {
            step: RotationStep::SetSecret,
            at: at(3),
            reason: "the database does not answer".into(),
            message: None,
        }),
        ended: None,
    }
}

pub(super) fn records() -> Vec<(&'static str, RecordKey, Record)> {
    let key = |kind, id| RecordKey { kind, id, part: 0 };
    let in_flight = job_in_progress();
    let ended = RotationJob { ended: Some((at(6), RotationResult::Failed)), ..in_flight.clone() };
    vec![
        ("rotator", key(RecordKind::Rotator, 30), rotator(None)),
        ("rotation-under-way", key(RecordKind::RotationJob, 9), Record::RotationJob(Arc::new(in_flight))),
        ("rotation-ended", key(RecordKind::RotationJob, 9), Record::RotationJob(Arc::new(ended))),
    ]
}

#[test]
fn rotator_tls_modes_match_golden() {
    let golden = Golden::parse(include_str!("../../../../../tests/golden/storage/rotator-tls-mode.txt"));
    for mode in TlsMode::ALL {
        let record = rotator(Some(mode));
        golden.check(mode.name(), &encode_record(&record));
        let key = RecordKey { kind: RecordKind::Rotator, id: 30, part: 0 };
        assert_eq!(decode_record(key, golden.bytes(mode.name())), Ok(record), "{mode}");
    }
}
