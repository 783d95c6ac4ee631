//! A start from a summary is equivalent to a start that reads the whole log.

use std::fs;
use std::path::PathBuf;
use std::sync::Arc;

use storage::log::{LogEntry, LogOptions, LogStore, Payload, SegmentLog};

use super::{SEGMENT_BYTES, TrailFixture, add, add_long, all, copy, damage_log, found, long, requests, until, with};
use crate::fixtures::read;
use crate::store::entry;
use crate::store::files::append_durably;
use crate::write::group_commit::MAX_REQUEST_TIME;
use crate::{Attribute, NodeTrail, Record, Trail};

fn summary_file(home: &TrailFixture) -> PathBuf {
    home.audit().join("summary")
}

/// Adds each record as a separate log entry.
async fn add_entries(trail: &NodeTrail, times: std::ops::Range<u64>) {
    for time in times {
        add(trail, [read(time)]).await;
    }
}

fn newest_first(times: std::ops::Range<u64>) -> Vec<Record> {
    times.rev().map(read).collect()
}

async fn events(trail: &NodeTrail, name: &str) -> Option<Vec<Record>> {
    let page = trail.find(&with(Attribute::EventName(name.to_owned()))).await.ok()?;
    Some(page.records.into_iter().map(|located| located.record).collect())
}

/// Edits the entries of a closed log and gives them valid checksums.
fn rewrite_log(home: &TrailFixture, edit: impl FnOnce(&mut Vec<LogEntry>)) {
    let dir = home.audit().join("log");
    let options = LogOptions { segment_bytes: SEGMENT_BYTES, ..LogOptions::default() };
    let open_log = || SegmentLog::open_with(&dir, home.cluster.cluster(), home.node, options).unwrap();
    let log = open_log();
    let mut entries = log.read(0..log.state().last.unwrap().index + 1, usize::MAX).unwrap();
    drop(log);
    edit(&mut entries);
    fs::remove_dir_all(&dir).unwrap();
    append_durably(&open_log(), entries).unwrap();
}

/// Returns a closed trail with ten entries of one record each, all of which are summarized.
async fn summarized_trail() -> TrailFixture {
    let home = TrailFixture::new();
    let trail = home.open();
    add_entries(&trail, 0..10).await;
    assert!(trail.summarize().await);
    drop(trail);
    home
}

#[tokio::test]
async fn start_replays_only_entries_after_summary() {
    let home = TrailFixture::new();
    let peer = home.of_peer();
    let trail = home.open();
    let other = peer.open();
    add_entries(&trail, 0..10).await;
    add_entries(&other, 10..20).await;
    copy(&other, &trail).await;
    assert!(trail.summarize().await);
    add_entries(&trail, 20..23).await;
    let head = trail.head();
    let sequences = trail.last_sequences();
    drop(trail);

    let trail = home.open();
    assert!(trail.replayed_entries().unwrap() <= 4, "the last summarized batch may be replayed too");
    assert_eq!((trail.head(), trail.last_sequences()), (head, sequences));
    add_entries(&trail, 23..24).await;
    add_entries(&other, 24..25).await;
    copy(&other, &trail).await;
    assert_eq!(found(&trail, &all()).await, newest_first(0..25));
    assert_eq!(trail.verify(&[]).unwrap().into_iter().map(|chain| chain.fault).collect::<Vec<_>>(), [None, None]);
}

#[tokio::test]
async fn summary_is_written_once_enough_records_are_new() {
    let home = TrailFixture::new();
    let trail = home.open();
    for _ in 0..10 {
        add(&trail, (0..2_000).map(read)).await;
    }
    until("no summary is written", async || summary_file(&home).exists().then_some(())).await;
}

