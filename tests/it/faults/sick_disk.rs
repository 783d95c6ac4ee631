//! A node whose disk hangs or is slow steps aside and says so, unless all disks are equally slow. It gives up its
//! leadership only if the disk hangs.

use std::process::Stdio;
use std::time::Duration;

use client::raw::call_once;
use proto::cluster::v1::CheckHealthRequest;
use testkit::{Cluster, DiskCalls, DiskFault, WAIT_TIMEOUT, requests, until, until_async};
use uuid::Uuid;

const SLOW: DiskFault = DiskFault::Slow(Duration::from_secs(2));
const CALL_TIMEOUT: Duration = Duration::from_secs(15);

/// Creates a secret through one node, and returns its name if the write was acknowledged.
async fn try_write(cluster: &Cluster, id: u64) -> Option<String> {
    let client = cluster.client_at(id).unwrap();
    let name = Uuid::new_v4().to_string();
    call_once(&client, requests::create_secret(&name, &name, "value"), CALL_TIMEOUT).await.ok().map(|_| name)
}

async fn wait_for_write(cluster: &Cluster, id: u64) -> String {
    until_async("a write", WAIT_TIMEOUT, async || Ok(try_write(cluster, id).await)).await.unwrap()
}

async fn wait_for_readiness(cluster: &Cluster, id: u64, is_ready: bool) {
    let has_changed = async || {
        let response = cluster.get(id, "/readyz").await;
        Ok(response.is_ok_and(|(status, _)| status.is_success() == is_ready).then_some(()))
    };
    until_async(&format!("the readiness of node {id} to be {is_ready}"), WAIT_TIMEOUT, has_changed).await.unwrap();
}

/// Keeps the disks busy until `observer` reports the disk of `sick`.
async fn wait_for_finding(cluster: &Cluster, observer: u64, sick: u64) {
    let client = cluster.client_at(observer).unwrap();
    let is_reported = async || {
        try_write(cluster, observer).await;
        let Ok(reply) = call_once(&client, CheckHealthRequest {}, CALL_TIMEOUT).await else { return Ok(None) };
        let mut findings = reply.message.findings.into_iter();
        Ok(findings.find(|it| it.check == "disk" && it.node == Some(sick) && it.severity != "unknown"))
    };
    until_async("the health check to name the disk", WAIT_TIMEOUT, is_reported).await.unwrap();
}

async fn assert_steps_aside_until_healed(cluster: &Cluster, sick: u64) {
    let healthy = sick % 3 + 1;
    wait_for_finding(cluster, healthy, sick).await;
    wait_for_readiness(cluster, sick, false).await;
    wait_for_write(cluster, healthy).await;

    cluster.machine(sick).heal().unwrap();
    wait_for_readiness(cluster, sick, true).await;
    wait_for_write(cluster, sick).await;
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn hung_leader_steps_aside_during_key_rotation() {
    let cluster = Cluster::start_with_faults(3).unwrap();
    let leader = cluster.leader(None).await.unwrap();
    cluster.machine(leader).set_disk_fault(DiskFault::Hang).unwrap();
    // Applying a new keyring waits for the disk, and blocks all later entries on that node.
    let follower = cluster.node(leader % 3 + 1).unwrap().client_addr;
    let rotation = cluster.conclave(["operator", "rotate-barrier"]).envs([("CONCLAVE_ENDPOINTS", follower)]);
    let mut rotation = rotation.command().stdin(Stdio::null()).stdout(Stdio::null()).spawn().unwrap();

    cluster.leader(Some(leader)).await.unwrap();
    Box::pin(assert_steps_aside_until_healed(&cluster, leader)).await;
    // The command may have timed out, but the nodes must agree on its outcome.
    rotation.wait().unwrap();
    cluster.common_digest().await.unwrap();
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_whose_writes_block_resigns() {
    let cluster = Cluster::start_with_faults(3).unwrap();
    let leader = cluster.leader(None).await.unwrap();
    cluster.machine(leader).set_disk_fault_on(DiskCalls::Writes, DiskFault::Hang).unwrap();
    wait_for_write(&cluster, leader % 3 + 1).await;
    cluster.leader(Some(leader)).await.unwrap();
    Box::pin(assert_steps_aside_until_healed(&cluster, leader)).await;
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn slow_leader_steps_aside() {
    let cluster = Cluster::start_with_faults(3).unwrap();
    let leader = cluster.leader(None).await.unwrap();
    cluster.machine(leader).set_disk_fault(SLOW).unwrap();
    Box::pin(assert_steps_aside_until_healed(&cluster, leader)).await;
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn equally_slow_nodes_keep_serving() {
    let cluster = Cluster::start_with_faults(3).unwrap();
    // The first write also creates the default key.
    wait_for_write(&cluster, 1).await;
    let leader = cluster.leader(None).await.unwrap();
    (1..=3).for_each(|id| cluster.machine(id).set_disk_fault(SLOW).unwrap());
    wait_for_finding(&cluster, leader, leader).await;

    let name = wait_for_write(&cluster, leader).await;
    let read = cluster.conclave(["secret", "get", name.as_str()]);
    assert_eq!(until("a read", WAIT_TIMEOUT, || Ok(read.run()?.success().ok())).unwrap().trim_end(), "value");
    for id in 1..=3 {
        wait_for_readiness(&cluster, id, true).await;
    }
}
