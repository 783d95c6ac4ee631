//! Starts a replica's background tasks.

use std::sync::Arc;

use crate::base::clock::probation_file::{self, ProbationFile};
use crate::base::data_dir::loss::Loss;
use crate::base::raft::type_config::Membership;
use crate::protocol::local_store::{checkpoint, log_end, scrub};
use crate::protocol::maintenance::{floor, gc, purge, state_digests, upgrade};
use crate::protocol::membership::{eviction, join, trail_failure};
use crate::protocol::read::{quorum, read_index};
use crate::protocol::restore::fencing;
use crate::protocol::write::{queue, storage_quota};
use crate::protocol::{elections, epoch_check, latency, refill, rollback_detection, status, trust};
use crate::replica::ReplicaCore;

/// Starts the queues. They outlive Raft, so that every request gets a response.
pub(super) fn spawn_queues(core: &ReplicaCore, proposals: queue::Receiver, reads: read_index::WaiterQueue) {
    let critical = core.handles.supervisor.critical();
    critical.spawn_loop("write queue", &core.writes, |ticker| queue::run(ticker, proposals, critical.clone()));
    critical.spawn_loop("read queue", &core.reads, |ticker| read_index::run_rounds(ticker, reads, critical.clone()));
}

/// Starts the loops, which end when Raft stops. Those that process tenants' data are isolated. `led_term` is the Raft
/// term that this node was leading when it stopped.
pub(super) fn spawn_loops(
    core: &ReplicaCore,
    file: ProbationFile,
    loss: Option<Loss>,
    membership: Option<Membership>,
    led_term: Option<u64>,
) {
    let handles = &core.handles;
    let view = handles.view.clone();
    let eviction = handles.eviction.clone();
    let has_stopped = move || view.has_stopped();
    let is_evicted = move || eviction.current().is_some();
    let running = handles.supervisor.critical().until(has_stopped.clone());
    let member = running.until(is_evicted.clone());
    let isolated = handles.supervisor.isolated().until(has_stopped);

    running.spawn_loop("catch-up detection", &core.reads, read_index::detect_catch_up);
    running.spawn_loop("election", &handles.elections, elections::run);
    if let Some(term) = led_term {
        member.spawn_loop("re-election", &handles.elections, |ticker| elections::reclaim_leadership(ticker, term));
    }
    running.spawn_loop("quorum monitor", &core.reads, quorum::watch);
    running.spawn("Raft event log", status::log_changes(handles.view.server.clone()));
    let writes = Arc::downgrade(&core.writes);
    let stored_bytes = move || writes.upgrade().map_or(0, |writes| writes.storage_status().bytes.total());
    running.spawn_loop("checkpoint", &core.store, |ticker| checkpoint::run(ticker, stored_bytes));
    running.spawn_loop("log end record", &core.store, log_end::run);
    running.spawn_loop("scrub", &core.store, scrub::run);
    if let Some(loss) = loss {
        running.spawn_loop("refill", &core.refiller, |ticker| refill::run(ticker, loss, membership));
    }
    member.spawn_loop("eviction check", &core.evictions, eviction::run);
    running.spawn_loop("join", &core.changes, join::run);
    running.spawn_loop("clock record", &core.store, |ticker| probation_file::run(ticker, handles.clock.clone(), file));
    isolated.spawn_loop("storage count", &core.writes, storage_quota::run);
    isolated.until(is_evicted.clone()).spawn_loop("purge", &core.cleanup, purge::run);
    isolated.until(is_evicted).spawn_loop("garbage collection", &core.cleanup, gc::run);
    running.spawn_loop("rollback detection", &core.boot_tracker, rollback_detection::run);
    running.spawn_loop("latency monitor", &core.latency, latency::run);
    member.spawn_loop("cluster version floor", &core.upgrades, floor::run);
    member.spawn_loop("cluster upgrade", &core.upgrades, upgrade::run);
    let digests = handles.publisher.digests.clone();
    isolated.spawn_loop("state digest", &core.upgrades, |ticker| state_digests::run(ticker, digests));
    member.spawn_loop("audit trail monitor", &core.transfers, trail_failure::transfer_on_trail_failure);
    running.spawn_loop("epoch check", &core.epoch_check, epoch_check::run);
    member.spawn_loop("fencing", &core.fencing, fencing::run);
    member.spawn_loop("peer trust", &core.trust, trust::run);
}
