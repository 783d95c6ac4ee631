//! Secrets: metadata, encrypted versions and staging labels.
//!
//! A secret stores the identifier that the request used for its key ([`KmsKeyId`]), because AWS echoes it and Terraform
//! compares it. Only the ARN determines the key: retargeting an alias does not move secrets to the new key.

use std::iter;
use std::ops::Deref;
use std::sync::{Arc, LazyLock};

use arcstr::ArcStr;
use types::{KeyId, Namespace, SecretArn, SecretName, StagingLabel, Tag, Timestamp, ValueKind, VersionId};

use crate::cluster::level::Level;
use crate::kms::RegionWraps;
use crate::rotation::config::Rotation;
use crate::secrets::ciphertexts::Ciphertexts;
use crate::secrets::label_history::LabelHistory;
use crate::secrets::labels::{self, Labels};
use crate::secrets::versions::Versions;

/// A secret's internal ID, allocated in creation order. It identifies records on disk, where names must not appear.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SecretUid(pub u64);

/// A secret's key, along with the identifier that the request used for it. Responses echo that identifier.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KmsKeyId {
    /// Empty if the key does not exist.
    pub arn: Arc<str>,
    /// The identifier in the request, if it was not the ARN.
    pub given: Option<Arc<str>>,
}

impl KmsKeyId {
    /// Returns the identifier as it appeared in the request.
    pub fn as_given(&self) -> &str {
        self.given.as_ref().unwrap_or(&self.arn)
    }

    /// Returns the key ID in the ARN.
    pub fn id(&self) -> Option<KeyId> {
        self.arn.rsplit_once('/')?.1.parse().ok()
    }
}

impl From<&str> for KmsKeyId {
    fn from(arn: &str) -> Self {
        Self { arn: arn.into(), given: None }
    }
}

/// A scheduled deletion.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Deletion {
    /// When the deletion was requested.
    pub requested: Timestamp,
    /// The end of the recovery window.
    pub due: Timestamp,
}

/// A secret with all its versions. It dereferences to its [`SecretDetails`].
///
/// A node holds every secret in memory and copies it on each write. Put a new field into the details, unless most
/// secrets use it.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret {
    pub uid: SecretUid,
    pub namespace: Namespace,
    /// Unique in the namespace.
    pub name: SecretName,
    /// Never reused: a secret recreated under the same name gets a different suffix.
    pub arn: SecretArn,
    /// The token of the CreateSecret request that created the secret.
    pub create_token: VersionId,
    pub details: Arc<SecretDetails>,
    pub created: Timestamp,
    /// Strictly increases with each change to this secret.
    pub last_changed: Timestamp,
    /// The UTC day of the last GetSecretValue call.
    pub last_accessed: Option<Timestamp>,
    /// `None` if rotation has never been configured.
    pub rotation: Option<Arc<Rotation>>,
    /// In creation order.
    pub versions: Versions,
    /// Maps each label to its one version. Sorted by label.
    pub labels: Labels,
    /// The part number of the next version's record.
    pub next_part: u64,
    /// Log index of the last change of any kind, excluding reads. 0 if it predates the change history.
    pub changed_at: u64,
    /// Like `changed_at`, but only for changes to values, labels and the deletion schedule.
    pub value_changed_at: u64,
}

/// The fields that many secrets never set. Copies of a secret share them.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct SecretDetails {
    /// Never an empty string.
    pub description: Option<Arc<str>>,
    /// `None` for the default key.
    pub kms_key_id: Option<KmsKeyId>,
    /// `None` if never tagged, and empty if all tags were removed. DescribeSecret distinguishes the two.
    pub tags: Option<Vec<Tag>>,
    /// Set while the secret is scheduled for deletion.
    pub deletion: Option<Deletion>,
    /// Log index of the last key change, or 0 if there was none. Commands that were authorized earlier are rejected,
    /// because their values are encrypted under a different key.
    pub key_changed_at: u64,
    /// Log index of the last change to the tags or the rotation function, which policy conditions may depend on.
    pub facts_changed_at: u64,
    /// `None` until the first change that the secret's other dates do not account for.
    pub label_history: Option<Arc<LabelHistory>>,
}

impl Secret {
    /// Returns the level that the secret and its versions require. A revert below it is refused while the secret exists.
    pub(crate) fn level(&self) -> Level {
        self.rotation.as_ref().map_or(Level::FIRST, |rotation| rotation.level())
    }
}

impl SecretDetails {
    /// Moves the details to the heap. All secrets that set none of the fields share one allocation.
    pub fn into_shared(self) -> Arc<Self> {
        static UNSET: LazyLock<Arc<SecretDetails>> = LazyLock::new(Arc::default);
        if self == **UNSET { UNSET.clone() } else { Arc::new(self) }
    }
}

impl Deref for Secret {
    type Target = SecretDetails;

    fn deref(&self) -> &SecretDetails {
        &self.details
    }
}

impl Secret {
    /// Applies `change` to the details. Other secrets that share them are unaffected.
    #[must_use]
    pub fn with_details(mut self, change: impl FnOnce(&mut SecretDetails)) -> Self {
        let mut details = Arc::unwrap_or_clone(self.details);
        change(&mut details);
        self.details = details.into_shared();
        self
    }

