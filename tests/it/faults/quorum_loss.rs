//! Nodes report whether they can reach a quorum, and leadership moves to the best-connected node.

use std::time::Duration;

use http::StatusCode;
use proto::cluster::v1::cluster_client::ClusterClient;
use proto::cluster::v1::{NodeFacts, Role, StatusRequest};
use testkit::outcome::as_rejection;
use testkit::{Cluster, Links, WAIT_TIMEOUT, requests, until_async};
use tonic::Code;
use uuid::Uuid;

/// The one-way link delay.
const SLOW: Duration = Duration::from_millis(225);

/// Returns a node's self-reported status, queried directly.
async fn node_status(cluster: &Cluster, id: u64) -> NodeFacts {
    let nodes = cluster.admin(id).unwrap().status(StatusRequest {}).await.unwrap().into_inner().nodes;
    nodes.into_iter().find(|node| node.id == id).unwrap().facts.unwrap()
}

async fn until_ready(cluster: &Cluster, id: u64, expected: (StatusCode, &str)) {
    until_async(&format!("node {id} to say {expected:?}"), WAIT_TIMEOUT, async || {
        let (status, body) = cluster.get(id, "/readyz").await?;
        Ok(((status, body.as_str()) == expected).then_some(()))
    })
    .await
    .unwrap();
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn minority_reports_no_quorum_until_healed() {
    const READY: (StatusCode, &str) = (StatusCode::OK, "ready\n");
    const NO_QUORUM: (StatusCode, &str) = (StatusCode::SERVICE_UNAVAILABLE, "no quorum\n");
    let (cluster, links) = Cluster::with_links(5).await.unwrap();
    let ids = cluster.ids().unwrap();
    for id in &ids {
        until_ready(&cluster, *id, READY).await;
        assert_eq!(node_status(&cluster, *id).await.quorum, Some(true));
    }

    let leader = cluster.leader(None).await.unwrap();
    let others: Vec<u64> = ids.iter().copied().filter(|id| *id != leader).collect();
    let minority = [leader, others[0]];
    let majority = &others[1..];
    links.partition(&[&minority, majority]);
    for id in minority {
        until_ready(&cluster, id, NO_QUORUM).await;
        until_async("the node to have no leader", WAIT_TIMEOUT, async || {
            let facts = node_status(&cluster, id).await;
            let follows_nobody = facts.role() != Role::Leader && facts.leader.is_none();
            Ok((facts.quorum == Some(false) && follows_nobody).then_some(()))
        })
        .await
        .unwrap();
        let rejected = cluster.secrets(id).unwrap().get_secret_value(requests::secret_value("none", None)).await;
        assert!(as_rejection(&rejected.unwrap_err()).is_some());
        // An unknown certificate gets an authentication error rather than "no quorum".
        let nobody = cluster.channel_as(id, "spiffe://corp/nobody").unwrap();
        let rejected = ClusterClient::new(nobody).status(StatusRequest {}).await.unwrap_err();
        assert_eq!(rejected.code(), Code::Unauthenticated, "{rejected:?}");
    }
    for id in majority {
        until_ready(&cluster, *id, READY).await;
    }

    links.heal_all();
    for id in &ids {
        until_ready(&cluster, *id, READY).await;
    }
    cluster.settled().await.unwrap();
}

/// The cluster has no client traffic, which shows that round trips are measured regardless.
#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_on_slow_link_transfers_leadership() {
    let (cluster, links) = Cluster::with_links(3).await.unwrap();
    let slow = cluster.leader(None).await.unwrap();
    delay(&cluster, &links, slow);
    cluster.leader(Some(slow)).await.unwrap();

    let mut node = cluster.secrets(slow).unwrap();
    let create = || requests::create_secret("slow", &Uuid::nil().to_string(), "1");
    until_async("a write through the slow node", WAIT_TIMEOUT, async || {
        Ok(node.create_secret(create()).await.is_ok().then_some(()))
    })
    .await
    .unwrap();
    // Leadership does not move back.
    assert_ne!(cluster.leader(None).await.unwrap(), slow);
}

/// All links have the same latency, so the timers adapt and every node serves.
#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cluster_serves_and_elects_over_slow_links() {
    let (cluster, links) = Cluster::with_links(3).await.unwrap();
    for id in cluster.ids().unwrap() {
        delay(&cluster, &links, id);
    }
    let write_everywhere = async |turn: &str| {
        for id in cluster.ids().unwrap() {
            let mut node = cluster.secrets(id).unwrap();
            let name = format!("{turn}/{id}");
            until_async(&format!("a write through node {id}"), WAIT_TIMEOUT, async || {
                let create = requests::create_secret(&name, &Uuid::nil().to_string(), "1");
                Ok(node.create_secret(create).await.is_ok().then_some(()))
            })
            .await
            .unwrap();
        }
    };
    write_everywhere("before").await;
    let leader = cluster.leader(None).await.unwrap();
    cluster.kill_9(&[leader]).unwrap();
    cluster.leader(Some(leader)).await.unwrap();
    cluster.restart(leader).unwrap();
    write_everywhere("after").await;
}

/// Delays all links of a node in both directions.
fn delay(cluster: &Cluster, links: &Links, id: u64) {
    for other in cluster.ids().unwrap().into_iter().filter(|other| *other != id) {
        links.delay(id, other, SLOW);
        links.delay(other, id, SLOW);
    }
}
