//! Rotation.

use std::sync::Arc;

use api::answers;
pub use api::rotations::*;
use types::{SecretArn, SecretName, Timestamp, VersionId};

/// The answer of RotateSecret and of CancelRotateSecret.
#[derive(Clone, Debug)]
pub struct RotationOutput {
    /// The secret's ARN.
    pub arn: SecretArn,
    /// Name of the secret.
    pub name: SecretName,
    /// The version that the rotation makes, if there is one under way.
    pub version_id: Option<VersionId>,
}

/// The answer of RetryRotation and of RollBackRotation.
#[derive(Clone, Debug)]
pub struct ResumedRotationOutput {
    /// The secret's ARN.
    pub arn: SecretArn,
    /// The version that the rotation makes.
    pub version_id: Option<VersionId>,
}

/// Configured rotation of a secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RotationDescription {
    /// False after CancelRotateSecret.
    pub enabled: bool,
    /// The function that rotates.
    pub lambda_arn: String,
    /// Rules for the times of rotations; absent if it is only rotated on request.
    pub rules: Option<RotationRulesDescription>,
    /// Time when a rotation last succeeded. Absent unless enabled.
    pub last_rotated_date: Option<Timestamp>,
    /// The last second of the next window. Absent unless enabled.
    pub next_rotation_date: Option<Timestamp>,
}

/// Rules for the times of rotations.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RotationRulesDescription {
    /// As given, or computed from the expression.
    pub automatically_after_days: u64,
    /// As given.
    pub duration: Option<String>,
    /// As given.
    pub schedule_expression: Option<String>,
}

/// Progress of the last rotation of a secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RotationReport {
    /// The secret's ARN.
    pub arn: SecretArn,
    /// Name of the secret.
    pub name: SecretName,
    /// Configured rotation; absent if there never was one.
    pub configured: Option<RotationDescription>,
    /// The version that a rotation has left with AWSPENDING, under way or not.
    pub pending: Option<VersionId>,
    /// The last rotation; absent if there was none.
    pub progress: Option<RotationProgress>,
}

/// A rotation, its test, or the way back from it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RotationProgress {
    /// The version that it makes.
    pub version_id: VersionId,
    /// `rotation`, `test` or `rollback`.
    pub task: &'static str,
    /// Time when it began.
    pub began: Timestamp,
    /// The end of its window; absent if a person has asked for it.
    pub until: Option<Timestamp>,
    /// The step that is under way, or that was last.
    pub step: &'static str,
    /// Number of failures of that step.
    pub failures: u32,
    /// Time of the next try.
    pub retry_at: Option<Timestamp>,
    /// The steps that are done.
    pub done: Vec<RotationStepReport>,
    /// The last try that came to nothing.
    pub last_failure: Option<RotationFailureReport>,
    /// Time and kind of its end: `succeeded`, `failed`, `cancelled`, `superseded` or `rolled back`.
    pub ended: Option<(Timestamp, &'static str)>,
}

/// A step that is done.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RotationStepReport {
    /// Name of the secret.
    pub step: &'static str,
    /// Time of the event.
    pub at: Timestamp,
}

/// A try that came to nothing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RotationFailureReport {
    /// The step.
    pub step: &'static str,
    /// Time of the event.
    pub at: Timestamp,
    /// Reason.
    pub reason: String,
}

/// CreateRotator's answer.
#[derive(Clone, Debug)]
pub struct CreateRotatorOutput {
    /// The ARN that RotationLambdaARN takes.
    pub arn: String,
}

/// ListRotators' answer.
#[derive(Clone, Debug)]
pub struct ListRotatorsOutput {
    /// The rotators, by name.
    pub rotators: Vec<ListedRotator>,
}

/// A rotator that was registered.
#[derive(Clone, Debug)]
pub struct ListedRotator {
    /// The ARN that RotationLambdaARN takes.
    pub arn: String,
    /// Name and terms.
    pub rotator: RotatorDescription,
    /// Time of registration.
    pub created: Timestamp,
}

