//! A secret: metadata, sealed versions, and the labels that name them.
//!
//! A secret remembers the name by which a request gave its key ([`KmsKeyId`]), because AWS shows that name and
//! Terraform compares it. Only the ARN counts: an alias that gets another key takes no secret along.

use std::sync::Arc;

use types::{KeyId, Namespace, SecretArn, SecretName, StagingLabel, Tag, Timestamp, ValueKind, VersionId};

use crate::kms::RegionWraps;
use crate::rotation::config::Rotation;
use crate::secrets::labels;
use crate::secrets::versions::Versions;

/// A secret's number inside the cluster, in the order of creation. It names records on disk, where names may not stand.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SecretUid(pub u64);

/// The key of a secret, and the name by which a request gave it. Answers show that name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KmsKeyId {
    /// The ARN; empty if the key does not exist.
    pub arn: Arc<str>,
    /// The name in the request, if it was not the ARN.
    pub given: Option<Arc<str>>,
}

impl KmsKeyId {
    /// As it was given.
    pub fn shown(&self) -> &str {
        self.given.as_ref().unwrap_or(&self.arn)
    }
}

impl From<&str> for KmsKeyId {
    fn from(arn: &str) -> Self {
        Self { arn: arn.into(), given: None }
    }
}

/// The deletion that a secret is scheduled for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Deletion {
    /// Time when the deletion was asked for.
    pub asked: Timestamp,
    /// The end of the window.
    pub due: Timestamp,
}

/// One secret with all its versions.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret {
    /// The secret's number.
    pub uid: SecretUid,
    /// Account and region.
    pub namespace: Namespace,
    /// Unique in the namespace.
    pub name: SecretName,
    /// Unique for ever: a secret made again under the same name has another suffix.
    pub arn: SecretArn,
    /// The token of the CreateSecret that made it.
    pub create_token: VersionId,
    /// The description; never empty.
    pub description: Option<Arc<str>>,
    /// Absent for the default key.
    pub kms_key_id: Option<KmsKeyId>,
    /// `None` if never tagged, empty after all tags were removed: DescribeSecret shows the difference.
    pub tags: Option<Vec<Tag>>,
    /// Time of creation.
    pub created: Timestamp,
    /// Strictly later with each change of this secret.
    pub last_changed: Timestamp,
    /// The UTC day of the last GetSecretValue.
    pub last_accessed: Option<Timestamp>,
    /// While one is set.
    pub deletion: Option<Deletion>,
    /// The rotation, once it was ever configured.
    pub rotation: Option<Arc<Rotation>>,
    /// In the order of creation.
    pub versions: Versions,
    /// The holder of each label: one version a label, by construction. Sorted by label.
    pub labels: Vec<(StagingLabel, VersionId)>,
    /// The part number of the next version's record.
    pub next_part: u64,
    /// The log index at which its key was last changed, 0 if it never was: what was decided before, with a value under
    /// another key, is not taken.
    pub key_changed_at: u64,
    /// The same of its tags and of the function that rotates it, at which policies may look.
    pub facts_changed_at: u64,
    /// Log index of the last change of any kind, reads excepted; 0 for one before the history of changes.
    pub changed_at: u64,
    /// The same of its values, its labels and its deletion window.
    pub value_changed_at: u64,
}

impl Secret {
    /// The version that carries `label`.
    pub fn holder(&self, label: &StagingLabel) -> Option<&VersionId> {
        labels::holder(&self.labels, label)
    }

    /// The version of that id.
    pub fn version(&self, id: &VersionId) -> Option<&VersionEntry> {
        self.versions.of_id(id)
    }

    /// The account and region of the fingerprint of a value with that token. For a version that came here as a
    /// replica's, it is the region that the version was made in, so that a repeated request is recognised.
    pub fn namespace_of_token(&self, token: &VersionId) -> Namespace {
        let version = self.version(token).map(|entry| &entry.version);
        let made_in = version.and_then(|version| version.sealed_under.as_ref()?.namespace());
        made_in.unwrap_or_else(|| self.namespace.clone())
    }

