//! Backup retention: deletes outdated backups.

use std::collections::BTreeSet;
use std::time::Duration;

use types::Timestamp;

use crate::destination::BackupDestination;
use crate::error::DestinationError;
use crate::file_name::BackupName;
use crate::history::History;
use crate::listing::{BackupInfo, Listing, Problem};

/// Number of most recent complete full backups that are never deleted.
pub const MIN_FULL_BACKUPS: usize = 3;
/// All backups are kept up to this age, and one per day after that.
const KEEP_ALL_FOR: Duration = Duration::from_hours(24);
/// Number of denied deletions after which pruning skips ahead, and after as many again, stops. A bucket with a long
/// lock period holds many thousands of locked backups.
pub(crate) const MAX_REFUSALS: usize = 50;
const DAY_MS: u64 = 24 * 60 * 60 * 1_000;

impl BackupDestination {
    /// Deletes the outdated backups of a history. Returns the cluster's remaining backups, and the files that could
    /// not be read or deleted.
    ///
    /// A file is deleted only if it has the name generated from its header. Someone who renames or copies a backup
    /// wants to keep it. While there is a fork, earlier epochs are kept too, because the other side may rely on them.
    ///
    /// # Errors
    /// Fails if the destination cannot be listed.
    pub async fn prune(
        &self,
        history: &History,
        keep: Duration,
        verified: &[u64],
        now: Timestamp,
    ) -> Result<Listing, DestinationError> {
        let mut listing = self.list_of(history.cluster).await?;
        let mut own = listing.backups.clone();
        let has_fork = !history.forks(&listing.backups).is_empty();
        own.retain(|found| !has_fork || found.lineage() == history.lineage());
        // An abandoned fork must not take the daily slots, or count toward the minimum.
        let (own, abandoned): (Vec<_>, Vec<_>) = own.into_iter().partition(|found| history.can_select(found));
        let expired = abandoned.into_iter().filter(|found| found.has_generated_name() && now.since(found.at) > keep);
        // Delete the oldest backups first, because their locks expire first. A full backup must be kept as long as an
        // incremental backup depends on it.
        let (increments, full): (Vec<_>, Vec<_>) = outdated(&own, keep, verified, now)
            .into_iter()
            .rev()
            .chain(expired.map(|found| found.name))
            .partition(|name| name.since.is_some());
        for names in [increments, full] {
            if let Err(problem) = self.delete_unless_locked(names, now, &mut listing).await {
                listing.problems.push(problem);
                break;
            }
        }
        Ok(listing)
    }

    /// Deletes backups in order, and removes them from `listing`.
    async fn delete_unless_locked(
        &self,
        names: Vec<BackupName>,
        now: Timestamp,
        listing: &mut Listing,
    ) -> Result<(), Problem> {
        let mut refusals = Vec::new();
        let mut names = names.into_iter();
        while refusals.len() < 2 * MAX_REFUSALS
            && let Some(name) = names.next()
        {
            if has_increment(listing, &name) {
                continue;
            }
            match self.delete(&name).await {
                Ok(()) => listing.backups.retain(|found| !(found.name == name && found.has_generated_name())),
                Err(error) if error.is_locked() => {
                    refusals.push((name, error.with_causes()));
                    if refusals.len() == MAX_REFUSALS {
                        // A legal hold never expires. Each run resumes elsewhere, so all newer backups get their turn.
                        let skipped = usize::try_from(now.as_millis()).unwrap_or_default() % names.len().max(1);
                        names.by_ref().take(skipped).for_each(drop);
                    }
                }
                Err(error) => return Err(Problem { file: name.to_string().into(), error: error.with_causes() }),
            }
        }
        if let Some((oldest, error)) = refusals.first() {
            let refused = refusals.len();
            tracing::warn!(%oldest, error, refused, "cannot delete outdated backups: they are locked, or deletion is denied");
        }
        Ok(())
    }
}

/// Returns whether any file is an incremental backup based on `full`. An unreadable file is judged by its name.
fn has_increment(listing: &Listing, full: &BackupName) -> bool {
    let unreadable = listing.problems.iter().filter_map(|problem| BackupName::parse(problem.file.to_str()?));
    let mut bases = listing.backups.iter().map(|found| found.name.full()).chain(unreadable.map(|name| name.full()));
    bases.any(|base| base.as_ref() == Some(full))
}

