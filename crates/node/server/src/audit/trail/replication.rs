//! Copies audit records from the other members: their new records, and any that this node has lost.
//!
//! Peers are polled concurrently, so that a distant or unreachable one does not delay the records of the others. A *turn*
//! polls one peer. A *round* ends once every peer that responds has completed a turn that began during the round.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use audit::{Gap, GapCause, Hole, NodeTrail, Parcel, Trail};
use consensus::{Replica, TrailParcel, TrailPeer};
use key_service::record_term;
use storage::space::Budget;
use tokio::sync::Mutex;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until, timeout_at};
use types::{AccountId, NodeId};

use super::copy_backoff::{CopyBackoff, MissingTerm};
use super::{WARN_AFTER_FAILURES, rejoin};
use crate::config::Keys;

/// Interval between polls for new records on peers. A search for recent records starts a poll at once.
const COPY_INTERVAL: Duration = Duration::from_millis(400);
/// How long old records are fetched from one peer before it is the next one's turn.
const TURN_TIME: Duration = Duration::from_secs(2);
/// Maximum number of responses fetched for one hole in one turn.
const MAX_RESPONSES_PER_HOLE: usize = 16;
/// How often a request is sent if other peers keep supplying the same chain first.
const MAX_ATTEMPTS: usize = 3;
/// How often the peers are asked whether they have evicted the records that this node lacks.
const ROUNDS_PER_GAP_CHECK: u64 = 5;
/// How long a removed node is polled for the records of its last requests.
const REMOVAL_GRACE: Duration = Duration::from_secs(15);
/// How long after its removal a node may take to write the records of its last responses.
const LAST_RECORDS_DELAY: Duration = Duration::from_millis(200);

/// Replicates the other members' audit records for as long as the node runs.
pub(crate) async fn run(replica: Replica, trail: Arc<NodeTrail>, keys: Keys) {
    let copier = Arc::new(Copier { replica, trail, storing: Mutex::new(()), bulk: Mutex::new(()) });
    let Copier { replica, trail, .. } = &*copier;
    let mut turns =
        Turns { sources: BTreeMap::new(), running: JoinSet::new(), next_start: Instant::now() + COPY_INTERVAL };
    let mut has_merged = false;
    let mut merged = Vec::new();
    let mut requests = trail.round_requests();
    for number in 1..=u64::MAX {
        let _requested_or_due = timeout_at(turns.next_start, requests.changed()).await;
        let members: BTreeSet<NodeId> = replica.members().into_keys().collect();
        let round = trail.begin_copy_round(members.clone());
        turns.run_round(&copier, number).await;
        let sources = &turns.sources;
        let with = |supply| sources.values().filter(move |it| it.supply == Some(supply)).map(|it| it.peer.id);
        let has_backlog = with(Supply::Backlog).next().is_some();
        if !has_backlog && members.contains(&replica.id()) {
            let drained: BTreeSet<NodeId> = with(Supply::Nothing).collect();
            let responsive = with(Supply::Nothing).chain(with(Supply::Repairs)).collect();
            // Without any peer, this node cannot tell what the cluster lacks.
            if let Some(account) = copier.account().filter(|_| members.len() == 1 || !drained.is_empty()) {
                // A full peer may also evict records while this node is running, but too slow to copy them.
                let is_unexplained = |gap: &Gap| matches!(gap.cause, GapCause::Damage | GapCause::Uncopied);
                if !has_merged
                    || number.is_multiple_of(ROUNDS_PER_GAP_CHECK) && trail.current_gaps().iter().any(is_unexplained)
                {
                    Box::pin(copier.adopt_deletions(&drained)).await;
                }
                if let Err(error) = Box::pin(trail.review_former_members(account)).await {
                    tracing::debug!(%error, "cannot record the gaps of former members; retrying");
                }
                trail.finish_copy_round(round, &responsive, drained);
                // A hash chain is append-only, so the cluster's older records must be copied first.
                if !std::mem::replace(&mut has_merged, true) {
                    let _storing = copier.storing.lock().await;
                    merged = Box::pin(rejoin::merge_all(trail, &members, &keys, account)).await;
                }
                if !merged.is_empty() && copier.disk_is(|space| space.missing_for(0) > 0).await {
                    rejoin::delete(std::mem::take(&mut merged)).await;
                }
            } else {
                trail.finish_copy_round(round, &responsive, drained);
            }
        }
    }
}

