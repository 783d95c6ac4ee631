//! A node certificate only identifies the caller. Every RPC on the peer port also requires a barrier key term, whether
//! or not the node is sealed.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::time::SystemTime;

use bytes::Bytes;
use consensus::{SealedHandshake, UnsealedHandshake};
use http::Request;
use http_body_util::{BodyExt, Full};
use key_service::{Barrier, Keyfile, Keyring};
use net::peer_handshake::ClientExchange;
use net::pki::{CertificateAndKey, CertificateAuthority, PrivateKeyPem};
use net::tls::PeerDialer;
use proto::raft::v1::raft_client::RaftClient;
use proto::raft::v1::{LocalSealRequest, LocalStatusRequest};
use testkit::{Cluster, WAIT_TIMEOUT, until, until_async};
use tonic::body::Body;
use tonic::client::GrpcService;
use tonic::transport::Channel;
use tonic::{Code, Status};
use types::{ClusterId, NodeId};

use crate::encryption::seal::{conclave, hide_keyfile, restart, seal_statuses, until_sealed};

const GIVE_TERMS: &str = "/conclave.raft.v1.Raft/GiveTerms";
/// The ID of a node that was issued a certificate but never added to the cluster.
const NEVER_ADDED: u64 = 99;

/// Returns the paths of all peer port RPCs. They come from the protobuf file, so that new RPCs are covered
/// automatically.
fn calls() -> BTreeSet<String> {
    let protos = Path::new(env!("CARGO_MANIFEST_DIR")).join("../proto");
    let described = protox::compile(["conclave/raft/v1/raft.proto"], [protos]).unwrap();
    let services = described.file.iter().flat_map(|file| file.service.iter().map(move |service| (file, service)));
    let calls = services.flat_map(|(file, service)| {
        let service_name = format!("/{}.{}/", file.package(), service.name());
        service.method.iter().map(move |method| format!("{service_name}{}", method.name()))
    });
    calls.collect()
}

/// Connects to the peer ports of a cluster with the credentials that its operator and nodes hold.
struct Peers<'a> {
    cluster: &'a Cluster,
    authority: CertificateAuthority,
    barrier: Arc<Barrier>,
}

impl<'a> Peers<'a> {
    fn of(cluster: &'a Cluster) -> Self {
        let text = |name: &str| std::fs::read_to_string(cluster.dir().join("operator").join(name)).unwrap();
        let authority = CertificateAuthority::from_pem(&text("node-ca.pem"), PrivateKeyPem::new(text("node-ca.key")));
        let keyring = Keyring::load(&cluster.node(1).unwrap().data_dir.join("keyring")).unwrap();
        let keyfile = Keyfile::open(cluster.dir().join("nodes/1/root.keyfile")).unwrap();
        let barrier = Arc::new(keyring.unseal(&[&keyfile]).unwrap().barrier);
        Self { cluster, authority: authority.unwrap(), barrier }
    }

    fn id(&self) -> ClusterId {
        self.barrier.cluster()
    }

    fn dialer(&self, caller: u64) -> PeerDialer {
        let issued = self.authority.issue_node(self.id(), NodeId(caller), &[], SystemTime::now());
        let CertificateAndKey { certificate, key } = issued.unwrap();
        PeerDialer::new(self.authority.to_pem().0, &certificate, &key, self.id()).unwrap()
    }

    /// Opens a channel with the certificate of `caller` and whatever proof `exchange` provides.
    fn channel(&self, caller: u64, to: u64, exchange: impl ClientExchange + 'static) -> Channel {
        let tls = self.dialer(caller).config_for(NodeId(to)).unwrap();
        let address = self.address(to);
        net::connect::peer_channel(&address, tls, Arc::new(exchange)).unwrap()
    }

    /// Opens a channel that authenticates with the given barrier's key.
    fn channel_with(&self, barrier: &Arc<Barrier>, caller: u64, to: u64) -> Channel {
        self.channel(caller, to, UnsealedHandshake::new(barrier.clone(), NodeId(caller), NodeId(to)))
    }

    fn address(&self, id: u64) -> String {
        self.cluster.node(id).unwrap().peer_addr
    }

    /// Calls every RPC without a barrier key term, in each way available to someone with a stolen node key.
    async fn assert_rejected_without_term(&self, caller: u64, to: u64) {
        let made_up = Arc::new(Barrier::ephemeral(self.id()));
        for path in calls() {
            let rejected = call(self.channel(caller, to, SealedHandshake), &path).await.unwrap();
            let expected = if path == GIVE_TERMS { None } else { Some(Code::Unauthenticated) };
            assert!(expected.is_none_or(|code| rejected.code() == code), "node {caller}, {path}: {rejected:?}");
            let tls = self.dialer(caller).config_for(NodeId(to)).unwrap();
            let without_exchange = net::connect::client_channel(&self.address(to), tls).unwrap();
            for channel in [self.channel_with(&made_up, caller, to), without_exchange] {
                let closed = call(channel, &path).await;
                assert!(closed.is_err(), "node {caller}, {path}: {closed:?}");
            }
        }
    }
}

