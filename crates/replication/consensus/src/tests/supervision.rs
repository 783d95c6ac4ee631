//! Tests of what happens when a background task panics.

use tokio::time::timeout;

use super::harness::{Cluster, LIMIT, create};

/// Makes a node's write queue panic, and returns the reason with which the node fails.
async fn break_write_queue(cluster: &Cluster, id: u64) -> String {
    let node = cluster.node(id);
    node.inner.writes.breaks_queue.set(()).unwrap();
    assert!(cluster.propose_on(id, create("unacknowledged")).await.is_err());
    timeout(LIMIT, node.failed()).await.unwrap()
}

#[tokio::test(start_paused = true)]
async fn another_node_takes_over_after_write_queue_panics() {
    let mut cluster = Cluster::start().await;
    let (failed, _) = cluster.leader_and_followers().await;
    cluster.write(failed, "before").await;

    cluster.panics.allow(failed);
    let reason = break_write_queue(&cluster, failed).await;
    assert!(reason.contains("write queue"), "{reason}");
    // A server whose replica has failed stops without transferring leadership.
    Box::pin(cluster.stop_node(failed)).await;

    let (successor, _) = cluster.leader_and_followers().await;
    assert_ne!(successor, failed);
    cluster.write(successor, "after").await;
    assert!(cluster.sees(successor, "before").await);

    Box::pin(cluster.start_node(failed)).await;
    cluster.write(failed, "restarted").await;
    assert!(cluster.sees(failed, "after").await);
}

#[tokio::test(start_paused = true)]
#[should_panic(expected = "tasks of node 1 panicked")]
async fn unexpected_panic_fails_the_test() {
    let cluster = Cluster::start().await;
    break_write_queue(&cluster, 1).await;
}
