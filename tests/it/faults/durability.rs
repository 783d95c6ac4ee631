//! Acknowledged writes survive any combination of node crashes.

use anyhow::Result;
use testkit::Cluster;

use crate::support::load::{Load, read_all};

const WRITERS: usize = 16;
/// The number of acknowledged writes required between faults.
const PROGRESS: u64 = 50;

#[ignore = "cluster, essential, heavy"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn acked_writes_survive_leader_and_cluster_crashes() {
    let cluster = Cluster::start(3).unwrap();
    let load = Load::start(&cluster, WRITERS).await.unwrap();
    load.progress(PROGRESS).await.unwrap();

    for _ in 0..5 {
        let leader = cluster.leader(None).await.unwrap();
        cluster.kill_9(&[leader]).unwrap();
        // The other two nodes elect a leader and keep serving.
        cluster.leader(Some(leader)).await.unwrap();
        load.progress(PROGRESS).await.unwrap();
        // The node rejoins automatically, under load.
        cluster.restart(leader).unwrap();
        cluster.settled().await.unwrap();
        load.progress(PROGRESS).await.unwrap();
    }

    // Kill all three nodes at once, under load.
    crash_and_restart_all(&cluster).await.unwrap();
    load.progress(PROGRESS).await.unwrap();

    let oracle = load.stop().await.unwrap();
    cluster.settled().await.unwrap();
    let counts = oracle.check(&read_all(&cluster, &oracle).await.unwrap()).unwrap();
    println!("{counts:?}");
    assert!(counts.acknowledged as u64 > 12 * PROGRESS, "{counts:?}");
    // A killed node sends no response, so some writes must have an unknown outcome.
    assert!(counts.unknown > 0, "{counts:?}");
    let state = cluster.common_digest().await.unwrap();

    // Repeat without load: no data is lost, and all nodes agree. The digest differs from the earlier one, because the
    // state records the restarts.
    crash_and_restart_all(&cluster).await.unwrap();
    let state_again = cluster.common_digest().await.unwrap();
    let again = oracle.check(&read_all(&cluster, &oracle).await.unwrap()).unwrap();
    assert_eq!(again, counts);
    assert!(state_again.applied >= state.applied);
}

async fn crash_and_restart_all(cluster: &Cluster) -> Result<()> {
    let ids = cluster.ids()?;
    cluster.kill_9(&ids)?;
    cluster.restart_all(&ids)?;
    cluster.settled().await
}
