//! Backups that may go.

use std::collections::BTreeSet;
use std::time::Duration;

use types::Timestamp;

use crate::name::BackupName;
use crate::place::Found;

/// Full backups that are never deleted: the last ones that were found whole.
pub const SPARED: usize = 3;
/// Age above which one backup of each day is enough.
const EACH_FOR: Duration = Duration::from_hours(24);
const DAY_MS: u64 = 24 * 60 * 60 * 1_000;

/// The backups of a cluster, as names have its id, that are no longer wanted, the newest first.
///
/// All of the last day are kept, then the last full one of each day (UTC), and none that is older than `keep`. These
/// stay in any case: the newest backup and the last full ones that are whole, those at the log indexes in `verified`,
/// and the full backup of each increment that stays.
pub(crate) fn outdated(
    found: &[Found],
    cluster: &str,
    keep: Duration,
    verified: &[u64],
    now: Timestamp,
) -> Vec<BackupName> {
    let mut own: Vec<&Found> = found.iter().filter(|found| found.name.cluster == cluster).collect();
    own.sort_by(|one, other| other.name.cmp(&one.name));
    let newest = own.iter().find(|found| found.is_whole).map(|found| &found.name);
    let (mut days, mut needed) = (BTreeSet::new(), BTreeSet::new());
    let (mut spared, mut outdated) = (0, Vec::new());
    for found in &own {
        let is_full = found.is_whole && found.name.since.is_none();
        let is_first_of_day = is_full && days.insert(found.at.as_millis() / DAY_MS);
        if is_full && spared < SPARED {
            spared += 1;
            continue;
        }
        let age = now.since(found.at);
        let is_wanted = age <= keep && (age <= EACH_FOR || is_first_of_day);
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
    use super::*;

    const NOW: Timestamp = Timestamp::from_millis(1_700_000_000_000);
    const MONTH: Duration = Duration::from_hours(30 * 24);

    /// A backup for each hour of so many, the newest one now.
    fn hourly(hours: u64) -> Vec<Found> {
        let found = |age: u64| Found {
            name: BackupName { cluster: "7f0c1c9e".to_owned(), epoch: 1, index: 10_000 - age, since: None },
            bytes: 1,
            at: Timestamp::from_millis(NOW.as_millis() - age * 60 * 60 * 1_000),
            is_whole: true,
        };
        (0..hours).map(found).collect()
    }

    /// Ages in hours of those that stay.
    fn kept(found: &[Found], keep: Duration, verified: &[u64]) -> Vec<u64> {
        let outdated = outdated(found, "7f0c1c9e", keep, verified, NOW);
        let kept = found.iter().filter(|found| !outdated.contains(&found.name));
        kept.map(|found| 10_000 - found.name.index).collect()
    }

    #[test]
    fn the_last_day_is_kept_whole_and_one_backup_of_each_day_before() {
        let kept = kept(&hourly(40 * 24), MONTH, &[]);
        assert_eq!(kept[..25], (0..=24).collect::<Vec<_>>());
        // One for each day between, as far as `keep` goes.
        assert!((29..=30).contains(&kept[25..].len()), "{kept:?}");
        assert!(kept[25..].windows(2).all(|pair| pair[1] - pair[0] == 24));
        assert!(kept.iter().all(|age| *age <= 30 * 24));
    }

    #[test]
    fn the_last_whole_ones_and_those_that_were_verified_stay_however_old_they_are() {
        let old: Vec<Found> = hourly(2_000).split_off(1_900);
        assert_eq!(kept(&old, MONTH, &[]), [1_900, 1_901, 1_902]);
        assert_eq!(kept(&old, MONTH, &[10_000 - 1_950]), [1_900, 1_901, 1_902, 1_950]);
        let mut cut = old;
        cut[0].is_whole = false;
        assert_eq!(kept(&cut, MONTH, &[]), [1_901, 1_902, 1_903]);
    }

    #[test]
    fn an_increment_goes_after_a_day_and_keeps_its_full_backup_until_then() {
        // A full backup each ten hours, and increments between them.
        let mut found = hourly(61);
        for (age, found) in (0..).zip(&mut found) {
            found.name.since = (age % 10 != 0).then(|| 10_000 - u64::next_multiple_of(age, 10));
        }
        let day = Duration::from_hours(24);
        assert_eq!(kept(&found, day, &[]), (0..=24).chain([30]).collect::<Vec<_>>());
        assert!(kept(&found, MONTH, &[]).iter().all(|age| *age <= 24 || age % 10 == 0));
        // The last state stays, however old it is.
        assert_eq!(kept(&found[27..], day, &[]), [27, 30, 40, 50]);
    }

    #[test]
    fn files_of_other_clusters_are_nobodys_business() {
        let found = hourly(2_000);
        assert!(outdated(&found, "00000000", Duration::ZERO, &[], NOW).is_empty());
    }
}
