//! Tests that every node enforces the quota on stored bytes.

use state::{Command, Proposal, Quota, Refusal, SetQuota};
use types::ErrorCode;

use super::harness::{Cluster, create, soon};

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
