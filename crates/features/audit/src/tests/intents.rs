//! Intent records reveal the requests that a node did not finish.

use std::fs;
use std::path::Path;

use super::{SEGMENT_BYTES, TrailFixture, add, all, end, found, long, only_chain, requests, until};
use crate::fixtures::read;
use crate::{NodeTrail, Record, Ticket, Trail};

/// Logs an intent for each request.
async fn begin(trail: &NodeTrail, requests: impl IntoIterator<Item = Record>) {
    let tickets: Vec<_> = requests.into_iter().map(|request| trail.begin(&request).unwrap()).collect();
    for ticket in tickets {
        ticket.durable().await.unwrap();
    }
}

#[tokio::test]
async fn unfinished_requests_of_a_former_node_are_adopted() {
    let home = TrailFixture::new();
    let trail = home.open();
    trail.begin(&read(1)).unwrap().durable().await.unwrap();
    drop(trail);

    let successor = home.of_peer();
    let trail = successor.open();
    let former = trail.open_former(&home.audit(), None).unwrap();
    trail.adopt_unfinished(&former).unwrap().durable().await.unwrap();
    assert_eq!(trail.take_unfinished(), [read(1)]);
    drop(trail);
    assert_eq!(successor.open().take_unfinished(), [read(1)], "the process exited before it recorded the outcome");
}

#[test]
fn requests_on_many_threads_are_recorded_once() {
    const THREADS: u64 = 16;
    const ROUNDS: u64 = 20;
    let home = TrailFixture::new();
    let trail = home.open();
    let in_flight = std::sync::Barrier::new(usize::try_from(THREADS).unwrap());
    let client = |number| {
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        for round in 0..ROUNDS {
            let request = read(round * THREADS + number);
            let intent = trail.begin(&request).unwrap();
            in_flight.wait();
            trail.flush_soon();
            drop(trail.end(&request, &intent));
            runtime.block_on(intent.durable()).unwrap();
        }
    };
    std::thread::scope(|scope| (0..THREADS).for_each(|number| drop(scope.spawn(move || client(number)))));
    drop(trail);

    let trail = home.open();
    assert_eq!(trail.take_unfinished(), []);
    let mut times = Vec::new();
    let mut collect = |located: &crate::LocatedRecord| {
        times.push(located.record.time.as_millis());
        true
    };
    trail.each_after(trail.node(), 0, &mut collect).unwrap();
    times.sort_unstable();
    assert!(times.into_iter().eq(0..THREADS * ROUNDS), "each request has one record");
    assert_eq!(only_chain(&trail, &[]).fault, None);
}

#[tokio::test]
async fn intent_resolved_in_same_batch_is_omitted() {
    let home = TrailFixture::new();
    let trail = home.open();
    let intent = trail.begin(&read(1)).unwrap();
    drop(trail.end(&read(1), &intent));
    intent.durable().await.unwrap();
    assert!(!trail.log_has_intents());

    let intents = [2, 3, 4].map(|time| trail.begin(&read(time)).unwrap());
    drop(trail.end(&read(3), &intents[1]));
    drop(trail);
    let trail = home.open();
    assert_eq!(trail.take_unfinished(), [read(2), read(4)]);
    assert_eq!(found(&trail, &all()).await, [read(3), read(1)]);
}

#[tokio::test]
async fn unresolved_intents_are_reported_after_restart() {
    let home = TrailFixture::new();
    let trail = home.open();
    begin(&trail, (1..=4).map(read)).await;
    drop(end(&trail, &read(2)));
    trail.withdraw(&read(3).request_id, &Ticket::completed(Ok(())));
    assert!(trail.take_unfinished().is_empty(), "the requests are still in flight");
    drop(trail);

    let trail = home.open();
    assert_eq!(trail.take_unfinished(), [read(1), read(4)]);
    assert!(trail.take_unfinished().is_empty());
    assert_eq!(found(&trail, &all()).await, [read(2)]);
    add(&trail, [read(1)]).await;
    drop(trail);
    let trail = home.open();
    assert_eq!(trail.take_unfinished(), [read(4)], "the process exited before it recorded the outcome");
    add(&trail, [read(4)]).await;
    drop(trail);
    assert!(home.open().take_unfinished().is_empty());
}

#[tokio::test]
async fn oversized_intent_batch_is_written() {
    let home = TrailFixture::new();
    let trail = home.open();
    // These intents share one batch, which is larger than both a log entry and a segment.
    begin(&trail, (0..200).map(long)).await;
    for time in 0..199 {
        drop(end(&trail, &long(time)));
    }
    drop(trail);
    assert_eq!(home.open().take_unfinished(), [long(199)]);
}

#[tokio::test]
async fn disk_recovery_spares_in_flight_intents() {
    let home = TrailFixture::new();
    let disk = home.dir.path().join("disk");
    let nothing = home.dir.path().join("nothing");
    fs::create_dir(&disk).unwrap();
    fs::write(&nothing, "").unwrap();
    let mount = |what: &Path| {
        let new = home.dir.path().join("new");
        std::os::unix::fs::symlink(what, &new).unwrap();
        fs::rename(new, home.audit()).unwrap();
    };
    mount(&disk);
    let trail = home.open();
    begin(&trail, (1..=2).map(read)).await;
    mount(&nothing);
    until("the log still accepts writes without its directory", async || trail.add(long(3)).durable().await.err())
        .await;
    mount(&disk);
    until("the trail did not recover", async || trail.add(read(4)).durable().await.ok()).await;
    assert!(trail.take_unfinished().is_empty(), "the requests are still in flight");
    end(&trail, &read(2)).durable().await.unwrap();
    drop(trail);
    assert_eq!(home.open().take_unfinished(), [read(1)]);
}

#[tokio::test]
async fn archiving_and_verification_skip_intents() {
    let home = TrailFixture { log_bytes: SEGMENT_BYTES, ..TrailFixture::new() };
    let trail = home.open();
    let mut records = requests(0..3_000);
    for some in records.chunks(100) {
        begin(&trail, some.to_vec()).await;
        for record in some.iter() {
            end(&trail, record);
        }
    }
    until("nothing is archived", async || (trail.archived() > 1_000).then_some(())).await;
    records.reverse();
    records.truncate(1_000);
    assert_eq!(found(&trail, &all()).await, records);
    let chain = only_chain(&trail, &[]);
    assert_eq!((chain.last - chain.first, chain.fault), (2_999, None));
    drop(trail);
    assert!(home.open().take_unfinished().is_empty());
}