/// Runs at most one turn at a time for each peer.
struct Turns {
    /// Each peer as it was after its last turn.
    sources: BTreeMap<NodeId, Source>,
    /// Each turn returns its updated source, and whether to poll it again.
    running: JoinSet<(Source, bool)>,
    next_start: Instant,
}

impl Turns {
    /// While the round waits for a slow peer, the others get further turns.
    async fn run_round(&mut self, copier: &Arc<Copier>, round: u64) {
        loop {
            self.start(copier, round);
            self.collect().await;
            if self.sources.values().all(|it| it.round == round || it.is_silent.load(Ordering::Relaxed)) {
                return;
            }
            sleep_until(self.next_start).await;
        }
    }

    fn start(&mut self, copier: &Arc<Copier>, round: u64) {
        self.next_start = Instant::now() + COPY_INTERVAL;
        let mut members = BTreeSet::new();
        for peer in copier.replica.trail_peers() {
            members.insert(peer.id);
            let source = self.sources.entry(peer.id).or_insert_with(|| Source::new(peer.clone()));
            source.peer = peer;
        }
        // Responsive members serve their own records. A third node would have to unpack and repack them.
        let responsive: Vec<_> = self.sources.values().filter(|it| it.supply.is_some()).map(|it| it.peer.id).collect();
        for (id, idle) in self.sources.iter_mut().filter(|(_, source)| !source.is_busy) {
            let source = Source { round, ..idle.clone() };
            idle.is_busy = true;
            let left_out = responsive.iter().copied().filter(|other| other != id).collect();
            self.running.spawn(copier.clone().turn(source, members.contains(id), left_out));
        }
    }

    /// Waits until all turns have ended, or the next ones are due.
    async fn collect(&mut self) {
        while let Ok(Some(ended)) = timeout_at(self.next_start, self.running.join_next()).await {
            match ended {
                Ok((source, true)) => {
                    if source.supply == Some(Supply::Backlog) {
                        self.next_start = Instant::now();
                    }
                    self.sources.insert(source.peer.id, source);
                }
                Ok((source, false)) => _ = self.sources.remove(&source.peer.id),
                Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
                // The runtime is shutting down.
                Err(_) => {}
            }
        }
    }
}

/// What a peer has left for this node after its turn.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Supply {
    /// Records that continue this node's chains.
    Backlog,
    /// Possibly records for a hole.
    Repairs,
    Nothing,
}

#[derive(Clone)]
struct Source {
    peer: TrailPeer,
    /// The round in which the turn began.
    round: u64,
    is_busy: bool,
    /// Whether the last status request failed. Shared with the running turn, so that a round waits for a returning peer.
    is_silent: Arc<AtomicBool>,
    /// `None` unless the peer is a member and its last turn succeeded.
    supply: Option<Supply>,
    /// Number of consecutive turns that failed or were skipped.
    failures: u64,
    last_error: String,
    backoff: Option<CopyBackoff>,
    /// The holes for which the peer has nothing more.
    requested: Vec<Hole>,
    removed_at: Option<Instant>,
}

impl Source {
    fn new(peer: TrailPeer) -> Self {
        Self {
            peer,
            round: 0,
            is_busy: false,
            is_silent: Arc::default(),
            supply: None,
            failures: 0,
            last_error: String::new(),
            backoff: None,
            requested: Vec::new(),
            removed_at: None,
        }
    }

    fn record(&mut self, turn: anyhow::Result<Supply>) {
        self.supply = turn.as_ref().ok().copied();
        let previous = self.backoff.take();
        let Err(error) = turn else {
            self.failures = 0;
            return;
        };
        // Asking a silent peer for its status costs nothing, and its records should be copied as soon as it returns.
        if !self.is_silent.load(Ordering::Relaxed) {
            self.backoff = Some(CopyBackoff::after(previous, &error, Instant::now()));
        }
        self.last_error = format!("{error:#}");
        self.count_failure();
    }

    fn count_failure(&mut self) {
        self.failures += 1;
        if self.failures == WARN_AFTER_FAILURES {
            tracing::warn!(peer = %self.peer.id, error = self.last_error, "cannot copy audit records from a peer");
        }
    }
}