#[tokio::test]
async fn summary_keeps_requests_in_flight_unfinished() {
    let home = TrailFixture::new();
    let trail = home.open();
    let intents = [1, 2].map(|time| trail.begin(&read(time)).unwrap());
    trail.flush().durable().await.unwrap();
    drop(trail.end(&read(1), &intents[0]));
    trail.withdraw(&read(2).request_id, &intents[1]);
    add_entries(&trail, 10..20).await;
    let intents = [3, 4].map(|time| trail.begin(&read(time)).unwrap());
    add_entries(&trail, 20..22).await;
    drop(trail.end(&read(3), &intents[0]));
    assert!(trail.summarize().await);
    drop(trail);

    let trail = home.open();
    assert!(trail.replayed_entries().unwrap() < 10, "completed requests do not hold back the summary");
    assert!(!trail.summarize().await, "the request has no record yet");
    assert_eq!(trail.take_unfinished(), [read(4)]);
    assert!(!trail.summarize().await, "the service has not added the record yet");
    drop(trail);

    let trail = home.open();
    assert_eq!(trail.take_unfinished(), [read(4)]);
    drop(trail.add(read(4)));
    assert!(trail.summarize().await);
    drop(trail);
    assert_eq!(home.open().take_unfinished(), []);
}

#[tokio::test]
async fn unfinished_request_is_retried_if_its_record_is_rejected() {
    let home = TrailFixture::new();
    let trail = home.open();
    trail.begin(&read(1)).unwrap().durable().await.unwrap();
    drop(trail);

    let trail = home.open();
    assert_eq!(trail.take_unfinished(), [read(1)]);
    let stall = trail.stall_log();
    while trail.ready().is_ok() {
        drop(trail.add(long(2)));
    }
    trail.add(read(1)).durable().await.unwrap_err();
    drop(stall);
    trail.flush().durable().await.unwrap();
    assert!(!trail.summarize().await, "the request has no record yet");

    assert_eq!(trail.take_unfinished(), [read(1)]);
    add(&trail, [read(1)]).await;
    assert!(trail.summarize().await);
    drop(trail);
    assert_eq!(home.open().take_unfinished(), []);
}

#[tokio::test]
async fn summary_keeps_intent_that_directly_follows_the_archive() {
    let home = TrailFixture::new();
    let trail = home.open();
    // The request starts while entry 0 is in flight, so its intent becomes entry 1.
    let stall = trail.stall_log();
    drop(trail.add(read(10)));
    let intent = trail.begin(&read(1)).unwrap();
    drop(stall);
    intent.durable().await.unwrap();
    add_entries(&trail, 11..15).await;
    trail.archive_before(1);
    assert!(trail.summarize().await);
    drop(trail);
    assert_eq!(home.open().take_unfinished(), [read(1)]);
}

#[tokio::test]
async fn purged_intent_does_not_hold_back_the_summary() {
    let home = TrailFixture::new();
    let trail = home.open();
    trail.begin(&read(1)).unwrap().durable().await.unwrap();
    add_entries(&trail, 10..20).await;
    trail.archive_before(3);
    assert!(trail.summarize().await);
    drop(trail);
    assert!(home.open().replayed_entries().unwrap() <= 1, "only the last summarized batch may be replayed");
}

#[tokio::test]
async fn summary_keeps_intents_of_other_nodes() {
    let home = TrailFixture::new();
    let peer = home.of_peer();
    let witness = home.open();
    let other = peer.open();
    drop(other.begin(&read(1)));
    assert!(witness.witness(other.node(), &other.note().unwrap().0));
    witness.persist_notes();
    add_entries(&witness, 10..12).await;
    assert!(!witness.summarize().await);
    witness.process_notes_after(MAX_REQUEST_TIME);
    assert!(!witness.summarize().await);
    drop(witness);
    assert_eq!(home.open().take_unfinished(), [read(1)]);
}

#[tokio::test]
async fn corrupt_or_missing_summary_falls_back_to_full_replay() {
    let home = summarized_trail().await;
    let intact = fs::read(summary_file(&home)).unwrap();
    let flipped = |at: usize| [&intact[..at], &[!intact[at]], &intact[at + 1..]].concat();
    let foreign = fs::read(summary_file(&summarized_trail().await)).unwrap();
    let truncated = intact[..intact.len() / 2].to_vec();
    for bytes in [flipped(0), flipped(8), flipped(intact.len() / 2), truncated, Vec::new(), foreign] {
        fs::write(summary_file(&home), bytes).unwrap();
        let trail = home.open();
        assert_eq!(trail.replayed_entries(), Some(10));
        assert_eq!(found(&trail, &all()).await, newest_first(0..10));
    }
    fs::remove_file(summary_file(&home)).unwrap();
    assert_eq!(home.open().replayed_entries(), Some(10));
    assert!(!home.audit().join("damaged-1").exists());
}

