//! Peer unseal: a sealed member obtains the barrier key terms, but never the root key, from an unsealed peer.
//!
//! The requester generates an ephemeral key and uses the key of its node certificate to sign the ephemeral key and both
//! node IDs. The terms are returned encrypted to the ephemeral key. The responder checks the membership after a read
//! barrier, applies a rate limit, and records the transfer before performing it. The requester verifies the terms
//! against the public keys it already knows, so a node certificate is not enough for a peer to supply terms of its own.

use std::sync::Arc;
use std::time::Duration;

use net::tls::PeerDialer;
use proto::raft::v1 as pb;
use proto::raft::v1::raft_client::RaftClient;
use storage::{Barrier, TransferKey};
use types::{ClusterId, NodeId};

use crate::base::raft::wire;
use crate::base::transport::handshake::SealedHandshake;
use crate::base::transport::known_peers::KnownPeers;

/// Timeout for the request to one peer. The peer has to pass the read barrier and sync a record of the transfer.
const PEER_TIMEOUT: Duration = Duration::from_secs(5);
const LABEL: &[u8] = b"conclave/peer-unseal/v1";

/// No peer provided the key terms. Contains the failure reason for each peer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("no peer provided the barrier key terms: {}", list(.0))]
pub struct PeerUnsealError(pub Vec<(NodeId, String)>);

fn list(refusals: &[(NodeId, String)]) -> String {
    if refusals.is_empty() {
        return "no peers are known".to_owned();
    }
    refusals.iter().map(|(id, why)| format!("node {id}: {why}")).collect::<Vec<_>>().join("; ")
}

/// Encodes the two node IDs that a transfer is bound to.
pub(crate) fn binding(requester: NodeId, responder: NodeId) -> Vec<u8> {
    [requester.0.to_le_bytes(), responder.0.to_le_bytes()].concat()
}

/// Returns the message that the requester signs.
pub(crate) fn message_to_sign(cluster: ClusterId, binding: &[u8], public_key: &[u8]) -> Vec<u8> {
    [LABEL, &cluster.0, binding, public_key].concat()
}

/// Requests the barrier key terms from each peer in turn. Returns the first valid set, along with the keyring that must
/// be persisted before the terms are used.
pub async fn request_terms(
    dialer: &PeerDialer,
    cluster: ClusterId,
    peers: &KnownPeers,
) -> Result<(NodeId, Barrier, Option<state::Keyring>), PeerUnsealError> {
    let mut refusals = Vec::new();
    for (peer, address) in peers.members.iter().filter(|(peer, _)| **peer != dialer.node()) {
        match tokio::time::timeout(PEER_TIMEOUT, request_terms_from(dialer, cluster, *peer, address)).await {
            Ok(Ok((barrier, keyring))) if peers.recognize(&barrier) => return Ok((*peer, barrier, keyring)),
            Ok(Ok(_)) => refusals.push((*peer, "its key terms do not belong to this cluster".to_owned())),
            Ok(Err(why)) => refusals.push((*peer, why)),
            Err(_) => refusals.push((*peer, "no response".to_owned())),
        }
    }
    Err(PeerUnsealError(refusals))
}

async fn request_terms_from(
    dialer: &PeerDialer,
    cluster: ClusterId,
    peer: NodeId,
    address: &str,
) -> Result<(Barrier, Option<state::Keyring>), String> {
    let tls = dialer.config_for(peer).map_err(|error| error.to_string())?;
    let channel =
        net::connect::peer_channel(address, tls, Arc::new(SealedHandshake)).map_err(|error| error.to_string())?;
    let key = TransferKey::generate();
    let binding = binding(dialer.node(), peer);
    let signature =
        dialer.sign(&message_to_sign(cluster, &binding, key.public())).map_err(|error| error.to_string())?;
    let request = pb::GiveTermsRequest { public_key: key.public().to_vec().into(), signature: signature.into() };
    let given = RaftClient::new(channel).give_terms(request).await;
    let given = given.map_err(|status| status.message().to_owned())?.into_inner();
    let barrier = key.open(cluster, &binding, &given.transfer).map_err(|error| error.to_string())?;
    Ok((barrier, given.keyring.map(wire::keyring_from)))
}
