//! Fails when a put, a get or a stored secret becomes more or less expensive than `tests/golden/cost.txt` says.
//!
//! The test counts allocations and written bytes, which do not depend on the machine or its load. It leaves out the
//! frontends and Raft, whose work depends on timing.

mod golden;
mod node;

use std::sync::Arc;
use std::time::Duration;

use consensus::Published;
use key_service::Barrier;
use storage::log::LogEntry;
use storage::{Head, SledStateStore, StateStore};
use types::ClusterId;
use worst_case::{Usage, rerun_in_own_process};

use self::node::{Node, log_id, replay};

const SECRETS: usize = 1_000;
/// The audit trail's maintenance and the logs' preallocation run on their own threads, and can add to any round. Costs
/// are therefore the median of several rounds.
const ROUNDS: usize = 5;
const REQUESTS_PER_ROUND: usize = SECRETS / ROUNDS;

/// The resources that one operation uses, on average.
#[derive(Clone, Copy)]
struct Cost {
    allocations: f64,
    bytes_written: f64,
}

impl Cost {
    async fn measure(operations: usize, work: impl Future<Output = ()>) -> Self {
        let before = Usage::now();
        work.await;
        let after = Usage::now();
        Self {
            allocations: (after.allocations - before.allocations) as f64 / operations as f64,
            bytes_written: (after.bytes_written - before.bytes_written) as f64 / operations as f64,
        }
    }

    fn median(rounds: &[Self]) -> Self {
        let median = |field: fn(&Self) -> f64| {
            let mut values: Vec<f64> = rounds.iter().map(field).collect();
            values.sort_by(f64::total_cmp);
            values[values.len() / 2]
        };
        Self { allocations: median(|cost| cost.allocations), bytes_written: median(|cost| cost.bytes_written) }
    }
}

#[test]
fn costs_match_golden_file() {
    if rerun_in_own_process() {
        return;
    }
    // With an I/O driver, every wakeup from another thread would be a write.
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
    golden::assert_matches(&runtime.block_on(Box::pin(measure_all())));
}

async fn measure_all() -> Vec<(String, f64)> {
    let dir = storage::scratch::directory();
    let barrier = Arc::new(Barrier::ephemeral(ClusterId([1; 16])));
    let mut node = Node::start(dir.path(), &barrier).await;
    for secret in 0..SECRETS {
        node.create(secret).await;
        // Lets the proposal results expire, so that they are not counted as part of a secret.
        node.advance_clock(Duration::from_mins(1));
    }
    node.count_stored_bytes();
    node.archive_audit_log().await;
    let creations = node.log_entries();

    let mut puts = Vec::new();
    let mut gets = Vec::new();
    let mut archives = Vec::new();
    for round in 0..ROUNDS {
        let put = async {
            for secret in (round..SECRETS).step_by(ROUNDS) {
                node.put(secret).await;
            }
            node.count_stored_bytes();
        };
        puts.push(Cost::measure(REQUESTS_PER_ROUND, put).await);
        let get = async {
            for secret in 0..REQUESTS_PER_ROUND {
                node.get(secret).await;
            }
        };
        gets.push(Cost::measure(REQUESTS_PER_ROUND, get).await);
        archives.push(Cost::measure(2 * REQUESTS_PER_ROUND, node.archive_audit_log()).await);
    }
    let updated = node.published();
    // The remaining measurements are taken only once, so they must not see the node's threads.
    drop(node);

    let live_bytes = live_bytes(&barrier, &creations) as f64 / SECRETS as f64;
    let (store, _) = SledStateStore::open(&dir.path().join("state"), barrier.clone()).unwrap();
    let with_extra_copy = checkpoint_cost(&store, &updated).await.bytes_written;
    store.keep_second_copy(false).unwrap();
    let checkpoint = checkpoint_cost(&store, &updated).await;
    assert!(
        !golden::is_within_tolerance(checkpoint.bytes_written, with_extra_copy),
        "an extra copy would go unnoticed"
    );

    let mut rows = Vec::new();
    for (name, cost) in [
        ("put", Cost::median(&puts)),
        ("get", Cost::median(&gets)),
        ("checkpoint-per-put", checkpoint),
        ("audit-archive-per-request", Cost::median(&archives)),
    ] {
        rows.push((format!("{name}.allocations"), cost.allocations));
        rows.push((format!("{name}.bytes-written"), cost.bytes_written));
    }
    rows.push(("secret.live-bytes".to_owned(), live_bytes));
    rows
}

/// Returns the heap bytes of the state that `entries` produce.
fn live_bytes(barrier: &Arc<Barrier>, entries: &[LogEntry]) -> usize {
    let state = replay(barrier, entries);
    assert_eq!(state.secret_count(), SECRETS);
    let with_state = Usage::now();
    drop(state);
    with_state.live_bytes - Usage::now().live_bytes
}

/// Measures the checkpoint that follows one put to every secret.
async fn checkpoint_cost(store: &impl StateStore, updated: &Published) -> Cost {
    let head = Head { last: log_id(updated.applied_index), membership_log_id: None, membership: Vec::new() };
    Cost::measure(SECRETS, async { store.checkpoint(&updated.state, head).unwrap() }).await
}