/// A rotator, as it was described when it was registered.
#[derive(Clone, Debug)]
pub struct RotatorDescription {
    /// The name.
    pub name: Arc<str>,
    /// Databases and reach of a rotator of Conclave's own.
    pub built_in: Option<BuiltInDescription>,
    /// Address of a server that takes the calls of AWS Lambda.
    pub lambda_url: Option<Arc<str>>,
    /// Address of a service that speaks `conclave.rotator.v1`.
    pub grpc_url: Option<Arc<str>>,
    /// The authorities of the other side's certificate, in PEM.
    pub ca: Option<Arc<str>>,
    /// Longest time of a step.
    pub timeout_ms: u64,
    /// Number of steps at once.
    pub at_once: u32,
    /// The least protection of a built-in rotator's connections.
    pub tls_mode: Option<&'static str>,
}

/// The reach of a built-in rotator.
#[derive(Clone, Debug)]
pub struct BuiltInDescription {
    /// `postgres`, `mysql` or `mongodb`.
    pub database: &'static str,
    /// Hosts by name.
    pub allow_hosts: Vec<Arc<str>>,
    /// Hosts by address.
    pub allow_cidrs: Vec<Arc<str>>,
    /// Patterns of users.
    pub allow_users: Vec<Arc<str>>,
    /// ARNs of the secrets that it may log in with to change others.
    pub master_secrets: Vec<Arc<str>>,
}

/// TestRotator's answer.
#[derive(Clone, Debug)]
pub struct TestRotatorOutput {
    /// Reason of the failure, if it has failed.
    pub failure: Option<String>,
}

answers! {
    RotationOutput: |secret| {
        "ARN": secret.arn,
        "Name": secret.name,
        "VersionId": secret.version_id,
    }
    RotationRulesDescription: |rules| {
        "AutomaticallyAfterDays": rules.automatically_after_days,
        "Duration": rules.duration,
        "ScheduleExpression": rules.schedule_expression,
    }
    ResumedRotationOutput: |secret| {
        "ARN": secret.arn,
        "VersionId": secret.version_id,
    }
    RotationReport: |report| {
        "ARN": report.arn,
        "Name": report.name,
        "RotationEnabled": report.configured.as_ref().map(|rotation| rotation.enabled),
        "RotationLambdaARN": report.configured.as_ref().map(|rotation| rotation.lambda_arn.as_str()),
        "LastRotatedDate": report.configured.as_ref().and_then(|rotation| rotation.last_rotated_date),
        "NextRotationDate": report.configured.as_ref().and_then(|rotation| rotation.next_rotation_date),
        "PendingVersionId": report.pending,
        "Progress": report.progress,
    }
    RotationProgress: |progress| {
        "VersionId": progress.version_id,
        "Task": progress.task,
        "Began": progress.began,
        "Until": progress.until,
        "Step": progress.step,
        "Failures": progress.failures,
        "RetryAt": progress.retry_at,
        "Done": progress.done,
        "LastFailure": progress.last_failure,
        "Ended": progress.ended.map(|(at, _)| at),
        "Result": progress.ended.map(|(_, result)| result),
    }
    RotationStepReport: |done| {
        "Step": done.step,
        "At": done.at,
    }
    RotationFailureReport: |failure| {
        "Step": failure.step,
        "At": failure.at,
        "Reason": failure.reason,
    }
    CreateRotatorOutput: |created| {
        "Arn": created.arn,
    }
    ListRotatorsOutput: |list| {
        "Rotators": list.rotators,
    }
    ListedRotator: |listed| {
        "Arn": listed.arn,
        "Rotator": listed.rotator,
        "Created": listed.created,
    }
    RotatorDescription: |rotator| {
        "Name": rotator.name,
        "BuiltIn": rotator.built_in,
        "LambdaUrl": rotator.lambda_url,
        "GrpcUrl": rotator.grpc_url,
        "Ca": rotator.ca,
        "TimeoutMs": rotator.timeout_ms,
        "AtOnce": rotator.at_once,
        "TlsMode": rotator.tls_mode,
    }
    BuiltInDescription: |rotator| {
        "Database": rotator.database,
        "AllowHosts": rotator.allow_hosts,
        "AllowCidrs": rotator.allow_cidrs,
        "AllowUsers": rotator.allow_users,
        "MasterSecrets": rotator.master_secrets,
    }
    TestRotatorOutput: |tested| {
        "Failure": tested.failure,
    }
}
