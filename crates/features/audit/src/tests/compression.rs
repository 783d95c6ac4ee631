//! A read's records fit into one sector, and their dictionaries are as safe as the records themselves.

use std::fs;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use storage::log::salvage;

use super::{TrailFixture, all, damage_log, found, only_chain, until};
use crate::fixtures::read;
use crate::{NodeTrail, Record, Trail};

/// Enough reads for a dictionary's sample.
const WARM_UP: u64 = 100;

/// Records one read after the other. The final record of each usually shares a batch with the next one's intent.
async fn serve_reads(trail: &NodeTrail, times: std::ops::Range<u64>) {
    for request in times.map(read) {
        let intent = trail.begin(&request).unwrap();
        trail.flush().durable().await.unwrap();
        drop(trail.end(&request, &intent));
    }
    trail.flush().durable().await.unwrap();
}

/// Returns an open trail whose last 20 reads were compressed with a dictionary.
async fn trail_with_dictionary(home: &TrailFixture, trail: NodeTrail) -> NodeTrail {
    serve_reads(&trail, 0..WARM_UP).await;
    trail.update_dictionaries();
    assert_eq!(dictionary_files(home).len(), 2);
    serve_reads(&trail, WARM_UP..WARM_UP + 20).await;
    trail
}

fn all_reads() -> Vec<Record> {
    (0..WARM_UP + 20).rev().map(read).collect()
}

fn dictionary_files(home: &TrailFixture) -> Vec<PathBuf> {
    let files = fs::read_dir(home.audit().join("dictionaries")).unwrap();
    let mut paths: Vec<_> = files.map(|file| file.unwrap().path()).collect();
    paths.sort();
    paths
}

#[tokio::test]
async fn intent_and_record_fit_into_one_sector() {
    /// The frame data in a sector of the log.
    const SECTOR_DATA_BYTES: u64 = 492;
    let home = TrailFixture::new();
    let trail = trail_with_dictionary(&home, home.open()).await;
    let previous = trail.begin(&read(1_000)).unwrap();
    trail.flush().durable().await.unwrap();

    // One batch waits for the stalled log, so that the next one collects both frames.
    let stalled = trail.stall_log();
    drop(trail.add(read(999)));
    let _intent = trail.begin(&read(1_001)).unwrap();
    drop(trail.end(&read(1_000), &previous));
    let bytes = trail.log_bytes();
    drop(stalled);
    trail.flush().durable().await.unwrap();

    assert!((1..=SECTOR_DATA_BYTES).contains(&(trail.log_bytes() - bytes)), "{}", trail.log_bytes() - bytes);
    drop(trail);
    assert_eq!(home.open().take_unfinished(), [read(1_001)]);
}

#[tokio::test]
async fn either_copy_of_a_dictionary_is_enough() {
    for lost in 0..2 {
        let home = TrailFixture::new();
        drop(trail_with_dictionary(&home, home.open()).await);
        let files = dictionary_files(&home);
        fs::write(&files[lost], "damaged").unwrap();

        let trail = home.open();
        assert_eq!(found(&trail, &all()).await, all_reads());
        fs::write(&files[1 - lost], "damaged").unwrap();
        trail.scrub().await;
        drop(trail);

        fs::remove_file(&files[lost]).unwrap();
        let trail = home.open();
        assert_eq!(found(&trail, &all()).await, all_reads());
        assert!(trail.take_unfinished().is_empty());
    }
}

#[tokio::test]
async fn lost_dictionary_is_reported_as_a_gap() {
    let home = TrailFixture::new();
    drop(trail_with_dictionary(&home, home.open()).await);
    fs::remove_dir_all(home.audit().join("dictionaries")).unwrap();

    let trail = home.open();
    let has_gap = |records: &Vec<Record>| records.iter().any(|record| record.action.ends_with("AuditGap"));
    let records = until("the gap record", async || Some(found(&trail, &all()).await).filter(has_gap)).await;

    let gap = records.iter().find(|record| record.action.ends_with("AuditGap")).unwrap();
    assert_eq!(gap.count + records.len() as u64 - 1, WARM_UP + 20);
}

#[tokio::test]
async fn quarantined_log_keeps_its_dictionary() {
    let home = TrailFixture::new();
    drop(trail_with_dictionary(&home, home.open()).await);
    damage_log(&home);

    let trail = home.open();
    trail.archive_all().await.unwrap();
    trail.update_dictionaries();

    assert!(dictionary_files(&home).is_empty());
    assert_eq!(fs::read_dir(home.audit().join("damaged-1/dictionaries")).unwrap().count(), 2);
}

#[tokio::test]
async fn dictionary_is_deleted_only_after_its_entries_are_archived() {
    let home = TrailFixture::new();
    drop(trail_with_dictionary(&home, home.open()).await);
    let trail = home.open();

    trail.archive_before(trail.batches() - 1);
    trail.update_dictionaries();
    assert_eq!(dictionary_files(&home).len(), 2);

    trail.archive_all().await.unwrap();
    trail.update_dictionaries();
    assert!(dictionary_files(&home).is_empty());
    assert_eq!(found(&trail, &all()).await, all_reads());
    assert_eq!(only_chain(&trail, &[]).fault, None);
}

#[tokio::test]
async fn downgrade_leaves_only_the_older_formats() {
    let home = TrailFixture::new();
    let is_upgraded = Arc::new(AtomicBool::new(true));
    let trail = home.open_before_upgrade();
    let version = Arc::clone(&is_upgraded);
    trail.follow_cluster_version(move || version.load(Ordering::Relaxed));
    let trail = trail_with_dictionary(&home, trail).await;
    serve_reads(&trail, 1_000..2_000).await;

    is_upgraded.store(false, Ordering::Relaxed);
    let trail = tasks::blocking(move || trail.downgrade_files().map(|()| trail)).await.unwrap().unwrap();
    serve_reads(&trail, 2_000..2_010).await;
    assert_eq!(only_chain(&trail, &[]).fault, None);
    assert_eq!(trail.archived(), WARM_UP + 1_020);
    drop(trail);

    assert!(dictionary_files(&home).is_empty());
    let log = home.audit().join("log");
    for path in fs::read_dir(&log).unwrap().map(|file| file.unwrap().path()).filter(|path| !path.ends_with("spare")) {
        assert!(fs::read(&path).unwrap().starts_with(b"conclog\n\x01\0\0\0"), "{path:?}");
    }
    let mut terms = Vec::new();
    salvage(&log, home.cluster.cluster(), home.node, &mut |entry| terms.push(entry.id.term)).unwrap();
    assert_eq!(terms.iter().filter(|term| term.leading_zeros() > 0).count(), 20);
    assert_eq!(terms.len(), 20);
}
