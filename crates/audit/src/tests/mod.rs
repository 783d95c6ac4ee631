//! Tests of the on-disk trail's guarantees across restarts, corruption and disk loss.

mod aging;
mod backup;
mod repair;
mod retention;
mod search;
mod summary;
mod witness;

use std::fs;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use key_service::Barrier;
use tempfile::TempDir;
use types::{ClusterId, NodeId, Timestamp, TrailChain};

use crate::fixtures::read;
use crate::{
    Anchor, Attribute, Head, MemoryTrail, NodeTrail, Page, Record, RecordPosition, Search, Ticket, Trail, TrailOptions,
    Unavailable,
};

const SEGMENT_BYTES: u64 = 256 << 10;
/// Timeout for background maintenance.
const WAIT_TIMEOUT: Duration = Duration::from_secs(20);

/// A node's temporary directory, in memory where possible, and its cluster's barrier.
struct TrailFixture {
    dir: TempDir,
    cluster: Arc<Barrier>,
    node: NodeId,
    log_bytes: u64,
    archive_bytes: u64,
    now: fn() -> Timestamp,
}

impl TrailFixture {
    fn new() -> Self {
        let memory = Path::new("/dev/shm");
        let dir = if memory.is_dir() { TempDir::new_in(memory) } else { TempDir::new() }.unwrap();
        let cluster = Arc::new(Barrier::ephemeral(ClusterId([7; 16])));
        let now = || Timestamp::from_millis(1_000_000);
        Self { dir, cluster, node: NodeId(3), log_bytes: u64::MAX, archive_bytes: u64::MAX, now }
    }

    /// Returns a fixture for another node of the same cluster.
    fn of_peer(&self) -> Self {
        Self { cluster: Arc::clone(&self.cluster), node: NodeId(4), ..Self::new() }
    }

    fn audit(&self) -> PathBuf {
        self.dir.path().join("audit")
    }

    fn open(&self) -> NodeTrail {
        NodeTrail::open(self.audit(), self.node, Arc::clone(&self.cluster), self.options()).unwrap()
    }

    fn options(&self) -> TrailOptions {
        TrailOptions {
            segment_bytes: SEGMENT_BYTES,
            log_bytes: self.log_bytes,
            archive_bytes: self.archive_bytes,
            days: 90,
            region: "us-east-1".to_owned(),
            now: self.now,
            retention_now: None,
            supervisor: tasks::Supervisor::default(),
        }
    }
}

fn all() -> Search {
    Search {
        account: None,
        region: None,
        attributes: Vec::new(),
        from: Timestamp::ZERO,
        until: Timestamp::from_millis(u64::MAX),
        before: None,
        limit: 1_000,
    }
}

fn with(attribute: Attribute) -> Search {
    Search { attributes: vec![attribute], ..all() }
}

async fn found(trail: &impl Trail, search: &Search) -> Vec<Record> {
    trail.find(search).await.unwrap().records.into_iter().map(|located| located.record).collect()
}

async fn add(trail: &impl Trail, records: impl IntoIterator<Item = Record>) {
    let tickets: Vec<_> = records.into_iter().map(|record| trail.add(record)).collect();
    for ticket in tickets {
        ticket.durable().await.unwrap();
    }
}

