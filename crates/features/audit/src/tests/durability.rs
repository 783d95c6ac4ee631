//! Records survive restarts, archiving and changes of the barrier key.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use super::{SEGMENT_BYTES, TrailFixture, add, all, copy, found, only_chain, requests, until, with};
use crate::fixtures::read;
use crate::{Attribute, Page, Record, Search, Trail, Unavailable};

#[tokio::test]
async fn records_and_chain_survive_restart() {
    let home = TrailFixture::new();
    let mut expected = Vec::new();
    for start in 0..4 {
        let trail = home.open();
        assert_eq!(found(&trail, &all()).await, expected);
        let head = trail.head();
        let new: Vec<Record> = (0..50).map(|number| read(start * 50 + number)).collect();
        add(&trail, new.clone()).await;
        assert_eq!(trail.head().unwrap().sequence, head.map_or(1_000 << 20, |head| head.sequence) + 50);
        expected.splice(0..0, new.into_iter().rev());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn concurrent_records_share_syncs() {
    const CLIENTS: u64 = 24;
    const READS: u64 = 100;
    let home = TrailFixture::new();
    let trail = Arc::new(home.open());
    let in_flight = Arc::new(AtomicUsize::new(0));
    trail.set_load_gauge(Arc::clone(&in_flight));
    let clients = (0..CLIENTS).map(|client| {
        let trail = Arc::clone(&trail);
        let in_flight = Arc::clone(&in_flight);
        tokio::spawn(async move {
            for number in 0..READS {
                in_flight.fetch_add(1, Ordering::Relaxed);
                // Let other requests start, as they would while this one is served.
                tokio::task::yield_now().await;
                let ticket = trail.add(read(number * CLIENTS + client));
                in_flight.fetch_sub(1, Ordering::Relaxed);
                ticket.durable().await.unwrap();
            }
        })
    });
    for client in clients.collect::<Vec<_>>() {
        client.await.unwrap();
    }
    let mut search = Search { limit: 200, ..all() };
    let mut times = Vec::new();
    let mut pages = 0;
    loop {
        let Page { records, next, .. } = trail.find(&search).await.unwrap();
        times.extend(records.iter().map(|located| located.position.time.as_millis()));
        pages += 1;
        search.before = next;
        if next.is_none() {
            break;
        }
    }
    assert!(times.iter().copied().eq((0..CLIENTS * READS).rev()), "each record once, newest first");
    assert_eq!(pages, (CLIENTS * READS).div_ceil(200));
    let batches = trail.batches();
    assert!(batches <= CLIENTS * READS / 4, "{batches} syncs for {} records", CLIENTS * READS);
}

#[tokio::test]
async fn flush_covers_dropped_tickets() {
    let home = TrailFixture::new();
    let trail = home.open();
    add(&trail, [read(0)]).await;
    let first = trail.head().unwrap().sequence;
    for round in 1..=20 {
        (0..50).for_each(|number| drop(trail.add(read(number))));
        trail.flush().durable().await.unwrap();
        assert_eq!(trail.head().unwrap().sequence, first + round * 50);
        trail.flush().durable().await.unwrap();
    }
}

#[tokio::test]
async fn metrics_count_only_own_records() {
    let home = TrailFixture::new();
    let peer = home.of_peer();
    let trail = home.open();
    let other = peer.open();
    for some in 1..=3 {
        add(&trail, (0..10 * some).map(read)).await;
    }
    add(&other, (0..7).map(read)).await;
    copy(&other, &trail).await;
    let last = trail.head().unwrap().sequence;
    assert_eq!([60, 59, 25, 1, 0].map(|count| trail.own_count_after(last - count)), [60, 59, 25, 1, 0]);
    assert_eq!(trail.own_count_after(0), 60);
    let metrics = until("records wait", async || Some(trail.metrics()).filter(|metrics| metrics.waiting == 0)).await;
    assert_eq!(metrics.written, 60);
    assert!(metrics.disk_bytes >= SEGMENT_BYTES, "{metrics:?}");
}

#[tokio::test]
async fn records_outlive_their_barrier_term() {
    let home = TrailFixture::new();
    let trail = home.open();
    add(&trail, [read(1)]).await;
    assert_eq!(trail.rewrap_keys().unwrap(), 1);
    home.cluster.adopt(&home.cluster.with_new_term());
    assert_eq!(trail.rewrap_keys().unwrap(), 2);
    add(&trail, [read(2)]).await;
    drop(trail);
    home.cluster.retire_before(2);
    assert_eq!(found(&home.open(), &all()).await, [read(2), read(1)]);
}

#[tokio::test]
async fn trail_waits_for_missing_barrier_term() {
    let mut home = TrailFixture::new();
    let older = Arc::clone(&home.cluster);
    let newer = Arc::new(older.with_new_term());
    home.cluster = Arc::clone(&newer);
    add(&home.open(), [read(1)]).await;

    home.cluster = Arc::clone(&older);
    let trail = home.open();
    let reason = "its audit trail is waiting for barrier term 2, which is missing from its keyring";
    assert_eq!(trail.ready(), Err(Unavailable(reason.to_owned())));
    assert!(!home.audit().join("damaged-1").exists(), "the files are valid");
    older.adopt(&newer);
    let page =
        until("the trail did not open once the term was available", async || trail.find(&all()).await.ok()).await;
    assert!(page.records.iter().map(|located| &located.record).eq([&read(1)]));
}

#[tokio::test]
async fn archived_records_are_compressed_and_searchable() {
    let home = TrailFixture { log_bytes: 1 << 20, ..TrailFixture::new() };
    let trail = home.open();
    let mut records = requests(0..4_000);
    records[77].actor.name = Some("eve".to_owned());
    let mut expected = records.clone();
    let eve = records[77].clone();
    for some in records.chunks(100) {
        add(&trail, some.to_vec()).await;
    }
    expected.reverse();
    expected.truncate(1_000);
    until("nothing is archived", async || (trail.archive_bytes() > 0).then_some(())).await;
    let mut trail = trail;
    for _ in 0..2 {
        assert_eq!(found(&trail, &all()).await, expected);
        assert_eq!(found(&trail, &with(Attribute::Username("eve".to_owned()))).await, std::slice::from_ref(&eve));
        assert!(found(&trail, &with(Attribute::Username("bob".to_owned()))).await.is_empty());
        let mut search = all();
        let mut count = 0;
        while let Page { records, next: Some(next), .. } = trail.find(&search).await.unwrap() {
            count += records.len();
            search.before = Some(next);
        }
        assert_eq!(count, 3_000, "the last page has the rest");
        let chain = only_chain(&trail, &[]);
        assert_eq!((chain.last - chain.first, chain.fault.as_ref()), (3_999, None));
        // Repeat after a restart.
        drop(trail);
        trail = home.open();
    }
    let archived = trail.archived();
    let each = trail.archive_bytes() / archived;
    assert!(archived >= 1_000 && each <= 40, "{each} bytes for each of {archived} records");
}
