//! The peer port, as callers without the cluster's keys see it. Members are trusted, so their requests have no budget.

use std::fs;
use std::sync::Arc;
use std::time::SystemTime;

use consensus::SealedHandshake;
use net::join::{JoinConnection, REQUEST_BYTES};
use net::pki::{CertificateAuthority, PrivateKeyPem, key_digest};
use net::tls::PeerDialer;
use tonic::Code;
use types::{NodeId, limits};
use worst_case::{Meter, rerun_in_own_process};

use crate::messages::{delimited, methods};
use crate::node::Node;
use crate::transport::grpc;

#[ignore = "cluster"]
#[tokio::test]
async fn worst_case_join_and_peer_requests_are_bounded() {
    if rerun_in_own_process() {
        return;
    }
    let node = Node::start().await;
    let mut meter = Meter::default();
    let protos = [concat!(env!("CARGO_MANIFEST_DIR"), "/../../../proto")];
    let files = protox::compile(["conclave/raft/v1/raft.proto", "conclave/raft/v1/join.proto"], protos).unwrap();
    let read = |name| fs::read_to_string(node.cluster.dir().join("operator").join(name)).unwrap();
    let address = node.cluster.node(1).unwrap().peer_addr;
    let ca = read("node-ca.pem");

    let join = files.file.iter().flat_map(|file| &file.message_type).find(|message| message.name() == "JoinRequest");
    for step in join.unwrap().field.iter().filter(|field| field.oneof_index.is_some()) {
        let secret = delimited(2, &[0; REQUEST_BYTES - 8]);
        let request = [secret, delimited(step.number().try_into().unwrap(), &[])].concat();
        let mut connection =
            JoinConnection::open(&address, node.cluster_id, &[key_digest(&ca).unwrap()]).await.unwrap();
        meter.measure(format!("join: {}", step.name()), connection.call(&request)).await.unwrap();
    }

    let authority = CertificateAuthority::from_pem(&ca, PrivateKeyPem::new(read("node-ca.key"))).unwrap();
    let issued = authority.issue_node(node.cluster_id, NodeId(2), &[], SystemTime::now()).unwrap();
    let dialer = PeerDialer::new(&ca, &issued.certificate, &issued.key, node.cluster_id).unwrap();
    // Empty entries decode to the most memory.
    let message = [1, 2, 3, 4].map(|number| delimited(number, &[]).repeat(limits::REQUEST_BODY_BYTES / 8)).concat();
    for path in methods(&files).iter().filter(|path| path.starts_with("/conclave.raft.")) {
        let tls = dialer.config_for(NodeId(1)).unwrap();
        let channel = net::connect::peer_channel(&address, tls, Arc::new(SealedHandshake)).unwrap();
        assert_ne!(meter.measure(path, grpc(&channel, path, &message)).await, Code::Ok, "{path}");
    }
    meter.finish();
}
