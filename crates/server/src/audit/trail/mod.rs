//! Opens the node's audit trail, anchors it in the replicated state, and replicates audit records between members.

mod rejoin;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use audit::{Anchor, Head, NodeTrail, Parcel, Trail, TrailOptions};
use bytes::Bytes;
use consensus::{Clock, Proposal, Replica, TrailNote, TrailParcel, TrailSource};
use futures_util::future::BoxFuture;
use key_service::Barrier;
use state::{AnchorTrail, Command, Level, State, TrailAnchor, TrailAnchors};
use types::{NodeId, Principal, ProposalId, TrailChain, limits};

use crate::clock::SystemClock;
use crate::config::{Config, Durable};

/// The audit trail's subdirectory in the data directory.
pub const AUDIT_DIR: &str = "audit";
/// Interval between polls for new records on peers. Records older than this can be found by a search on any node.
const COPY_INTERVAL: Duration = Duration::from_millis(400);
/// Interval between anchor proposals.
const ANCHOR_INTERVAL: Duration = Duration::from_secs(1);
/// Number of consecutive anchoring or copy failures after which a warning is logged. A few failures are normal during
/// an election.
const WARN_AFTER_FAILURES: u64 = 60;
/// Maximum number of responses fetched from one peer before moving on to the next.
const MAX_RESPONSES_PER_ROUND: usize = 64;

/// Time to wait for a few heartbeats during shutdown.
const RELEASE_TIME: Duration = Duration::from_millis(500);
/// The first cluster version whose audit trail contains intent records.
const INTENT_RECORDS_LEVEL: Level = Level(2);
/// The first cluster version at which a node keeps a summary of its audit log.
const SUMMARY_LEVEL: Level = Level(3);

/// Opens the audit trail. If the disk is full, the node still starts and reports why it rejects requests.
pub(crate) async fn open(config: &Config, barrier: Arc<Barrier>) -> anyhow::Result<Arc<NodeTrail>> {
    let options = TrailOptions {
        region: config.cluster.regions.first().map(ToString::to_string).unwrap_or_default(),
        now: || SystemClock.now(),
        ..config.audit.options(&config.storage)
    };
    let (dir, node) = (config.node.data_dir.join(AUDIT_DIR), config.node.id);
    let opened = tokio::task::spawn_blocking(move || NodeTrail::open(dir, node, barrier, options)).await??;
    Ok(Arc::new(opened))
}

/// Enables intent records and summaries whenever the cluster version guarantees that every member can read them.
pub(crate) fn enable_intent_records(replica: &Replica, trail: &NodeTrail) {
    // This handle does not keep the replica alive.
    let changes = replica.access_changes();
    trail.enable_intents(move || changes.current().state.level() >= INTENT_RECORDS_LEVEL);
    let changes = replica.access_changes();
    trail.enable_summaries(move || changes.current().state.level() >= SUMMARY_LEVEL);
}

/// Settles witness notes during shutdown, while peers are still reachable. Heartbeats release both the node's own notes
/// and the notes it holds for peers. Any remaining notes are persisted.
pub(crate) async fn settle_notes(trail: Arc<NodeTrail>, durable: Durable) {
    if trail.stop_witnessing() || durable == Durable::TwoMachines {
        // The node's final flush reports any failure.
        let _flushed = trail.flush().durable().await;
        tokio::time::sleep(RELEASE_TIME).await;
    }
    // A panic in the task has already been reported.
    let _written = tokio::task::spawn_blocking(move || trail.persist_notes()).await;
}

/// Exposes the audit trail to peers.
pub(crate) struct PeerTrailSource {
    pub(crate) trail: Arc<NodeTrail>,
    pub(crate) durable: Durable,
}

/// Returns the audit trail anchors in the replicated state.
pub fn anchors(state: &State) -> Vec<Anchor> {
    let of_node = |trail: &Arc<TrailAnchors>| {
        let node = trail.node;
        let anchor = move |TrailAnchor { sequence, hash, at }| Anchor { node, head: Head { sequence, hash }, time: at };
        trail.anchors.clone().into_iter().map(anchor)
    };
    state.trail_anchors().flat_map(of_node).collect()
}

impl TrailSource for PeerTrailSource {
    fn is_ready(&self) -> bool {
        self.trail.ready().is_ok()
    }

    fn flush_soon(&self) {
        if self.durable == Durable::Disk {
            self.trail.flush_soon();
        }
    }

    fn note(&self) -> Option<TrailNote> {
        let (sealed, receipt) = (self.durable == Durable::TwoMachines).then(|| self.trail.note())??;
        Some(TrailNote { sealed, confirm: Box::new(|| receipt.confirm()) })
    }

    fn empty_note(&self) -> Bytes {
        if self.durable == Durable::TwoMachines { self.trail.empty_note() } else { Bytes::new() }
    }

    fn witness(&self, node: NodeId, note: &[u8]) -> bool {
        self.trail.witness(node, note)
    }

