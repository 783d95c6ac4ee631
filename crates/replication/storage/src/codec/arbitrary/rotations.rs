//! Strategies for rotation jobs and rotators.

use std::sync::Arc;

use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;
use proptest::sample::select;
use state::{
    ChangeRotation, Command, CreateRotator, Database, DeleteRotator, Record, RecordKey, RecordKind, RegisteredRotator,
    Retirement, RetirementReason, RotationChange, RotationFailure, RotationJob, RotationResult, RotationStepDone,
    RotationTask, RotatorAllowlist, RotatorKind, RotatorSettings, SecretUid, UpdateRotator,
};
use types::{GeneratedFormat, RotationStep, Timestamp, TlsMode};

use super::{arn, namespace, sealed_value, text, timestamp, version_id};

fn step() -> impl Strategy<Value = RotationStep> {
    prop_oneof![select(&RotationStep::ALL[..]), Just(RotationStep::RetireSecret)]
}

fn some_text() -> impl Strategy<Value = Arc<str>> {
    "\\PC{0,100}".prop_map(Arc::from)
}

fn failure() -> impl Strategy<Value = RotationFailure> {
    (step(), timestamp(), some_text(), option::of(sealed_value()))
        .prop_map(|(step, at, reason, message)| RotationFailure { step, at, reason, message })
}

fn retirement_reason() -> impl Strategy<Value = RetirementReason> {
    select(&[RetirementReason::Consumers, RetirementReason::Deadline, RetirementReason::Requested][..])
}

fn change() -> impl Strategy<Value = RotationChange> {
    prop_oneof![
        (timestamp(), timestamp()).prop_map(|(counted_from, until)| RotationChange::Begin { counted_from, until }),
        Just(RotationChange::Sample),
        step().prop_map(RotationChange::Done),
        (failure(), option::of(timestamp())).prop_map(|(RotationFailure { step, reason, message, .. }, retry_at)| {
            RotationChange::Failed { step, reason, message, retry_at }
        }),
        Just(RotationChange::Retry),
        Just(RotationChange::RollBack),
        Just(RotationChange::AllowReset),
        Just(RotationChange::Discard),
        Just(RotationChange::KeepPrevious),
        retirement_reason().prop_map(RotationChange::Retire),
    ]
}

fn settings() -> impl Strategy<Value = RotatorSettings> {
    let texts = || vec(some_text(), 0..3);
    let reach = (texts(), texts(), texts(), texts())
        .prop_map(|(hosts, cidrs, users, master_secrets)| RotatorAllowlist { hosts, cidrs, users, master_secrets });
    let database = select(&[Database::Postgres, Database::MySql, Database::MongoDb, Database::Redis][..]);
    let kind = prop_oneof![
        (database, reach, option::of(select(&TlsMode::ALL[..])))
            .prop_map(|(database, reach, tls_mode)| RotatorKind::BuiltIn { database, reach, tls_mode }),
        some_text().prop_map(|url| RotatorKind::Lambda { url }),
        some_text().prop_map(|url| RotatorKind::Grpc { url }),
        (select(&GeneratedFormat::ALL[..]), any::<Option<u32>>(), text())
            .prop_map(|(format, length, key)| RotatorKind::Generator { format, length, key }),
        some_text().prop_map(|identity| RotatorKind::Worker { identity }),
    ];
    (kind, text(), any::<u64>(), any::<u32>()).prop_map(|(kind, ca, timeout_ms, at_once)| RotatorSettings {
        kind,
        ca,
        timeout_ms,
        at_once,
    })
}

pub(super) fn commands() -> impl Strategy<Value = Command> {
    prop_oneof![
        (arn(), version_id(), change()).prop_map(|(target, token, change)| Command::ChangeRotation(ChangeRotation {
            target,
            token,
            change
        })),
        (namespace(), some_text(), settings()).prop_map(|(namespace, name, settings)| Command::CreateRotator(
            CreateRotator { namespace, name, settings }
        )),
        (namespace(), some_text(), settings(), settings()).prop_map(|(namespace, name, from, to)| {
            Command::UpdateRotator(UpdateRotator { namespace, name, from, to })
        }),
        (namespace(), some_text())
            .prop_map(|(namespace, name)| Command::DeleteRotator(DeleteRotator { namespace, name })),
    ]
}

fn ended() -> impl Strategy<Value = Option<(Timestamp, RotationResult)>> {
    use RotationResult::{Cancelled, Failed, RolledBack, Succeeded, Superseded};
    option::of((timestamp(), select(&[Succeeded, Failed, Cancelled, Superseded, RolledBack][..])))
}

fn job() -> impl Strategy<Value = RotationJob> {
    let task = select(&[RotationTask::Rotate, RotationTask::Test, RotationTask::RollBack][..]);
    let done = vec((step(), timestamp()).prop_map(|(step, at)| RotationStepDone { step, at }), 0..5);
    let dates = (timestamp(), option::of(timestamp()), option::of(timestamp()), ended());
    (
        any::<(u64, u32, bool)>(),
        (version_id(), option::of(version_id())),
        task,
        step(),
        dates,
        done,
        option::of(failure()),
    )
        .prop_map(
            |(
                (secret, failures, is_set),
                (token, request),
                task,
                step,
                (began, until, retry_at, ended),
                done,
                last_failure,
            )| {
                RotationJob {
                    secret: SecretUid(secret),
                    token,
                    request,
                    task,
                    began,
                    until,
                    step,
                    failures,
                    retry_at,
                    is_set,
                    done,
                    last_failure,
                    ended,
                }
            },
        )
}

fn retirement() -> impl Strategy<Value = Retirement> {
    let dates = (timestamp(), option::of(timestamp()), option::of(timestamp()), option::of(timestamp()));
    let progress = (option::of(retirement_reason()), option::of(failure()));
    (any::<u64>(), version_id(), version_id(), some_text(), dates, progress).prop_map(
        |(secret, version, successor, function, (began, deadline, retry_at, retired), (reason, last_failure))| {
            Retirement {
                secret: SecretUid(secret),
                version,
                successor,
                function,
                began,
                deadline,
                reason,
                retry_at,
                last_failure,
                retired,
            }
        },
    )
}

pub(super) fn records() -> impl Strategy<Value = (RecordKey, Record)> {
    let key = |kind, id| RecordKey { kind, id, part: 0 };
    let rotator = (any::<u64>(), namespace(), some_text(), settings(), timestamp()).prop_map(
        |(uid, namespace, name, settings, created)| RegisteredRotator { uid, namespace, name, settings, created },
    );
    prop_oneof![
        rotator.prop_map(move |rotator| (key(RecordKind::Rotator, rotator.uid), Record::Rotator(Arc::new(rotator)))),
        job().prop_map(move |job| (key(RecordKind::RotationJob, job.secret.0), Record::RotationJob(Arc::new(job)))),
        retirement().prop_map(move |it| (key(RecordKind::Retirement, it.secret.0), Record::Retirement(Arc::new(it)))),
    ]
}
