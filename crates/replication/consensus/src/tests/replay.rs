//! Tests of replaying the log at startup.

use futures_util::future::join_all;

use super::harness::{Cluster, has};

#[tokio::test(start_paused = true)]
async fn replayed_state_is_published_without_a_leader() {
    let mut cluster = Cluster::start().await;
    // Enough entries for several replay batches.
    let names: Vec<_> = (0..150).map(|number| format!("secret-{number}")).collect();
    join_all(names.iter().map(|name| cluster.write(1, name))).await;
    // The commit ID is persisted with the next append.
    cluster.converge().await;
    cluster.write(1, "last").await;
    cluster.converge().await;
    for id in 1..=3 {
        cluster.stop_node(id).await;
    }

    cluster.start_node(1).await;
    let node = cluster.node(1);
    let published = node.local_state();
    assert_eq!(Some(published.applied_index), node.inner.handles.log.committed().map(|id| id.index));
    assert!(names.iter().all(|name| has(&published.state, name)));
}