    fn downgrade_to(&self, level: Level) -> BoxFuture<'_, io::Result<()>> {
        Box::pin(async move {
            if level < SUMMARY_LEVEL {
                let trail = Arc::clone(&self.trail);
                tokio::task::spawn_blocking(move || trail.remove_summary()).await??;
            }
            if level < INTENT_RECORDS_LEVEL { self.trail.purge_intents().await } else { Ok(()) }
        })
    }

    fn parcels_after(&self, known: &BTreeMap<NodeId, u64>, packed: bool) -> io::Result<Vec<TrailParcel>> {
        let parcels = self.trail.parcels_after(known, packed).map_err(io::Error::other)?;
        let parcel = |Parcel { node, first, sealed }| TrailParcel { node, first, sealed };
        Ok(parcels.into_iter().map(parcel).collect())
    }

    fn verify(&self, state: State) -> io::Result<Vec<TrailChain>> {
        let anchors = anchors(&state);
        // Verifying a long trail takes hours, and holding the state would keep all of its secrets in memory.
        drop(state);
        self.trail.verify(&anchors).map_err(io::Error::other)
    }
}

/// Anchors the head of this node's hash chain in the replicated state once per second, if it has advanced.
pub(crate) async fn run_anchoring(replica: Replica, trail: Arc<NodeTrail>) {
    let (mut anchored, mut failures) = (None, 0);
    loop {
        tokio::time::sleep(ANCHOR_INTERVAL).await;
        let published = replica.local_state();
        let Some(head) = trail.head().filter(|head| anchored != Some(*head) && published.state.cluster().is_some())
        else {
            continue;
        };
        let decided_at = published.applied_index;
        let command =
            Command::AnchorTrail(AnchorTrail { node: replica.id(), sequence: head.sequence, hash: head.hash });
        let id = ProposalId::new(decided_at, key_service::random());
        let proposal = Proposal { id, principal: Principal::System, decided_at, command };
        match replica.propose(proposal, Instant::now() + limits::REQUEST_DEADLINE).await {
            Ok(_) => (anchored, failures) = (Some(head), 0),
            Err(error) => {
                failures += 1;
                if failures == WARN_AFTER_FAILURES {
                    tracing::warn!(%error, "cannot anchor new audit records; tampering with them would go undetected");
                }
            }
        }
    }
}

/// Replicates the other members' audit records for as long as the node runs.
pub(crate) async fn run_replication(replica: Replica, trail: Arc<NodeTrail>) {
    // Nodes whose trails were modified after they were copied. The local copy is kept as evidence.
    let mut changed = BTreeSet::new();
    // Members that served their own records in the last round. Fetching those records through a third node would force
    // that node to unpack and repack them.
    let mut answering = BTreeSet::new();
    let (mut has_merged, mut failures) = (false, BTreeMap::new());
    loop {
        tokio::time::sleep(COPY_INTERVAL).await;
        let members: BTreeSet<NodeId> = replica.members().into_keys().collect();
        trail.begin_copy_round(members.clone());
        answering.retain(|peer| members.contains(peer));
        let (mut reached, mut is_behind) = (members.len() == 1, false);
        for peer in members.iter().copied().filter(|peer| *peer != replica.id()) {
            answering.remove(&peer);
            match copy_from(&replica, &trail, peer, &answering, &mut changed).await {
                Ok(has_more) => {
                    answering.insert(peer);
                    failures.remove(&peer);
                    (reached, is_behind) = (true, is_behind || has_more);
                }
                Err(error) => {
                    let count = failures.entry(peer).or_insert(0);
                    *count += 1;
                    if *count == WARN_AFTER_FAILURES {
                        tracing::warn!(%peer, error = format!("{error:#}"), "cannot copy audit records from a peer");
                    }
                }
            }
        }
        // A hash chain is append-only, so the cluster's older records must be copied first.
        if !has_merged && reached && !is_behind && members.contains(&replica.id()) {
            Box::pin(rejoin::merge_all(&trail, &members)).await;
            has_merged = true;
        }
    }
}

/// Copies a limited number of records from a peer. Returns true if the peer has more.
async fn copy_from(
    replica: &Replica,
    trail: &Arc<NodeTrail>,
    peer: NodeId,
    left_out: &BTreeSet<NodeId>,
    changed: &mut BTreeSet<NodeId>,
) -> anyhow::Result<bool> {
    for _ in 0..MAX_RESPONSES_PER_ROUND {
        let mut known = trail.last_sequences();
        known.extend(changed.iter().chain(left_out).chain([&replica.id()]).map(|node| (*node, u64::MAX)));
        let parcels = replica.peer_trail(peer, &known, trail.accepts_packed()).await?;
        if parcels.is_empty() {
            return Ok(false);
        }
        let parcel = |TrailParcel { node, first, sealed }| Parcel { node, first, sealed };
        let parcels: Vec<Parcel> = parcels.into_iter().map(parcel).collect();
        let (taking, has_more) = (trail.clone(), Parcel::is_full_response(&parcels));
        match tokio::task::spawn_blocking(move || taking.import_parcels(&parcels)).await? {
            Ok(ticket) if has_more => ticket.durable().await?,
            // A busy peer always has a few new records. Leave them for the next round, which fetches them in one batch.
            Ok(ticket) => return Ok(ticket.durable().await.map(|()| false)?),
            Err(unread) if !unread.is_tampering() => return Err(unread.into()),
            Err(contradiction) => {
                tracing::error!(%peer, "{contradiction}: its audit trail was modified and will no longer be copied");
                changed.insert(contradiction.node);
            }
        }
    }
    Ok(true)
}
