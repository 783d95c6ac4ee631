//! Lost records are fetched from a peer, or remain visible to verification.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;

use storage::media::BadSector;

use super::{SEGMENT_BYTES, TrailFixture, add, add_long, anchor, copy, damage_log, found, until, with};
use crate::fixtures::read;
use crate::{Attribute, NodeTrail, Trail};

/// The fixture's clock.
const NOW: u64 = 1_000_000;

fn segment(home: &TrailFixture) -> PathBuf {
    home.audit().join("log/0000000001.log")
}

fn archive_file(home: &TrailFixture, number: u32) -> PathBuf {
    home.audit().join(format!("archive/{number:010}.trail"))
}

fn flip(path: &PathBuf, offset: u64) {
    let file = fs::File::options().read(true).write(true).open(path).unwrap();
    let mut byte = [0];
    file.read_exact_at(&mut byte, offset).unwrap();
    file.write_all_at(&[byte[0] ^ 1], offset).unwrap();
}

async fn count(trail: &NodeTrail, event: &str) -> usize {
    found(trail, &with(Attribute::EventName(event.to_owned()))).await.len()
}

/// Verifies against the current head, which replaces the day's earlier anchors.
async fn verifies(trail: &NodeTrail) -> bool {
    add(trail, [crate::Record { action: "kms:Decrypt".to_owned(), ..read(NOW + 999) }]).await;
    trail.verify(&[anchor(trail)]).unwrap().iter().all(|chain| chain.fault.is_none())
}

fn fill_holes(trail: &NodeTrail, peer: &NodeTrail) {
    let mut holes = trail.holes();
    while let Some(hole) = holes.pop() {
        let known = BTreeMap::from([(peer.node(), u64::MAX), (hole.node, hole.sequences.start() - 1)]);
        holes.extend(trail.fill_hole(&hole, &peer.parcels_after(&known).unwrap()).unwrap());
    }
}

/// Checks that a loss is reported until `peer` has repaired it, and that the repair is durable.
async fn assert_repaired_by(peer: &NodeTrail, home: &TrailFixture, trail: NodeTrail, reads: usize) {
    assert!(!verifies(&trail).await && trail.has_lost_records());
    assert!(count(&trail, "GetSecretValue").await < reads);
    fill_holes(&trail, peer);
    assert!(verifies(&trail).await && !trail.has_lost_records());
    drop(trail);
    let trail = home.open();
    assert_eq!(count(&trail, "GetSecretValue").await, reads);
    assert!(verifies(&trail).await);
    copy(&trail, peer).await;
    assert!(peer.contradicted_chains().is_empty());
    assert!(verifies(peer).await);
}

#[tokio::test]
async fn records_lost_from_the_log_are_fetched() {
    let damages: [fn(&TrailFixture, &[u8]); 5] = [
        |home, earlier| fs::write(segment(home), earlier).unwrap(),
        |home, _| damage_log(home),
        |home, _| fs::remove_dir_all(home.audit().join("log")).unwrap(),
        |home, _| fs::remove_file(home.audit().join("terms")).unwrap(),
        |home, _| flip(&home.audit().join("terms"), 40),
    ];
    for damage in damages {
        let home = TrailFixture::new();
        let other = home.of_peer();
        let trail = home.open();
        let peer = other.open();
        add_long(&trail, NOW..NOW + 10).await;
        let earlier = fs::read(segment(&home)).unwrap();
        add_long(&trail, NOW + 10..NOW + 45).await;
        copy(&trail, &peer).await;
        drop(trail);
        damage(&home, &earlier);
        let trail = home.open();
        assert_eq!(count(&trail, "AuditGap").await, 1);
        assert_repaired_by(&peer, &home, trail, 45).await;
    }
}

#[tokio::test]
async fn records_in_an_unreadable_sector_are_fetched() {
    for (file, offset) in [("log/0000000001.log", 2_048), ("terms", 0), ("archive/0000000001.trail", 0)] {
        let home = TrailFixture::new();
        let other = home.of_peer();
        let trail = home.open();
        let peer = other.open();
        add_long(&trail, NOW..NOW + 45).await;
        if file.starts_with("archive") {
            trail.settle().await;
        }
        copy(&trail, &peer).await;
        drop(trail);
        let _bad = BadSector::new(&home.audit().join(file), offset).unwrap();
        let trail = home.open();
        trail.scrub().await;
        assert_repaired_by(&peer, &home, trail, 45).await;
    }
}

