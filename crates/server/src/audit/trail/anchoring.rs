//! Anchors the head of this node's hash chain in the replicated state.

use std::sync::Arc;
use std::time::{Duration, Instant};

use audit::NodeTrail;
use consensus::Replica;
use state::{AnchorTrail, Command, State};
use types::limits::REQUEST_DEADLINE;

use super::{WARN_AFTER_FAILURES, anchors};
use crate::health::disk::slow_sync;

const ANCHOR_INTERVAL: Duration = Duration::from_secs(1);

/// Proposes an anchor once per second if the chain has advanced, for as long as the node runs.
pub(crate) async fn run(replica: Replica, trail: Arc<NodeTrail>) {
    let (mut anchored, mut failures) = (None, 0);
    loop {
        tokio::time::sleep(ANCHOR_INTERVAL).await;
        // On a slow disk, a repeated anchor shows whether the Raft log has recovered, and how fast the peers' logs are.
        let is_due = trail.head() != anchored || slow_sync().is_some();
        if !is_due || replica.local_state().state.cluster().is_none() {
            continue;
        }
        let attempt = async {
            // A new anchor replaces the day's previous one, which may be the only evidence of a loss.
            if anchored.is_none() {
                confirm(&trail, &replica.read_barrier(Instant::now() + REQUEST_DEADLINE).await?.state).await?;
            }
            let Some(head) = trail.head() else { return Ok(None) };
            let anchor = AnchorTrail { node: replica.id(), sequence: head.sequence, hash: head.hash };
            replica.propose_as_system(Command::AnchorTrail(anchor), REQUEST_DEADLINE).await?;
            anyhow::Ok(Some(head))
        };
        match attempt.await {
            Ok(head) => (anchored, failures) = (head, 0),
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

/// Records a permanent gap unless the trail contains this node's latest anchor in `state`.
pub(crate) async fn confirm(trail: &Arc<NodeTrail>, state: &State) -> anyhow::Result<()> {
    let Some(anchor) = anchors(state).into_iter().rfind(|anchor| anchor.node == trail.node()) else { return Ok(()) };
    let trail = trail.clone();
    Ok(tasks::blocking(move || trail.confirm_anchor(&anchor)).await??.durable().await?)
}
