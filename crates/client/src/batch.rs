//! Reading the values or the metadata of multiple secrets in one request.

use std::fmt;

use proto::console::v1::DescribeSecretsRequest;
use proto::secrets::v1 as pb;
use types::ErrorCode;

use crate::client::Client;
use crate::error::Error;
use crate::retry::RetryPolicy;
use crate::secrets::{Secret, SecretDescription, description, filter, secret};

/// A request for the current values of 1 to 20 named secrets, or of all secrets that match a set of filters.
#[derive(Clone, Debug, Default)]
#[must_use]
pub struct BatchGetSecretValue(pub(crate) pb::BatchGetSecretValueRequest);

impl BatchGetSecretValue {
    /// Creates a request for the given secret names or ARNs.
    pub fn new<S: Into<String>>(secret_ids: impl IntoIterator<Item = S>) -> Self {
        let secret_id_list = secret_ids.into_iter().map(Into::into).collect();
        Self(pb::BatchGetSecretValueRequest { secret_id_list, ..Default::default() })
    }

    /// Adds a filter, as in [`ListSecrets::filter`](crate::ListSecrets::filter). Filters cannot be combined with secret
    /// IDs.
    pub fn filter<V: Into<String>>(mut self, key: impl Into<String>, values: impl IntoIterator<Item = V>) -> Self {
        self.0.filters.push(filter(key, values));
        self
    }
}

/// One page of results of a batch read.
#[derive(Debug)]
#[non_exhaustive]
pub struct SecretBatch {
    /// The secrets that were read successfully.
    pub secrets: Vec<Secret>,
    /// The secrets that could not be read.
    pub errors: Vec<UnreadSecret>,
    /// The token for the next page, or `None` on the last page.
    pub next_token: Option<String>,
    /// The log index of the state that was read, or a later index.
    pub applied_index: u64,
}

/// The error for one secret in a batch read.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct UnreadSecret {
    /// The secret ID from the request, or the ARN if a filter matched the secret.
    pub secret_id: String,
    /// The error code, or `None` if this client version does not recognize it.
    pub code: Option<ErrorCode>,
    /// The AWS error code, as received.
    pub reason: String,
    /// The human-readable error message.
    pub message: String,
}

impl fmt::Display for UnreadSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}: {}", self.secret_id, self.reason, self.message)
    }
}

impl std::error::Error for UnreadSecret {}

/// The result of [`Client::describe_secrets`].
#[derive(Debug)]
#[non_exhaustive]
pub struct DescribedSecrets {
    /// The secrets that were found, in order of their names.
    pub secrets: Vec<SecretDescription>,
    /// The names that no secret has.
    pub missing_names: Vec<String>,
}

impl Client {
    /// Returns the metadata of up to 500 named secrets. A name is left out of the result if the caller may not describe
    /// it, or if the response is full. Call [`describe_secret`](Self::describe_secret) for those.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails, as it does if a policy explicitly denies `ListSecrets`.
    pub async fn describe_secrets(&self, names: Vec<String>) -> Result<DescribedSecrets, Error> {
        let response = self.cluster.call(RetryPolicy::Read, DescribeSecretsRequest { names }).await?;
        let secrets = response.secrets.into_iter().map(description).collect::<Result<_, _>>()?;
        Ok(DescribedSecrets { secrets, missing_names: response.missing_names })
    }

    /// Returns the current values of multiple secrets, as in
    /// `client.batch_get_secret_value(BatchGetSecretValue::new(["a", "b"]))`. An unreadable secret does not fail the
    /// rest of the batch.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails.
    pub async fn batch_get_secret_value(&self, request: BatchGetSecretValue) -> Result<SecretBatch, Error> {
        batch(self.cluster.call(RetryPolicy::Read, request.0).await?)
    }
}

pub(crate) fn batch(response: pb::BatchGetSecretValueResponse) -> Result<SecretBatch, Error> {
    let pb::BatchGetSecretValueResponse { secret_values, errors, next_token, applied_index } = response;
    let value = |response| secret(response).map(|secret| Secret { applied_index, ..secret });
    let secrets = secret_values.into_iter().map(value).collect::<Result<_, _>>()?;
    let errors = errors.into_iter().map(unread_secret).collect();
    Ok(SecretBatch { secrets, errors, next_token, applied_index })
}

fn unread_secret(error: pb::BatchError) -> UnreadSecret {
    let pb::BatchError { secret_id, error_code: reason, message, .. } = error;
    let code = ErrorCode::ALL.iter().copied().find(|code| code.aws_name() == reason);
    UnreadSecret { secret_id, code, reason, message }
}