struct Copier {
    replica: Replica,
    trail: Arc<NodeTrail>,
    /// Held while records are stored, and never during a request.
    storing: Mutex<()>,
    /// Held while a backlog or a hole is fetched, because several peers have the same records.
    bulk: Mutex<()>,
}

impl Copier {
    async fn turn(self: Arc<Self>, mut source: Source, is_member: bool, left_out: BTreeSet<NodeId>) -> (Source, bool) {
        let is_due = source.backoff.is_none_or(|it| it.has_ended(Instant::now(), self.replica.newest_key_term()));
        if is_member && !is_due {
            source.count_failure();
        } else if is_member {
            let polled = Box::pin(self.poll(&mut source, &left_out)).await;
            source.record(polled);
        }
        let is_kept = is_member || Box::pin(self.poll_removed(&mut source)).await;
        (source, is_kept)
    }

    /// Gives a member its turn. The chains of the nodes in `left_out` are not continued.
    async fn poll(&self, source: &mut Source, left_out: &BTreeSet<NodeId>) -> anyhow::Result<Supply> {
        if source.supply.is_none() {
            // This has a shorter timeout, so that a silent peer delays the round less.
            let status = self.replica.peer_trail_status(source.peer.id).await;
            source.is_silent.store(status.is_err(), Ordering::Relaxed);
            status?;
        }
        // A busy peer always has a few new records. They wait for the next round, which fetches them in one batch.
        if self.copy(&source.peer, left_out).await? {
            let _bulk = self.bulk.lock().await;
            let deadline = Instant::now() + TURN_TIME;
            while self.copy(&source.peer, left_out).await? {
                self.trail.report_backlog();
                if self.disk_is(|space| space.free < space.reserve / 2).await {
                    // Old records bypass the log, and arrive faster than the trail can evict others.
                    sleep(COPY_INTERVAL).await;
                }
                if Instant::now() >= deadline {
                    return Ok(Supply::Backlog);
                }
            }
        }
        if self.next_hole(source).await?.is_none() {
            return Ok(Supply::Nothing);
        }
        self.fill_holes(source).await
    }

    /// Fetches a removed node's last records, and none of other nodes. Returns whether to poll it again.
    async fn poll_removed(&self, source: &mut Source) -> bool {
        source.supply = None;
        if source.failures > 0 || source.removed_at.is_some_and(|at| at.elapsed() > REMOVAL_GRACE) {
            return false;
        }
        if source.removed_at.is_none() {
            source.removed_at = Some(Instant::now());
            sleep(LAST_RECORDS_DELAY).await;
        }
        self.copy_end(&source.peer).await.is_ok()
    }

    /// Copies a removed node's records, and declares the end of its chain once it has no more.
    async fn copy_end(&self, peer: &TrailPeer) -> anyhow::Result<()> {
        for _ in 0..MAX_ATTEMPTS {
            let known = self.trail.last_sequences();
            let parcels = self.fetch_chain(peer, peer.id, known.get(&peer.id).copied().unwrap_or(0)).await?;
            let has_more = Parcel::is_full_response(&parcels);
            if self.import(parcels, &known).await? && !has_more {
                let _storing = self.storing.lock().await;
                if let Some((last, account)) = self.trail.last_sequences().remove(&peer.id).zip(self.account()) {
                    self.trail.declare_end(peer.id, last, account).await?;
                }
                break;
            }
        }
        Ok(())
    }

    async fn disk_is(&self, condition: fn(&Budget) -> bool) -> bool {
        let dir = self.trail.dir().to_owned();
        let reserve = self.trail.reserve().clone();
        tasks::blocking(move || reserve.budget(&dir).is_ok_and(|budget| condition(&budget))).await.unwrap_or(false)
    }

    /// Returns the operators' account, once the cluster has one.
    fn account(&self) -> Option<AccountId> {
        self.replica.local_state().state.cluster().map(|cluster| cluster.account)
    }

    /// Copies one response. Returns whether the peer may have more.
    async fn copy(&self, peer: &TrailPeer, left_out: &BTreeSet<NodeId>) -> anyhow::Result<bool> {
        for _ in 0..MAX_ATTEMPTS {
            let mut known = self.trail.last_sequences();
            known.extend(left_out.iter().chain([&self.replica.id()]).map(|node| (*node, u64::MAX)));
            let parcels = self.fetch(peer, &known).await?;
            let has_more = Parcel::is_full_response(&parcels);
            if self.import(parcels, &known).await? || has_more {
                return Ok(has_more);
            }
        }
        Ok(false)
    }

