//! Configuring, starting and cancelling secret rotation.

use std::time::{Duration, SystemTime};

use proto::secrets::v1 as pb;

use crate::client::Client;
use crate::error::Error;
use crate::retry::RetryPolicy;
use crate::secrets::{new_token, optional_time};

/// A request to configure a secret's rotation schedule and function, and to start a rotation.
#[derive(Clone, Debug)]
#[must_use]
pub struct RotateSecret(pb::RotateSecretRequest);

impl RotateSecret {
    /// Creates a request for the secret with the given name or ARN. Options that are not set keep their configured
    /// values.
    pub fn new(secret_id: impl Into<String>) -> Self {
        Self(pb::RotateSecretRequest {
            secret_id: secret_id.into(),
            client_request_token: new_token(),
            ..Default::default()
        })
    }

    /// Sets the idempotency token, which becomes the ID of the new version. Defaults to a random one.
    pub fn client_request_token(mut self, token: impl Into<String>) -> Self {
        self.0.client_request_token = token.into();
        self
    }

    /// Sets the ARN of the rotation function.
    pub fn rotation_lambda_arn(mut self, arn: impl Into<String>) -> Self {
        self.0.rotation_lambda_arn = Some(arn.into());
        self
    }

    /// Sets the number of days between rotations. Cannot be combined with a schedule expression.
    pub fn automatically_after_days(mut self, days: i64) -> Self {
        self.0.rotation_rules.get_or_insert_default().automatically_after_days = Some(days);
        self
    }

    /// Sets the schedule as a `rate(...)` or `cron(...)` expression.
    pub fn schedule_expression(mut self, expression: impl Into<String>) -> Self {
        self.0.rotation_rules.get_or_insert_default().schedule_expression = Some(expression.into());
        self
    }

    /// Sets the length of the rotation window in hours, such as `3h`.
    pub fn duration(mut self, duration: impl Into<String>) -> Self {
        self.0.rotation_rules.get_or_insert_default().duration = Some(duration.into());
        self
    }

    /// Sets how long this and later rotations keep the previous credential valid at most, from 10 seconds to 30 days.
    /// A node before 0.8.0 ignores it, which [`RotationReport::retire_after`](crate::RotationReport::retire_after) shows.
    pub fn retire_after(mut self, limit: Duration) -> Self {
        self.0.retire_after_seconds = Some(i64::try_from(limit.as_secs()).unwrap_or(i64::MAX));
        self
    }

    /// Defers the rotation to the next window instead of starting it immediately.
    pub const fn not_immediately(mut self) -> Self {
        self.0.rotate_immediately = Some(false);
        self
    }
}

/// The result of configuring, starting or cancelling a rotation.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RotatedSecret {
    /// The secret's ARN.
    pub arn: String,
    /// The secret's name.
    pub name: String,
    /// The version ID of the rotation in progress.
    pub version_id: Option<String>,
    /// The log index of the write, or a later index.
    pub applied_index: u64,
}

/// A secret's rotation configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RotationDescription {
    /// False if rotation was cancelled.
    pub enabled: bool,
    /// The ARN of the rotation function.
    pub lambda_arn: Option<String>,
    /// The schedule, or `None` if the secret is only rotated on demand.
    pub rules: Option<RotationRules>,
    /// When the last successful rotation finished.
    pub last_rotated_date: Option<SystemTime>,
    /// The last second of the next rotation window.
    pub next_rotation_date: Option<SystemTime>,
}

/// A secret's rotation schedule.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RotationRules {
    /// The number of days between rotations, as configured or as derived from the schedule expression.
    pub automatically_after_days: Option<i64>,
    /// The length of the rotation window, as configured.
    pub duration: Option<String>,
    /// The `rate(...)` or `cron(...)` expression, as configured.
    pub schedule_expression: Option<String>,
}

impl Client {
    /// Configures rotation for a secret and, by default, starts a rotation immediately.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails.
    pub async fn rotate_secret(&self, request: RotateSecret) -> Result<RotatedSecret, Error> {
        let response = self.cluster.call(RetryPolicy::WithToken, request.0).await?;
        let pb::RotateSecretResponse { arn, name, version_id, applied_index } = response;
        Ok(RotatedSecret { arn, name, version_id, applied_index })
    }

    /// Disables rotation for a secret, identified by its name or ARN. Changes made by a rotation in progress are not
    /// undone.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails. It has no idempotency token, so it is not retried if its outcome is
    /// unknown.
    pub async fn cancel_rotate_secret(&self, secret_id: impl Into<String>) -> Result<RotatedSecret, Error> {
        let message = pb::CancelRotateSecretRequest { secret_id: secret_id.into() };
        let response = self.cluster.call(RetryPolicy::Never, message).await?;
        let pb::CancelRotateSecretResponse { arn, name, version_id, applied_index } = response;
        Ok(RotatedSecret { arn, name, version_id, applied_index })
    }
}

/// Extracts the rotation configuration from a secret entry.
pub(crate) fn rotation(entry: &mut pb::SecretEntry) -> Option<RotationDescription> {
    let rules = entry.rotation_rules.take().map(|rules| RotationRules {
        automatically_after_days: rules.automatically_after_days,
        duration: rules.duration,
        schedule_expression: rules.schedule_expression,
    });
    Some(RotationDescription {
        enabled: entry.rotation_enabled?,
        lambda_arn: entry.rotation_lambda_arn.take(),
        rules,
        last_rotated_date: optional_time(entry.last_rotated_date.as_ref()),
        next_rotation_date: optional_time(entry.next_rotation_date.as_ref()),
    })
}