    /// Returns the version that has `label`.
    pub fn version_with_label(&self, label: &StagingLabel) -> Option<&VersionId> {
        labels::holder(&self.labels, label)
    }

    pub fn version(&self, id: &VersionId) -> Option<&VersionEntry> {
        self.versions.find_by_id(id)
    }

    /// Returns the namespace to use when computing the fingerprint of a value with this token. For a version inherited
    /// from a former primary, this is the namespace where the version was created, so that a retried request is
    /// recognized.
    pub fn namespace_of_token(&self, token: &VersionId) -> Namespace {
        let version = self.version(token).map(|entry| &entry.version);
        let made_in = version.and_then(|version| version.sealed_under.as_ref()?.namespace());
        made_in.unwrap_or_else(|| self.namespace.clone())
    }

    /// Returns a version's labels: AWSCURRENT, AWSPENDING and AWSPREVIOUS first, then the rest sorted by name.
    pub fn stages_of(&self, id: &VersionId) -> Vec<StagingLabel> {
        self.labels.iter().filter(|(_, holder)| holder == id).map(|(label, _)| label.clone()).collect()
    }

    /// Returns whether a version has a label. Unlabelled versions are deprecated.
    pub fn is_labelled(&self, id: &VersionId) -> bool {
        self.labels.iter().any(|(_, holder)| holder == id)
    }

    pub fn is_scheduled_for_deletion(&self) -> bool {
        self.deletion.is_some()
    }

    /// Makes the labels and the creation token share one allocation for each version ID, and the name that of the ARN.
    pub fn share_strings(&mut self) {
        self.name.share_with(&self.arn);
        for at in 0..self.labels.len() {
            if let Some(first) = self.shared_version_id(&self.labels[at].1) {
                self.labels[at].1 = first;
            }
        }
    }

    /// Returns the allocation that the creation token or the labels use for `id`, if they refer to it.
    pub(crate) fn shared_version_id(&self, id: &VersionId) -> Option<VersionId> {
        let mut ids = iter::once(&self.create_token).chain(self.labels.iter().map(|(_, id)| id));
        ids.find(|known| *known == id).cloned()
    }

    /// Returns whether any labelled version has a value. If none does, the next value is the secret's first.
    pub(crate) fn has_labelled_value(&self) -> bool {
        let has_value = |id| self.version(id).is_some_and(|entry| entry.version.value.is_some());
        self.labels.iter().any(|(_, holder)| has_value(holder))
    }

    /// Allocates the part number for a new version.
    pub(crate) const fn allocate_part(&mut self) -> u64 {
        let part = self.next_part;
        self.next_part += 1;
        part
    }
}

/// A secret's entry for one version: the shared immutable data plus mutable metadata.
#[derive(Clone, PartialEq, Eq)]
pub struct VersionEntry {
    /// Immutable once the version has a value.
    pub version: Arc<Version>,
    /// The UTC day of the last GetSecretValue call for this version.
    pub last_accessed: Option<Timestamp>,
    /// The last 8 bytes of the version ID. IDs are random, so lookups can rule out almost every entry without
    /// dereferencing `version`.
    pub(crate) mark: [u8; 8],
}

impl VersionEntry {
    pub fn new(version: Arc<Version>, last_accessed: Option<Timestamp>) -> Self {
        let mark = Self::id_suffix(&version.id);
        Self { version, last_accessed, mark }
    }

    /// Creates a version that has never been read.
    pub(crate) fn unread(
        part: u64,
        id: VersionId,
        created: Timestamp,
        value: SealedValue,
        author: Option<ArcStr>,
    ) -> Self {
        Self::new(Arc::new(Version { part, id, created, value: Some(value), sealed_under: None, author }), None)
    }

    pub(crate) fn id_suffix(id: &VersionId) -> [u8; 8] {
        id.as_str().as_bytes().last_chunk().copied().unwrap_or_default()
    }
}

/// The immutable data of a secret version.
#[derive(Clone, PartialEq, Eq)]
pub struct Version {
    /// The part number of the version's record, unique within the secret.
    pub part: u64,
    /// The ClientRequestToken of the request that created the version.
    pub id: VersionId,
    pub created: Timestamp,
    /// `None` for the placeholder that starts a rotation.
    pub value: Option<SealedValue>,
    /// The ARN that the value is encrypted under, if it is not the secret's own. Set for versions that the secret
    /// received while it was a replica.
    pub sealed_under: Option<SecretArn>,
    /// The name of the principal that wrote the value. `None` for versions written before level 2.
    pub author: Option<ArcStr>,
}

/// A secret value as stored and replicated. It is encrypted before it is proposed.
#[derive(Clone, PartialEq, Eq)]
pub struct SealedValue {
    /// SecretString or SecretBinary.
    pub kind: ValueKind,
    /// The key that wraps the data key.
    pub key: KeyId,
    /// The version of the key material, starting at 1.
    pub material: u32,
    pub ciphertexts: Ciphertexts,
    /// The same data key, wrapped for each replica region.
    pub replica_wraps: RegionWraps,
    /// HMAC of (account, region, name, token, kind, value). Identical requests have the same fingerprint even though
    /// their ciphertexts differ.
    pub fingerprint: [u8; 32],
}

debug_as_name!(Secret, SecretDetails, VersionEntry, Version, Versions, SealedValue);
