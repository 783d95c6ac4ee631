//! Tests that a removal waits for the node's audit records.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::future::BoxFuture;
use state::State;
use types::{NodeId, Reason, TrailCopy, VerifyProgress, VerifyStep};

use super::harness::Cluster;
use crate::{Replica, TrailParcel, TrailSource};

struct FakeTrail {
    is_complete: AtomicBool,
}

impl TrailSource for FakeTrail {
    fn copy_status(&self) -> TrailCopy {
        TrailCopy { is_complete: self.is_complete.load(Ordering::Relaxed), ..TrailCopy::default() }
    }

    fn is_ready(&self) -> bool {
        true
    }

    fn flush_soon(&self) {}

    fn parcels_after(&self, _: &BTreeMap<NodeId, u64>) -> io::Result<Vec<TrailParcel>> {
        unreachable!()
    }

    fn verify(&self, _: VerifyStep, _: &State) -> BoxFuture<'_, io::Result<VerifyProgress>> {
        unreachable!()
    }
}

/// Returns a follower with an incomplete copy, that copy, and the ID of the other follower.
async fn with_incomplete_copy(cluster: &Cluster) -> (Replica, Arc<FakeTrail>, NodeId) {
    let (leader, followers) = cluster.leader_and_followers().await;
    let [incomplete, ..] = [followers[0], followers[1], leader].map(|id| {
        let trail = Arc::new(FakeTrail { is_complete: AtomicBool::new(id != followers[0]) });
        cluster.node(id).register_trail(trail.clone());
        trail
    });
    (cluster.node(followers[0]), incomplete, NodeId(followers[1]))
}

async fn assert_waits(replica: &Replica, leaving: NodeId) {
    let error = replica.remove_node(leaving).await.unwrap_err().to_string();
    assert_eq!(Reason::from_released_message(&error), Some(Reason::AuditCopyPending), "{error}");
    let roster = replica.roster();
    assert!(roster.members.contains_key(&leaving) && !roster.voters.contains(&leaving));
}

#[tokio::test(start_paused = true)]
async fn running_node_stays_until_a_majority_has_its_records() {
    let cluster = Cluster::start().await;
    let (replica, copy, leaving) = with_incomplete_copy(&cluster).await;
    assert_waits(&replica, leaving).await;
    copy.is_complete.store(true, Ordering::Relaxed);
    replica.remove_node(leaving).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn dead_node_is_removed_at_once() {
    let mut cluster = Cluster::start().await;
    let (replica, _, leaving) = with_incomplete_copy(&cluster).await;
    cluster.stop_node(leaving.0).await;
    replica.remove_node(leaving).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn node_that_stops_during_the_copy_has_time_to_restart() {
    let mut cluster = Cluster::start().await;
    let (replica, _, leaving) = with_incomplete_copy(&cluster).await;
    assert_waits(&replica, leaving).await;
    cluster.stop_node(leaving.0).await;
    assert_waits(&replica, leaving).await;
    tokio::time::sleep(Duration::from_mins(1)).await;
    replica.remove_node(leaving).await.unwrap();
}
