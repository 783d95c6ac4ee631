//! Tests of elections that skip the random wait.

use std::time::Duration;

use tokio::time::sleep;
use types::NodeId;

use super::harness::Cluster;
use crate::Timing;
use crate::replica::Tuning;

/// openraft starts no election until 19 seconds after the last heartbeat.
const TIMING: Timing = Timing {
    heartbeat: Duration::from_millis(150),
    election_min: Duration::from_secs(9),
    election_max: Duration::from_secs(10),
};
/// Virtual time in which a lease expires, but the random wait cannot end.
const BEFORE_TIMER: Duration = Duration::from_secs(14);

async fn start() -> Cluster {
    let cluster = Cluster::start_with(TIMING, Tuning::default()).await;
    cluster.converge().await;
    cluster
}

fn leader_of(cluster: &Cluster, id: u64) -> Option<NodeId> {
    cluster.node(id).inner.handles.view.leader()
}

#[tokio::test(start_paused = true)]
async fn stopped_leader_is_replaced_when_its_lease_expires() {
    let mut cluster = start().await;
    Box::pin(cluster.stop_node(1)).await;
    sleep(BEFORE_TIMER).await;
    assert!(matches!(leader_of(&cluster, 3), Some(NodeId(2 | 3))));
}

#[tokio::test(start_paused = true)]
async fn node_that_must_abstain_does_not_stand_early() {
    let mut cluster = start().await;
    cluster.node(2).inner.handles.elections.set_enabled(false);
    Box::pin(cluster.stop_node(1)).await;
    sleep(BEFORE_TIMER).await;
    assert_eq!(leader_of(&cluster, 2), Some(NodeId(3)));
}

#[tokio::test(start_paused = true)]
async fn silent_leader_gets_the_full_timeout() {
    let cluster = start().await;
    for follower in [2, 3] {
        cluster.hold_requests(1, follower, true);
    }
    sleep(BEFORE_TIMER).await;
    assert_eq!([2, 3].map(|id| leader_of(&cluster, id)), [Some(NodeId(1)); 2]);
}

#[tokio::test(start_paused = true)]
async fn restarted_nodes_elect_a_leader_when_their_leases_expire() {
    let mut cluster = start().await;
    for id in [1, 2, 3] {
        Box::pin(cluster.stop_node(id)).await;
    }
    for id in [2, 3] {
        Box::pin(cluster.start_node(id)).await;
    }
    sleep(BEFORE_TIMER).await;
    assert!(matches!(leader_of(&cluster, 3), Some(NodeId(2 | 3))));
}