#[tokio::test]
async fn records_lost_from_the_archive_are_fetched() {
    let damages: [fn(&PathBuf); 3] =
        [|path| flip(path, 40), |path| fs::write(path, "").unwrap(), |path| fs::remove_file(path).unwrap()];
    for damage in damages {
        for (file, restarts) in [(1, false), (1, true), (2, false), (2, true), (3, false), (3, true)] {
            let home = TrailFixture::new();
            let other = home.of_peer();
            let mut trail = home.open();
            let peer = other.open();
            for first in [NOW, NOW + 10, NOW + 20] {
                add(&trail, (first..first + 10).map(read)).await;
                trail.settle().await;
            }
            copy(&trail, &peer).await;
            damage(&archive_file(&home, file));
            if restarts {
                drop(trail);
                trail = home.open();
            }
            trail.scrub().await;
            assert_repaired_by(&peer, &home, trail, 30).await;
        }
    }
}

#[tokio::test]
async fn damage_in_unused_space_leaves_no_gap() {
    let home = TrailFixture::new();
    add(&home.open(), [read(NOW)]).await;
    flip(&segment(&home), SEGMENT_BYTES - 9);
    let trail = home.open();
    assert!(verifies(&trail).await);
    assert_eq!((count(&trail, "GetSecretValue").await, count(&trail, "AuditGap").await), (1, 0));
}

#[tokio::test]
async fn scrub_repairs_from_memory() {
    let home = TrailFixture::new();
    let trail = home.open();
    add(&trail, [read(NOW)]).await;
    trail.settle().await;
    add_long(&trail, NOW..NOW + 45).await;
    let archive = archive_file(&home, 1);
    flip(&archive, fs::metadata(&archive).unwrap().len() - 30);
    flip(&home.audit().join("terms"), 40);
    damage_log(&home);
    trail.scrub().await;
    until("the trail did not reopen", async || trail.ready().ok()).await;
    drop(trail);
    let trail = home.open();
    assert_eq!(count(&trail, "GetSecretValue").await, 46);
    assert!(verifies(&trail).await);
}

#[tokio::test]
async fn replaced_directory_becomes_a_permanent_gap() {
    for (is_deleted, new_records) in [(true, 0), (true, 3), (false, 0), (false, 3), (false, 30)] {
        let home = TrailFixture::new();
        let trail = home.open();
        add(&trail, [read(NOW)]).await;
        let earlier = fs::read(segment(&home)).unwrap();
        add(&trail, (NOW..NOW + 10).map(read)).await;
        let anchored = anchor(&trail);
        trail.confirm_anchor(&anchored).unwrap().durable().await.unwrap();
        assert_eq!(trail.head(), Some(anchored.head));
        drop(trail);
        fs::write(segment(&home), earlier).unwrap();
        fs::remove_file(home.audit().join("head")).unwrap();
        if is_deleted {
            fs::remove_dir_all(home.audit()).unwrap();
        }

        let home = TrailFixture { now: || types::Timestamp::from_millis(2 * NOW), ..home };
        let trail = home.open();
        add(&trail, (2 * NOW..2 * NOW + new_records).map(read)).await;
        trail.confirm_anchor(&anchored).unwrap().durable().await.unwrap();
        drop(trail);
        let trail = home.open();
        assert!(!verifies(&trail).await && trail.has_lost_records(), "{is_deleted}, {new_records}");
        assert_eq!(count(&trail, "AuditGap").await, 1);
    }
}

#[tokio::test]
async fn expired_anchor_needs_no_record() {
    let home = TrailFixture::new();
    let empty = TrailFixture::new();
    let trail = home.open();
    add(&trail, [read(NOW)]).await;
    let years_later = TrailFixture { now: || types::Timestamp::from_millis(NOW).plus_days(4_000), ..empty };
    let idle = years_later.open();
    idle.confirm_anchor(&anchor(&trail)).unwrap().durable().await.unwrap();
    assert_eq!(count(&idle, "AuditGap").await, 0);
}
