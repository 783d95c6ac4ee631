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
    /// The credential that the last rotation left valid, if any.
    pub retirement: Option<Retirement>,
    /// The limit that [`RotateSecret::retire_after`](crate::RotateSecret::retire_after) has set, if any.
    pub retire_after: Option<Duration>,
    /// See [`SecretDescription::statuses`](crate::SecretDescription::statuses).
    pub statuses: Vec<String>,
}

/// The revocation of the credential that a rotation has replaced.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Retirement {
    /// The version that holds the credential.
    pub version_id: String,
    /// When the credential is retired at the latest, or `None` if it stays valid until the next rotation.
    pub deadline: Option<SystemTime>,
    /// When the credential was retired.
    pub retired_at: Option<SystemTime>,
    /// Why it was retired: `consumers`, `deadline` or `requested`.
    pub reason: Option<String>,
    /// The most recent failed attempt, until the credential is retired or its retirement is requested again.
    pub last_failure: Option<RotationFailure>,
    /// The rotator's own explanation of that failure, if the caller may read the secret.
    pub rotator_message: Option<String>,
    /// When the next attempt after a failure is due.
    pub retry_at: Option<SystemTime>,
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
    /// The rotator's own explanation of that failure, if the caller may read the secret.
    pub rotator_message: Option<String>,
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
        /// `postgres`, `mysql`, `mongodb` or `redis`.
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

/// The settings of a rotator that generates random values, and changes nothing outside the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Generator {
    /// `password`, `hex`, `base64` or `ed25519`.
    pub format: String,
    /// In characters, 16 to 4,096. Defaults to 64, and does not apply to `ed25519`.
    pub length: Option<u32>,
    /// The key of a JSON object to replace. Defaults to the whole value.
    pub key: Option<String>,
}

impl Generator {
    /// Returns the default settings for a format.
    pub fn new(format: impl Into<String>) -> Self {
        Self { format: format.into(), length: None, key: None }
    }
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
        Self::with_kind(name.into(), wire_kind(kind))
    }

    /// Creates a request for a rotator that generates random values.
    pub fn generator(name: impl Into<String>, generator: Generator) -> Self {
        Self::with_kind(name.into(), wire_generator(generator))
    }

    /// Creates a request for a rotator whose steps a user or role takes with [`Client::claim_rotation_step`].
    pub fn worker(name: impl Into<String>, identity: impl Into<String>) -> Self {
        Self::with_kind(name.into(), pb::rotator::Kind::Worker(identity.into()))
    }

    fn with_kind(name: String, kind: pb::rotator::Kind) -> Self {
        let rotator = pb::Rotator { name, kind: Some(kind), ..pb::Rotator::default() };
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
    /// The rotator's type, or `None` if it has a `generator` or a `worker`, or if the node does not support it.
    pub kind: Option<RotatorKind>,
    /// The settings of a rotator that generates random values.
    pub generator: Option<Generator>,
    /// The identity that runs the steps, as `user/NAME` or `role/NAME`.
    pub worker: Option<String>,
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
            retirement: response.retirement.map(retirement).transpose()?,
            retire_after: response.retire_after_seconds.map(Duration::from_secs),
            statuses: response.statuses,
        })
    }

    /// Requests the revocation of the credential that the last rotation left valid, without waiting for its consumers or
    /// its deadline. Returns the ID of the version that holds it. [`Self::describe_rotation`] reports the outcome.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails. It is rejected if the rotator cannot retire a credential.
    pub async fn retire_credential(&self, secret_id: impl Into<String>) -> Result<String, Error> {
        let message = pb::RetireCredentialRequest { secret_id: secret_id.into() };
        let response = self.cluster.call(RetryPolicy::Idempotent, message).await?;
        Ok(response.version_id)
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
            kind: described_kind(rotator),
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
    Ok(RotationProgress {
        version_id: progress.version_id,
        task: progress.task,
        began: time("began", progress.began.as_ref())?,
        until: optional_time(progress.until.as_ref()),
        step: progress.step,
        failures: progress.failures,
        retry_at: optional_time(progress.retry_at.as_ref()),
        done: progress.done.into_iter().map(done).collect::<Result<_, Error>>()?,
        rotator_message: progress.last_failure.as_ref().and_then(|failure| failure.rotator_message.clone()),
        last_failure: progress.last_failure.map(failure).transpose()?,
        ended: optional_time(progress.ended.as_ref()).map(|at| (at, progress.result)),
    })
}

fn retirement(retirement: pb::Retirement) -> Result<Retirement, Error> {
    Ok(Retirement {
        version_id: retirement.version_id,
        deadline: optional_time(retirement.deadline.as_ref()),
        retired_at: optional_time(retirement.retired_at.as_ref()),
        reason: retirement.reason,
        rotator_message: retirement.last_failure.as_ref().and_then(|failure| failure.rotator_message.clone()),
        last_failure: retirement.last_failure.map(failure).transpose()?,
        retry_at: optional_time(retirement.retry_at.as_ref()),
    })
}

fn failure(failure: pb::Failure) -> Result<RotationFailure, Error> {
    Ok(RotationFailure { at: time("at", failure.at.as_ref())?, step: failure.step, reason: failure.reason })
}

fn described_kind(rotator: &RotatorDescription) -> Option<pb::rotator::Kind> {
    let kind = rotator.kind.clone().map(wire_kind);
    kind.or_else(|| rotator.generator.clone().map(wire_generator))
        .or_else(|| rotator.worker.clone().map(pb::rotator::Kind::Worker))
}

fn wire_generator(Generator { format, length, key }: Generator) -> pb::rotator::Kind {
    pb::rotator::Kind::Generator(pb::Generator { format, length, key })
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
    let mut description = RotatorDescription {
        name: rotator.name,
        arn: listed.arn,
        kind: None,
        generator: None,
        worker: None,
        ca: rotator.ca,
        tls_mode: rotator.tls_mode,
        timeout: Duration::from_millis(rotator.timeout_ms),
        at_once: rotator.at_once,
        created: time("created", listed.created.as_ref())?,
        secret_count: listed.secret_count,
    };
    match rotator.kind {
        Some(Kind::BuiltIn(pb::BuiltIn { database, allow_hosts, allow_cidrs, allow_users, master_secrets })) => {
            description.kind =
                Some(RotatorKind::BuiltIn { database, allow_hosts, allow_cidrs, allow_users, master_secrets });
        }
        Some(Kind::LambdaUrl(url)) => description.kind = Some(RotatorKind::Lambda { url }),
        Some(Kind::GrpcUrl(url)) => description.kind = Some(RotatorKind::Grpc { url }),
        Some(Kind::Generator(pb::Generator { format, length, key })) => {
            description.generator = Some(Generator { format, length, key });
        }
        Some(Kind::Worker(identity)) => description.worker = Some(identity),
        None => {}
    }
    Ok(description)
}
