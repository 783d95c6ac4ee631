//! What an import did, or would do, to each secret.

use diff::KeyChanges;
use serde::Serialize;

/// The result for one secret.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Action {
    Create,
    Update,
    /// The cluster already has the secret.
    Same,
    /// There is nothing to import, or the user chose to keep the existing secret.
    Skip,
    Fail,
    /// The import stopped before it reached the secret.
    Pending,
    /// An earlier import copied the secret, and the source no longer has it. The copy is left alone.
    Gone,
}

impl Action {
    /// Returns the name that the JSON report uses.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Create => "create",
            Self::Update => "update",
            Self::Same => "same",
            Self::Skip => "skip",
            Self::Fail => "fail",
            Self::Pending => "pending",
            Self::Gone => "gone",
        }
    }
}

/// One line of a [`Report`].
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct Outcome {
    /// The path or name in the source.
    pub source: String,
    /// The name in the cluster.
    pub name: String,
    pub action: Action,
    /// The number of versions that were, or would be, written.
    pub versions: usize,
    /// The JSON keys that were, or would be, added, changed and removed.
    #[serde(skip_serializing_if = "KeyChanges::is_empty")]
    pub keys: KeyChanges,
    /// Why the secret was skipped, failed or is gone.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The parts that were not imported, and the variables that a program would not get as they were.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// The error behind `reason`, if a request to the cluster failed.
    #[serde(skip)]
    pub error: Option<client::Error>,
    /// The IDs of the current version before and after the import, if it has or may have replaced a value.
    #[serde(skip)]
    pub replaced: Option<(String, String)>,
}

/// The outcome for every secret in the source, and for those that have gone from it.
#[derive(Debug)]
pub struct Report {
    /// Sorted by source.
    pub secrets: Vec<Outcome>,
    /// The error that stopped the import early, if any.
    pub error: Option<client::Error>,
}

impl Report {
    /// Returns the number of secrets with this result.
    pub fn count(&self, action: Action) -> usize {
        self.secrets.iter().filter(|secret| secret.action == action).count()
    }

    /// Returns the total number of versions that were, or would be, written.
    pub fn versions(&self) -> usize {
        self.secrets.iter().map(|secret| secret.versions).sum()
    }
}
