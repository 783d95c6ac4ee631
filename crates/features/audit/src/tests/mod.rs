//! Tests of the on-disk trail's guarantees across restarts, corruption and disk loss.

mod aging;
mod backup;
mod compression;
mod damage;
mod durability;
mod forks;
mod gaps;
mod intents;
mod repair;
mod replication;
mod retention;
mod search;
mod summary;
mod witness;

use std::fs;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use key_service::Barrier;
use sha2::{Digest, Sha256};
use storage::space::Reserve;
use tempfile::TempDir;
use types::{ClusterId, NodeId, Timestamp, TrailChain};

use crate::fixtures::read;
use crate::{Anchor, Attribute, NodeTrail, Record, Search, Ticket, Trail, TrailOptions};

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
        let trail = self.open_before_upgrade();
        trail.follow_cluster_version(|| true);
        trail
    }

    /// Opens a trail that writes the formats of cluster version 7.
    fn open_before_upgrade(&self) -> NodeTrail {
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
            reserve: Reserve::default(),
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

/// Returns a large record that hardly compresses, so that only a few are needed to fill a log.
fn long(time: u64) -> Record {
    let noise =
        (0..125_u8).flat_map(|block| Sha256::new().chain_update(time.to_le_bytes()).chain_update([block]).finalize());
    Record { user_agent: Some(noise.map(|byte| char::from(b'!' + byte % 94)).collect()), ..read(time) }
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
    let at = SEGMENT_BYTES / 2 + 100;
    let mut byte = [0];
    file.read_exact_at(&mut byte, at).unwrap();
    file.write_all_at(&[!byte[0]], at).unwrap();
}

/// Adds the final record of a request whose intent was in an earlier batch.
fn end(trail: &NodeTrail, record: &Record) -> Ticket {
    trail.end(record, &Ticket::completed(Ok(())))
}

/// Replicates the missing records from `from` to `to`, as peers do.
async fn copy(from: &NodeTrail, to: &NodeTrail) {
    loop {
        let parcels = from.parcels_after(&to.last_sequences()).unwrap();
        if parcels.iter().all(|parcel| parcel.node == to.node()) {
            return;
        }
        to.import_parcels(&parcels).unwrap().durable().await.unwrap();
    }
}

/// Returns the anchor that the cluster would currently hold for a trail.
fn anchor(trail: &NodeTrail) -> Anchor {
    Anchor { node: trail.node(), head: trail.head().unwrap(), time: Timestamp::ZERO }
}
