//! Reads and writes secrets in the cluster.

use std::sync::Arc;
use std::time::Duration;

use client::{
    Client, CreateSecret, Error, ErrorCode, GetSecretValue, ListSecretVersionIds, PutResourcePolicy, PutSecretValue,
    SecretDescription, SecretValue, UpdateSecret, UpdateSecretVersionStage,
};
use inject::Denials;

use crate::backoff::{Retry, THROTTLE_TIMEOUT};
use crate::decide::{Existing, Step, Versions, may_be_unfinished};
use crate::prefetch::{Metadata, Prefetched};
use crate::secret::{Lineage, Secret, Version};
use crate::value::are_equivalent;

pub(crate) const READ_VALUE: &str = "secretsmanager:GetSecretValue";

/// One secret's place in the cluster.
pub(crate) struct Destination<'a> {
    pub(crate) client: &'a Client,
    pub(crate) name: &'a str,
    pub(crate) secret: &'a Secret,
}

impl Destination<'_> {
    /// Returns the secret's state in the cluster, or `None` if it does not exist. Reads only what the comparison
    /// requires, so that a first import needs no permission to read values.
    pub(crate) async fn inspect(&self, prefetched: Prefetched, denials: &Denials) -> Result<Option<Existing>, Error> {
        let mut existing = match prefetched.metadata {
            Metadata::Found(described) => from_description(*described),
            Metadata::Missing => return Ok(None),
            Metadata::Unknown => match retry_throttled(|| self.client.describe_secret(self.name)).await {
                Err(error) if error.code() == Some(ErrorCode::ResourceNotFound) => return Ok(None),
                described => from_description(described?),
            },
        };
        if existing.is_deleted {
            return Ok(Some(existing));
        }
        existing.is_current = self.compare_current(&mut existing, prefetched.current, denials).await?;
        let is_complete = self.secret.versions().all(|version| existing.versions.ids.contains(&version.id));
        if self.secret.lineage.has_stable_ids() && !is_complete {
            let request = ListSecretVersionIds::new(&existing.arn).include_deprecated();
            let versions = retry_throttled(|| self.client.list(request.clone()).all()).await?;
            existing.versions.ids.extend(versions.into_iter().map(|version| version.version_id));
        }
        existing.rolled_back = self.find_rolled_back(&existing).await?;
        if self.secret.policy.is_some() || may_be_unfinished(self.secret, &existing) {
            let read = retry_throttled(|| self.client.get_resource_policy(existing.arn.as_str())).await?;
            existing.policy = read.resource_policy;
        }
        Ok(Some(existing))
    }

    /// Returns whether the current version matches the source's. If not, records its value.
    async fn compare_current(
        &self,
        existing: &mut Existing,
        prefetched: Option<client::Secret>,
        denials: &Denials,
    ) -> Result<bool, Error> {
        let (id, wanted) = match (existing.versions.current(), self.secret.current()) {
            (Some(id), Some(wanted)) => (id, wanted),
            (id, wanted) => return Ok(id.is_none() && wanted.is_none()),
        };
        let lineage = &self.secret.lineage;
        let has_same_id = *id == wanted.id;
        // Two versions of one secret can have the same value, and both must be imported.
        if lineage.has_stable_ids() && lineage.contains(id) && !has_same_id {
            existing.value = self.read_if_possible(&existing.arn, id, denials).await?.map(Arc::new);
            return Ok(false);
        }
        if has_same_id && matches!(lineage, Lineage::Versioned(_)) {
            return Ok(true);
        }
        let request = GetSecretValue::new(&existing.arn).version_id(id);
        // The secret may have changed between the two batches.
        let read = match prefetched.filter(|current| current.arn == existing.arn && current.version_id == *id) {
            Some(current) => Ok(current),
            None => retry_throttled(|| self.client.get_secret_value(request.clone())).await,
        };
        match read {
            Err(error) if has_same_id && error.code() == Some(ErrorCode::AccessDenied) => Ok(true),
            read => {
                let value = read?.value;
                let is_current = are_equivalent(&value, &wanted.value);
                existing.value = (!is_current).then(|| Arc::new(value));
                Ok(is_current)
            }
        }
    }

    /// Reads a value that an update can do without. The plan reports it if there is none.
    async fn read_if_possible(
        &self,
        arn: &str,
        version_id: &str,
        denials: &Denials,
    ) -> Result<Option<SecretValue>, Error> {
        if retry_throttled(|| denials.predict(READ_VALUE, self.name)).await?.is_some() {
            return Ok(None);
        }
        let request = GetSecretValue::new(arn).version_id(version_id);
        match retry_throttled(|| self.client.get_secret_value(request.clone())).await {
            Ok(secret) => Ok(Some(secret.value)),
            Err(error) if is_fatal(&error) => Err(error),
            Err(_) => Ok(None),
        }
    }

    /// Returns the last version imported from an unversioned source, if it has the source's value but is not current.
    /// The values must be compared, because a version ID derived from a value would let anyone test guesses.
    async fn find_rolled_back(&self, existing: &Existing) -> Result<Option<String>, Error> {
        let lineage = &self.secret.lineage;
        let (Some(current), Some(wanted)) = (existing.versions.current(), self.secret.current()) else {
            return Ok(None);
        };
        if existing.is_current || lineage.has_stable_ids() || !lineage.contains(current) {
            return Ok(None);
        }
        let request = ListSecretVersionIds::new(&existing.arn).include_deprecated();
        let versions = retry_throttled(|| self.client.list(request.clone()).all()).await?;
        let imported = versions.into_iter().filter(|version| lineage.contains(&version.version_id));
        let newest = imported.max_by_key(|version| version.created_date).map(|version| version.version_id);
        let Some(id) = newest.filter(|id| id != current) else { return Ok(None) };
        let request = GetSecretValue::new(&existing.arn).version_id(&id);
        let read = retry_throttled(|| self.client.get_secret_value(request.clone())).await?;
        Ok(are_equivalent(&read.value, &wanted.value).then_some(id))
    }

    /// Performs one step on the secret with the given ARN. A step that creates the secret sets the ARN instead.
    pub(crate) async fn write(&self, step: &Step, arn: &mut String, kms_key_id: Option<&str>) -> Result<(), Error> {
        if let Step::Create(first) = step {
            let create = || self.client.create_secret(self.create_request(first.as_deref(), kms_key_id));
            *arn = retry_throttled(create).await?.arn;
            return Ok(());
        }
        let arn = arn.as_str();
        retry_throttled(|| self.modify(step, arn)).await
    }

    fn create_request(&self, first: Option<&Version>, kms_key_id: Option<&str>) -> CreateSecret {
        let mut request = CreateSecret::new(self.name);
        if let Some(first) = first {
            request = request.client_request_token(&first.id).value(copy(&first.value));
        }
        request = kms_key_id.into_iter().fold(request, CreateSecret::kms_key_id);
        request = self.secret.description.iter().fold(request, CreateSecret::description);
        self.secret.tags.iter().fold(request, |request, (key, value)| request.tag(key, value))
    }

    async fn modify(&self, step: &Step, arn: &str) -> Result<(), Error> {
        let Self { client, secret, .. } = self;
        match step {
            Step::Create(_) => Ok(()),
            Step::Put { version, labels, expected_current } => {
                let mut request = PutSecretValue::new(arn, copy(&version.value)).client_request_token(&version.id);
                request = labels.iter().fold(request, PutSecretValue::version_stage);
                request = request.expected_current_version_id(expected_current.as_deref().unwrap_or_default());
                client.put_secret_value(request.refuse_if_rotating(true)).await.map(drop)
            }
            Step::MoveLabel { label, from, to } => {
                let mut request = UpdateSecretVersionStage::new(arn, label).move_to_version_id(to);
                request = from.iter().fold(request, UpdateSecretVersionStage::remove_from_version_id);
                client.update_secret_version_stage(request.refuse_if_rotating(true)).await.map(drop)
            }
            Step::SetDescription => {
                let request = secret.description.iter().fold(UpdateSecret::new(arn), UpdateSecret::description);
                client.update_secret(request).await.map(drop)
            }
            Step::SetTags => client.tag_resource(arn, secret.tags.clone()).await.map(drop),
            Step::SetPolicy => {
                // In a cluster, a public policy would open the secret to every tenant.
                let policy = secret.policy_for(arn).unwrap_or_default();
                client.put_resource_policy(PutResourcePolicy::new(arn, policy).block_public_policy()).await.map(drop)
            }
        }
    }
}

