//! Manual schema conversions for secrets and their replicas.

use std::sync::Arc;

use bytes::Bytes;
use state::{
    AddReplicas, Ciphertexts, Deletion, KmsKeyId, RegionWrap, RegionWraps, Secret, SecretDetails, SecretRecord,
    Versions,
};
use types::{SecretArn, StagingLabel, Timestamp, VersionId};

use super::DecodeError;
use super::convert::{Field, InSchema, required};
use crate::schema as pb;

impl InSchema<pb::Secret> for SecretRecord {
    fn to_schema(&self) -> pb::Secret {
        let secret = &self.secret;
        let (kms_key_id, given_key) = secret.kms_key_id.to_schema();
        let requested =
            secret.deletion.filter(|deletion| deletion.requested != deletion.due).map(|deletion| deletion.requested);
        pb::Secret {
            uid: secret.uid.to_schema(),
            namespace: secret.namespace.to_schema(),
            name: secret.name.to_schema(),
            arn: secret.arn.to_schema(),
            create_token: secret.create_token.to_schema(),
            description: secret.description.to_schema(),
            kms_key_id,
            given_key,
            tags: secret.tags.to_schema(),
            created_ms: secret.created.to_schema(),
            last_changed_ms: secret.last_changed.to_schema(),
            last_accessed_ms: secret.last_accessed.to_schema(),
            deletion_date_ms: secret.deletion.map(|deletion| deletion.due.as_millis()),
            deleted_ms: requested.to_schema(),
            versions: self.versions.to_schema(),
            labels: secret.labels.iter().map(InSchema::to_schema).collect(),
            next_part: secret.next_part,
            key_changed_at: secret.key_changed_at,
            facts_changed_at: secret.facts_changed_at,
            changed_at: secret.changed_at,
            value_changed_at: secret.value_changed_at,
            rotation: secret.rotation.to_schema(),
            label_history: secret.label_history.to_schema(),
        }
    }

    fn from_schema(form: pb::Secret, _: Field) -> Result<Self, DecodeError> {
        let due = form.deletion_date_ms.map(Timestamp::from_millis);
        let requested = form.deleted_ms.map(Timestamp::from_millis);
        let details = SecretDetails {
            description: InSchema::from_schema(form.description, "Secret.description")?,
            kms_key_id: InSchema::from_schema((form.kms_key_id, form.given_key), "Secret.kms_key_id")?,
            tags: InSchema::from_schema(form.tags, "Secret.tags")?,
            deletion: due.map(|due| Deletion { requested: requested.unwrap_or(due), due }),
            key_changed_at: form.key_changed_at,
            facts_changed_at: form.facts_changed_at,
            label_history: InSchema::from_schema(form.label_history, "Secret.label_history")?,
        };
        let mut secret = Secret {
            uid: InSchema::from_schema(form.uid, "Secret.uid")?,
            namespace: InSchema::from_schema(form.namespace, "Secret.namespace")?,
            name: InSchema::from_schema(form.name, "Secret.name")?,
            arn: InSchema::from_schema(form.arn, "Secret.arn")?,
            create_token: InSchema::from_schema(form.create_token, "Secret.create_token")?,
            details: details.into_shared(),
            created: Timestamp::from_millis(form.created_ms),
            last_changed: Timestamp::from_millis(form.last_changed_ms),
            last_accessed: form.last_accessed_ms.map(Timestamp::from_millis),
            rotation: InSchema::from_schema(form.rotation, "Secret.rotation")?,
            versions: Versions::default(),
            labels: Vec::from_schema(form.labels, "Secret.labels")?.into(),
            next_part: form.next_part,
            changed_at: form.changed_at,
            value_changed_at: form.value_changed_at,
        };
        // Freeing the copies on the thread that allocated them leaves no gaps in the heap.
        secret.share_strings();
        Ok(Self { secret: Arc::new(secret), versions: InSchema::from_schema(form.versions, "Secret.versions")? })
    }
}

