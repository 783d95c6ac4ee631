//! Tests that only members receive the barrier key terms, and that keyrings reach every node.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use net::pki::CertificateAndKey;
use net::tls::PeerDialer;
use state::{Command, SetKeyring};
use storage::Barrier;
use types::{ClusterId, NodeId};

use super::harness::{CLUSTER, Cluster, LIMIT, member, proposal, wait};
use crate::{KnownPeers, PeerUnsealError, request_terms};

/// Requests the key terms as the sealed node `requester` would, using only its certificate and the address of one peer.
async fn request_unseal(cluster: &Cluster, requester: u64, responder: u64) -> Result<Barrier, String> {
    request_unseal_as(cluster, CLUSTER, requester, responder).await
}

async fn request_unseal_as(
    cluster: &Cluster,
    of: ClusterId,
    requester: u64,
    responder: u64,
) -> Result<Barrier, String> {
    let CertificateAndKey { certificate, key } = cluster.issue(of, requester);
    let dialer = PeerDialer::new(cluster.authority.to_pem().0, &certificate, &key, of).unwrap();
    let members = BTreeMap::from([(NodeId(responder), cluster.address_of(responder))]);
    let peers = KnownPeers { members, ..cluster.node(responder).known_peers(&KnownPeers::default()) };
    match request_terms(&dialer, of, &peers).await {
        Ok((peer, barrier, _)) => {
            assert_eq!(peer, NodeId(responder));
            Ok(barrier)
        }
        Err(PeerUnsealError(refusals)) => Err(refusals.into_iter().map(|(_, why)| why).collect()),
    }
}

fn allow(cluster: &Cluster, responder: u64, transfers: u64) {
    let custody = &cluster.custody[&responder];
    custody.gives_terms.store(true, Ordering::Relaxed);
    custody.transfers.store(transfers, Ordering::Relaxed);
}

#[tokio::test(start_paused = true)]
async fn peer_unseal_is_opt_in_and_rate_limited() {
    let mut cluster = Cluster::start().await;
    let (_, followers) = cluster.leader_and_followers().await;
    let requester = followers[0];
    let responder = followers[1];
    cluster.stop_node(requester).await;

    let rejected = request_unseal(&cluster, requester, responder).await.unwrap_err();
    assert!(rejected.contains("peer unseal is disabled"), "{rejected}");
    allow(&cluster, responder, 2);
    for _ in 0..2 {
        let given = request_unseal(&cluster, requester, responder).await.unwrap();
        assert_eq!(given.terms(), cluster.barrier.terms());
        let sealed = cluster.barrier.seal(key_kind(), b"key", b"value");
        assert_eq!(given.open(key_kind(), b"key", &sealed).unwrap().as_slice(), b"value");
    }
    let rejected = request_unseal(&cluster, requester, responder).await.unwrap_err();
    assert!(rejected.contains("too many times"), "{rejected}");
}

fn key_kind() -> storage::SealedKind {
    storage::SealedKind::StateRecord
}

#[tokio::test(start_paused = true)]
async fn peer_unseal_requires_membership_and_quorum() {
    let mut cluster = Cluster::start_with_short_timeouts().await;
    let (leader, followers) = cluster.leader_and_followers().await;
    for id in [leader, followers[0], followers[1]] {
        allow(&cluster, id, 9);
    }
    // A node from the same CA that was never added, and a node from another cluster.
    let rejected = request_unseal(&cluster, 4, leader).await.unwrap_err();
    assert!(rejected.contains("not a member"), "{rejected}");
    request_unseal_as(&cluster, ClusterId([9; 16]), 4, leader).await.unwrap_err();

    cluster.node(leader).remove_node(NodeId(followers[0])).await.unwrap();
    for responder in [leader, followers[1]] {
        let rejected = request_unseal(&cluster, followers[0], responder).await.unwrap_err();
        assert!(rejected.contains("was removed"), "{rejected}");
    }

    // The remaining node has the requester in its membership, but cannot confirm that its membership is still current.
    cluster.stop_node(followers[1]).await;
    cluster.stop_node(followers[0]).await;
    let rejected = request_unseal(&cluster, followers[1], leader).await.unwrap_err();
    assert!(rejected.contains("quorum") || rejected.contains("no response"), "{rejected}");
    assert_eq!(cluster.custody[&leader].transfers.load(Ordering::Relaxed), 9, "nothing was counted");
}

#[tokio::test(start_paused = true)]
async fn keyring_reaches_current_and_future_nodes() {
    let mut cluster = Cluster::start().await;
    let (leader, _) = cluster.leader_and_followers().await;
    let bytes = |text: &str| Arc::from(text.as_bytes());
    for revision in [1, 2] {
        let command = Command::SetKeyring(SetKeyring {
            revision,
            sealed: bytes("keyring"),
            terms: bytes(""),
            retires: false,
            revokes_tokens_before: None,
        });
        let receipt = cluster.propose_on(leader, proposal(100 + revision, command)).await.unwrap();
        assert!(receipt.outcome.is_ok(), "{:?}", receipt.outcome);
        for node in cluster.all() {
            wait(&node, "the keyring", |m| m.last_applied.is_some_and(|id| id.index >= receipt.index)).await;
            assert_eq!(cluster.custody[&node.id().0].kept.lock().last(), Some(&revision));
        }
    }
    // The new node's log starts after the command, so it gets the keyring from the state.
    cluster.node(leader).checkpoint().await.unwrap();
    cluster.start_node(4).await;
    cluster.node(leader).add_node(NodeId(4), member(4)).await.unwrap();
    let kept = async {
        while cluster.custody[&4].kept.lock().last() != Some(&2) {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::time::timeout(LIMIT, kept).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn seal_all_seals_every_reachable_node() {
    let mut cluster = Cluster::start().await;
    let (leader, followers) = cluster.leader_and_followers().await;
    cluster.stop_node(followers[0]).await;
    let nodes = cluster.node(followers[1]).seal_all(None).await;
    let reported: BTreeMap<u64, bool> = nodes.iter().map(|(id, result)| (id.0, result.is_ok())).collect();
    assert_eq!(reported, BTreeMap::from([(leader, true), (followers[0], false), (followers[1], true)]));
    for id in [leader, followers[0], followers[1]] {
        assert_eq!(cluster.custody[&id].is_sealed.load(Ordering::Relaxed), id != followers[0], "node {id}");
    }
}
