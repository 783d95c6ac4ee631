//! Copies audit records from the other members: their new records, and any that this node has lost.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use audit::{Hole, NodeTrail, Parcel, Trail};
use consensus::{Replica, TrailParcel, TrailPeer};
use types::NodeId;

use super::{WARN_AFTER_FAILURES, rejoin};

/// Interval between polls for new records on peers. Records older than this can be found by a search on any node.
const COPY_INTERVAL: Duration = Duration::from_millis(400);
/// How long records are fetched from one peer before it is the next one's turn.
const TURN_TIME: Duration = Duration::from_secs(2);
/// Maximum number of responses fetched for one hole in one turn.
const MAX_RESPONSES_PER_HOLE: usize = 16;
/// How long a removed node is polled for the records of its last requests.
const REMOVAL_GRACE: Duration = Duration::from_secs(15);

/// Replicates the other members' audit records for as long as the node runs.
pub(crate) async fn run(replica: Replica, trail: Arc<NodeTrail>) {
    let copier = Copier { replica, trail };
    let Copier { replica, trail } = &copier;
    let mut sources = BTreeMap::<NodeId, Source>::new();
    let mut has_merged = false;
    let mut has_backlog = false;
    loop {
        if !has_backlog {
            tokio::time::sleep(COPY_INTERVAL).await;
        }
        let members: BTreeSet<NodeId> = replica.members().into_keys().collect();
        let round = trail.begin_copy_round(members.clone());
        for peer in replica.trail_peers() {
            let source = sources.entry(peer.id).or_insert_with(|| Source::new(peer.clone()));
            source.peer = peer;
        }
        for id in Vec::from_iter(sources.keys().copied()) {
            let Some(mut source) = sources.remove(&id) else { continue };
            if members.contains(&id) {
                // Responsive members serve their own records. A third node would have to unpack and repack them.
                let responsive = sources.values().filter(|it| it.supply.is_some()).map(|it| it.peer.id).collect();
                let polled = Box::pin(copier.poll(&mut source, &responsive)).await;
                source.record(polled);
            } else if !Box::pin(copier.poll_removed(&mut source)).await {
                continue;
            }
            sources.insert(id, source);
        }
        let with = |supply| sources.values().filter(move |it| it.supply == Some(supply)).map(|it| it.peer.id);
        has_backlog = with(Supply::Backlog).next().is_some();
        if !has_backlog && members.contains(&replica.id()) {
            let drained: BTreeSet<NodeId> = with(Supply::Nothing).collect();
            let is_first = !has_merged && (members.len() == 1 || !drained.is_empty());
            if is_first {
                Box::pin(copier.adopt_expiry(&drained)).await;
            }
            trail.finish_copy_round(round, drained);
            // A hash chain is append-only, so the cluster's older records must be copied first.
            if is_first {
                Box::pin(rejoin::merge_all(trail, &members)).await;
                has_merged = true;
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

struct Source {
    peer: TrailPeer,
    /// `None` unless the peer is a member and its last turn succeeded.
    supply: Option<Supply>,
    /// Number of consecutive failed turns.
    failures: u64,
    /// The holes for which the peer has nothing more.
    requested: Vec<Hole>,
    removed_at: Option<Instant>,
}

impl Source {
    const fn new(peer: TrailPeer) -> Self {
        Self { peer, supply: None, failures: 0, requested: Vec::new(), removed_at: None }
    }

    fn record(&mut self, turn: anyhow::Result<Supply>) {
        self.supply = turn.as_ref().ok().copied();
        self.failures = if turn.is_ok() { 0 } else { self.failures + 1 };
        if let Err(error) = turn
            && self.failures == WARN_AFTER_FAILURES
        {
            tracing::warn!(peer = %self.peer.id, error = format!("{error:#}"), "cannot copy audit records from a peer");
        }
    }
}

struct Copier {
    replica: Replica,
    trail: Arc<NodeTrail>,
}

impl Copier {
    /// Gives a member its turn. The chains of the nodes in `left_out` are not continued.
    async fn poll(&self, source: &mut Source, left_out: &BTreeSet<NodeId>) -> anyhow::Result<Supply> {
        if source.supply.is_none() {
            // This has a shorter timeout, so that a silent peer delays the others less.
            self.replica.peer_trail_status(source.peer.id).await?;
        }
        let deadline = Instant::now() + TURN_TIME;
        // A busy peer always has a few new records. They wait for the next round, which fetches them in one batch.
        if self.copy(&source.peer, left_out).await? {
            while self.copy(&source.peer, left_out).await? {
                self.trail.report_backlog();
                if Instant::now() >= deadline {
                    return Ok(Supply::Backlog);
                }
            }
        }
        self.fill_holes(source, deadline).await
    }

    /// Fetches a removed node's last records, and none of other nodes. Returns whether to poll it again.
    async fn poll_removed(&self, source: &mut Source) -> bool {
        source.supply = None;
        if source.failures > 0 || source.removed_at.get_or_insert_with(Instant::now).elapsed() > REMOVAL_GRACE {
            return false;
        }
        let peer = &source.peer;
        let last = self.trail.last_sequences().get(&peer.id).copied().unwrap_or(0);
        let Ok(parcels) = self.fetch_chain(peer, peer.id, last).await else { return false };
        self.import(parcels).await.is_ok()
    }

    /// Copies one response. Returns whether the peer may have more.
    async fn copy(&self, peer: &TrailPeer, left_out: &BTreeSet<NodeId>) -> anyhow::Result<bool> {
        let mut known = self.trail.last_sequences();
        known.extend(left_out.iter().chain([&self.replica.id()]).map(|node| (*node, u64::MAX)));
        let parcels = self.fetch(peer, &known).await?;
        let has_more = Parcel::is_full_response(&parcels);
        self.import(parcels).await?;
        Ok(has_more)
    }

    async fn import(&self, parcels: Vec<Parcel>) -> anyhow::Result<()> {
        if !parcels.is_empty() {
            let trail = self.trail.clone();
            tasks::blocking(move || trail.import_parcels(&parcels)).await??.durable().await?;
        }
        Ok(())
    }

    /// Asks a peer for the records in each hole.
    async fn fill_holes(&self, source: &mut Source, deadline: Instant) -> anyhow::Result<Supply> {
        loop {
            let trail = self.trail.clone();
            let holes = tasks::blocking(move || trail.holes()).await?;
            source.requested.retain(|hole| holes.contains(hole));
            // The holes before the start of each chain are usually empty, so they come last.
            let unrequested = holes.into_iter().filter(|hole| !source.requested.contains(hole));
            let Some(hole) = unrequested.max_by_key(|hole| *hole.sequences.start()) else { return Ok(Supply::Nothing) };
            let mut rest = Some(hole.clone());
            for _ in 0..MAX_RESPONSES_PER_HOLE {
                let Some(part) = rest else { break };
                let parcels = self.fetch_chain(&source.peer, part.node, part.sequences.start() - 1).await?;
                let trail = self.trail.clone();
                rest = tasks::blocking(move || trail.fill_hole(&part, &parcels)).await??;
            }
            // If the peer supplied anything, what remains is a different hole.
            source.requested.push(hole);
            if Instant::now() >= deadline {
                return Ok(Supply::Repairs);
            }
        }
    }

    /// Learns which records had expired before this node could copy them.
    async fn adopt_expiry(&self, peers: &BTreeSet<NodeId>) {
        for peer in peers {
            let Ok(Some(status)) = self.replica.peer_trail_status(*peer).await else { continue };
            let trail = self.trail.clone();
            if let Ok(Err(error)) = tasks::blocking(move || trail.adopt_expiry(&status)).await {
                tracing::warn!(%error, "cannot note which audit records have expired");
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
        let parcels = self.replica.peer_trail(peer, known, self.trail.accepts_packed()).await?;
        Ok(parcels.into_iter().map(|TrailParcel { node, first, sealed }| Parcel { node, first, sealed }).collect())
    }
}
