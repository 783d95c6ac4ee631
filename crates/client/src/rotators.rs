//! Rotation progress and rotator management.

use std::time::{Duration, SystemTime};

use proto::rotations::v1 as pb;

use crate::client::Client;
use crate::error::Error;
use crate::retry::RetryPolicy;
use crate::secrets::{optional_time, time};

/// A secret's rotation status, including the progress of its latest rotation.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RotationReport {
    /// The secret's ARN.
    pub arn: String,
    /// The secret's name.
    pub name: String,
    /// True if rotation is enabled, or `None` if it was never configured.
    pub enabled: Option<bool>,
    /// The ARN of the rotation function.
    pub lambda_arn: Option<String>,
    /// When the last successful rotation finished.
    pub last_rotated_date: Option<SystemTime>,
    /// The last second of the next rotation window.
    pub next_rotation_date: Option<SystemTime>,
    /// The version that a rotation labeled AWSPENDING, whether or not that rotation is still in progress.
    pub pending_version_id: Option<String>,
    /// The latest rotation, if any.
    pub progress: Option<RotationProgress>,
}

/// The progress of a rotation, rotation test or rollback.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RotationProgress {
    /// The ID of the version that the rotation creates.
    pub version_id: String,
    /// `rotation`, `test` or `rollback`.
    pub task: String,
    /// When the rotation started.
    pub began: SystemTime,
    /// The end of the rotation window, or `None` for an on-demand rotation.
    pub until: Option<SystemTime>,
    /// The current or most recent step.
    pub step: String,
    /// The number of times that this step has failed.
    pub failures: u32,
    /// When the next attempt is due.
    pub retry_at: Option<SystemTime>,
    /// The completed steps.
    pub done: Vec<RotationStep>,
    /// The most recent failed attempt.
    pub last_failure: Option<RotationFailure>,
    /// When the rotation finished, and its result: `succeeded`, `failed`, `cancelled`, `superseded` or `rolled back`.
    pub ended: Option<(SystemTime, String)>,
}

/// A completed rotation step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RotationStep {
    /// The name of the step.
    pub step: String,
    /// When the step was completed.
    pub at: SystemTime,
}

/// A failed attempt at a rotation step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RotationFailure {
    /// The name of the step.
    pub step: String,
    /// When the attempt failed.
    pub at: SystemTime,
    /// The error message.
    pub reason: String,
}

/// The type of a rotator, with its type-specific settings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RotatorKind {
    /// A rotator built into Conclave. It only connects to the hosts and networks allowed here.
    BuiltIn {
        /// `postgres`, `mysql` or `mongodb`.
        database: String,
        /// The hosts that it may connect to.
        allow_hosts: Vec<String>,
        /// The networks that it may connect to, in CIDR notation.
        allow_cidrs: Vec<String>,
        /// Patterns for the database users that it may modify.
        allow_users: Vec<String>,
        /// The ARNs of the master secrets that it may use to rotate other secrets.
        master_secrets: Vec<String>,
    },
    /// A server that implements the AWS Lambda invocation API.
    Lambda {
        /// The server's URL.
        url: String,
    },
    /// A gRPC service that implements `conclave.rotator.v1`.
    Grpc {
        /// The service's URL.
        url: String,
    },
}

/// A request to register a rotator.
#[derive(Clone, Debug)]
#[must_use]
pub struct CreateRotator {
    rotator: pb::Rotator,
    account_id: Option<String>,
}

impl CreateRotator {
    /// Creates a request. `name` follows the rules for Lambda function names.
    pub fn new(name: impl Into<String>, kind: RotatorKind) -> Self {
        let rotator = pb::Rotator { name: name.into(), kind: Some(wire_kind(kind)), ..pb::Rotator::default() };
        Self { rotator, account_id: None }
    }

    /// Registers the rotator for the secrets of a tenant account.
    pub fn account_id(mut self, account_id: impl Into<String>) -> Self {
        self.account_id = Some(account_id.into());
        self
    }

    /// Sets the PEM-encoded CAs that the rotator trusts. No other CAs are trusted.
    pub fn ca(mut self, pem: impl Into<String>) -> Self {
        self.rotator.ca = Some(pem.into());
        self
    }

