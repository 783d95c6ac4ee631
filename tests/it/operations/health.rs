//! Tests the health and metrics endpoints, which require no credentials.

use std::time::Duration;

use net::{FetchError, FetchRequest, Trust, fetch};
use testkit::wait::{WAIT_TIMEOUT, until_async};
use testkit::{Cluster, Strace};
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_client::HealthClient;

use crate::encryption::seal::{conclave, until_sealed};
use crate::limits::connections::{console_address, fetch_page};
use crate::support::server::{Running, server};

async fn get(cluster: &Cluster, address: &str, path: &str) -> Result<String, u16> {
    let authority = std::fs::read_to_string(cluster.variable("CONCLAVE_CA").unwrap()).unwrap();
    let address = format!("https://{address}{path}");
    let trust = Trust::Authorities(&authority);
    let limit = Duration::from_secs(10);
    let request = FetchRequest { address: &address, trust, bearer: None, message: None, max_bytes: 1 << 20, limit };
    match fetch(&request, net::Route::default()).await {
        Ok(text) => Ok(String::from_utf8(text).unwrap()),
        Err(FetchError::Status(status)) => Err(status.as_u16()),
        Err(error) => panic!("{address}: {error}"),
    }
}

async fn assert_sealed_console_serves_the_manual(cluster: &Cluster) {
    let notice = fetch_page(console_address(cluster), "/").await;
    assert!(notice.starts_with("HTTP/1.1 503") && notice.contains(r#"href="/manual""#), "{notice}");
    let file = cluster.dir().join("manual.html");
    conclave(cluster, &["manual", "--out", file.to_str().unwrap()]);
    let written = std::fs::read_to_string(file).unwrap();
    assert!(written.contains(r#"id="check-sealed""#));
    let served = fetch_page(console_address(cluster), "/manual").await;
    assert!(served.starts_with("HTTP/1.1 200") && served.ends_with(&written));
}

/// Runs a gRPC health check, as a load balancer would.
async fn grpc_health(cluster: &Cluster, address: &str) -> ServingStatus {
    let authority = std::fs::read_to_string(cluster.variable("CONCLAVE_CA").unwrap()).unwrap();
    let without_certificate = net::tls::client_config(&authority, None).unwrap();
    let channel = net::connect::client_channel(address, without_certificate).unwrap();
    HealthClient::new(channel).check(HealthCheckRequest::default()).await.unwrap().get_ref().status()
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn metrics_default_to_the_client_port() {
    let cluster = Cluster::start(1).unwrap();
    let client_port = cluster.nodes().unwrap().remove(0).client_addr;
    let metrics = get(&cluster, &client_port, "/metrics").await.unwrap();
    for name in ["conclave_sealed 0", "conclave_barrier_term 1", "conclave_certificate_end_timestamp_seconds{"] {
        assert!(metrics.contains(&format!("\n{name}")), "{name}: {metrics}");
    }
    drop(cluster);

    let free = format!("127.0.0.1:{}", testkit::free_port().unwrap());
    let cluster = Cluster::start_with(1, &[("CONCLAVE_METRICS_LISTEN", &free)]).unwrap();
    let client_port = cluster.nodes().unwrap().remove(0).client_addr;
    assert_eq!(get(&cluster, &client_port, "/metrics").await, Err(404));
    assert_eq!(get(&cluster, &client_port, "/healthz").await.unwrap(), "ok\nleader\nrole: leader\n");
    assert_eq!(get(&cluster, &client_port, "/readyz").await.unwrap(), "ready\n");
    assert_eq!(grpc_health(&cluster, &client_port).await, ServingStatus::Serving);
    assert_eq!(get(&cluster, &free, "/healthz").await, Err(404), "it has metrics and nothing else");
    assert!(get(&cluster, &free, "/metrics").await.unwrap().contains("\nconclave_sealed 0\n"));

    // Sealing starts a new process on the same ports.
    conclave(&cluster, &["operator", "seal", "--yes"]);
    until_sealed(&cluster, &cluster.ids().unwrap());
    assert!(get(&cluster, &free, "/metrics").await.unwrap().contains("\nconclave_sealed 1\n"));
    assert_eq!(grpc_health(&cluster, &client_port).await, ServingStatus::NotServing);
    assert_eq!(get(&cluster, &client_port, "/metrics").await, Err(404));
    assert_sealed_console_serves_the_manual(&cluster).await;
    conclave(&cluster, &["operator", "unseal"]);
    until_async("the unsealed node's metrics", WAIT_TIMEOUT, async || {
        Ok(get(&cluster, &free, "/metrics").await.unwrap().contains("\nconclave_sealed 0\n").then_some(()))
    })
    .await
    .unwrap();
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn missing_audit_trail_fails_readiness() {
    let cluster = Cluster::start(1).unwrap();
    let node = cluster.node(1).unwrap();
    // A dangling link keeps even root from opening or creating the directory.
    let trail = node.data_dir.join("audit");
    let aside = cluster.dir().join("aside");
    let target = cluster.dir().join("target");
    cluster.kill_9(&[1]).unwrap();
    std::fs::rename(&trail, &aside).unwrap();
    std::os::unix::fs::symlink(&target, &trail).unwrap();
    let mut restart = cluster.restart_command(1).command().spawn().unwrap();
    assert_eq!(until_readyz_reports(&cluster, |reason| reason.starts_with("cannot record requests")).await, 503);
    assert_eq!(grpc_health(&cluster, &node.client_addr).await, ServingStatus::NotServing);

    std::fs::rename(&aside, &target).unwrap();
    assert_eq!(until_readyz_reports(&cluster, |reason| reason == "ready\n").await, 200);
    assert!(restart.wait().unwrap().success());
}

#[ignore = "cluster, strace"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn hanging_disk_makes_a_node_unready() {
    let cluster = Cluster::start(1).unwrap();
    let strace = cluster.provision().strace().unwrap();
    let pid = cluster.node(1).unwrap().pid;
    let hang = Strace::attach(strace, pid, &["fdatasync"], &["-e", "inject=fdatasync:delay_enter=600s"]).unwrap();
    // The result does not matter, only that the request's audit record waits for the disk.
    let _response = cluster.signed(1).unwrap().call("ListSecrets", &serde_json::json!({})).await;
    assert_eq!(until_readyz_reports(&cluster, |reason| reason != "ready\n").await, 503);
    drop(hang);
    assert_eq!(until_readyz_reports(&cluster, |reason| reason == "ready\n").await, 200);
}

/// Waits for a matching response from node 1 and returns its status.
async fn until_readyz_reports(cluster: &Cluster, matches: impl Fn(&str) -> bool) -> u16 {
    let look = async || Ok(cluster.get(1, "/readyz").await.ok().filter(|(_, body)| matches(body)));
    until_async("a response of /readyz", WAIT_TIMEOUT, look).await.unwrap().0.as_u16()
}

#[ignore = "cluster"]
#[tokio::test]
async fn node_hidden_from_the_leader_is_not_ready() {
    let cluster = Cluster::start(3).unwrap();
    let logs = tempfile::tempdir().unwrap();
    let follower = cluster.leader(None).await.unwrap() % 3 + 1;
    cluster.kill_9(&[follower]).unwrap();
    // The node can call its peers, but they dial an address where it no longer listens.
    let moved = [("CONCLAVE_PEER_LISTEN", format!("127.0.0.1:{}", testkit::free_port().unwrap()))];
    let _node = Running::start(&server(&cluster, follower, &[]).envs(moved), logs.path());
    let probe = async || Ok(cluster.get(follower, "/readyz").await.ok());
    let (status, reason) = until_async("the node to respond", WAIT_TIMEOUT, probe).await.unwrap();
    // After an election, the node cannot find the leader either.
    assert!(
        status.is_server_error() && ["not reached by the leader", "no quorum"].contains(&reason.trim()),
        "{reason}"
    );
}