/// Stored as the ARN of the secret's KMS key, plus the key identifier that the caller supplied if it differs from the
/// ARN.
impl InSchema<(Option<String>, Option<String>)> for Option<KmsKeyId> {
    fn to_schema(&self) -> (Option<String>, Option<String>) {
        (self.as_ref().map(|key| key.arn.to_schema()), self.as_ref().and_then(|key| key.given.to_schema()))
    }

    fn from_schema((arn, given): (Option<String>, Option<String>), _: Field) -> Result<Self, DecodeError> {
        Ok(arn.map(|arn| KmsKeyId { arn: arn.into(), given: given.map(Into::into) }))
    }
}

/// Stored as the wrapped key and the encrypted value.
impl InSchema<(Bytes, Bytes)> for Ciphertexts {
    fn to_schema(&self) -> (Bytes, Bytes) {
        let block = Bytes::from_owner(self.clone());
        (block.slice_ref(self.wrapped_key()), block.slice_ref(self.value()))
    }

    fn from_schema((wrapped_key, value): (Bytes, Bytes), _: Field) -> Result<Self, DecodeError> {
        required("SealedValue.wrapped_key", wrapped_key.first())?;
        required("SealedValue.ciphertext", value.first())?;
        Ok(Self::new(&wrapped_key, &value))
    }
}

impl InSchema<pb::Label> for (StagingLabel, VersionId) {
    fn to_schema(&self) -> pb::Label {
        pb::Label { label: self.0.to_schema(), version: self.1.to_schema() }
    }

    fn from_schema(form: pb::Label, _: Field) -> Result<Self, DecodeError> {
        let label = InSchema::from_schema(form.label, "Label.label")?;
        Ok((label, InSchema::from_schema(form.version, "Label.version")?))
    }
}

/// A version and the time it was last accessed in a replica's region.
impl InSchema<pb::VersionEntry> for (u64, Timestamp) {
    fn to_schema(&self) -> pb::VersionEntry {
        pb::VersionEntry { part: self.0, last_accessed_ms: Some(self.1.as_millis()) }
    }

    fn from_schema(form: pb::VersionEntry, field: Field) -> Result<Self, DecodeError> {
        Ok((form.part, Timestamp::from_millis(required(field, form.last_accessed_ms)?)))
    }
}

/// Accepts the wrapped keys only if they are sorted by region, as they are when written.
impl InSchema<Vec<pb::RegionWrap>> for RegionWraps {
    fn to_schema(&self) -> Vec<pb::RegionWrap> {
        self.iter().map(InSchema::to_schema).collect()
    }

    fn from_schema(form: Vec<pb::RegionWrap>, field: Field) -> Result<Self, DecodeError> {
        if !form.is_sorted_by(|one, next| one.region < next.region) {
            return Err(DecodeError::Invalid(field));
        }
        let wraps: Vec<RegionWrap> = InSchema::from_schema(form, field)?;
        Self::new(wraps).ok_or(DecodeError::Invalid(field))
    }
}

/// A command without replicas has the default value, which is stored as `None`.
impl InSchema<Option<pb::AddReplicas>> for AddReplicas {
    fn to_schema(&self) -> Option<pb::AddReplicas> {
        let replaced = self.force.iter().flatten().map(SecretArn::to_schema).collect();
        let form = pb::AddReplicas { regions: self.regions.to_schema(), force: self.force.is_some(), replaced };
        (*self != Self::default()).then_some(form)
    }

    fn from_schema(form: Option<pb::AddReplicas>, _: Field) -> Result<Self, DecodeError> {
        let Some(form) = form else { return Ok(Self::default()) };
        let replaced: Vec<SecretArn> = InSchema::from_schema(form.replaced, "AddReplicas.replaced")?;
        let regions = InSchema::from_schema(form.regions, "AddReplicas.regions")?;
        Ok(Self { regions, force: form.force.then_some(replaced) })
    }
}
