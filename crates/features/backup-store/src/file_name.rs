//! Backup file names. Readers rely on headers rather than names, because files can be renamed.

use std::fmt;
use std::path::Path;

use storage::backup::BackupHeader;
use types::{ClusterId, NodeId};

const NAME_PREFIX: &str = "conclave-";
const SINCE: &str = "-since-i";
const RESCUED: &str = "-rescued-n";
const NAME_SUFFIX: &str = ".backup";

/// The name of a backup, such as `conclave-7f0c1c9e-e1-i48211907.backup`. An incremental backup based on that backup
/// would be named `conclave-7f0c1c9e-e1-i48213550-since-i48211907.backup`. Within a history, names sort
/// chronologically.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct BackupName {
    /// The leading hex digits of the cluster ID.
    pub cluster: String,
    /// The cluster's epoch.
    pub epoch: u64,
    /// The log index of the state.
    pub index: u64,
    /// For an incremental backup, the log index of its full backup.
    pub since: Option<u64>,
}

impl BackupName {
    /// Derives the name from a backup's header.
    pub fn of(header: &BackupHeader) -> Self {
        let cluster = Self::short(header.cluster);
        let epoch = header.cluster_epoch.epoch;
        Self { cluster, epoch, index: header.index, since: header.since }
    }

    /// Returns the name of the underlying full backup, if this backup is incremental.
    pub fn full(&self) -> Option<Self> {
        Some(Self { index: self.since?, since: None, ..self.clone() })
    }

    /// Returns the file name for a backup that was read from the data directory of `node`. It is not a generated name, so
    /// the file never replaces another backup of the same log index, and retention ignores it.
    pub fn rescued_from(&self, node: NodeId) -> String {
        format!("{}{RESCUED}{node}{NAME_SUFFIX}", self.to_string().trim_end_matches(NAME_SUFFIX))
    }

    /// Returns whether `text` is a name from [`Self::rescued_from`].
    pub fn is_rescued(text: &str) -> bool {
        text.contains(RESCUED) && Self::is_written_name(text)
    }

    /// Returns whether `text` is a generated name or one from [`Self::rescued_from`].
    pub(crate) fn is_written_name(text: &str) -> bool {
        let generated = text.split_once(RESCUED).map(|(start, _)| format!("{start}{NAME_SUFFIX}"));
        Self::parse(generated.as_deref().unwrap_or(text)).is_some()
    }

    /// Returns the prefix of a cluster ID that is used in names.
    pub fn short(cluster: ClusterId) -> String {
        hex::encode(&cluster.0[..4])
    }

    /// Parses a backup name. Returns `None` for any other file name.
    pub fn parse(text: &str) -> Option<Self> {
        let middle = text.strip_prefix(NAME_PREFIX)?.strip_suffix(NAME_SUFFIX)?;
        let since = middle.split_once(SINCE).and_then(|(_, since)| since.parse().ok());
        let mut parts = middle.split('-');
        let cluster = parts.next()?.to_owned();
        let epoch = parts.next()?.strip_prefix('e')?.parse().ok()?;
        let index = parts.next()?.strip_prefix('i')?.parse().ok()?;
        let name = Self { cluster, epoch, index, since };
        (name.to_string() == text).then_some(name)
    }
}

impl fmt::Display for BackupName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { cluster, epoch, index, since } = self;
        let since = since.map(|since| format!("{SINCE}{since}")).unwrap_or_default();
        write!(f, "{NAME_PREFIX}{cluster}-e{epoch}-i{index}{since}{NAME_SUFFIX}")
    }
}

/// Returns whether a file is named like a backup.
pub(crate) fn has_backup_extension(file: &Path) -> bool {
    file.to_string_lossy().ends_with(NAME_SUFFIX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_canonical_names_parse() {
        let name = BackupName { cluster: "7f0c1c9e".to_owned(), epoch: 1, index: 48_211_907, since: None };
        assert_eq!(name.to_string(), "conclave-7f0c1c9e-e1-i48211907.backup");
        assert_eq!(BackupName::parse(&name.to_string()).as_ref(), Some(&name));
        let rescued = name.rescued_from(NodeId(2));
        assert_eq!(rescued, "conclave-7f0c1c9e-e1-i48211907-rescued-n2.backup");
        assert!(BackupName::parse(&rescued).is_none() && BackupName::is_written_name(&rescued));
        let text = "conclave-7f0c1c9e-e1-i48213550-since-i48211907.backup";
        let increment = BackupName::parse(text).unwrap();
        assert!(increment > name && name.full().is_none());
        assert_eq!((increment.to_string().as_str(), increment.full()), (text, Some(name)));
        for other in [
            "",
            "conclave-.backup",
            "conclave-7f0c1c9e-e1-i48211907.backup.part",
            "conclave-7f0c1c9e-e01-i1.backup",
            "conclave-7f0c1c9e-e1-i1-i2.backup",
            "conclave-7f0c1c9e-e1-i2-since-i.backup",
            "other-7f0c1c9e-e1-i1.backup",
        ] {
            assert_eq!(BackupName::parse(other), None, "{other}");
        }
    }
}