/// Calls an RPC with an empty message. Returns the error status, or the transport error if the connection was closed. A
/// successful response fails the test.
async fn call(mut channel: Channel, path: &str) -> Result<Status, tonic::transport::Error> {
    let message = Full::new(Bytes::from_static(&[0; 5]));
    let request = Request::post(path).header("content-type", "application/grpc").header("te", "trailers");
    let request = request.body(Body::new(message)).unwrap();
    std::future::poll_fn(|cx| GrpcService::<Body>::poll_ready(&mut channel, cx)).await?;
    let response = GrpcService::call(&mut channel, request).await?;
    let rejected = Status::from_header_map(response.headers());
    let body = response.into_body().collect().await.unwrap();
    let rejected = rejected.or_else(|| Status::from_header_map(body.trailers()?)).unwrap();
    assert_ne!(rejected.code(), Code::Ok, "{path} returned a response");
    assert!(body.to_bytes().is_empty(), "{path} returned a response");
    Ok(rejected)
}

async fn is_served(channel: Channel) -> Result<bool, Code> {
    let status = RaftClient::new(channel).local_status(LocalStatusRequest::default()).await;
    status.map(|status| !status.into_inner().sealed).map_err(|rejected| rejected.code())
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn peer_rpcs_require_a_barrier_term() {
    assert!(calls().len() >= 17 && calls().contains(GIVE_TERMS), "{:?}", calls());
    let cluster = Cluster::start_with(3, &[("CONCLAVE_KEYS_PEER_UNSEAL", "false")]).unwrap();
    let peers = Peers::of(&cluster);
    // Positive control: the same certificate is accepted together with the barrier key term.
    assert_eq!(is_served(peers.channel_with(&peers.barrier, 1, 2)).await, Ok(true));
    for caller in [1, NEVER_ADDED] {
        peers.assert_rejected_without_term(caller, 2).await;
    }
    cluster.settled().await.unwrap();

    // An ID that was issued but never added can be revoked just like a member's ID.
    let as_never_added = || RaftClient::new(peers.channel_with(&peers.barrier, NEVER_ADDED, 2));
    let refusal = async || as_never_added().local_status(LocalStatusRequest::default()).await.unwrap_err();
    assert_eq!(refusal().await.message(), "not a member");
    conclave(&cluster, &["cluster", "remove-node", "--yes", &NEVER_ADDED.to_string()]);
    until_async("the node to learn of the removal", WAIT_TIMEOUT, async || {
        Ok(refusal().await.message().contains("was removed").then_some(()))
    })
    .await
    .unwrap();
    cluster.settled().await.unwrap();
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sealed_node_trusts_only_members_with_term() {
    let cluster = Cluster::start_with(3, &[("CONCLAVE_KEYS_PEER_UNSEAL", "false")]).unwrap();
    let peers = Peers::of(&cluster);
    let data_dir = cluster.node(3).unwrap().data_dir;
    until("the terms to be persisted", WAIT_TIMEOUT, || {
        let known = std::fs::read_to_string(data_dir.join("peers.json")).unwrap_or_default();
        Ok(known.contains("\"terms\":{\"1\":").then_some(()))
    })
    .unwrap();
    hide_keyfile(&cluster, 3);
    restart(&cluster, &[3]);
    until_sealed(&cluster, &[3]);

    let marker = data_dir.join("sealed");
    for caller in [1, NEVER_ADDED] {
        peers.assert_rejected_without_term(caller, 3).await;
    }
    let holder = UnsealedHandshake::new(peers.barrier.clone(), NodeId(NEVER_ADDED), NodeId(3)).allow_sealed();
    let mut never_added = RaftClient::new(peers.channel(NEVER_ADDED, 3, holder));
    assert!(never_added.local_seal(LocalSealRequest {}).await.is_err());
    assert!(!marker.exists());

    // The other nodes are members and hold the barrier key term.
    until("the status of a sealed node", WAIT_TIMEOUT, || {
        let status = conclave(&cluster, &["cluster", "status"]);
        let third = status["nodes"].as_array().unwrap().iter().find(|node| node["id"] == 3).unwrap();
        Ok((third["sealed"] == true && third["reachable"] == true && third["version"] != "").then_some(()))
    })
    .unwrap();
    let first = cluster.node(1).unwrap().client_addr;
    let sealed = cluster.conclave(["operator", "seal", "--yes"]).envs([("CONCLAVE_ENDPOINTS", first)]).run().unwrap();
    assert_eq!(sealed.code, Some(0), "{sealed:?}");
    assert!(marker.exists());
    until_sealed(&cluster, &[1, 2, 3]);
    // The node checks for the marker periodically.
    until("the seal reason", WAIT_TIMEOUT, || {
        Ok((seal_statuses(&cluster)[&3]["why"] == "an operator has sealed the node").then_some(()))
    })
    .unwrap();
}
