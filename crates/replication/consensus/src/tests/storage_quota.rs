//! Tests that every node enforces the quota on stored bytes.

use state::{Command, Proposal, Quota, Refusal, SetDefaultQuota, SetQuota};
use types::ErrorCode;

use super::harness::{Cluster, create, soon, until};

#[tokio::test(start_paused = true)]
async fn quota_applies_on_every_node_once_acknowledged() {
    let cluster = Cluster::start().await;
    for value in [1, 0] {
        let decided_at = cluster.node(1).read_barrier(soon()).await.unwrap().applied_index;
        let command = Command::SetQuota(SetQuota { quota: Quota::StoredBytes, value });
        cluster.propose_on(1, Proposal { command, decided_at, ..create("any") }).await.unwrap().outcome.unwrap();
        for id in 1..=3 {
            cluster.node(id).read_barrier(soon()).await.unwrap();
            let proposal = Proposal { decided_at, ..create(&format!("on-{id}")) };
            match cluster.propose_on(id, proposal).await.unwrap().outcome {
                Err(Refusal::Api(error)) => assert_eq!((value, error.code), (1, ErrorCode::LimitExceeded)),
                outcome => assert_eq!((value, outcome.is_ok()), (0, true)),
            }
        }
    }
    cluster.converge().await;
}

#[tokio::test(start_paused = true)]
async fn leaders_refusal_reaches_a_lagging_follower() {
    let cluster = Cluster::start().await;
    let (leader, followers) = cluster.leader_and_followers().await;
    cluster.converge().await;
    cluster.hold_requests(leader, followers[0], true);
    let decided_at = cluster.node(leader).read_barrier(soon()).await.unwrap().applied_index;
    let command = Command::SetQuota(SetQuota { quota: Quota::StoredBytes, value: 1 });
    cluster.propose_on(leader, Proposal { command, decided_at, ..create("any") }).await.unwrap().outcome.unwrap();

    let outcome = cluster.propose_on(followers[0], Proposal { decided_at, ..create("a") }).await.unwrap().outcome;
    assert!(matches!(outcome, Err(Refusal::Api(error)) if error.code == ErrorCode::LimitExceeded));
    cluster.hold_requests(leader, followers[0], false);
    cluster.converge().await;
}

#[tokio::test(start_paused = true)]
async fn leader_stores_the_default_quota_that_fits() {
    let cluster = Cluster::start().await;
    let Some(fitting) = cluster.node(1).memory_bytes().map(types::limits::storable_bytes) else { return };
    for stored_bytes in [1, fitting * 2] {
        let decided_at = cluster.node(1).read_barrier(soon()).await.unwrap().applied_index;
        let command = Command::SetDefaultQuota(SetDefaultQuota { stored_bytes });
        cluster.propose_on(1, Proposal { command, decided_at, ..create("any") }).await.unwrap().outcome.unwrap();
        for node in cluster.all() {
            node.read_barrier(soon()).await.unwrap();
            until("the default fits", || node.local_state().state.default_stored_bytes() == Some(fitting)).await;
            assert_eq!(node.storage_status().quotas.cluster, fitting);
        }
    }
}