/// Selects the outdated backups of one cluster, newest first. Renamed files are ignored.
///
/// Retention keeps all backups of the last 24 hours, then the last full backup of each UTC day, and nothing older than
/// `keep`. Regardless of age, it also keeps the newest complete backup, the most recent complete full backups, those at
/// the log indexes in `verified`, and the full backup of every incremental backup that is kept.
fn outdated(found: &[BackupInfo], keep: Duration, verified: &[u64], now: Timestamp) -> Vec<BackupName> {
    let mut own: Vec<&BackupInfo> = found.iter().filter(|found| found.has_generated_name()).collect();
    own.sort_by(|one, other| other.name.cmp(&one.name));
    let newest = own.iter().find(|found| found.is_whole).map(|found| &found.name);
    let mut days = BTreeSet::new();
    let mut needed = BTreeSet::new();
    let mut spared = 0;
    let mut outdated = Vec::new();
    for found in &own {
        let is_full = found.is_whole && found.name.since.is_none();
        let is_first_of_day = is_full && days.insert(found.at.as_millis() / DAY_MS);
        if is_full && spared < MIN_FULL_BACKUPS {
            spared += 1;
            continue;
        }
        let age = now.since(found.at);
        let is_wanted = age <= keep && (age <= KEEP_ALL_FOR || is_first_of_day);
        let must_stay = newest == Some(&found.name) || needed.contains(&found.name);
        if is_wanted || must_stay || verified.contains(&found.name.index) {
            needed.extend(found.name.full());
        } else {
            outdated.push(found.name.clone());
        }
    }
    outdated
}

#[cfg(test)]
mod tests {
    use storage::backup::ClusterEpoch;
    use types::ClusterId;

    use super::*;

    const NOW: Timestamp = Timestamp::from_millis(1_700_000_000_000);
    const MONTH: Duration = Duration::from_hours(30 * 24);

    /// Returns one backup per hour, the newest taken now.
    fn hourly(hours: u64) -> Vec<BackupInfo> {
        let name = |age: u64| BackupName { cluster: "7f0c1c9e".to_owned(), epoch: 1, index: 10_000 - age, since: None };
        let found = |age: u64| BackupInfo {
            file: name(age).to_string().into(),
            name: name(age),
            cluster: ClusterId([0; 16]),
            cluster_epoch: ClusterEpoch { epoch: 1, lineage: [0; 16] },
            bytes: 1,
            at: Timestamp::from_millis(NOW.as_millis() - age * 60 * 60 * 1_000),
            is_whole: true,
        };
        (0..hours).map(found).collect()
    }

    /// Returns the ages in hours of the backups that are kept.
    fn kept(found: &[BackupInfo], keep: Duration, verified: &[u64]) -> Vec<u64> {
        let outdated = outdated(found, keep, verified, NOW);
        let kept = found.iter().filter(|found| !outdated.contains(&found.name));
        kept.map(|found| 10_000 - found.name.index).collect()
    }

    #[test]
    fn keeps_last_day_then_one_per_day() {
        let kept = kept(&hourly(40 * 24), MONTH, &[]);
        assert_eq!(kept[..25], (0..=24).collect::<Vec<_>>());
        // One per day, up to `keep`.
        assert!((29..=30).contains(&kept[25..].len()), "{kept:?}");
        assert!(kept[25..].windows(2).all(|pair| pair[1] - pair[0] == 24));
        assert!(kept.iter().all(|age| *age <= 30 * 24));
    }

    #[test]
    fn newest_and_verified_backups_never_expire() {
        let old: Vec<BackupInfo> = hourly(2_000).split_off(1_900);
        assert_eq!(kept(&old, MONTH, &[]), [1_900, 1_901, 1_902]);
        assert_eq!(kept(&old, MONTH, &[10_000 - 1_950]), [1_900, 1_901, 1_902, 1_950]);
        let mut cut = old;
        cut[0].is_whole = false;
        assert_eq!(kept(&cut, MONTH, &[]), [1_901, 1_902, 1_903]);
    }

    #[test]
    fn incremental_backup_pins_full_until_expiry() {
        // A full backup every ten hours, with incremental backups in between.
        let mut found = hourly(61);
        for (age, found) in (0..).zip(&mut found) {
            found.name.since = (age % 10 != 0).then(|| 10_000 - u64::next_multiple_of(age, 10));
            found.file = found.name.to_string().into();
        }
        let day = Duration::from_hours(24);
        assert_eq!(kept(&found, day, &[]), (0..=24).chain([30]).collect::<Vec<_>>());
        assert!(kept(&found, MONTH, &[]).iter().all(|age| *age <= 24 || age % 10 == 0));
        // The newest backup is kept regardless of age.
        assert_eq!(kept(&found[27..], day, &[]), [27, 30, 40, 50]);
    }
}
