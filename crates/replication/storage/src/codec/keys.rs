//! Manual schema conversions for KMS keys, grants and related types.

use std::collections::BTreeMap;
use std::sync::Arc;

use state::{
    EncryptionKey, GrantConstraints, GrantOperation, GrantSettings, KeyKind, KeyManager, KeyState, KeyVersion,
    RewrapJob,
};
use types::{KeySpec, Tag, Timestamp};

use super::DecodeError;
use super::convert::{Field, InSchema, required};
use crate::schema as pb;

impl InSchema<pb::EncryptionKey> for EncryptionKey {
    fn to_schema(&self) -> pb::EncryptionKey {
        pb::EncryptionKey {
            uid: self.uid,
            id: self.id.to_schema(),
            account: self.account.to_schema(),
            material: self.material.to_schema(),
            changed_at: self.changed_at,
            details: encode_details(self),
            narrowed_at: Some(self.narrowed_at).filter(|at| *at != self.changed_at),
            tagged_at: Some(self.tagged_at).filter(|at| *at != self.changed_at),
            ended_grants: self.ended_grants.to_schema(),
            kind: self.kind.to_schema(),
        }
    }

    fn from_schema(form: pb::EncryptionKey, _: Field) -> Result<Self, DecodeError> {
        let bare = Self {
            uid: form.uid,
            id: InSchema::from_schema(form.id, "EncryptionKey.id")?,
            account: InSchema::from_schema(form.account, "EncryptionKey.account")?,
            region: None,
            manager: KeyManager::Service,
            kind: InSchema::from_schema(form.kind, "EncryptionKey.kind")?,
            state: KeyState::Enabled,
            created: Timestamp::ZERO,
            description: "".into(),
            policy: None,
            tags: Vec::new(),
            rotation: None,
            material: InSchema::from_schema(form.material, "EncryptionKey.material")?,
            rotations: Vec::new(),
            changed_at: form.changed_at,
            narrowed_at: form.narrowed_at.unwrap_or(form.changed_at),
            tagged_at: form.tagged_at.unwrap_or(form.changed_at),
            ended_grants: InSchema::from_schema(form.ended_grants, "EncryptionKey.ended_grants")?,
        };
        form.details.map_or(Ok(bare.clone()), |details| with_details(bare, details))
    }
}

/// Returns `None` if every detail has its default value. This is the case for a cluster key created before other keys
/// were supported.
fn encode_details(key: &EncryptionKey) -> Option<pb::KeyDetails> {
    let (policy, policy_principals) = key.policy.to_schema();
    let details = pb::KeyDetails {
        region: key.region.to_schema(),
        manager: key.manager.to_schema(),
        state: key.state.to_schema(),
        created_ms: key.created.to_schema(),
        description: key.description.to_schema(),
        policy,
        policy_principals,
        tags: key.tags.to_schema(),
        rotation: key.rotation.to_schema(),
        rotations: key.rotations.to_schema(),
    };
    let nothing = pb::KeyDetails {
        manager: KeyManager::Service.to_schema(),
        state: KeyState::Enabled.to_schema(),
        ..pb::KeyDetails::default()
    };
    Some(details).filter(|details| *details != nothing)
}

fn with_details(bare: EncryptionKey, details: pb::KeyDetails) -> Result<EncryptionKey, DecodeError> {
    Ok(EncryptionKey {
        region: InSchema::from_schema(details.region, "KeyDetails.region")?,
        manager: InSchema::from_schema(details.manager, "KeyDetails.manager")?,
        state: InSchema::from_schema(details.state, "KeyDetails.state")?,
        created: Timestamp::from_millis(details.created_ms),
        description: details.description.into(),
        policy: InSchema::from_schema((details.policy, details.policy_principals), "KeyDetails.policy")?,
        tags: InSchema::from_schema(details.tags, "KeyDetails.tags")?,
        rotation: InSchema::from_schema(details.rotation, "KeyDetails.rotation")?,
        rotations: InSchema::from_schema(details.rotations, "KeyDetails.rotations")?,
        ..bare
    })
}

impl InSchema<Option<pb::KeyKind>> for KeyKind {
    fn to_schema(&self) -> Option<pb::KeyKind> {
        let spec = self.spec().name().to_owned();
        match self {
            Self::Symmetric => None,
            Self::Signing { public_key, .. } => Some(pb::KeyKind { spec, public_key: public_key.to_schema() }),
            Self::Hmac(_) => Some(pb::KeyKind { spec, ..pb::KeyKind::default() }),
        }
    }