    /// Sets the minimum TLS mode for a built-in rotator's connections: `disable`, `prefer`, `require`, `verify-ca` or
    /// `verify-full`.
    pub fn tls_mode(mut self, mode: impl Into<String>) -> Self {
        self.rotator.tls_mode = Some(mode.into());
        self
    }

    /// Sets the timeout for each step.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.rotator.timeout_ms = u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX);
        self
    }

    /// Sets the maximum number of concurrent steps.
    pub const fn at_once(mut self, steps: u32) -> Self {
        self.rotator.at_once = steps;
        self
    }
}

/// A registered rotator.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RotatorDescription {
    /// The rotator's name.
    pub name: String,
    /// The ARN to pass as RotationLambdaARN.
    pub arn: String,
    /// The rotator's type, or `None` if the node does not support it.
    pub kind: Option<RotatorKind>,
    /// The PEM-encoded CAs that the rotator trusts.
    pub ca: Option<String>,
    /// The minimum TLS mode, if one was set.
    pub tls_mode: Option<String>,
    /// The timeout for each step.
    pub timeout: Duration,
    /// The maximum number of concurrent steps.
    pub at_once: u32,
    /// When the rotator was registered.
    pub created: SystemTime,
    /// The number of secrets that have rotation enabled with this rotator.
    pub secret_count: Option<u64>,
}

impl Client {
    /// Returns the progress of a secret's latest rotation. `secret_id` is a name or ARN.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails.
    pub async fn describe_rotation(&self, secret_id: impl Into<String>) -> Result<RotationReport, Error> {
        let message = pb::DescribeRotationRequest { secret_id: secret_id.into() };
        let response = self.cluster.call(RetryPolicy::Read, message).await?;
        Ok(RotationReport {
            arn: response.arn,
            name: response.name,
            enabled: response.rotation_enabled,
            lambda_arn: response.rotation_lambda_arn,
            last_rotated_date: optional_time(response.last_rotated_date.as_ref()),
            next_rotation_date: optional_time(response.next_rotation_date.as_ref()),
            pending_version_id: response.pending_version_id,
            progress: response.progress.map(progress).transpose()?,
        })
    }

    /// Immediately retries a rotation that has failed or is waiting for its next attempt. Returns the ID of the version
    /// that the rotation creates.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails. It is rejected if there is no such rotation.
    pub async fn retry_rotation(&self, secret_id: impl Into<String>) -> Result<String, Error> {
        let message = pb::RetryRotationRequest { secret_id: secret_id.into() };
        let response = self.cluster.call(RetryPolicy::Idempotent, message).await?;
        Ok(response.version_id)
    }

    /// Rolls back an unfinished rotation: reinstates the AWSCURRENT value and abandons the pending version. Returns the
    /// ID of the abandoned version.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails. It is rejected if there is no unfinished rotation or the rotator does
    /// not support rollback. It is not retried if its outcome is unknown.
    pub async fn roll_back_rotation(&self, secret_id: impl Into<String>) -> Result<String, Error> {
        let message = pb::RollBackRotationRequest { secret_id: secret_id.into() };
        let response = self.cluster.call(RetryPolicy::Never, message).await?;
        Ok(response.version_id)
    }

    /// Registers a rotator and returns the ARN to pass as RotationLambdaARN. This operation is idempotent.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails.
    pub async fn create_rotator(&self, request: CreateRotator) -> Result<String, Error> {
        let message =
            pb::CreateRotatorRequest { rotator: Some(request.rotator), account_id: request.account_id, replaces: None };
        let response = self.cluster.call_admin(RetryPolicy::Idempotent, message).await?;
        Ok(response.arn)
    }

    /// Changes a rotator's settings from `current`, as returned by [`Self::rotators`], to `updated`. This operation is
    /// idempotent. `account_id` defaults to the caller's account.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails. It is rejected if the settings are no longer `current`, if the type
    /// differs, or below cluster version 6.
    pub async fn update_rotator(
        &self,
        current: &RotatorDescription,
        updated: &RotatorDescription,
        account_id: Option<&str>,
    ) -> Result<(), Error> {
        let settings = |rotator: &RotatorDescription| pb::Rotator {
            name: current.name.clone(),
            kind: rotator.kind.clone().map(wire_kind),
            ca: rotator.ca.clone(),
            timeout_ms: u64::try_from(rotator.timeout.as_millis()).unwrap_or(u64::MAX),
            at_once: rotator.at_once,
            tls_mode: rotator.tls_mode.clone(),
        };
        let message = pb::CreateRotatorRequest {
            rotator: Some(settings(updated)),
            account_id: account_id.map(str::to_owned),
            replaces: Some(settings(current)),
        };
        self.cluster.call_admin(RetryPolicy::Idempotent, message).await?;
        Ok(())
    }

