//! Response types for secret rotation and rotators.

use std::fmt;
use std::sync::Arc;

use api::responses;
pub use api::rotations::*;
use types::{SecretArn, SecretName, SecretStatus, Timestamp, VersionId};

use crate::secrets::messages::status_names;

/// The response of RotateSecret and CancelRotateSecret.
#[derive(Clone, Debug)]
pub struct RotationOutput {
    pub arn: SecretArn,
    pub name: SecretName,
    /// The version being created, if a rotation is in progress.
    pub version_id: Option<VersionId>,
}

/// The response of RetryRotation, RollBackRotation and RetireCredential.
#[derive(Clone, Debug)]
pub struct ResumedRotationOutput {
    pub arn: SecretArn,
    /// The version that the rotation creates, or whose credential is retired.
    pub version_id: Option<VersionId>,
}

/// A secret's rotation configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RotationDescription {
    /// False after CancelRotateSecret.
    pub enabled: bool,
    /// The ARN of the rotation function.
    pub lambda_arn: String,
    /// The rotation schedule. `None` if the secret is rotated only on demand.
    pub rules: Option<RotationRulesDescription>,
    /// Time of the last successful rotation. Set only if rotation is enabled.
    pub last_rotated_date: Option<Timestamp>,
    /// The last second of the next rotation window. Set only if rotation is enabled.
    pub next_rotation_date: Option<Timestamp>,
}

/// A rotation schedule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RotationRulesDescription {
    /// As submitted, or derived from the schedule expression.
    pub automatically_after_days: u64,
    pub duration: Option<String>,
    pub schedule_expression: Option<String>,
}

/// The status of a secret's most recent rotation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RotationReport {
    pub arn: SecretArn,
    pub name: SecretName,
    /// `None` if rotation has never been configured.
    pub configured: Option<RotationDescription>,
    /// The version that a rotation labelled AWSPENDING, whether or not that rotation is still in progress.
    pub pending: Option<VersionId>,
    /// The most recent rotation, if any.
    pub progress: Option<RotationProgress>,
    pub retirement: Option<RetirementReport>,
    pub retire_after_seconds: Option<u32>,
    pub statuses: Vec<SecretStatus>,
}

/// The credential that the last rotation left valid.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RetirementReport {
    /// The version that holds the credential.
    pub version_id: VersionId,
    /// `None` if the credential stays valid until the next rotation.
    pub deadline: Option<Timestamp>,
    pub retired_at: Option<Timestamp>,
    /// `consumers`, `deadline` or `requested`, once it is retired.
    pub reason: Option<&'static str>,
    pub last_failure: Option<RotationFailureReport>,
    pub retry_at: Option<Timestamp>,
}

/// The progress of a rotation, a rotation test or a rollback.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RotationProgress {
    /// The version being created.
    pub version_id: VersionId,
    /// `rotation`, `test` or `rollback`.
    pub task: &'static str,
    pub began: Timestamp,
    /// The end of the rotation window. `None` for an on-demand rotation.
    pub until: Option<Timestamp>,
    /// The current step, or the last one that ran.
    pub step: &'static str,
    /// Number of failed attempts at that step.
    pub failures: u32,
    pub retry_at: Option<Timestamp>,
    /// The completed steps.
    pub done: Vec<RotationStepReport>,
    pub last_failure: Option<RotationFailureReport>,
    /// When it finished, and the result: `succeeded`, `failed`, `cancelled`, `superseded` or `rolled back`.
    pub ended: Option<(Timestamp, &'static str)>,
}

/// A completed rotation step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RotationStepReport {
    pub step: &'static str,
    pub at: Timestamp,
}

/// A failed attempt at a rotation step.
#[derive(Clone, PartialEq, Eq)]
pub struct RotationFailureReport {
    pub step: &'static str,
    pub at: Timestamp,
    pub reason: String,
    /// The rotator's own explanation, if the caller may read the secret.
    pub rotator_message: Option<String>,
}

impl fmt::Debug for RotationFailureReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} failed: {}", self.step, self.reason)
    }
}

