//! Tests of authentication and authorization on the peer port.

use std::sync::Arc;

use net::peer_handshake::ClientExchange;
use net::pki::CertificateAndKey;
use net::tls::PeerDialer;
use proto::raft::v1 as pb;
use proto::raft::v1::change_membership_request::Change;
use proto::raft::v1::raft_client::RaftClient;
use storage::Barrier;
use storage::codec::encode_proposal;
use tonic::transport::Channel;
use tonic::{Code, Status};
use types::{ClusterId, NodeId};

use super::harness::{CLUSTER, Cluster, create, member, wait};
use crate::base::eligibility::boot_records::KNOWN_METADATA;
use crate::base::transport::handshake::PeerHandshakeError;
use crate::protocol::write::batch;
use crate::{SealedHandshake, UnsealedHandshake};

/// Returns a client for node `to` that has node `id`'s certificate and the cluster's barrier keys.
pub(super) fn client(cluster: &Cluster, id: u64, to: u64) -> RaftClient<Channel> {
    client_with(cluster, id, to, UnsealedHandshake::new(cluster.barrier.clone(), NodeId(id), NodeId(to)))
}

/// Returns a client for node `to` that has node `id`'s certificate and uses the given handshake.
fn client_with(cluster: &Cluster, id: u64, to: u64, exchange: impl ClientExchange + 'static) -> RaftClient<Channel> {
    let CertificateAndKey { certificate, key } = cluster.issue(CLUSTER, id);
    let dialer = PeerDialer::new(cluster.authority.to_pem().0, &certificate, &key, CLUSTER).unwrap();
    let tls = dialer.config_for(NodeId(to)).unwrap();
    RaftClient::new(net::connect::peer_channel(&cluster.address_of(to), tls, Arc::new(exchange)).unwrap())
}

fn ballot(node: u64) -> Option<pb::Ballot> {
    Some(pb::Ballot { term: 1_000, node, committed: false })
}

/// Returns a request to create a secret whose batch is not encrypted.
fn plaintext_request(name: &str) -> pb::ProposeRequest {
    let encoded = encode_proposal(&create(name));
    pb::ProposeRequest { lengths: vec![encoded.len().try_into().unwrap()], batch: encoded.into() }
}

pub(super) fn code<T>(result: Result<T, Status>) -> Option<Code> {
    result.err().map(|status| status.code())
}

#[tokio::test(start_paused = true)]
async fn vote_must_match_certificate() {
    let cluster = Cluster::start().await;
    let term = cluster.node(3).status().term;
    let mut as_two = client(&cluster, 2, 3);
    let rejected = Some(Code::PermissionDenied);

    let vote = |node| pb::VoteRequest { vote: ballot(node), ..Default::default() };
    assert_eq!(code(as_two.vote(vote(1)).await), rejected);
    assert_eq!(code(as_two.pre_vote(vote(1)).await), rejected);
    let append = |node| pb::AppendRequest { vote: ballot(node), ..Default::default() };
    assert_eq!(code(as_two.heartbeat(append(1)).await), rejected);
    let transfer = pb::TransferLeaderRequest { from: ballot(1), to: 3, last: None };
    assert_eq!(code(as_two.transfer_leader(transfer).await), rejected);
    let part = pb::SnapshotRequest { part: ballot(1).map(pb::snapshot_request::Part::Vote) };
    assert_eq!(code(as_two.snapshot(futures_util::stream::iter([part])).await), rejected);
    let mut responses = as_two.append(futures_util::stream::iter([append(1)])).await.unwrap().into_inner();
    assert_eq!(responses.message().await.unwrap(), None, "the stream must close without a response");

    assert_eq!(cluster.node(3).status().term, term, "a rejected message changed the Raft term");
    assert_eq!(code(as_two.pre_vote(vote(2)).await), None);
}

#[tokio::test(start_paused = true)]
async fn non_member_cannot_send_commands() {
    let cluster = Cluster::start().await;
    let (leader, _) = cluster.leader_and_followers().await;
    let mut outsider = client(&cluster, 9, leader);
    let rejected = Some(Code::PermissionDenied);
    assert_eq!(code(outsider.propose_batches(futures_util::stream::empty()).await), rejected);
    assert_eq!(code(outsider.read_indexes(futures_util::stream::empty()).await), rejected);
    assert_eq!(code(outsider.local_status(pb::LocalStatusRequest::default()).await), rejected);
    assert_eq!(code(outsider.local_checkpoint(pb::LocalCheckpointRequest::default()).await), rejected);
    assert_eq!(code(outsider.local_digest(pb::LocalDigestRequest {}).await), rejected);
    let request = pb::ChangeMembershipRequest {
        change: Some(Change::Add(pb::Member { id: 9, peer_address: member(9).peer_address, ..Default::default() })),
    };
    assert_eq!(code(outsider.change_membership(request).await), rejected);
    let request = pb::ChangeMembershipRequest { change: Some(Change::Remove(1)) };
    assert_eq!(code(outsider.change_membership(request).await), rejected);
    assert_eq!(code(outsider.hand_over(pb::HandOverRequest::default()).await), rejected);
    wait(&cluster.node(leader), "still three", |m| m.membership_config.nodes().count() == 3).await;
}

