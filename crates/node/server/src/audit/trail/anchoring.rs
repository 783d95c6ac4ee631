//! Anchors the head of this node's hash chain in the replicated state, together with the cursors of its sinks.

use std::sync::Arc;
use std::time::{Duration, Instant};

use audit::NodeTrail;
use consensus::Replica;
use state::{AnchorTrail, Command, State, TrailAnchors};
use types::limits::REQUEST_DEADLINE;

use super::{WARN_AFTER_FAILURES, anchors};
use crate::audit::sinks::SinksHandle;
use crate::health::disk::slow_sync;

const ANCHOR_INTERVAL: Duration = Duration::from_secs(1);

/// Proposes an anchor once per second if the chain or a cursor has advanced, for as long as the node runs.
pub(crate) async fn run(replica: Replica, trail: Arc<NodeTrail>, sinks: SinksHandle) {
    let mut anchored = None;
    let mut reported = Vec::new();
    let mut failures = 0;
    loop {
        tokio::time::sleep(ANCHOR_INTERVAL).await;
        take_over_removed_nodes(&replica, &trail, &sinks).await;
        let cursors = sinks.cursors(replica.id());
        // On a slow disk, a repeated anchor shows whether the Raft log has recovered, and how fast the peers' logs are.
        let is_due = trail.head() != anchored || cursors != reported || slow_sync().is_some();
        if !is_due || replica.local_state().state.cluster().is_none() {
            continue;
        }
        let attempt = async {
            // A new anchor replaces the day's previous one, which may be the only evidence of a loss.
            if anchored.is_none() {
                confirm(&trail, &replica.read_barrier(Instant::now() + REQUEST_DEADLINE).await?.state).await?;
            }
            let Some(head) = trail.head() else { return Ok(None) };
            let anchor =
                AnchorTrail { node: replica.id(), sequence: head.sequence, hash: head.hash, sinks: cursors.clone() };
            replica.propose_as_system(Command::AnchorTrail(anchor), REQUEST_DEADLINE).await?;
            anyhow::Ok(Some(head))
        };
        match attempt.await {
            Ok(head) => (anchored, reported, failures) = (head, cursors, 0),
            Err(error) => {
                failures += 1;
                if failures == WARN_AFTER_FAILURES {
                    tracing::warn!(
                        %error,
                        "cannot anchor new audit records; tampering with them would go undetected until a retry \
                         succeeds. If this persists, run `conclave cluster health`"
                    );
                }
            }
        }
    }
}

/// On the leader, passes the chains of removed nodes to the sinks, and reports what they have delivered.
async fn take_over_removed_nodes(replica: &Replica, trail: &NodeTrail, sinks: &SinksHandle) {
    let published = replica.local_state();
    let members = replica.members();
    let own = replica.id();
    // The sinks would skip the records that an incomplete copy lacks.
    let is_responsible = replica.status().leader == Some(own) && members.contains_key(&own) && !trail.is_copying();
    let chains = published.state.trail_anchors().map(Arc::as_ref);
    let removed: Vec<&TrailAnchors> =
        chains.filter(|chain| is_responsible && !members.contains_key(&chain.node)).collect();
    sinks.inherit(&removed);
    for chain in removed {
        let mut advanced = sinks.cursors(chain.node);
        advanced.retain(|new| chain.sinks.iter().any(|old| old.sink == new.sink && old.sequence < new.sequence));
        let Some(head) = chain.anchors.last().filter(|_| !advanced.is_empty()) else { continue };
        let report = AnchorTrail { node: chain.node, sequence: head.sequence, hash: head.hash, sinks: advanced };
        if let Err(error) = replica.propose_as_system(Command::AnchorTrail(report), REQUEST_DEADLINE).await {
            tracing::debug!(%error, "cannot report the sink cursors of a removed node; retrying");
            return;
        }
    }
}

/// Records a permanent gap unless the trail contains this node's latest anchor in `state`.
pub(crate) async fn confirm(trail: &Arc<NodeTrail>, state: &State) -> anyhow::Result<()> {
    let Some(anchor) = anchors(state).into_iter().rfind(|anchor| anchor.node == trail.node()) else { return Ok(()) };
    let trail = trail.clone();
    Ok(tasks::blocking(move || trail.confirm_anchor(&anchor)).await??.durable().await?)
}
