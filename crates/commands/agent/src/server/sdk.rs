//! The read operations of the Secrets Manager API, for AWS SDKs.

use std::sync::Arc;
use std::time::Duration;

use client::BatchGetSecretValue;
use futures_util::future::join_all;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use types::{ApiError, ErrorCode, SecretArn, limits};

use super::json::{self, ItemJson, Protocol};
use super::routes::Reply;
use crate::cache::{Cache, Failure, FailureKind, Item, Key, Reading, Selector};

#[derive(Clone, Copy)]
pub(super) enum Operation {
    GetSecretValue,
    BatchGetSecretValue,
    DescribeSecret,
}

/// An authenticated request.
pub(super) struct Call<'a> {
    pub(super) cache: &'a Arc<Cache>,
    /// The region that the SDK was configured with.
    pub(super) region: &'a str,
    pub(super) body: &'a [u8],
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct SecretInput {
    secret_id: Option<String>,
    version_id: Option<String>,
    version_stage: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct BatchInput {
    secret_id_list: Option<Vec<String>>,
    filters: Option<Vec<Filter>>,
    max_results: Option<i32>,
    next_token: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Filter {
    key: Option<String>,
    values: Option<Vec<String>>,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct BatchOutput<'a> {
    secret_values: Vec<ItemJson<'a>>,
    errors: Vec<BatchError>,
    #[serde(skip_serializing_if = "Option::is_none")]
    next_token: Option<String>,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct BatchError {
    secret_id: String,
    error_code: String,
    message: String,
}

#[derive(Default)]
struct Batch {
    readings: Vec<Reading>,
    errors: Vec<BatchError>,
    next_token: Option<String>,
}

impl Operation {
    pub(super) const TARGETS: [(&str, Self); 3] = [
        ("secretsmanager.GetSecretValue", Self::GetSecretValue),
        ("secretsmanager.BatchGetSecretValue", Self::BatchGetSecretValue),
        ("secretsmanager.DescribeSecret", Self::DescribeSecret),
    ];

    /// Parses the `X-Amz-Target` header. Returns `None` for every operation that the agent does not serve.
    pub(super) fn from_target(target: &[u8]) -> Option<Self> {
        Self::TARGETS.into_iter().find(|(name, _)| name.as_bytes() == target).map(|(_, operation)| operation)
    }
}

impl Call<'_> {
    pub(super) async fn run(&self, operation: Operation) -> Result<Reply, ApiError> {
        let key = match operation {
            Operation::BatchGetSecretValue => return self.batch().await,
            Operation::GetSecretValue => {
                let SecretInput { secret_id, version_id, version_stage } = self.input()?;
                Key::new(secret_id.unwrap_or_default(), Selector::Value { version_id, version_stage })?
            }
            Operation::DescribeSecret => {
                Key::new(self.input::<SecretInput>()?.secret_id.unwrap_or_default(), Selector::Description)?
            }
        };
        let reading = self.cache.read(key).await.map_err(|failure| failure.error)?;
        self.check_region_of(&reading.item)?;
        Reply::of(&reading, Protocol::Sdk)
    }

    /// Rejects a request for another region, in which the same name could refer to a different secret.
    pub(super) fn check_region(&self, served: &str) -> Result<(), ApiError> {
        if served == self.region {
            return Ok(());
        }
        let message = format!("The agent serves the region {served}. Configure the SDK with that region.");
        Err(ApiError::new(ErrorCode::InvalidRequest, message))
    }

    /// An agent without a configured region learns the cluster's default region only from a response.
    fn check_region_of(&self, item: &Item) -> Result<(), ApiError> {
        let namespace = SecretArn::from_stored(item.arn()).namespace();
        namespace.map_or(Ok(()), |namespace| self.check_region(namespace.region.as_str()))
    }

    async fn batch(&self) -> Result<Reply, ApiError> {
        let Batch { readings, errors, next_token } = match self.input::<BatchInput>()? {
            BatchInput { secret_id_list: Some(ids), filters: None, max_results: None, next_token: None } => {
                self.read_named(ids).await?
            }
            input => self.forward(input).await?,
        };
        readings.iter().try_for_each(|reading| self.check_region_of(&reading.item))?;
        let secret_values = readings.iter().map(|reading| ItemJson(&reading.item, Protocol::Sdk)).collect();
        Ok(Reply {
            body: json::to_bytes(&BatchOutput { secret_values, errors, next_token })?,
            age: readings.iter().map(|reading| reading.age).max().unwrap_or_default(),
            is_stale: readings.iter().any(|reading| reading.is_stale),
        })
    }

    async fn read_named(&self, ids: Vec<String>) -> Result<Batch, ApiError> {
        if !(1..=limits::BATCH_SECRETS).contains(&ids.len()) {
            let message = format!("SecretIdList must have 1 to {} entries.", limits::BATCH_SECRETS);
            return Err(ApiError::new(ErrorCode::InvalidParameter, message));
        }
        let keys: Vec<Key> = ids.iter().map(|id| Key::new(id.clone(), Selector::CURRENT)).collect::<Result<_, _>>()?;
        let results = join_all(keys.into_iter().map(|key| self.cache.read(key))).await;
        let mut batch = Batch::default();
        for (secret_id, result) in ids.into_iter().zip(results) {
            match result {
                Ok(reading) if batch.readings.iter().any(|other| other.item.arn() == reading.item.arn()) => {}
                Ok(reading) => batch.readings.push(reading),
                Err(Failure { error, kind: FailureKind::Refused }) => {
                    let error_code = error.code.aws_name().to_owned();
                    let message = error.message.into_owned();
                    batch.errors.push(BatchError { secret_id, error_code, message });
                }
                // SDKs retry a failed request, whereas a program may mistake an omitted secret for a missing one.
                Err(failure) => return Err(failure.error),
            }
        }
        Ok(batch)
    }

    /// Sends a batch to the cluster without caching it, because only the cluster can evaluate filters.
    async fn forward(&self, input: BatchInput) -> Result<Batch, ApiError> {
        let request = BatchGetSecretValue::new(input.secret_id_list.unwrap_or_default());
        let request = input.filters.into_iter().flatten().fold(request, |request, filter| {
            request.filter(filter.key.unwrap_or_default(), filter.values.unwrap_or_default())
        });
        let request = input.max_results.into_iter().fold(request, BatchGetSecretValue::max_results);
        let request = input.next_token.into_iter().fold(request, BatchGetSecretValue::next_token);
        let page = Box::pin(self.cache.client().batch_get_secret_value(request)).await;
        let page = page.map_err(|error| Failure::from(error).error)?;
        let reading = |secret| Reading { item: Arc::new(Item::Value(secret)), age: Duration::ZERO, is_stale: false };
        let errors = page.errors.into_iter().map(|error| BatchError {
            secret_id: error.secret_id,
            error_code: error.reason,
            message: error.message,
        });
        let readings: Vec<Reading> = page.secrets.into_iter().map(reading).collect();
        for reading in &readings {
            self.cache.record_served(&reading.item);
        }
        Ok(Batch { readings, errors: errors.collect(), next_token: page.next_token })
    }

    fn input<T: DeserializeOwned>(&self) -> Result<T, ApiError> {
        serde_json::from_slice(self.body).map_err(|error| {
            let message = format!("The request body is invalid (line {}, column {}).", error.line(), error.column());
            ApiError::new(ErrorCode::Serialization, message)
        })
    }
}