    fn from_schema(form: Option<pb::KeyKind>, field: Field) -> Result<Self, DecodeError> {
        let Some(pb::KeyKind { spec, public_key }) = form else { return Ok(Self::Symmetric) };
        match (KeySpec::parse(&spec), public_key.is_empty()) {
            (Some(KeySpec::Signing(spec)), false) => Ok(Self::Signing { spec, public_key: public_key[..].into() }),
            (Some(KeySpec::Hmac(spec)), true) => Ok(Self::Hmac(spec)),
            _ => Err(DecodeError::Invalid(field)),
        }
    }
}

impl InSchema<Option<pb::GrantTerms>> for GrantSettings {
    fn to_schema(&self) -> Option<pb::GrantTerms> {
        Some(pb::GrantTerms {
            name: self.name.to_schema(),
            grantee: self.grantee.to_schema(),
            retiring: self.retiring.to_schema(),
            operations: self.operations.to_schema(),
            subset: self.constraints.subset.to_schema(),
            equals: self.constraints.equals.to_schema(),
        })
    }

    fn from_schema(form: Option<pb::GrantTerms>, field: Field) -> Result<Self, DecodeError> {
        let form = required(field, form)?;
        let operations: Vec<GrantOperation> = InSchema::from_schema(form.operations, "GrantTerms.operations")?;
        if !operations.is_sorted_by(|one, next| one < next) {
            return Err(DecodeError::Invalid("GrantTerms.operations"));
        }
        Ok(Self {
            name: InSchema::from_schema(form.name, "GrantTerms.name")?,
            grantee: form.grantee.into(),
            retiring: InSchema::from_schema(form.retiring, "GrantTerms.retiring")?,
            operations,
            constraints: GrantConstraints {
                subset: InSchema::from_schema(form.subset, "GrantTerms.subset")?,
                equals: InSchema::from_schema(form.equals, "GrantTerms.equals")?,
            },
        })
    }
}

impl InSchema<pb::ContextPairs> for BTreeMap<Arc<str>, Arc<str>> {
    fn to_schema(&self) -> pb::ContextPairs {
        let pair =
            |(key, value): (&Arc<str>, &Arc<str>)| pb::ContextPair { key: key.to_schema(), value: value.to_schema() };
        pb::ContextPairs { pairs: self.iter().map(pair).collect() }
    }

    fn from_schema(form: pb::ContextPairs, _: Field) -> Result<Self, DecodeError> {
        if !form.pairs.is_sorted_by(|one, next| one.key < next.key) {
            return Err(DecodeError::Invalid("ContextPairs.pairs"));
        }
        Ok(form.pairs.into_iter().map(|pair| (pair.key.into(), pair.value.into())).collect())
    }
}

impl InSchema<pb::RewrapJob> for RewrapJob {
    fn to_schema(&self) -> pb::RewrapJob {
        pb::RewrapJob {
            key_uid: self.key_uid,
            to: KeyVersion { key: self.key, material: self.material }.to_schema(),
            started_ms: self.started.to_schema(),
            cursor: self.cursor.to_schema(),
            secrets: self.secrets,
            rewrapped: self.rewrapped,
            failed: self.failed,
            finished_ms: self.finished.to_schema(),
        }
    }

    fn from_schema(form: pb::RewrapJob, _: Field) -> Result<Self, DecodeError> {
        let KeyVersion { key, material } = InSchema::from_schema(form.to, "RewrapJob.to")?;
        Ok(Self {
            key_uid: form.key_uid,
            key,
            material,
            started: Timestamp::from_millis(form.started_ms),
            cursor: InSchema::from_schema(form.cursor, "RewrapJob.cursor")?,
            secrets: form.secrets,
            rewrapped: form.rewrapped,
            failed: form.failed,
            finished: form.finished_ms.map(Timestamp::from_millis),
        })
    }
}

/// The rotation period in days.
impl InSchema<pb::SetRotation> for Option<u32> {
    fn to_schema(&self) -> pb::SetRotation {
        pb::SetRotation { period_days: *self }
    }

    fn from_schema(form: pb::SetRotation, _: Field) -> Result<Self, DecodeError> {
        Ok(form.period_days)
    }
}

impl InSchema<pb::Tags> for Vec<Tag> {
    fn to_schema(&self) -> pb::Tags {
        pb::Tags { tags: self.to_schema() }
    }

    fn from_schema(form: pb::Tags, field: Field) -> Result<Self, DecodeError> {
        InSchema::from_schema(form.tags, field)
    }
}

impl InSchema<pb::TagKeys> for Vec<Arc<str>> {
    fn to_schema(&self) -> pb::TagKeys {
        pb::TagKeys { keys: self.to_schema() }
    }

    fn from_schema(form: pb::TagKeys, field: Field) -> Result<Self, DecodeError> {
        InSchema::from_schema(form.keys, field)
    }
}
