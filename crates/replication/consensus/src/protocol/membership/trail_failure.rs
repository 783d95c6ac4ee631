//! Moves leadership away from a node whose audit trail has failed.

use std::time::Duration;

use tasks::Ticker;

use crate::protocol::membership::leader_transfer::Transfers;

/// How often the leader checks the health of its audit trail.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Delay after a failed leadership transfer.
const FAILED_PAUSE: Duration = Duration::from_secs(10);

/// Transfers leadership away whenever this node's audit trail is not accepting records, until the replica is dropped. A
/// full or failed audit disk usually affects the Raft log too.
pub(crate) async fn transfer_on_trail_failure(ticker: Ticker<Transfers>) {
    let mut was_without = false;
    let mut pause = POLL_INTERVAL;
    while let Some(transfers) = ticker.after(std::mem::replace(&mut pause, POLL_INTERVAL)).await {
        let is_without = transfers.view.leader() == Some(transfers.id)
            && !transfers.trail.is_trail_ready()
            && transfers.view.has_voter_besides(transfers.id);
        // Require two consecutive failures, since a disk can be slow for a moment.
        if !std::mem::replace(&mut was_without, is_without) || !is_without {
            continue;
        }
        match transfers.hand_over(None).await {
            Ok(leader) => {
                tracing::warn!(%leader, "transferred leadership because this node's audit trail is not accepting records");
            }
            Err(error) => {
                tracing::warn!(%error, "this node's audit trail is not accepting records, but leadership cannot be transferred");
                pause = FAILED_PAUSE;
            }
        }
    }
}
