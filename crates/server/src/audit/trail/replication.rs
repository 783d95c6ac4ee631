//! Copies audit records from the other members: their new records, and any that this node has lost.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use audit::{Hole, NodeTrail, Parcel, Trail};
use consensus::{Replica, TrailParcel};
use types::NodeId;

use super::{WARN_AFTER_FAILURES, rejoin};

/// Interval between polls for new records on peers. Records older than this can be found by a search on any node.
const COPY_INTERVAL: Duration = Duration::from_millis(400);
/// Maximum number of responses fetched from one peer before moving on to the next.
const MAX_RESPONSES_PER_ROUND: usize = 64;

/// Replicates the other members' audit records for as long as the node runs.
pub(crate) async fn run(replica: Replica, trail: Arc<NodeTrail>) {
    let mut requested = BTreeMap::new();
    // Members that served their own records in the last round. Fetching those records through a third node would force
    // that node to unpack and repack them.
    let mut responsive = BTreeSet::new();
    let (mut has_merged, mut failures) = (false, BTreeMap::new());
    loop {
        tokio::time::sleep(COPY_INTERVAL).await;
        let members: BTreeSet<NodeId> = replica.members().into_keys().collect();
        trail.begin_copy_round(members.clone());
        responsive.retain(|peer| members.contains(peer));
        let (mut reached, mut is_behind) = (members.len() == 1, false);
        for peer in members.iter().copied().filter(|peer| *peer != replica.id()) {
            responsive.remove(&peer);
            let round = async {
                let has_more = copy_from(&replica, &trail, peer, &responsive).await?;
                if !has_more {
                    fill_from(&replica, &trail, peer, requested.entry(peer).or_default()).await?;
                }
                anyhow::Ok(has_more)
            };
            match round.await {
                Ok(has_more) => {
                    responsive.insert(peer);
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
) -> anyhow::Result<bool> {
    for _ in 0..MAX_RESPONSES_PER_ROUND {
        let mut known = trail.last_sequences();
        known.extend(left_out.iter().chain([&replica.id()]).map(|node| (*node, u64::MAX)));
        let parcels = fetch(replica, trail, peer, &known).await?;
        if parcels.is_empty() {
            return Ok(false);
        }
        let (importing, has_more) = (trail.clone(), Parcel::is_full_response(&parcels));
        tasks::blocking(move || importing.import_parcels(&parcels)).await??.durable().await?;
        // A busy peer always has a few new records. Leave them for the next round, which fetches them in one batch.
        if !has_more {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Asks a peer for the records in one hole. `requested` holds the holes for which that peer has nothing more.
async fn fill_from(
    replica: &Replica,
    trail: &Arc<NodeTrail>,
    peer: NodeId,
    requested: &mut Vec<Hole>,
) -> anyhow::Result<()> {
    let listing = trail.clone();
    let holes = tasks::blocking(move || listing.holes()).await?;
    requested.retain(|hole| holes.contains(hole));
    // The holes before the start of each chain are usually empty, so they come last.
    let unrequested = holes.into_iter().filter(|hole| !requested.contains(hole));
    let Some(hole) = unrequested.max_by_key(|hole| *hole.sequences.start()) else { return Ok(()) };
    let mut rest = hole.clone();
    for _ in 0..MAX_RESPONSES_PER_ROUND {
        let nodes = trail.last_sequences().into_keys().chain(replica.members().into_keys());
        let mut known: BTreeMap<_, _> = nodes.map(|node| (node, u64::MAX)).collect();
        known.insert(rest.node, rest.sequences.start() - 1);
        let (parcels, filling) = (fetch(replica, trail, peer, &known).await?, trail.clone());
        match tasks::blocking(move || filling.fill_hole(&rest, &parcels)).await?? {
            Some(smaller) => rest = smaller,
            None => break,
        }
    }
    // If the peer supplied anything, what remains is a different hole.
    requested.push(hole);
    Ok(())
}

async fn fetch(
    replica: &Replica,
    trail: &NodeTrail,
    peer: NodeId,
    known: &BTreeMap<NodeId, u64>,
) -> anyhow::Result<Vec<Parcel>> {
    let parcels = replica.peer_trail(peer, known, trail.accepts_packed()).await?;
    Ok(parcels.into_iter().map(|TrailParcel { node, first, sealed }| Parcel { node, first, sealed }).collect())
}
