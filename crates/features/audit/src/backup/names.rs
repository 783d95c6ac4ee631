//! File names of audit backups, and the retention policy based on them.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use types::{ClusterId, Timestamp};

use super::format::{Position, Series};

const MANIFEST: &str = ".manifest";
const SEGMENT: &str = ".segment";
/// Number of manifests kept per barrier term, so that a restore can fall back to an older manifest if one is damaged.
const SPARE_MANIFESTS: usize = 3;

/// The name of a manifest. Within a cluster, names sort chronologically.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ManifestName {
    pub(super) cluster: u32,
    pub(super) epoch: u64,
    pub(super) index: u64,
    pub(super) at_ms: u64,
    pub(super) lineage: u32,
    pub(super) term: u32,
    pub(super) series: u64,
}

impl ManifestName {
    /// Returns the cluster's manifests among `files`, newest first.
    pub fn all_in<'a>(files: impl IntoIterator<Item = &'a String>, cluster: ClusterId) -> Vec<Self> {
        let parsed = files.into_iter().filter_map(|file| Self::parse(file));
        let mut names: Vec<Self> = parsed.filter(|name| name.cluster == short(cluster.0)).collect();
        names.sort_unstable_by(|one, other| other.cmp(one));
        names
    }

    /// Returns whether the manifest was written in this epoch. Two restores of the same backup have different lineages.
    pub fn is_of(&self, epoch: u64, lineage: [u8; 16]) -> bool {
        self.epoch == epoch && self.lineage == short(lineage)
    }

    pub const fn describes(&self, series: &Series) -> bool {
        self.series == series.id
    }

    pub const fn epoch(&self) -> u64 {
        self.epoch
    }

    /// Returns the barrier term under which the manifest is encrypted.
    pub const fn term(&self) -> u32 {
        self.term
    }

    pub(super) fn new(cluster: ClusterId, position: &Position, term: u32, series: u64) -> Self {
        let Position { epoch, lineage, index, at } = *position;
        Self { cluster: short(cluster.0), epoch, index, at_ms: at.as_millis(), lineage: short(lineage), term, series }
    }

    pub(super) fn parse(text: &str) -> Option<Self> {
        let parts: Vec<&str> = text.strip_suffix(MANIFEST)?.split('-').collect();
        let [cluster, series, epoch, lineage, index, term, at_ms] = parts[..] else { return None };
        let name = Self {
            cluster: u32::from_str_radix(cluster, 16).ok()?,
            epoch: epoch.strip_prefix('e')?.parse().ok()?,
            index: index.strip_prefix('i')?.parse().ok()?,
            at_ms: at_ms.parse().ok()?,
            lineage: u32::from_str_radix(lineage, 16).ok()?,
            term: term.strip_prefix('t')?.parse().ok()?,
            series: u64::from_str_radix(series, 16).ok()?,
        };
        (name.to_string() == text).then_some(name)
    }
}

impl fmt::Display for ManifestName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { cluster, epoch, index, at_ms, lineage, term, series } = self;
        write!(f, "{cluster:08x}-{series:016x}-e{epoch}-{lineage:08x}-i{index}-t{term}-{at_ms}{MANIFEST}")
    }
}

pub(super) fn segment_name(cluster: ClusterId, series: u64, id: u64) -> String {
    format!("{:08x}-{series:016x}-{id:016x}{SEGMENT}", short(cluster.0))
}

/// Returns the series ID if `file` is a segment of this cluster.
fn series_of_segment(file: &str, cluster: ClusterId) -> Option<u64> {
    let mut numbers = file.strip_suffix(SEGMENT)?.split('-').skip(1).map(|part| u64::from_str_radix(part, 16).ok());
    let series = numbers.next()??;
    let id = numbers.next()??;
    (segment_name(cluster, series, id) == file).then_some(series)
}

const fn short([a, b, c, d, ..]: [u8; 16]) -> u32 {
    u32::from_be_bytes([a, b, c, d])
}

/// Returns the files that can be deleted once `current` is stored under the name `newest`. Manifests come first, from
/// oldest to newest. Files of other clusters are never included.
///
/// The newest manifests of each barrier term are kept, because the keys in an older backup cannot decrypt a manifest
/// from a later term. These manifests are deleted once they precede `oldest_backup`, the log index of the oldest
/// retained backup.
///
/// The series of an earlier epoch may hold the only copy of records that a restore omitted. It is therefore kept until
/// all of them have expired at `now`, even if `current` could not inherit them.
pub fn obsolete(
    files: &BTreeMap<String, u64>,
    current: &Series,
    newest: ManifestName,
    oldest_backup: Option<u64>,
    now: Option<Timestamp>,
) -> Vec<String> {
    let cluster = current.cluster();
    let mut retained = BTreeMap::from([((newest.epoch, newest.lineage, newest.term), 1)]);
    let mut needed = BTreeSet::new();
    let mut obsolete = Vec::new();
    for name in ManifestName::all_in(files.keys(), cluster).into_iter().filter(|name| *name != newest) {
        let count = retained.entry((name.epoch, name.lineage, name.term)).or_insert(0);
        let has_backup = oldest_backup.is_none_or(|oldest| name.index >= oldest);
        let has_expired = now.is_some_and(|now| Timestamp::from_millis(name.at_ms).plus_days(current.days()) < now);
        let may_hold_omitted = name.epoch < newest.epoch && !has_expired;
        if name > newest || *count < SPARE_MANIFESTS && (has_backup || may_hold_omitted) {
            *count += 1;
            needed.insert(name.series);
        } else {
            obsolete.push(name.to_string());
        }
    }
    obsolete.reverse();
    let listed: BTreeSet<String> = current.all_segments().map(|segment| segment.name).collect();
    let is_unused = |file: &&String| match series_of_segment(file, cluster) {
        Some(series) => !listed.contains(*file) && (series == newest.series || !needed.contains(&series)),
        None => false,
    };
    obsolete.extend(files.keys().filter(is_unused).cloned());
    obsolete
}

#[cfg(test)]
mod tests {
    use key_service::Barrier;

    use super::*;

    const CLUSTER: ClusterId = ClusterId([7; 16]);

    fn name(cluster: ClusterId, index: u64, term: u32, series: u64) -> ManifestName {
        ManifestName::new(cluster, &Position { epoch: 1, lineage: cluster.0, index, at: Timestamp::ZERO }, term, series)
    }

    #[test]
    fn retention_keeps_manifests_for_retained_backups() {
        let current = Series::new(&Barrier::ephemeral(CLUSTER));
        let own = |index, term| name(CLUSTER, index, term, current.id);
        let other_cluster = ClusterId([8; 16]);
        let retained = [
            name(CLUSTER, 20, 2, 2).to_string(),
            segment_name(CLUSTER, 2, 1),
            own(41, 3).to_string(),
            own(42, 3).to_string(),
            name(other_cluster, 1, 1, 1).to_string(),
            segment_name(other_cluster, 1, 1),
            "notes.txt".to_owned(),
        ];
        let manifests = [name(CLUSTER, 9, 1, 1).to_string(), own(40, 3).to_string()];
        let segments = BTreeSet::from([segment_name(CLUSTER, 1, 1), segment_name(CLUSTER, current.id, 5)]);
        let deleted: Vec<String> = manifests.into_iter().chain(segments).collect();
        let files = retained.iter().chain(&deleted).map(|file| (file.clone(), 0)).collect();
        assert_eq!(obsolete(&files, &current, own(43, 3), Some(10), None), deleted);
    }
}