    /// The labels of a version: AWSCURRENT, AWSPENDING, AWSPREVIOUS, then others by text.
    pub fn stages_of(&self, id: &VersionId) -> Vec<StagingLabel> {
        self.labels.iter().filter(|(_, holder)| holder == id).map(|(label, _)| label.clone()).collect()
    }

    /// Returns whether a version has a label; one without is deprecated.
    pub fn is_labelled(&self, id: &VersionId) -> bool {
        self.labels.iter().any(|(_, holder)| holder == id)
    }

    /// Returns whether a deletion window is set.
    pub const fn is_scheduled_for_deletion(&self) -> bool {
        self.deletion.is_some()
    }

    /// Returns whether a version with a label has a value; if none does, the next value is the secret's first.
    pub(crate) fn has_labelled_value(&self) -> bool {
        let has_value = |id| self.version(id).is_some_and(|entry| entry.version.value.is_some());
        self.labels.iter().any(|(_, holder)| has_value(holder))
    }

    /// The part number of a new version.
    pub(crate) const fn draw_part(&mut self) -> u64 {
        let part = self.next_part;
        self.next_part += 1;
        part
    }
}

/// A version in its secret: the immutable part shared, the rest beside it.
#[derive(Clone, PartialEq, Eq)]
pub struct VersionEntry {
    /// The parts that never change after the version has its value.
    pub version: Arc<Version>,
    /// The UTC day of the last GetSecretValue of this version.
    pub last_accessed: Option<Timestamp>,
    /// The end of the version's id. Ids are drawn at random, so this tells nearly every two apart without a look at the
    /// versions, each of which lies elsewhere.
    pub(crate) mark: [u8; 8],
}

impl VersionEntry {
    /// A version that was last read on that day.
    pub fn new(version: Arc<Version>, last_accessed: Option<Timestamp>) -> Self {
        let mark = Self::mark_of(&version.id);
        Self { version, last_accessed, mark }
    }

    /// A version that was not read yet.
    pub(crate) fn unread(
        part: u64,
        id: VersionId,
        created: Timestamp,
        value: SealedValue,
        author: Option<Arc<str>>,
    ) -> Self {
        Self::new(Arc::new(Version { part, id, created, value: Some(value), sealed_under: None, author }), None)
    }

    pub(crate) fn mark_of(id: &VersionId) -> [u8; 8] {
        id.as_str().as_bytes().last_chunk().copied().unwrap_or_default()
    }
}

/// A version's immutable part.
#[derive(Clone, PartialEq, Eq)]
pub struct Version {
    /// The part number of its record, unique in the secret.
    pub part: u64,
    /// The ClientRequestToken that made it.
    pub id: VersionId,
    /// Time of creation.
    pub created: Timestamp,
    /// Absent in the placeholder that a rotation begins with.
    pub value: Option<SealedValue>,
    /// The ARN that the value is sealed under, where that is another than the secret's: the secret was a replica when
    /// it got the version.
    pub sealed_under: Option<SecretArn>,
    /// Name of the principal that gave it its value; absent for versions from before level 2.
    pub author: Option<Arc<str>>,
}

/// A value as it is stored and replicated: encrypted before it was proposed.
#[derive(Clone, PartialEq, Eq)]
pub struct SealedValue {
    /// SecretString or SecretBinary.
    pub kind: ValueKind,
    /// The key that wraps the data key.
    pub key: KeyId,
    /// The number of the key's material, from 1.
    pub material: u32,
    /// The data key, wrapped; its context is {SecretARN, SecretVersionId}.
    pub wrapped_key: Arc<[u8]>,
    /// The same data key for the regions of replicas.
    pub replica_wraps: RegionWraps,
    /// The value under the data key.
    pub ciphertext: Arc<[u8]>,
    /// HMAC of (account, region, name, token, kind, value). Equal requests have equal ones, although their ciphertexts
    /// differ.
    pub fingerprint: [u8; 32],
}

debug_as_name!(Secret, VersionEntry, Version, Versions, SealedValue);
