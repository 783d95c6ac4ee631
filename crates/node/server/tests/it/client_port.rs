//! The AWS and gRPC APIs, the probes and the metrics port. Cases are generated, so a new route gets them automatically.

use std::time::SystemTime;

use api::{ABSENT, OPERATIONS, Operation, STREAMS};
use proto::prost::Message;
use proto::prost_types::FileDescriptorSet;
use tonic::Code;
use tonic::transport::Channel;
use tonic_reflection::pb::{v1, v1alpha};
use types::limits;
use worst_case::{Meter, rerun_in_own_process};

use crate::messages::{Size, aws_form, aws_json, delimited, methods, protobuf};
use crate::node::Node;
use crate::transport::grpc;

/// Sizes just below the limits for unauthenticated and authenticated callers, leaving room for field names.
const SIZES: [Size; 2] = [
    Size { bytes: limits::UNSIGNED_BODY_BYTES * 3 / 4, entries: 64 },
    Size { bytes: limits::REQUEST_BODY_BYTES * 3 / 4, entries: limits::REQUEST_ENTRIES },
];

#[ignore = "cluster"]
#[tokio::test]
async fn worst_case_aws_requests_are_bounded() {
    if rerun_in_own_process() {
        return;
    }
    let node = Node::start().await;
    let mut meter = Meter::default();
    node.store_largest_policies().await;
    let [id, secret] = node.create_user("user", "conclave:*").await;
    for Operation { aws_service, name, request: message, .. } in OPERATIONS.iter().chain(ABSENT.iter()) {
        let Some(service) = aws_service else { continue };
        let client = node.root.with_key(&id, &secret).for_service(service).unwrap();
        for size in SIZES {
            let input = aws_json(message, size);
            let request = match client.uses_forms() {
                true => client
                    .query_request(name, &[])
                    .map(|start| [&start[..], aws_form("", &input).as_bytes()].concat().into()),
                false => client.request(name, &input.to_string()),
            };
            let case = format!("{service}:{name}, {} bytes", request.body().len());
            let request = client.sign(request, SystemTime::now()).unwrap();
            let response = meter.measure(&case, Box::pin(client.send(request))).await.unwrap();
            let is_routed = !["UnknownOperation", "InvalidAction", "Signature"]
                .iter()
                .any(|code| response.error_code().contains(code));
            assert!(is_routed && response.status != 500, "{case}: {:.300}", response.body);
        }
    }
    meter.finish();
}

#[ignore = "cluster"]
#[tokio::test]
async fn worst_case_grpc_requests_and_probes_are_bounded() {
    if rerun_in_own_process() {
        return;
    }
    let node = Node::start().await;
    node.store_largest_policies().await;
    node.create_user("user", "conclave:SealCluster").await;
    send_all(&node, &node.channel_of("user").await, |_| true).await;
}

#[ignore = "cluster"]
#[tokio::test]
async fn worst_case_requests_to_a_sealed_node_are_bounded() {
    if rerun_in_own_process() {
        return;
    }
    let node = Node::start_sealed().await;
    // A sealed node rejects the other services without reading the request.
    send_all(&node, &node.cluster.channel(1).unwrap(), |path| path.contains(".Seal/")).await;
}

async fn send_all(node: &Node, channel: &Channel, is_served: fn(&str) -> bool) {
    let mut meter = Meter::default();
    let mut call = async |path: &str, message: Vec<u8>| {
        let code = meter.measure(format!("{path}, {} bytes", message.len()), grpc(channel, path, &message)).await;
        if path.ends_with("/SignIn") {
            meter.allow_password_hash();
        }
        assert!(![Code::Internal, Code::Unknown].contains(&code), "{path}: {code:?}");
    };
    let unary = OPERATIONS.iter().map(|operation| (operation.path, operation.request));
    let all = unary.chain(STREAMS.iter().map(|stream| (stream.path, stream.request)));
    for (path, message) in all.filter(|(path, _)| is_served(path)) {
        for size in SIZES {
            call(path, protobuf(message, size)).await;
        }
    }
    for encoded in [tonic_health::pb::FILE_DESCRIPTOR_SET, v1::FILE_DESCRIPTOR_SET, v1alpha::FILE_DESCRIPTOR_SET] {
        for path in methods(&FileDescriptorSet::decode(encoded).unwrap()) {
            for bytes in [1_000, SIZES[1].bytes] {
                call(&path, delimited(1, &vec![b'/'; bytes])).await;
            }
        }
    }
    let ca = std::fs::read_to_string(node.cluster.variable("CONCLAVE_CA").unwrap()).unwrap();
    for (port, address) in [("client", &node.cluster.node(1).unwrap().client_addr), ("metrics", &node.metrics)] {
        let client = testkit::SignedClient::new(address, &ca, "", "", "").unwrap();
        for path in server::probe_paths() {
            let request = http::Request::get(format!("{path}?{}", "/".repeat(limits::REQUEST_HEADER_BYTES * 3 / 4)));
            let response = Box::pin(client.send(request.header("host", address).body("".into()).unwrap()));
            let status = meter.measure(format!("{path} on the {port} port"), response).await.unwrap().status;
            assert_eq!(status != 404, (port == "metrics") == (path == "/metrics"), "{path} on the {port} port");
        }
    }
    meter.finish();
}
