//! Secrets as the sources return them.

use std::collections::BTreeSet;
use std::sync::Arc;

use client::SecretValue;
use uuid::Uuid;

pub(crate) const CURRENT: &str = "AWSCURRENT";
pub(crate) const PREVIOUS: &str = "AWSPREVIOUS";
pub(crate) const PENDING: &str = "AWSPENDING";

/// Something that a source contains: a secret, or the reason why it cannot be imported.
#[derive(Debug)]
pub struct Entry {
    /// The path or name in the source.
    pub(crate) source: String,
    pub(crate) content: Content,
    /// The parts that will not be imported.
    pub(crate) warnings: Vec<String>,
}

#[derive(Debug)]
pub(crate) enum Content {
    Secret(Box<Secret>),
    /// There is nothing to import.
    Skipped(String),
    Failed(String),
}

impl Entry {
    /// Returns whether the secret has a tag other than its expiry date.
    pub fn has_custom_tags(&self) -> bool {
        matches!(&self.content, Content::Secret(secret) if secret.tags.iter().any(|(key, _)| key != expiry::TAG))
    }

    pub(crate) fn new(source: impl Into<String>, secret: Secret, warnings: Vec<String>) -> Self {
        Self { source: source.into(), content: Content::Secret(Box::new(secret)), warnings }
    }

    pub(crate) fn skipped(source: impl Into<String>, reason: impl Into<String>) -> Self {
        Self { source: source.into(), content: Content::Skipped(reason.into()), warnings: Vec::new() }
    }

    pub(crate) fn failed(source: impl Into<String>, reason: impl Into<String>) -> Self {
        Self { source: source.into(), content: Content::Failed(reason.into()), warnings: Vec::new() }
    }

    /// Returns the total size of the values.
    pub(crate) fn size(&self) -> usize {
        match &self.content {
            Content::Secret(secret) => secret.versions().map(|version| version.value.expose_bytes().len()).sum(),
            Content::Skipped(_) | Content::Failed(_) => 0,
        }
    }
}

#[derive(Debug, Default)]
pub(crate) struct Secret {
    /// The versions that become current one after another. The last one is current in the source.
    pub(crate) history: Vec<Arc<Version>>,
    /// Versions that only have other labels, such as AWSPENDING.
    pub(crate) staged: Vec<Arc<Version>>,
    pub(crate) lineage: Lineage,
    pub(crate) description: Option<String>,
    pub(crate) tags: Vec<(String, String)>,
    pub(crate) policy: Option<String>,
    /// The ARN in the source.
    pub(crate) arn: Option<String>,
    /// Whether the keys are strings only because the source has no other type, as in a dotenv file.
    pub(crate) is_untyped: bool,
}

impl Secret {
    /// Creates a secret from a source that has no versions or metadata.
    pub(crate) fn from_text(text: &str) -> Self {
        Self { history: vec![Version::text(Uuid::new_v4().to_string(), text)], ..Self::default() }
    }

    pub(crate) fn current(&self) -> Option<&Arc<Version>> {
        self.history.last()
    }

    pub(crate) fn versions(&self) -> impl Iterator<Item = &Arc<Version>> {
        self.history.iter().chain(&self.staged)
    }

    /// Returns the part of the history that is known to follow a version imported earlier. It always includes the
    /// source's current version, unless that is the given one.
    pub(crate) fn history_after(&self, id: &str) -> &[Arc<Version>] {
        let last = self.history.len().saturating_sub(1);
        let start = if let Some(position) = self.history.iter().position(|version| version.id == id) {
            position + 1
        } else if let Some(number) = self.lineage.number(id) {
            self.history.iter().position(|version| self.lineage.number(&version.id) > Some(number)).unwrap_or(last)
        } else if matches!(self.lineage, Lineage::Copied(_)) && self.staged.iter().all(|version| version.id != id) {
            // The limit on the number of versions omits the oldest ones.
            0
        } else {
            last
        };
        &self.history[start..]
    }

    /// Returns the resource policy, with references to the secret itself replaced by its new ARN.
    pub(crate) fn policy_for(&self, new_arn: &str) -> Option<String> {
        let policy = self.policy.as_ref()?;
        Some(self.arn.as_ref().map_or_else(|| policy.clone(), |arn| policy.replace(arn, new_arn)))
    }
}

#[derive(Debug)]
pub(crate) struct Version {
    /// The ID that the version gets in the cluster.
    pub(crate) id: String,
    pub(crate) value: SecretValue,
    /// The staging labels in the source.
    pub(crate) labels: Vec<String>,
}

impl Version {
    pub(crate) fn text(id: String, text: &str) -> Arc<Self> {
        Arc::new(Self { id, value: SecretValue::string(text), labels: Vec::new() })
    }

    pub(crate) fn has_label(&self, label: &str) -> bool {
        self.labels.iter().any(|own| own == label)
    }
}

/// How to recognize the versions that an earlier import copied from the same source secret.
#[derive(Debug, Default)]
pub(crate) enum Lineage {
    /// They cannot be recognized.
    #[default]
    Unknown,
    /// Their IDs start with this prefix, and the rest is random.
    Unversioned(String),
    /// Their IDs start with this prefix, and their last group is the version's number in the source.
    Versioned(String),
    /// They have the same IDs as in the source. Anyone can choose an ID, so equal IDs do not imply equal values.
    Copied(BTreeSet<String>),
}

impl Lineage {
    pub(crate) fn contains(&self, version_id: &str) -> bool {
        match self {
            Self::Unknown => false,
            Self::Unversioned(prefix) | Self::Versioned(prefix) => version_id.starts_with(prefix),
            Self::Copied(ids) => ids.contains(version_id),
        }
    }

    /// Returns a version's number in the source, if the source numbers its versions.
    fn number(&self, version_id: &str) -> Option<u64> {
        let Self::Versioned(prefix) = self else { return None };
        version_id.strip_prefix(prefix.as_str())?.rsplit('-').next()?.parse().ok()
    }

    /// Returns whether a source version gets the same ID in every run.
    pub(crate) const fn has_stable_ids(&self) -> bool {
        matches!(self, Self::Versioned(_) | Self::Copied(_))
    }
}
