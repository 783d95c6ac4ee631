//! The requests of a copy, sent to a cluster.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use anyhow::Error;
use client::console::ListSecretFieldsRequest;
use client::{
    Client, CreateSecret, DeleteSecret, ErrorCode, GetSecretValue, PutResourcePolicy, PutSecretValue, Reason,
    SecretDescription, SecretValue,
};
use diff::Outline;
use inject::Denials;
use policy::Action;
use secret_copy::{Description, Keys, Reply, Store, Value, Written};

use crate::error::refused;
use crate::output::progress::Progress;

const PREDICTED: &[&str] = &[
    Action::CreateSecret.name(),
    Action::TagResource.name(),
    Action::PutSecretValue.name(),
    Action::GetSecretValue.name(),
];

pub(super) struct ClusterStore {
    client: Client,
    denials: Denials,
    done: Arc<AtomicU64>,
}

impl ClusterStore {
    /// Permissions on the secrets with these `names` are predicted in batches.
    pub(super) fn new(client: &Client, names: Vec<String>) -> Self {
        Self { client: client.clone(), denials: Denials::new(client, PREDICTED, names), done: Arc::default() }
    }

    /// Shows how many of `total` secrets are done, until the result is dropped.
    pub(super) fn track(&self, phase: &'static str, total: usize) -> Progress {
        let done = self.done.clone();
        done.store(0, Ordering::Relaxed);
        Progress::if_slow(phase, " secrets", move || (done.load(Ordering::Relaxed), Some(total as u64)))
    }
}

impl Store<Error> for ClusterStore {
    fn describe<'a>(&'a self, secret_id: &'a str) -> Reply<'a, Option<Description>, Error> {
        Box::pin(async move {
            match self.client.describe_secret(secret_id).await {
                Err(error) if error.code() == Some(ErrorCode::ResourceNotFound) => Ok(None),
                result => Ok(Some(description(result?))),
            }
        })
    }

    fn resource_policy<'a>(&'a self, arn: &'a str) -> Reply<'a, Option<String>, Error> {
        Box::pin(async move { Ok(self.client.get_resource_policy(arn).await?.resource_policy) })
    }

    fn denial<'a>(&'a self, action: Action, name: &'a str) -> Reply<'a, Option<Error>, Error> {
        Box::pin(async move {
            let denial = self.denials.predict(action.name(), name).await?;
            Ok(denial.map(|message| Error::from(refused(ErrorCode::AccessDenied, message))))
        })
    }

    fn keys<'a>(&'a self, arn: &'a str) -> Reply<'a, Option<Keys>, Error> {
        Box::pin(async move {
            let request = ListSecretFieldsRequest { secret_id: arn.to_owned(), version_id: None, version_stage: None };
            let listed = match Box::pin(self.client.console().list_secret_fields(request)).await {
                Err(error) if error.reason() == Some(Reason::VersionNotFound) => return Ok(None),
                result => result?,
            };
            let outline = listed.outline.as_deref().and_then(Outline::from_json);
            Ok(Some(Keys { version: listed.version_id, outline }))
        })
    }

    fn read<'a>(&'a self, arn: &'a str, version: &'a str) -> Reply<'a, Value, Error> {
        Box::pin(async move {
            let secret = self.client.get_secret_value(GetSecretValue::new(arn).version_id(version)).await?;
            Ok(value(&secret.value))
        })
    }

    fn create<'a>(
        &'a self,
        name: &'a str,
        like: &'a Description,
        value: Option<&'a Value>,
    ) -> Reply<'a, Written, Error> {
        let mut request = CreateSecret::new(name);
        if let Some(key) = &like.key {
            request = request.kms_key_id(key);
        }
        if let Some(description) = &like.description {
            request = request.description(description);
        }
        for (key, value) in &like.tags {
            request = request.tag(key, value);
        }
        if let Some(value) = value {
            request = request.value(secret_value(value));
        }
        Box::pin(async move {
            let created = self.client.create_secret(request).await?;
            Ok(Written { arn: created.arn, version: created.version_id })
        })
    }

    fn put_resource_policy<'a>(&'a self, arn: &'a str, policy: String) -> Reply<'a, (), Error> {
        let request = PutResourcePolicy::new(arn, policy).block_public_policy();
        Box::pin(async move { Ok(self.client.put_resource_policy(request).await.map(drop)?) })
    }

    fn put<'a>(&'a self, arn: &'a str, value: &'a Value, current: &'a str, force: bool) -> Reply<'a, Written, Error> {
        let request = PutSecretValue::new(arn, secret_value(value))
            .expected_current_version_id(current)
            .refuse_if_rotating(!force);
        Box::pin(async move {
            let stored = self.client.put_secret_value(request).await?;
            Ok(Written { arn: stored.arn, version: Some(stored.version_id) })
        })
    }

    fn delete_if_empty<'a>(&'a self, arn: &'a str) -> Reply<'a, (), Error> {
        let request = DeleteSecret::new(arn).force_without_recovery().expected_current_version_id("");
        Box::pin(async move { Ok(self.client.delete_secret(request).await.map(drop)?) })
    }

    fn advance(&self) {
        self.done.fetch_add(1, Ordering::Relaxed);
    }
}

pub(super) fn description(secret: SecretDescription) -> Description {
    let mut versions = secret.version_ids_to_stages.iter();
    let current = versions.find(|(_, labels)| labels.iter().any(|label| label == "AWSCURRENT"));
    let is_replica = secret.primary_region.as_deref().is_some_and(|it| secret.arn.split(':').nth(3) != Some(it));
    Description {
        version: current.map(|(id, _)| id.clone()),
        has_deny_statement: secret.has_deny_statement,
        has_replicas: !secret.replication_status.is_empty(),
        is_replica,
        is_deleted: secret.deleted_date.is_some(),
        rotates: secret.rotation.is_some_and(|rotation| rotation.enabled),
        arn: secret.arn,
        name: secret.name,
        description: secret.description,
        key: secret.kms_key_id,
        tags: secret.tags.unwrap_or_default(),
    }
}

pub(super) fn value(value: &SecretValue) -> Value {
    match value.expose_str().filter(|_| !value.is_binary()) {
        Some(text) => Value::Text(text.to_owned().into()),
        None => Value::Binary(value.expose_bytes().to_vec().into()),
    }
}

fn secret_value(value: &Value) -> SecretValue {
    match value {
        Value::Text(text) => SecretValue::string(text.as_str()),
        Value::Binary(bytes) => SecretValue::binary(bytes.as_slice()),
    }
}