#[tokio::test]
async fn summary_of_a_different_log_is_ignored() {
    let home = summarized_trail().await;
    rewrite_log(&home, |entries| entries.truncate(8));
    fs::remove_file(home.audit().join("head")).unwrap();
    let trail = home.open();
    assert_eq!(trail.replayed_entries(), Some(8));
    // The log grows past the end of the summary, with other records.
    add_entries(&trail, 20..24).await;
    drop(trail);

    let trail = home.open();
    assert_eq!(trail.replayed_entries(), Some(12));
    assert_eq!(found(&trail, &all()).await, [newest_first(20..24), newest_first(0..8)].concat());
}

/// This is also what happens if a release without summaries runs in between.
#[tokio::test]
async fn summary_may_overlap_the_archive() {
    let mut home = TrailFixture::new();
    let trail = home.open();
    for some in requests(0..1_000).chunks(50) {
        add(&trail, some.to_vec()).await;
    }
    assert!(trail.summarize().await);
    let head = trail.head();
    let expected = found(&trail, &all()).await;
    drop(trail);

    home.log_bytes = SEGMENT_BYTES / 16;
    let trail = home.open();
    until("nothing is archived", async || (trail.archived() > 0).then_some(())).await;
    drop(trail);
    let trail = home.open();
    assert!(trail.replayed_entries().unwrap() <= 2);
    assert_eq!((trail.head(), found(&trail, &all()).await), (head, expected.clone()));
    assert_eq!(trail.own_count_after(0), 1_000);

    trail.settle().await;
    drop(trail);
    let trail = home.open();
    assert_eq!((trail.head(), found(&trail, &all()).await), (head, expected));
}

#[tokio::test]
async fn damage_under_a_summary_is_found_in_the_background() {
    let home = summarized_trail().await;
    rewrite_log(&home, |entries| entries[3].payload = Payload::Command(vec![1; 100].into()));
    let trail = home.open();
    let gap = until("the gap is not recorded", async || events(&trail, "AuditGap").await?.pop()).await;
    assert_eq!(gap.count, 1);
    assert!(home.audit().join("damaged-1").join("log").exists(), "the log is kept");
    add(&trail, [read(10)]).await;
    drop(trail);

    let trail = home.open();
    assert_eq!(events(&trail, "GetSecretValue").await, Some([newest_first(4..11), newest_first(0..3)].concat()));
    assert_eq!(events(&trail, "AuditGap").await.unwrap().len(), 1);
}

#[tokio::test]
async fn checksum_error_under_a_summary_is_found_at_start() {
    let home = TrailFixture::new();
    let trail = home.open();
    add_long(&trail, 0..500).await;
    assert!(trail.summarize().await);
    drop(trail);
    damage_log(&home);

    let trail = home.open();
    let left = events(&trail, "GetSecretValue").await.unwrap().len() as u64;
    assert_eq!(events(&trail, "AuditGap").await.unwrap()[0].count, 500 - left);
    assert_eq!(trail.own_count_after(0), left + 1, "the catalog does not list the lost records");
}

/// A release without summaries replaces damaged entries with blanks, and leaves the summary in place.
#[tokio::test]
async fn summary_that_lists_a_lost_entry_is_discarded() {
    let home = summarized_trail().await;
    rewrite_log(&home, |entries| entries[3] = entry::blank(home.node, 3));
    let trail = home.open();
    until("the log is not replayed", async || (trail.replayed_entries() == Some(10)).then_some(())).await;
    assert!(!summary_file(&home).exists());
    assert_eq!(found(&trail, &all()).await, [newest_first(4..10), newest_first(0..3)].concat());
}

#[tokio::test]
async fn offline_verification_ignores_the_summary() {
    let home = summarized_trail().await;
    rewrite_log(&home, |entries| entries[3].payload = Payload::Command(vec![1; 100].into()));
    assert!(crate::OfflineVerification::open(&home.audit(), Arc::clone(&home.cluster), Vec::new(), 90, None).is_err());
}
