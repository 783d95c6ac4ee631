//! Takes a node out of service while its disk is hung, or much slower than the disks of a quorum.
//!
//! Such a node reports that it cannot record requests. It therefore fails its readiness check and rejects requests at
//! once. If the other disks are slow too, moving the load would not help, so nothing changes. A leader resigns only if
//! its disk [hangs](is_hung), because an election on slow disks interrupts service for longer than it helps.

use std::sync::Arc;
use std::time::Duration;

use audit::{NodeTrail, Unavailable};
use consensus::Replica;
use storage::log::sync_delay;
use types::limits::REQUEST_DEADLINE;

const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// How many times faster another disk must be to count as better.
const FASTER_BY: u32 = 4;

/// The sync delay from which the health check mentions the disk. It already prolongs elections.
const NOTABLE_DELAY: Duration = Duration::from_millis(250);
/// The sync delay from which a disk counts as hung. A write, which needs two syncs, would miss its deadline.
const HUNG_DELAY: Duration = Duration::from_secs(5);

pub(crate) fn is_hung() -> bool {
    sync_delay().sustained >= HUNG_DELAY
}

/// Returns the time that this node's syncs take, if an operator should know.
pub(crate) fn notable_delay() -> Option<Duration> {
    Some(sync_delay().sustained).filter(|delay| *delay >= NOTABLE_DELAY)
}

/// Returns the time that this node's syncs take, if that is too long.
pub(crate) fn slow_sync() -> Option<Duration> {
    Some(sync_delay().sustained).filter(|delay| *delay >= Duration::from_secs(1))
}

/// Checks the disk for as long as the node runs.
pub(crate) async fn watch(replica: Replica, trail: Arc<NodeTrail>) {
    let mut was_suspect = false;
    let mut was_stalled = false;
    loop {
        tokio::time::sleep(CHECK_INTERVAL).await;
        let delay = slow_sync();
        if delay.is_some() {
            // A node that is out of service needs something to sync, or it would not notice that its disk has recovered.
            trail.probe_disk();
        }
        let peers: Vec<_> = replica.links().into_values().map(|link| Some(link?.sync_delay)).collect();
        let is_suspect = delay.is_some_and(|delay| should_step_aside(delay, &peers, replica.voter_ids().len()));
        // A process that was suspended during a sync seems hung for a moment, so two checks must agree.
        let is_stalled = std::mem::replace(&mut was_suspect, is_suspect) && is_suspect;
        match (std::mem::replace(&mut was_stalled, is_stalled), is_stalled) {
            (false, true) => tracing::error!(?delay, "the disk is too slow; rejecting requests until it recovers"),
            (true, false) => tracing::info!("no longer rejecting requests because of a slow disk"),
            _ => continue,
        }
        trail.set_stalled(is_stalled.then(|| Unavailable("its disk is too slow".to_owned())));
    }
}

/// `peers` holds the sync delay of each other voter, or `None` if that voter does not respond.
fn should_step_aside(own: Duration, peers: &[Option<Duration>], voters: usize) -> bool {
    let faster = peers.iter().flatten().filter(|peer| **peer < own / FASTER_BY).count();
    own >= REQUEST_DEADLINE || faster > voters / 2
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slow_node_steps_aside_only_for_a_faster_quorum() {
        let steps_aside = |own, peers: &[Option<u64>]| {
            let peers: Vec<_> = peers.iter().map(|peer| peer.map(Duration::from_millis)).collect();
            should_step_aside(Duration::from_millis(own), &peers, peers.len() + 1)
        };
        assert!(steps_aside(2_000, &[Some(5), Some(5)]));
        assert!(steps_aside(2_000, &[Some(5), Some(5), Some(5), None]));
        assert!(!steps_aside(2_000, &[Some(1_900), Some(900)]));
        assert!(!steps_aside(2_000, &[Some(5), Some(2_000)]));
        assert!(!steps_aside(2_000, &[Some(5), None]));
        assert!(!steps_aside(2_000, &[]));
        assert!(steps_aside(60_000, &[]), "every request would time out");
    }
}