/// Returns whether [`Destination::inspect`] must read the current value to compare it with the source's.
pub(crate) fn needs_current_value(secret: &Secret, described: &SecretDescription) -> bool {
    let existing = from_description(described.clone());
    let (Some(id), Some(wanted)) = (existing.versions.current(), secret.current()) else { return false };
    let is_decided_by_id = match *id == wanted.id {
        true => matches!(secret.lineage, Lineage::Versioned(_)),
        false => secret.lineage.has_stable_ids() && secret.lineage.contains(id),
    };
    !existing.is_deleted && !is_decided_by_id
}

/// Returns whether an error would also affect all other secrets, so that continuing is pointless.
pub(crate) fn is_fatal(error: &Error) -> bool {
    use ErrorCode::{ExpiredToken, InvalidSignature, MissingAuthenticationToken, Throttling, UnrecognizedClient};
    let Error::Refused(refusal) = error else { return true };
    matches!(
        refusal.code,
        None | Some(ExpiredToken | InvalidSignature | MissingAuthenticationToken | Throttling | UnrecognizedClient)
    )
}

/// Repeats a request while the cluster throttles it. The client's own retries give up within seconds.
pub(crate) async fn retry_throttled<T, F>(request: impl Fn() -> F) -> Result<T, Error>
where
    F: Future<Output = Result<T, Error>>,
{
    let mut retry = Retry::new(THROTTLE_TIMEOUT);
    loop {
        let result = Box::pin(request()).await;
        let is_throttled = result.as_ref().is_err_and(|error| error.code() == Some(ErrorCode::Throttling));
        if !is_throttled || !retry.wait(Duration::ZERO).await {
            return result;
        }
    }
}

fn from_description(described: SecretDescription) -> Existing {
    let mut versions = Versions::default();
    for (id, labels) in described.version_ids_to_stages {
        versions.labels.extend(labels.into_iter().map(|label| (label, id.clone())));
        versions.ids.insert(id);
    }
    Existing {
        arn: described.arn,
        versions,
        description: described.description,
        tags: described.tags.unwrap_or_default(),
        is_rotated: described.rotation.is_some_and(|rotation| rotation.enabled),
        is_deleted: described.deleted_date.is_some(),
        ..Existing::default()
    }
}

fn copy(value: &SecretValue) -> SecretValue {
    value.expose_str().map_or_else(|| SecretValue::binary(value.expose_bytes()), SecretValue::string)
}