    /// Stores parcels that follow the records in `known`. Skips the chains that have grown since, because an overlapping
    /// parcel would leave a gap. Returns whether it stored all parcels.
    async fn import(&self, mut parcels: Vec<Parcel>, known: &BTreeMap<NodeId, u64>) -> anyhow::Result<bool> {
        let received = parcels.len();
        if received == 0 {
            return Ok(true);
        }
        let _storing = self.storing.lock().await;
        let current = self.trail.last_sequences();
        parcels.retain(|parcel| current.get(&parcel.node) == known.get(&parcel.node));
        let is_complete = parcels.len() == received;
        let trail = self.trail.clone();
        tasks::blocking(move || trail.import_parcels(&parcels)).await??.durable().await?;
        audit::wait_while_congested(&*self.trail).await;
        Ok(is_complete)
    }

    /// Returns a hole that the peer has not been asked for.
    async fn next_hole(&self, source: &mut Source) -> anyhow::Result<Option<Hole>> {
        let trail = self.trail.clone();
        let holes = tasks::blocking(move || trail.holes()).await?;
        source.requested.retain(|hole| holes.contains(hole));
        // The holes before the start of each chain are usually empty, so they come last.
        let unrequested = holes.into_iter().filter(|hole| !source.requested.contains(hole));
        Ok(unrequested.max_by_key(|hole| *hole.sequences.start()))
    }

    /// Asks a peer for the records in each hole.
    async fn fill_holes(&self, source: &mut Source) -> anyhow::Result<Supply> {
        let _bulk = self.bulk.lock().await;
        let deadline = Instant::now() + TURN_TIME;
        loop {
            let Some(hole) = self.next_hole(source).await? else { return Ok(Supply::Nothing) };
            let mut rest = Some(hole.clone());
            for _ in 0..MAX_RESPONSES_PER_HOLE {
                let Some(part) = rest else { break };
                let parcels = self.fetch_chain(&source.peer, part.node, part.sequences.start() - 1).await?;
                let trail = self.trail.clone();
                let _storing = self.storing.lock().await;
                rest = tasks::blocking(move || trail.fill_hole(&part, &parcels)).await??;
            }
            // If the peer supplied anything, what remains is a different hole.
            source.requested.push(hole);
            if Instant::now() >= deadline {
                return Ok(Supply::Repairs);
            }
        }
    }

    /// Learns which records had expired or been evicted before this node could copy them.
    async fn adopt_deletions(&self, peers: &BTreeSet<NodeId>) {
        for peer in peers {
            let Ok(status) = self.replica.peer_trail_status(*peer).await else { continue };
            let trail = self.trail.clone();
            let adopt = move || trail.adopt_expiry(&status).and_then(|()| trail.adopt_evictions(&status));
            if let Ok(Err(error)) = tasks::blocking(adopt).await {
                tracing::warn!(%error, "cannot note which audit records the peers have deleted");
            }
        }
    }

    /// Fetches the records of `node` that follow `sequence`.
    async fn fetch_chain(&self, peer: &TrailPeer, node: NodeId, sequence: u64) -> anyhow::Result<Vec<Parcel>> {
        let nodes = self.trail.last_sequences().into_keys().chain(self.replica.members().into_keys());
        let mut known: BTreeMap<_, _> = nodes.map(|node| (node, u64::MAX)).collect();
        known.insert(node, sequence);
        let mut parcels = self.fetch(peer, &known).await?;
        parcels.retain(|parcel| parcel.node == node);
        Ok(parcels)
    }

    async fn fetch(&self, peer: &TrailPeer, known: &BTreeMap<NodeId, u64>) -> anyhow::Result<Vec<Parcel>> {
        let parcels = self.replica.peer_trail(peer, known).await?;
        if let Some(term) = parcels.iter().filter_map(|parcel| record_term(&parcel.sealed)).max() {
            anyhow::ensure!(term <= self.replica.newest_key_term(), MissingTerm(term));
        }
        Ok(parcels.into_iter().map(|TrailParcel { node, first, sealed }| Parcel { node, first, sealed }).collect())
    }
}
