//! Records are copied to every node, and the copies expose tampering.

use std::sync::Arc;

use types::{NodeId, Timestamp};

use super::{TrailFixture, add, all, anchor, copy, found, only_chain, requests};
use crate::fixtures::read;
use crate::{Anchor, Head, NodeTrail, Trail};

#[tokio::test]
async fn records_replicate_to_every_node() {
    let home = TrailFixture { log_bytes: 1 << 20, ..TrailFixture::new() };
    let peer = home.of_peer();
    let one = home.open();
    let other = peer.open();
    // This also lets copies be stored compressed.
    for round in 0..8 {
        // Some of these are replicated from the archive.
        for some in requests(round * 1_000..round * 1_000 + 500).chunks(50) {
            add(&one, some.to_vec()).await;
        }
        add(&other, requests(round * 1_000 + 500..round * 1_000 + 510)).await;
        if round % 3 == 1 {
            copy(&one, &other).await;
            copy(&other, &one).await;
        }
    }
    copy(&one, &other).await;
    copy(&other, &one).await;
    let expected = found(&one, &all()).await;
    assert_eq!(found(&other, &all()).await, expected);
    assert_eq!(one.last_sequences(), other.last_sequences());
    let ids = async |trail: &NodeTrail| trail.find(&all()).await.unwrap().records[9].event_id.clone();
    assert_eq!(ids(&one).await, ids(&other).await);

    // A joining node receives the records of a node that has left.
    drop(one);
    let third = TrailFixture { node: NodeId(5), ..home.of_peer() };
    let third = third.open();
    copy(&other, &third).await;
    assert_eq!(found(&third, &all()).await, expected);
    assert!(third.verify(&[]).unwrap().iter().all(|chain| chain.fault.is_none()));
}

#[tokio::test]
async fn parcels_are_cached_per_barrier_term() {
    let home = TrailFixture::new();
    let trail = home.open();
    add(&trail, [read(0)]).await;
    let known = trail.last_sequences();
    add(&trail, (1..10).map(read)).await;
    let parcels = || trail.parcels_after(&known).unwrap();
    let first = parcels();
    assert_eq!(parcels(), first);
    add(&trail, (10..20).map(read)).await;
    let more = parcels();
    assert_eq!((more.len(), &more[..1]), (2, &first[..]), "new records follow the earlier ones");
    home.cluster.adopt(&home.cluster.with_new_term());
    assert!(parcels().iter().all(|parcel| !more.contains(parcel)));
}

#[tokio::test]
async fn expired_records_are_not_replicated() {
    let now = || Timestamp::from_millis(1_000_000).plus_days(91);
    let home = TrailFixture { now, ..TrailFixture::new() };
    let peer = home.of_peer();
    let one = home.open();
    let other = peer.open();
    add(&one, [read(1)]).await;
    assert!(one.parcels_after(&other.last_sequences()).unwrap().is_empty());
    let kept = read(now().as_millis());
    add(&one, [kept.clone()]).await;
    copy(&one, &other).await;
    assert_eq!(found(&other, &all()).await, [kept]);
    assert_eq!(one.last_sequences(), other.last_sequences());
}

#[tokio::test]
async fn tampering_contradicts_anchors_and_copies() {
    let home = TrailFixture::new();
    let forged = TrailFixture::new();
    let forged = TrailFixture { cluster: Arc::clone(&home.cluster), ..forged };
    let peer = home.of_peer();
    let trail = home.open();
    let other = peer.open();
    add(&trail, (0..10).map(read)).await;
    let mut anchors = vec![anchor(&trail)];
    copy(&trail, &other).await;
    add(&trail, (10..20).map(read)).await;
    anchors.push(anchor(&trail));
    let first = anchors[0].head.sequence - 9;
    let valid = only_chain(&trail, &anchors);
    assert_eq!((valid.first, valid.last, valid.anchors, valid.fault.as_ref()), (first, first + 19, 2, None));

    // An attacker with all of the node's keys rewrites its history, omitting one record.
    let faked = forged.open();
    add(&faked, (0..21).filter(|number| *number != 13).map(read)).await;
    let bad = only_chain(&faked, &anchors);
    let fault = bad.fault.as_ref().unwrap();
    assert_eq!((bad.anchors, fault.sequence), (1, first + 10), "{fault:?}");
    let moved = Anchor { head: Head { sequence: first + 3, ..anchors[0].head }, ..anchors[0] };
    assert_eq!(only_chain(&faked, &[moved]).fault.unwrap().sequence, first);

    // A copy taken before the last records were written.
    drop(trail);
    let older = TrailFixture { cluster: Arc::clone(&home.cluster), ..TrailFixture::new() };
    let trail = older.open();
    add(&trail, (0..10).map(read)).await;
    drop(trail);
    let mut offline =
        crate::OfflineVerification::open(&older.audit(), Arc::clone(&home.cluster), anchors, 90, None).unwrap();
    let chains = loop {
        if let types::VerifyProgress::Finished(chains) = offline.step(&mut std::io::sink()).unwrap() {
            break chains;
        }
    };
    assert_eq!(offline.node(), older.node);
    let fault = chains[0].fault.as_ref().unwrap();
    assert_eq!((fault.sequence, fault.what.as_str()), (first + 10, "records are missing at the end"));

    // The peer has a prefix of the genuine trail.
    let early = TrailFixture { cluster: Arc::clone(&home.cluster), ..TrailFixture::new() };
    let early = early.open();
    add(&early, (1..21).map(read)).await;
    let parcels = early.parcels_after(&other.last_sequences()).unwrap();
    other.import_parcels(&parcels).unwrap().durable().await.unwrap();
    assert_eq!(other.contradicted_chains(), [NodeId(3)].into());
    assert_eq!(other.last_sequences(), early.last_sequences(), "copying continues");
    drop(other);
    let other = peer.open();
    assert_eq!(other.verify(&[]).unwrap()[0].fault.as_ref().unwrap().sequence, first + 10);
    other.settle().await;
    assert!(other.verify(&[anchor(&early)]).unwrap()[0].fault.is_some(), "archiving does not hide the break");
}

#[tokio::test]
async fn unknown_barrier_term_defers_replication() {
    let behind = TrailFixture::new();
    let ahead = TrailFixture { cluster: Arc::new(behind.cluster.with_new_term()), ..behind.of_peer() };
    let from = ahead.open();
    let to = behind.open();
    add(&from, [read(1)]).await;
    let parcels = from.parcels_after(&to.last_sequences()).unwrap();
    assert!(to.import_parcels(&parcels).is_err());
    assert!(to.contradicted_chains().is_empty(), "the parcels are unmodified");
    behind.cluster.adopt(&ahead.cluster);
    copy(&from, &to).await;
    assert_eq!(found(&to, &all()).await, [read(1)]);
}

#[tokio::test]
async fn each_after_visits_every_record_once() {
    let home = TrailFixture::new();
    let of_peer = home.of_peer();
    let trail = home.open();
    let peer = of_peer.open();
    for times in [1..=3, 4..=6] {
        add(&trail, times.map(read)).await;
        copy(&trail, &peer).await;
    }
    add(&trail, (7..=9).map(read)).await;
    let last = trail.head().unwrap().sequence;
    for left in 0..=9 {
        let mut times = Vec::new();
        let through = trail.each_after(trail.node(), last - left, &mut |located| {
            times.push(located.record.time.as_millis());
            true
        });
        assert_eq!((through, times), (Ok(last), (10 - left..=9).collect()));
    }
}