    /// Lists an account's rotators in the region. `account_id` defaults to the caller's account.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails.
    pub async fn rotators(&self, account_id: Option<&str>) -> Result<Vec<RotatorDescription>, Error> {
        let message = pb::ListRotatorsRequest { account_id: account_id.map(str::to_owned) };
        let response = self.cluster.call_admin(RetryPolicy::Read, message).await?;
        response.rotators.into_iter().map(rotator_description).collect()
    }

    /// Tests a secret's current value with a rotator, without modifying anything. Returns the failure reason, or `None`
    /// if the test passed.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails.
    pub async fn test_rotator(&self, name: &str, secret_id: &str) -> Result<Option<String>, Error> {
        let message = pb::TestRotatorRequest { name: name.to_owned(), secret_id: secret_id.to_owned() };
        let response = self.cluster.call_admin(RetryPolicy::Read, message).await?;
        Ok(response.failure)
    }

    /// Deletes a rotator. `account_id` defaults to the caller's account.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails. It is rejected if the rotator does not exist, and is not retried if
    /// its outcome is unknown.
    pub async fn delete_rotator(&self, name: &str, account_id: Option<&str>) -> Result<(), Error> {
        let message = pb::DeleteRotatorRequest { name: name.to_owned(), account_id: account_id.map(str::to_owned) };
        self.cluster.call_admin(RetryPolicy::Never, message).await?;
        Ok(())
    }
}

fn progress(progress: pb::Progress) -> Result<RotationProgress, Error> {
    let done = |step: pb::Step| Ok(RotationStep { at: time("at", step.at.as_ref())?, step: step.step });
    let failure = |failure: pb::Failure| {
        let at = time("at", failure.at.as_ref())?;
        Ok(RotationFailure { step: failure.step, at, reason: failure.reason })
    };
    Ok(RotationProgress {
        version_id: progress.version_id,
        task: progress.task,
        began: time("began", progress.began.as_ref())?,
        until: optional_time(progress.until.as_ref()),
        step: progress.step,
        failures: progress.failures,
        retry_at: optional_time(progress.retry_at.as_ref()),
        done: progress.done.into_iter().map(done).collect::<Result<_, Error>>()?,
        last_failure: progress.last_failure.map(failure).transpose()?,
        ended: optional_time(progress.ended.as_ref()).map(|at| (at, progress.result)),
    })
}

fn wire_kind(kind: RotatorKind) -> pb::rotator::Kind {
    use pb::rotator::Kind;
    match kind {
        RotatorKind::BuiltIn { database, allow_hosts, allow_cidrs, allow_users, master_secrets } => {
            Kind::BuiltIn(pb::BuiltIn { database, allow_hosts, allow_cidrs, allow_users, master_secrets })
        }
        RotatorKind::Lambda { url } => Kind::LambdaUrl(url),
        RotatorKind::Grpc { url } => Kind::GrpcUrl(url),
    }
}

fn rotator_description(listed: pb::ListedRotator) -> Result<RotatorDescription, Error> {
    use pb::rotator::Kind;
    let rotator = listed.rotator.ok_or(Error::Incomplete("rotator"))?;
    let kind = rotator.kind.map(|kind| match kind {
        Kind::BuiltIn(pb::BuiltIn { database, allow_hosts, allow_cidrs, allow_users, master_secrets }) => {
            RotatorKind::BuiltIn { database, allow_hosts, allow_cidrs, allow_users, master_secrets }
        }
        Kind::LambdaUrl(url) => RotatorKind::Lambda { url },
        Kind::GrpcUrl(url) => RotatorKind::Grpc { url },
    });
    Ok(RotatorDescription {
        name: rotator.name,
        arn: listed.arn,
        kind,
        ca: rotator.ca,
        tls_mode: rotator.tls_mode,
        timeout: Duration::from_millis(rotator.timeout_ms),
        at_once: rotator.at_once,
        created: time("created", listed.created.as_ref())?,
        secret_count: listed.secret_count,
    })
}