#[tokio::test(start_paused = true)]
async fn node_of_another_cluster_is_rejected() {
    let cluster = Cluster::start().await;
    let other = ClusterId([8; 16]);
    let CertificateAndKey { certificate, key } = cluster.issue(other, 2);
    let dialer = PeerDialer::new(cluster.authority.to_pem().0, &certificate, &key, other).unwrap();
    let tls = dialer.config_for(NodeId(1)).unwrap();
    let exchange = Arc::new(UnsealedHandshake::new(cluster.barrier.clone(), NodeId(2), NodeId(1)));
    let mut client = RaftClient::new(net::connect::peer_channel(&cluster.address_of(1), tls, exchange).unwrap());
    assert!(client.local_status(pb::LocalStatusRequest::default()).await.is_err());
}

#[tokio::test(start_paused = true)]
async fn proof_binds_term_cluster_and_nodes() {
    let cluster = Cluster::start().await;
    let status = async |exchange: UnsealedHandshake| {
        let response = client_with(&cluster, 2, 3, exchange).local_status(pb::LocalStatusRequest::default()).await;
        response.map(drop).map_err(|rejected| PeerHandshakeError::find_in(&rejected))
    };
    let barrier = || cluster.barrier.clone();
    assert_eq!(status(UnsealedHandshake::new(barrier(), NodeId(2), NodeId(3))).await, Ok(()));
    let rejected = Err(Some(PeerHandshakeError::Caller));
    assert_eq!(status(UnsealedHandshake::new(barrier(), NodeId(1), NodeId(3))).await, rejected, "another caller");
    assert_eq!(status(UnsealedHandshake::new(barrier(), NodeId(2), NodeId(1))).await, rejected, "another server");
    for other in [CLUSTER, ClusterId([8; 16])] {
        let other = Arc::new(Barrier::ephemeral(other));
        assert_eq!(status(UnsealedHandshake::new(other, NodeId(2), NodeId(3))).await, rejected, "another barrier");
    }
}

/// The caller has a member's certificate but no barrier key term.
#[tokio::test(start_paused = true)]
async fn certificate_alone_cannot_propose_or_evict() {
    let cluster = Cluster::start().await;
    let (leader, followers) = cluster.leader_and_followers().await;
    let node = cluster.node(leader);
    let mut thief = client_with(&cluster, followers[0], leader, SealedHandshake);
    let rejected = Some(Code::Unauthenticated);
    // A plaintext principal and command, which the leader must reject.
    let request = plaintext_request("stolen");
    assert_eq!(code(thief.propose_batches(futures_util::stream::iter([request])).await), rejected);
    let mut request = tonic::Request::new(pb::LocalStatusRequest::default());
    let known = format!("{} 9 {:016x} reverted", node.inner.handles.data, 1);
    request.metadata_mut().insert(KNOWN_METADATA, known.parse().unwrap());
    assert_eq!(code(thief.local_status(request).await), rejected);
    assert!(!cluster.sees(leader, "stolen").await);
    assert!(!node.inner.handles.eviction.is_fenced());
    assert_eq!(node.eviction_reason(), None);
}

/// The caller holds a key term, but sends a proposal that is unencrypted or was encrypted by another node.
#[tokio::test(start_paused = true)]
async fn proposal_must_be_encrypted_by_sender() {
    let cluster = Cluster::start().await;
    let (leader, followers) = cluster.leader_and_followers().await;
    let plaintext = plaintext_request("forwarded");
    let of = |node| batch::encrypt(&cluster.barrier, NodeId(node), std::slice::from_ref(&plaintext.batch));
    let mut follower = client(&cluster, followers[0], leader);
    let mut propose = async |request: pb::ProposeRequest| {
        let mut responses = follower.propose_batches(futures_util::stream::iter([request])).await.unwrap().into_inner();
        let results = responses.message().await.unwrap().unwrap().results;
        matches!(results[0].result, Some(pb::propose_result::Result::Applied(_)))
    };
    assert!(!propose(plaintext.clone()).await, "in the clear");
    assert!(!propose(of(followers[1])).await, "sealed by another node");
    assert!(!cluster.sees(leader, "forwarded").await);
    assert!(propose(of(followers[0])).await);
    assert!(cluster.sees(leader, "forwarded").await);
}
