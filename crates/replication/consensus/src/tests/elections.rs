//! Tests of elections that skip the random wait, and of elections on slow disks.

use std::time::Duration;

use tokio::time::{Instant, sleep};
use types::NodeId;

use super::harness::{Cluster, create, soon, until};
use crate::Timing;
use crate::base::raft::adaptive_clock;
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

#[tokio::test(start_paused = true)]
async fn restarted_leader_does_not_wait_for_its_own_lease() {
    let mut cluster = start().await;
    for is_enabled in [true, false] {
        cluster.write(1, &format!("enabled-{is_enabled}")).await;
        cluster.converge().await;
        let term = cluster.node(1).status().term;
        for id in [3, 2, 1] {
            Box::pin(cluster.stop_node(id)).await;
        }
        Box::pin(cluster.start_node(1)).await;
        cluster.node(1).inner.handles.elections.set_enabled(is_enabled);
        sleep(Duration::from_secs(1)).await;
        assert_eq!(cluster.node(1).status().term, term, "it stood without a quorum");
        for id in [2, 3] {
            Box::pin(cluster.start_node(id)).await;
        }
        sleep(Duration::from_secs(2)).await;
        assert_eq!(cluster.node(2).status().term, term + u64::from(is_enabled));
    }
}

#[tokio::test(start_paused = true)]
async fn restarted_leader_does_not_disturb_its_successor() {
    let mut cluster = start().await;
    Box::pin(cluster.stop_node(1)).await;
    sleep(BEFORE_TIMER).await;
    let successor = cluster.node(2).status();
    for id in [2, 3] {
        cluster.hold_requests(id, 1, true);
    }
    Box::pin(cluster.start_node(1)).await;
    sleep(Duration::from_secs(2)).await;
    assert!(cluster.node(1).status().term < successor.term);
    assert_eq!(leader_of(&cluster, 2), successor.leader);
}

#[tokio::test(start_paused = true)]
async fn slow_disks_elect_a_leader_and_then_restore_the_timeouts() {
    for slowest_ms in [700, 3_000] {
        let mut cluster = Cluster::start().await;
        cluster.converge().await;
        cluster.disks.values().for_each(|disk| disk.slow_down(slowest_ms));
        cluster.crash(1);
        let deadline = Instant::now() + Duration::from_mins(1);
        while cluster.node(2).read_barrier(soon()).await.is_err() {
            assert!(Instant::now() < deadline, "no leader with syncs of up to {slowest_ms} ms");
            sleep(Duration::from_millis(100)).await;
        }
        let term = cluster.node(2).status().term;
        sleep(Duration::from_mins(1)).await;
        cluster.write(2, "slowly").await;
        assert_eq!(cluster.node(2).status().term, term, "the leader was deposed when the timeouts shrank");
        for id in [2, 3] {
            assert_eq!(cluster.host(id).spawn(async { adaptive_clock::current() }).await.unwrap(), 1);
            cluster.crash(id);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn lost_quorum_does_not_slow_the_next_election() {
    let mut cluster = Cluster::start().await;
    cluster.crash(1);
    cluster.crash(2);
    sleep(Duration::from_mins(1)).await;
    cluster.start_node(2).await;
    until("there is a leader", || matches!(leader_of(&cluster, 3), Some(NodeId(2 | 3)))).await;
    assert_eq!(cluster.host(3).spawn(async { adaptive_clock::current() }).await.unwrap(), 1);
}

/// This is why a leader does not resign because of a slow disk.
#[tokio::test(start_paused = true)]
async fn followers_do_not_wait_for_the_leaders_syncs() {
    let cluster = Cluster::start().await;
    cluster.converge().await;
    let _unsynced = cluster.hold_disk(1).await;
    for number in 0..20 {
        let deadline = Instant::now() + Duration::from_millis(200);
        cluster.node(2).propose(create(&format!("secret-{number}")), deadline).await.unwrap();
        cluster.node(3).read_barrier(deadline).await.unwrap();
    }
    assert_eq!(leader_of(&cluster, 2), Some(NodeId(1)));
}