#[derive(Clone, Debug)]
pub struct CreateRotatorOutput {
    /// The ARN to pass as `RotationLambdaARN`.
    pub arn: String,
}

#[derive(Clone, Debug)]
pub struct ListRotatorsOutput {
    /// Sorted by name.
    pub rotators: Vec<ListedRotator>,
}

/// A registered rotator.
#[derive(Clone, Debug)]
pub struct ListedRotator {
    /// The ARN to pass as `RotationLambdaARN`.
    pub arn: String,
    pub rotator: RotatorDescription,
    pub created: Timestamp,
    /// The number of secrets that have rotation enabled with this rotator.
    pub secret_count: u64,
}

/// A rotator's configuration, as registered.
#[derive(Clone, Debug)]
pub struct RotatorDescription {
    pub name: Arc<str>,
    /// Set for a built-in rotator.
    pub built_in: Option<BuiltInDescription>,
    /// URL of a server that implements the AWS Lambda invocation API.
    pub lambda_url: Option<Arc<str>>,
    /// URL of a service that implements `conclave.rotator.v1`.
    pub grpc_url: Option<Arc<str>>,
    pub generator: Option<GeneratorDescription>,
    /// The identity that runs the steps: `user/NAME` or `role/NAME`.
    pub worker: Option<Arc<str>>,
    /// PEM-encoded CA certificates for verifying the server.
    pub ca: Option<Arc<str>>,
    /// Timeout for one rotation step.
    pub timeout_ms: u64,
    /// Maximum number of concurrent steps.
    pub at_once: u32,
    /// The minimum TLS mode for a built-in rotator's connections.
    pub tls_mode: Option<&'static str>,
}

/// What a generating rotator creates.
#[derive(Clone, Debug)]
pub struct GeneratorDescription {
    /// `password`, `hex`, `base64` or `ed25519`.
    pub format: &'static str,
    /// In characters, or `None` for the default.
    pub length: Option<u32>,
    /// The key that it replaces in a JSON object.
    pub key: Option<Arc<str>>,
}

/// A built-in rotator's database type and allowlists.
#[derive(Clone, Debug)]
pub struct BuiltInDescription {
    /// `postgres`, `mysql`, `mongodb` or `redis`.
    pub database: &'static str,
    /// Allowed host names.
    pub allow_hosts: Vec<Arc<str>>,
    /// Allowed address ranges, in CIDR notation.
    pub allow_cidrs: Vec<Arc<str>>,
    /// Allowed user name patterns.
    pub allow_users: Vec<Arc<str>>,
    /// ARNs of the secrets whose credentials the rotator may use to change other users' passwords.
    pub master_secrets: Vec<Arc<str>>,
}

#[derive(Clone, Debug)]
pub struct TestRotatorOutput {
    /// The reason for the failure, or `None` if the test passed.
    pub failure: Option<String>,
}

responses! {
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
        "Retirement": report.retirement,
        "RetireAfterSeconds": report.retire_after_seconds,
        "Statuses": status_names(&report.statuses),
    }
    RetirementReport: |retirement| {
        "VersionId": retirement.version_id,
        "Deadline": retirement.deadline,
        "RetiredAt": retirement.retired_at,
        "Reason": retirement.reason,
        "LastFailure": retirement.last_failure,
        "RetryAt": retirement.retry_at,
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
        "RotatorMessage": failure.rotator_message,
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
        "SecretCount": listed.secret_count,
    }
    RotatorDescription: |rotator| {
        "Name": rotator.name,
        "BuiltIn": rotator.built_in,
        "LambdaUrl": rotator.lambda_url,
        "GrpcUrl": rotator.grpc_url,
        "Generator": rotator.generator,
        "Worker": rotator.worker,
        "Ca": rotator.ca,
        "TimeoutMs": rotator.timeout_ms,
        "AtOnce": rotator.at_once,
        "TlsMode": rotator.tls_mode,
    }
    GeneratorDescription: |generator| {
        "Format": generator.format,
        "Length": generator.length,
        "Key": generator.key,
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
