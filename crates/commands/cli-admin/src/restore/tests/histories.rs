//! Restores and retention in a destination that holds several histories, or that is reached through links.

use std::os::unix::fs::symlink;
use std::time::Duration;

use backup_store::{BackupDestination, History};
use state::Ancestor;

use super::*;

impl LostCluster {
    /// Restores the first backup 100 seconds after [`AT`]. `known` is the newest backup that the restore found, which
    /// release 0.3.0 did not record.
    fn restored(&self, lineage: u8, known: Option<u64>) -> State {
        let at = AT.plus(Duration::from_secs(100));
        let level = Level::NEWEST;
        let lineage = Lineage([lineage; 16]);
        let former = Vec::new();
        let params =
            RestoreParams { lineage, at, from_index: 1, last_epoch: 0, last_index: 0, level, former, keyring: None };
        let known = known.map(|index| Ancestor { lineage: None, index });
        self.state.clone().start_epoch(params).unwrap().with_known_backups(known.as_slice())
    }

    /// Writes a backup under its generated name, `seconds` after [`AT`] and with that number as its log index.
    fn back_up(&self, state: &State, seconds: u64) -> PathBuf {
        let cluster = BackupName::short(self.cluster);
        let epoch = state.epoch();
        self.write(&BackupName { cluster, epoch, index: seconds, since: None }.to_string(), seconds, state)
    }

    /// Returns the log indexes of the chosen and the newest backup.
    async fn indexes(&self, from: &Path, more: &[&str]) -> (u64, u64) {
        self.used(from, more).await.map(|(chosen, newest, _)| (chosen, newest)).unwrap()
    }

    async fn assert_refuses_to_guess(&self, from: &Path, more: &[&str]) {
        let error = self.used(from, more).await.unwrap_err();
        assert!(error.contains("history 02020202") && error.contains("--history ID"), "{error}");
    }
}

#[tokio::test]
async fn copy_never_wins_over_a_cluster_that_lived_on() {
    // In the last case, the copy was made from an old file and is younger than all of production's backups.
    for (known, production) in [(None, 200), (Some(1), 200), (Some(1), 50)] {
        let lost = LostCluster::new();
        let directory = lost.directory.path();
        let original = BackupName::short(lost.cluster);
        let copy = lost.back_up(&lost.restored(2, known), 300);
        let newest = lost.back_up(&lost.state, production);
        for more in [&[][..], &["--revive"], &["--skip-unreadable"], &["--at", "2026-12-24T00:00:08Z"]] {
            lost.assert_refuses_to_guess(directory, more).await;
        }
        lost.assert_refuses_to_guess(&lost.backup, &[]).await;

        assert_eq!(lost.indexes(directory, &["--history", &original]).await, (production, production));
        assert_eq!(lost.indexes(&lost.backup, &["--history", &original]).await, (1, production));
        assert_eq!(lost.indexes(&lost.backup, &["--history", "02020202"]).await, (1, 300));
        assert_eq!(lost.indexes(&newest, &[]).await, (production, production));
        assert!(lost.used(&copy, &[]).await.unwrap().2.contains(&format!("history {original}")));
        assert!(lost.used(&copy, &["--history", &original]).await.unwrap_err().contains("no backup in this history"));
        assert!(lost.used(directory, &["--history", "ab"]).await.unwrap_err().contains("history 02020202"));
    }
}

#[tokio::test]
async fn two_restores_of_one_backup_are_a_fork() {
    let lost = LostCluster::new();
    lost.back_up(&lost.restored(2, Some(1)), 200);
    lost.back_up(&lost.restored(3, Some(1)), 300);
    lost.assert_refuses_to_guess(lost.directory.path(), &[]).await;
    lost.assert_refuses_to_guess(&lost.backup, &[]).await;
    assert_eq!(lost.indexes(lost.directory.path(), &["--history", "02020202"]).await, (200, 200));
}

#[tokio::test]
async fn deliberate_rollback_is_not_a_fork() {
    for known in [None, Some(50)] {
        let lost = LostCluster::new();
        lost.back_up(&lost.state, 50);
        lost.back_up(&lost.restored(2, known), 200);
        assert_eq!(lost.indexes(lost.directory.path(), &[]).await, (200, 200));
    }
}

#[tokio::test]
async fn choosing_a_history_settles_the_fork() {
    let lost = LostCluster::new();
    let directory = lost.directory.path();
    let original = BackupName::short(lost.cluster);
    lost.back_up(&lost.restored(2, Some(1)), 150);
    lost.back_up(&lost.state, 200);
    let (restored, _) = lost.restore(directory, &lost.operator.keyfile(), &["--history", &original]).await.unwrap();
    assert_eq!(restored.state.epoch(), 3);
    lost.back_up(&restored.state, 400);
    assert_eq!(lost.indexes(directory, &[]).await, (400, 400));
    assert_eq!(lost.indexes(directory, &["--at", "2026-12-24T00:05:00Z"]).await, (200, 400));

    let destination = BackupDestination::Directory(lost.path(""));
    let history = History::of(&restored.state, lost.cluster);
    let left = destination.prune(&history, Duration::ZERO, &[], AT.plus_days(9)).await.unwrap();
    assert_eq!(left.backups.iter().map(|found| found.name.index).collect::<Vec<_>>(), [1, 200, 400]);
}

#[tokio::test]
async fn retention_neither_counts_nor_deletes_the_other_side_of_a_fork() {
    let lost = LostCluster::new();
    let copy = lost.restored(2, Some(1));
    for offset in 0..4 {
        lost.back_up(&lost.state, 200 + offset);
        lost.back_up(&copy, 300 + offset);
    }
    let prune = async |state: &State| {
        let destination = BackupDestination::Directory(lost.path(""));
        let history = History::of(state, lost.cluster);
        let left = destination.prune(&history, Duration::ZERO, &[], AT.plus_days(9)).await.unwrap();
        left.backups.iter().map(|found| found.name.index).collect::<Vec<_>>()
    };
    assert_eq!(prune(&copy).await, [1, 200, 201, 202, 203, 301, 302, 303]);
    assert_eq!(prune(&lost.state).await, [201, 202, 203, 301, 302, 303]);
}

#[tokio::test]
async fn links_do_not_hide_later_backups() {
    let lost = LostCluster::new();
    lost.back_up(&lost.state, 9);
    let links = lost.path("links");
    let link = lost.path("links/last-good");
    fs::create_dir(&links).unwrap();
    symlink(&lost.backup, lost.path("hop")).unwrap();
    symlink("../hop", &link).unwrap();
    assert_eq!((lost.indexes(&link, &[]).await, lost.indexes(&links, &[]).await), ((1, 9), (1, 9)));
    lost.write("links/newest", 12, &lost.state);
    assert_eq!(lost.indexes(&link, &[]).await, (1, 12));
}