/// Polls `look` until it returns a value.
async fn until<T>(what: &str, mut look: impl AsyncFnMut() -> Option<T>) -> T {
    let began = Instant::now();
    loop {
        if let Some(seen) = look().await {
            return seen;
        }
        assert!(began.elapsed() < WAIT_TIMEOUT, "{what}");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

#[tokio::test]
async fn searches_do_not_starve_other_accounts() {
    let home = TrailFixture::new();
    let trail = home.open();
    let greedy = types::AccountId::from_number(7);
    let _slots: Vec<_> = std::iter::from_fn(|| trail.search_slots().try_acquire(greedy, 1).ok()).collect();
    let search = Search { account: Some(crate::fixtures::account()), ..all() };
    tokio::time::timeout(WAIT_TIMEOUT, trail.find(&search)).await.unwrap().unwrap();
}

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
        let (trail, in_flight) = (Arc::clone(&trail), Arc::clone(&in_flight));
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
    let (mut times, mut pages) = (Vec::new(), 0);
    loop {
        let Page { records, next } = trail.find(&search).await.unwrap();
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
    let (trail, other) = (home.open(), peer.open());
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
async fn search_matches_full_scan() {
    let (home, model) = (TrailFixture::new(), MemoryTrail::default());
    let trail = home.open();
    // Timestamps repeat and sometimes go backwards.
    for number in 0..300_u64 {
        let mut record = read(number / 2 * 7 % 150);
        record.actor.name = Some(format!("user-{}", number % 7));
        record.resources[0].name = Some(format!("secret-{}", number % 11));
        if number % 5 == 0 {
            record.action = "kms:Decrypt".to_owned();
            record.region = "eu-central-1".to_owned();
            record.read_only = false;
        }
        model.add(record.clone()).durable().await.unwrap();
        trail.add(record).durable().await.unwrap();
    }
    let text = str::to_owned;
    let time = Timestamp::from_millis;
    let searches = [
        all(),
        with(Attribute::Username(text("user-3"))),
        with(Attribute::Username(text("user"))),
        with(Attribute::ResourceName(text("secret-10"))),
        with(Attribute::ResourceName(text("arn:aws:secretsmanager:us-east-1:000000000042:secret:prod/db-a1B2c3"))),
        with(Attribute::ResourceType(text("AWS::SecretsManager::Secret"))),
        with(Attribute::EventName(text("Decrypt"))),
        with(Attribute::EventSource(text("kms.amazonaws.com"))),
        with(Attribute::EventSource(text("kms"))),
        with(Attribute::ReadOnly(false)),
        with(Attribute::AccessKeyId(text("AKIAEXAMPLE"))),
        with(Attribute::AccessKeyId(text("AKIAOTHER"))),
        Search { region: Some(text("eu-central-1")), from: time(20), until: time(80), ..all() },
        Search { account: types::AccountId::from_number(43), ..all() },
    ];
    for search in &searches {
        let expected = found(&model, search).await;
        assert_eq!(found(&trail, search).await, expected, "{search:?}");
        let (mut paged, mut page) = (Vec::new(), Search { limit: 7, ..search.clone() });
        loop {
            let Page { records, next } = trail.find(&page).await.unwrap();
            assert!(records.len() <= 7);
            paged.extend(records.into_iter().map(|located| located.record));
            page.before = next;
            if next.is_none() {
                break;
            }
        }
        assert_eq!(paged, expected, "{search:?}");
    }
    assert!(found(&model, &searches[1]).await.len() > 40, "the searches find something");
}

#[tokio::test]
async fn event_is_found_by_id() {
    let home = TrailFixture::new();
    let trail = home.open();
    add(&trail, (0..200).map(read)).await;
    let page = trail.find(&Search { limit: 60, ..all() }).await.unwrap();
    let wanted = &page.records[50];
    let located = trail.find(&with(Attribute::EventId(wanted.event_id.clone()))).await.unwrap();
    assert_eq!(located, Page { records: vec![wanted.clone()], next: None });
    let RecordPosition { node, sequence, .. } = wanted.position;
    assert_eq!((node, sequence), (3, trail.head().unwrap().sequence - 50));
    assert!(found(&trail, &with(Attribute::EventId("1".to_owned()))).await.is_empty());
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

/// Verifies a single-node trail and returns its chain.
fn only_chain(trail: &NodeTrail, anchors: &[Anchor]) -> TrailChain {
    let mut chains = trail.verify(anchors).unwrap();
    assert_eq!(chains.len(), 1);
    chains.remove(0)
}

/// Returns realistic records with random request IDs, so that they do not compress unrealistically well.
fn requests(times: std::ops::Range<u64>) -> Vec<Record> {
    let request = |time| Record { request_id: uuid::Uuid::new_v4().to_string(), ..read(time) };
    times.map(request).collect()
}

#[tokio::test]
async fn archived_records_are_compressed_and_searchable() {
    let home = TrailFixture { log_bytes: 1 << 20, ..TrailFixture::new() };
    let trail = home.open();
    let mut records = requests(0..4_000);
    records[77].actor.name = Some("eve".to_owned());
    let (mut expected, eve) = (records.clone(), records[77].clone());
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
        let (mut search, mut count) = (all(), 0);
        while let Page { records, next: Some(next) } = trail.find(&search).await.unwrap() {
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

/// Returns a large record, so that only a few are needed to fill a log.
fn long(time: u64) -> Record {
    Record { user_agent: Some("x".repeat(4_000)), ..read(time) }
}

/// Adds large records in small batches.
async fn add_long(trail: &NodeTrail, times: std::ops::Range<u64>) {
    for times in times.collect::<Vec<_>>().chunks(50) {
        add(trail, times.iter().copied().map(long)).await;
    }
}

/// Corrupts one of the first 50 large records on disk.
fn damage_log(home: &TrailFixture) {
    let segment = home.audit().join("log").join("0000000001.log");
    let file = fs::File::options().read(true).write(true).open(segment).unwrap();
    // Flip a byte mid-sector. Reads do not check the sector's own checksum.
    let (at, mut byte) = (SEGMENT_BYTES / 2 + 100, [0]);
    file.read_exact_at(&mut byte, at).unwrap();
    file.write_all_at(&[!byte[0]], at).unwrap();
}

#[tokio::test]
async fn archiving_quarantines_damaged_entry() {
    let home = TrailFixture { log_bytes: 7 << 20, ..TrailFixture::new() };
    let trail = home.open();
    // Enough records to overflow the cache, but not enough to trigger archiving.
    add_long(&trail, 0..1_500).await;
    damage_log(&home);
    add_long(&trail, 1_500..2_000).await;
    until("the log is not archived", async || (trail.archived() > 500).then_some(())).await;
    let gaps = with(Attribute::EventName("AuditGap".to_owned()));
    let gap = until("the gap is not recorded", async || found(&trail, &gaps).await.pop()).await;
    assert!((1..=50).contains(&gap.count), "{} records are lost", gap.count);
    assert!(home.audit().join("damaged-1").join("log").join("0000000001.log").exists(), "the segment is kept");
    for times in [0..=10, 60..=100] {
        let (from, until) = (Timestamp::from_millis(*times.start()), Timestamp::from_millis(*times.end()));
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

/// Logs an intent for each request.
async fn begin(trail: &NodeTrail, requests: impl IntoIterator<Item = Record>) {
    let tickets: Vec<_> = requests.into_iter().map(|request| trail.begin(&request).unwrap()).collect();
    for ticket in tickets {
        ticket.durable().await.unwrap();
    }
}

/// Adds the final record of a request whose intent was in an earlier batch.
fn end(trail: &NodeTrail, record: &Record) -> Ticket {
    trail.end(record, &Ticket::completed(Ok(())))
}

#[tokio::test]
async fn unfinished_requests_of_a_former_node_are_adopted() {
    let home = TrailFixture::new();
    let trail = home.open();
    trail.enable_intents(|| true);
    trail.begin(&read(1)).unwrap().durable().await.unwrap();
    drop(trail);

    let successor = home.of_peer();
    let trail = successor.open();
    trail.enable_intents(|| true);
    let former = trail.open_former(&home.audit()).unwrap();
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
    trail.enable_intents(|| true);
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
    trail.enable_intents(|| true);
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
    assert!(trail.begin(&read(0)).is_none(), "intent records are not enabled yet");
    trail.enable_intents(|| true);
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
    trail.enable_intents(|| true);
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
    let (disk, nothing) = (home.dir.path().join("disk"), home.dir.path().join("nothing"));
    fs::create_dir(&disk).unwrap();
    fs::write(&nothing, "").unwrap();
    let mount = |what: &Path| {
        let new = home.dir.path().join("new");
        std::os::unix::fs::symlink(what, &new).unwrap();
        fs::rename(new, home.audit()).unwrap();
    };
    mount(&disk);
    let trail = home.open();
    trail.enable_intents(|| true);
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
    trail.enable_intents(|| true);
    let mut records = requests(0..3_000);
    for some in records.chunks(100) {
        begin(&trail, some.to_vec()).await;
        some.iter().for_each(|record| drop(end(&trail, record)));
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

#[tokio::test]
async fn downgrade_purges_intents() {
    let home = TrailFixture::new();
    let trail = home.open();
    let is_allowed = Arc::new(AtomicBool::new(true));
    let allowed = Arc::clone(&is_allowed);
    trail.enable_intents(move || allowed.load(Ordering::Relaxed));
    begin(&trail, [read(1)]).await;
    assert!(trail.log_has_intents());
    is_allowed.store(false, Ordering::Relaxed);
    assert!(trail.begin(&read(2)).is_none());
    // Archiving waits for the last intent to be resolved.
    let (forgotten, ()) = tokio::join!(trail.purge_intents(), async { drop(end(&trail, &read(1))) });
    forgotten.unwrap();
    add(&trail, [read(2)]).await;
    assert!(!trail.log_has_intents());
    assert_eq!(found(&trail, &all()).await, [read(2), read(1)]);
}

#[tokio::test]
async fn sinks_skip_only_damaged_records() {
    let home = TrailFixture::new();
    let trail = home.open();
    add_long(&trail, 0..1_500).await;
    damage_log(&home);
    let (mut times, mut after) = (Vec::new(), 0);
    loop {
        let records = trail.own_after(after).unwrap();
        let Some(last) = records.last() else { break };
        after = last.position.sequence;
        times.extend(records.iter().map(|located| located.position.time.as_millis()));
    }
    assert_eq!(after, trail.head().unwrap().sequence);
    let lost: Vec<u64> = (0..1_500).filter(|time| !times.contains(time)).collect();
    assert!(!lost.is_empty() && lost.iter().all(|time| *time < 50), "{lost:?}");
    assert!(times.is_sorted_by(|one, next| one < next), "each record is returned once, in order");
}

/// Replicates the missing records from `from` to `to`, as peers do.
async fn copy(from: &NodeTrail, to: &NodeTrail) {
    loop {
        let parcels = from.parcels_after(&to.last_sequences(), to.accepts_packed()).unwrap();
        if parcels.iter().all(|parcel| parcel.node == to.node()) {
            return;
        }
        to.import_parcels(&parcels).unwrap().durable().await.unwrap();
    }
}

#[tokio::test]
async fn records_replicate_to_every_node() {
    let home = TrailFixture { log_bytes: 1 << 20, ..TrailFixture::new() };
    let peer = home.of_peer();
    let (one, other) = (home.open(), peer.open());
    // This also lets copies be stored compressed.
    one.enable_intents(|| true);
    other.enable_intents(|| true);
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
    let parcels = || trail.parcels_after(&known, false).unwrap();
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
    let (one, other) = (home.open(), peer.open());
    add(&one, [read(1)]).await;
    assert!(one.parcels_after(&other.last_sequences(), false).unwrap().is_empty());
    let kept = read(now().as_millis());
    add(&one, [kept.clone()]).await;
    copy(&one, &other).await;
    assert_eq!(found(&other, &all()).await, [kept]);
    assert_eq!(one.last_sequences(), other.last_sequences());
}

#[tokio::test]
async fn nothing_expires_until_the_retention_is_known() {
    let home = TrailFixture { now: || Timestamp::from_millis(1_000_000).plus_days(91), ..TrailFixture::new() };
    let trail =
        NodeTrail::open_without_deleting(home.audit(), home.node, home.cluster.clone(), home.options()).unwrap();
    for number in 1..=2 {
        add(&trail, [read(number)]).await;
        trail.settle().await;
    }
    for (days, is_kept) in [(2_555, true), (90, false)] {
        trail.enforce_retention(crate::RetentionLimits { days, archive_bytes: u64::MAX });
        trail.settle().await;
        assert_eq!(found(&trail, &all()).await.contains(&read(1)), is_kept, "{days} days");
    }
}

/// Returns the anchor that the cluster would currently hold for a trail.
fn anchor(trail: &NodeTrail) -> Anchor {
    Anchor { node: trail.node(), head: trail.head().unwrap(), time: Timestamp::ZERO }
}

#[tokio::test]
async fn tampering_contradicts_anchors_and_copies() {
    let (home, forged) = (TrailFixture::new(), TrailFixture::new());
    let forged = TrailFixture { cluster: Arc::clone(&home.cluster), ..forged };
    let peer = home.of_peer();
    let (trail, other) = (home.open(), peer.open());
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
    let parcels = early.parcels_after(&other.last_sequences(), false).unwrap();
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
    let (from, to) = (ahead.open(), behind.open());
    add(&from, [read(1)]).await;
    let parcels = from.parcels_after(&to.last_sequences(), to.accepts_packed()).unwrap();
    assert!(to.import_parcels(&parcels).is_err());
    assert!(to.contradicted_chains().is_empty(), "the parcels are unmodified");
    behind.cluster.adopt(&ahead.cluster);
    copy(&from, &to).await;
    assert_eq!(found(&to, &all()).await, [read(1)]);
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
    let (log, terms) = (fs::read(&segment).unwrap(), fs::read(audit.join("terms")).unwrap());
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

#[tokio::test]
async fn each_after_visits_every_record_once() {
    let home = TrailFixture::new();
    let of_peer = home.of_peer();
    let (trail, peer) = (home.open(), of_peer.open());
    peer.enable_intents(|| true);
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
