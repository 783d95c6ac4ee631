//! Corruption and disk loss affect only the damaged records.

use std::fs;

use types::Timestamp;

use super::{SEGMENT_BYTES, TrailFixture, add, add_long, all, damage_log, found, requests, until, with};
use crate::fixtures::read;
use crate::{Attribute, Search, Trail, Unavailable};

#[tokio::test]
async fn trail_recovers_after_disk_loss() {
    let home = TrailFixture::new();
    let trail = home.open();
    add(&trail, [read(1)]).await;
    // Make creation of the next segment fail. Deleting the directory would race with the log's background writes.
    fs::rename(home.audit(), home.audit().with_extension("lost")).unwrap();
    fs::write(home.audit(), "").unwrap();
    let reason =
        until("the log still accepts writes without its directory", async || trail.add(read(2)).durable().await.err())
            .await;
    assert_eq!(reason, Unavailable("its audit trail cannot be written".to_owned()));
    assert_eq!(trail.ready(), Err(reason.clone()));
    assert_eq!(trail.add(read(3)).durable().await, Err(reason));

    fs::remove_file(home.audit()).unwrap();
    until("the trail did not recover", async || trail.add(read(4)).durable().await.ok()).await;
    let gap = until("the gap is not recorded", async || {
        found(&trail, &with(Attribute::EventName("AuditGap".to_owned()))).await.pop()
    });
    assert!(gap.await.count >= 2);
}

#[tokio::test]
async fn archiving_quarantines_damaged_entry() {
    let home = TrailFixture { log_bytes: 7 << 20, ..TrailFixture::new() };
    let trail = home.open();
    // Enough records to overflow the cache, but not enough to trigger archiving.
    add_long(&trail, 0..1_500).await;
    damage_log(&home);
    add_long(&trail, 1_500..2_000).await;
    until("the log is not archived", async || (trail.archived() > 100).then_some(())).await;
    let gaps = with(Attribute::EventName("AuditGap".to_owned()));
    let gap = until("the gap is not recorded", async || found(&trail, &gaps).await.pop()).await;
    assert!((1..=50).contains(&gap.count), "{} records are lost", gap.count);
    assert!(home.audit().join("damaged-1").join("log").join("0000000001.log").exists(), "the segment is kept");
    for times in [0..=10, 60..=100] {
        let from = Timestamp::from_millis(*times.start());
        let until = Timestamp::from_millis(*times.end());
        let there = found(&trail, &Search { from, until, ..all() }).await;
        assert!(there.iter().rev().map(|record| record.time.as_millis()).eq(times), "the other records survive");
    }
}

#[tokio::test]
async fn restart_drops_only_damaged_entry() {
    let home = TrailFixture::new();
    let trail = home.open();
    add_long(&trail, 0..500).await;
    let last = trail.head().unwrap().sequence;
    drop(trail);
    damage_log(&home);
    fs::remove_file(home.audit().join("head")).unwrap();
    for _ in 0..2 {
        let trail = home.open();
        let reads = found(&trail, &with(Attribute::EventName("GetSecretValue".to_owned()))).await;
        assert!((450..500).contains(&reads.len()), "{} records are left", reads.len());
        let gaps = found(&trail, &with(Attribute::EventName("AuditGap".to_owned()))).await;
        let missing: Vec<u64> = gaps.iter().map(|gap| gap.count).collect();
        assert_eq!(missing, [500 - reads.len() as u64]);
        assert!(trail.head().unwrap().sequence > last + 1, "lost records may have used the last sequence numbers");
    }
    assert!(home.audit().join("damaged-1").join("log").join("0000000001.log").exists(), "the log is kept");
    assert!(!home.audit().join("damaged-2").exists());
}

#[tokio::test]
async fn sinks_skip_only_damaged_records() {
    let home = TrailFixture::new();
    let trail = home.open();
    add_long(&trail, 0..1_500).await;
    damage_log(&home);
    let mut times = Vec::new();
    let mut after = 0;
    loop {
        let records = trail.records_after(trail.node(), after).unwrap();
        let Some(last) = records.last() else { break };
        after = last.position.sequence;
        times.extend(records.iter().map(|located| located.position.time.as_millis()));
    }
    assert_eq!(after, trail.head().unwrap().sequence);
    let lost: Vec<u64> = (0..1_500).filter(|time| !times.contains(time)).collect();
    assert!(!lost.is_empty() && lost.iter().all(|time| *time < 50), "{lost:?}");
    assert!(times.is_sorted_by(|one, next| one < next), "each record is returned once, in order");
}

#[tokio::test]
async fn lost_sequence_numbers_are_not_reused() {
    let home = TrailFixture { log_bytes: SEGMENT_BYTES, ..TrailFixture::new() };
    let trail = home.open();
    for some in requests(0..2_000).chunks(100) {
        add(&trail, some.to_vec()).await;
    }
    until("nothing is archived", async || (trail.archived() > 0).then_some(())).await;
    let last = trail.head().unwrap().sequence;
    drop(trail);
    fs::remove_dir_all(home.audit().join("log")).unwrap();
    let trail = home.open();
    add(&trail, [read(1)]).await;
    assert!(trail.head().unwrap().sequence > last + 1);
}

#[tokio::test]
async fn bit_flips_never_alter_records_or_crash() {
    let home = TrailFixture::new();
    let trail = home.open();
    add(&trail, (0..20).map(read)).await;
    let expected = found(&trail, &all()).await;
    drop(trail);
    let audit = home.audit();
    let reads = with(Attribute::EventName("GetSecretValue".to_owned()));
    let segment = audit.join("log").join("0000000001.log");
    let log = fs::read(&segment).unwrap();
    let terms = fs::read(audit.join("terms")).unwrap();
    let written = log.iter().rposition(|byte| *byte != 0).unwrap();
    let flips = (0..written).step_by(written / 60).map(|at| (&segment, &log, at));
    let terms_file = audit.join("terms");
    for (path, bytes, at) in flips.chain((0..terms.len()).step_by(17).map(|at| (&terms_file, &terms, at))) {
        let _none = fs::remove_dir_all(&audit);
        fs::create_dir_all(audit.join("log")).unwrap();
        fs::write(&segment, &log).unwrap();
        fs::write(&terms_file, &terms).unwrap();
        let mut flipped = bytes.clone();
        flipped[at] ^= 1 << (at % 8);
        fs::write(path, flipped).unwrap();

        let trail = home.open();
        let left = found(&trail, &reads).await;
        assert!(left.iter().all(|record| expected.contains(record)), "byte {at} of {}", path.display());
        assert!(path == &segment || left.is_empty(), "nothing can be decrypted without the terms");
        assert!(audit.join("damaged-1").join("log").exists(), "the files are kept");
        add(&trail, [read(100)]).await;
        assert_eq!(found(&trail, &reads).await, [vec![read(100)], left].concat());
    }
    fs::remove_dir_all(&audit).unwrap();
    fs::create_dir_all(audit.join("log")).unwrap();
    fs::write(&segment, &log).unwrap();
    fs::write(&terms_file, &terms).unwrap();
    assert_eq!(found(&home.open(), &all()).await, expected);
}
