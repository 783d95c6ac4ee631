//! A sealed node serves nothing, holds no keys, and reports that it is sealed. These tests cover what can and cannot
//! unseal it.

mod peers;
mod providers;
mod root_certificates;

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use http::{Request, StatusCode};
use http_body_util::BodyExt;
use proto::cluster::v1::seal_client::SealClient;
use proto::cluster::v1::{SealStatusRequest, SealStatusResponse, UnsealRequest};
use regex::bytes::Regex;
use serde_json::{Value, json};
use testkit::process::is_alive;
use testkit::{Cluster, WAIT_TIMEOUT, until, until_async};
use tonic::body::Body;
use tonic::client::GrpcService;
use tonic::transport::Channel;

use crate::encryption::key_memory::memory;
use crate::support::bulk;

pub(crate) const NAME: &str = "seal/name-5d0c91e7b2f64a83";
pub(crate) const VALUE: &str = "value-0c6b1f7d2a9e4853";

/// Sends a GET request to a node, and returns the status and body.
async fn get(cluster: &Cluster, id: u64, path: &str) -> (StatusCode, String) {
    get_by(cluster.channel(id).unwrap(), path).await
}

pub(crate) async fn get_by(mut channel: Channel, path: &str) -> (StatusCode, String) {
    let request = Request::get(format!("https://localhost{path}")).body(Body::empty()).unwrap();
    std::future::poll_fn(|cx| GrpcService::<Body>::poll_ready(&mut channel, cx)).await.unwrap();
    let response = GrpcService::call(&mut channel, request).await.unwrap();
    let status = response.status();
    let body = response.into_body().collect().await.unwrap().to_bytes();
    (status, String::from_utf8(body.to_vec()).unwrap())
}

pub(crate) fn conclave(cluster: &Cluster, arguments: &[&str]) -> Value {
    cluster.conclave(arguments).args(["--output", "json"]).run().unwrap().json().unwrap()
}

/// Returns the seal status that each node reports, by node ID. Unreachable nodes are omitted.
pub(crate) fn seal_statuses(cluster: &Cluster) -> BTreeMap<u64, Value> {
    let finished = cluster.conclave(["operator", "seal-status", "--output", "json"]).run().unwrap();
    let output: Value = serde_json::from_str(&finished.stdout).unwrap();
    let nodes = output["nodes"].as_array().unwrap().iter();
    nodes.filter_map(|node| Some((node["id"].as_u64()?, node.clone()))).collect()
}

pub(crate) fn until_sealed(cluster: &Cluster, ids: &[u64]) {
    until("the cluster to be sealed", WAIT_TIMEOUT, || {
        let seals = seal_statuses(cluster);
        Ok(ids.iter().all(|id| seals.get(id).is_some_and(|seal| seal["sealed"] == true)).then_some(()))
    })
    .unwrap();
}

fn keyfile(cluster: &Cluster, id: u64) -> PathBuf {
    cluster.dir().join(format!("nodes/{id}/root.keyfile"))
}

/// Hides the keyfile, so that no available provider can unwrap the root key.
pub(crate) fn hide_keyfile(cluster: &Cluster, id: u64) {
    fs::rename(keyfile(cluster, id), keyfile(cluster, id).with_extension("hidden")).unwrap();
}

pub(crate) fn restore_keyfile(cluster: &Cluster, id: u64) {
    fs::rename(keyfile(cluster, id).with_extension("hidden"), keyfile(cluster, id)).unwrap();
}

pub(crate) fn restart(cluster: &Cluster, ids: &[u64]) {
    cluster.kill_9(ids).unwrap();
    cluster.restart_all(ids).unwrap();
}

pub(crate) async fn assert_readable(cluster: &Cluster, id: u64) {
    let signed = cluster.signed(id).unwrap();
    until_async(&format!("node {id} to serve"), WAIT_TIMEOUT, async || {
        let Ok(response) = signed.call("GetSecretValue", &json!({ "SecretId": NAME })).await else { return Ok(None) };
        if response.status != StatusCode::OK {
            return Ok(None);
        }
        assert_eq!(response.json()?["SecretString"], VALUE);
        Ok(Some(()))
    })
    .await
    .unwrap();
}

/// Connects to a node's client port with a valid certificate that is not bound to a principal.
fn unbound_channel(cluster: &Cluster, id: u64) -> Channel {
    cluster.channel_as(id, "spiffe://corp/billing").unwrap()
}

/// Returns, for each pattern, whether it occurs in a process's memory. Returns `None` if the test is not allowed to
/// read that memory.
fn in_memory(pid: u32, patterns: &[&[u8]]) -> Option<Vec<bool>> {
    let escaped = |pattern: &&[u8]| pattern.iter().map(|byte| format!("\\x{byte:02x}")).collect::<String>();
    let searched = patterns.iter().map(|pattern| Regex::new(&format!("(?-u){}", escaped(pattern))).unwrap());
    let searched: Vec<Regex> = searched.collect();
    let mut found = vec![false; patterns.len()];
    for chunk in memory(pid)? {
        for (found, pattern) in found.iter_mut().zip(&searched) {
            *found = *found || pattern.is_match(&chunk);
        }
    }
    Some(found)
}

#[ignore = "cluster, essential"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sealed_cluster_serves_nothing_until_unsealed() {
    let cluster = Cluster::start(3).unwrap();
    let ids = cluster.ids().unwrap();
    cluster.conclave(["secret", "create", NAME]).stdin(VALUE).run().unwrap().success().unwrap();
    let pids: Vec<u32> = cluster.nodes().unwrap().iter().map(|node| node.pid).collect();
    for id in &ids {
        assert_readable(&cluster, *id).await;
    }
    until_async("one leader and two standbys", WAIT_TIMEOUT, async || {
        let mut parts = Vec::new();
        for id in &ids {
            parts.push(get(&cluster, *id, "/healthz").await.1);
        }
        parts.sort();
        Ok((parts == ["ok\nleader\nrole: leader\n", "ok\nstandby\nrole: follower\n", "ok\nstandby\nrole: follower\n"])
            .then_some(()))
    })
    .await
    .unwrap();
    assert!(get(&cluster, 1, "/metrics").await.1.contains("\nconclave_sealed 0\n"));
    // The keyfile is only read on demand. The secret name is in the in-memory state in plaintext.
    let digits = fs::read_to_string(keyfile(&cluster, 1)).unwrap();
    let key = hex::decode(digits.trim()).unwrap();
    let patterns = [NAME.as_bytes(), key.as_slice(), digits.trim().as_bytes()];
    let before = in_memory(pids[0], &patterns);

    let sealed = conclave(&cluster, &["operator", "seal", "--yes"]);
    assert!(sealed["nodes"].as_array().unwrap().iter().all(|node| node["sealed"] == true), "{sealed}");
    until_sealed(&cluster, &ids);
    for (id, pid) in ids.iter().zip(&pids) {
        assert!(is_alive(*pid), "node {id}");
        assert_eq!(fs::read_to_string(format!("/proc/{pid}/comm")).unwrap(), "conclave\n");
        assert_eq!(get(&cluster, *id, "/healthz").await, (StatusCode::OK, "ok\nsealed\nrole: sealed\n".to_owned()));
        assert_eq!(get(&cluster, *id, "/readyz").await, (StatusCode::SERVICE_UNAVAILABLE, "sealed\n".to_owned()));
        assert!(get(&cluster, *id, "/metrics").await.1.contains("\nconclave_sealed 1\n"));
        // Request a secret name other than the one being searched for, because requests are held in memory too.
        let response =
            cluster.signed(*id).unwrap().call("GetSecretValue", &json!({ "SecretId": "other" })).await.unwrap();
        assert_eq!(response.status, StatusCode::SERVICE_UNAVAILABLE);
        assert!(response.body.contains("sealed"), "{}", response.body);
        assert_eq!(response.headers["connection"], "close");
        let request = proto::cluster::v1::StatusRequest {};
        let status = cluster.admin(*id).unwrap().status(request).await.unwrap_err();
        assert_eq!((status.code(), status.message()), (tonic::Code::Unavailable, "The node is sealed."));
        if let Some(found) = in_memory(*pid, &patterns) {
            assert_eq!(found, [false; 3], "node {id}");
            assert!(
                before.as_ref().unwrap()[0],
                "the name was not in memory before sealing, so the test proves nothing"
            );
        }
    }
    // Each refusal closes the connection. A write that races with that was never sent, so its outcome is known.
    let writer = cluster.client_at(1).unwrap();
    let writes = (0..16).map(|_| writer.create_secret(client::CreateSecret::new("other")));
    for outcome in futures_util::future::join_all(writes).await {
        assert!(matches!(outcome, Err(client::Error::Unavailable(_))), "{outcome:?}");
    }
    // A sealed node stays sealed across restarts, even with its keyfile present and peers reachable.
    restart(&cluster, &ids[..1]);
    until_sealed(&cluster, &ids);

    // Although the keyfile is present, an unprivileged client cannot use it to override an operator's seal.
    let mut nobody = SealClient::new(unbound_channel(&cluster, 1));
    let rejected = nobody.unseal(UnsealRequest { credential: None }).await.unwrap_err();
    assert_eq!(rejected.code(), tonic::Code::PermissionDenied, "{rejected:?}");
    assert_eq!(seal_statuses(&cluster)[&1]["sealed"], true);

    // A client with an unbound certificate learns only why a node is sealed, and nothing from an unsealed node.
    let status = nobody.seal_status(SealStatusRequest {}).await.unwrap().into_inner();
    let why = "an operator has sealed the node".to_owned();
    assert_eq!(status, SealStatusResponse { node: 1, sealed: true, why, ..SealStatusResponse::default() });
    // Sealing again reports that each node was already sealed.
    let again = conclave(&cluster, &["operator", "seal", "--yes"]);
    let nodes = again["nodes"].as_array().unwrap();
    assert_eq!(nodes.iter().map(|node| node["id"].as_u64().unwrap()).collect::<Vec<_>>(), ids, "{again}");
    assert!(nodes.iter().all(|node| node["was_sealed"] == true && node["error"].is_null()), "{again}");

    // Unsealing a node does not require a quorum.
    let unsealed = conclave(&cluster, &["operator", "unseal"]);
    assert!(unsealed["nodes"].as_array().unwrap().iter().all(|node| node["sealed"] == false), "{unsealed}");
    for id in &ids {
        assert_readable(&cluster, *id).await;
    }
    restart(&cluster, &ids);
    for id in &ids {
        assert_readable(&cluster, *id).await;
    }
    let mut nobody = SealClient::new(unbound_channel(&cluster, 1));
    let rejected = nobody.seal_status(SealStatusRequest {}).await.unwrap_err();
    assert_eq!(rejected.code(), tonic::Code::Unauthenticated, "{rejected:?}");
    let output = nobody.unseal(UnsealRequest { credential: None }).await.unwrap().into_inner();
    assert_eq!(output, SealStatusResponse::default());

    // These nodes are sealed because their keyfiles are missing. Once an operator also seals them, restoring the
    // keyfiles no longer unseals them.
    for id in &ids {
        hide_keyfile(&cluster, *id);
    }
    restart(&cluster, &ids);
    until_sealed(&cluster, &ids);
    conclave(&cluster, &["operator", "seal", "--yes"]);
    for id in &ids {
        restore_keyfile(&cluster, *id);
    }
    restart(&cluster, &ids);
    until_sealed(&cluster, &ids);
    for (id, seal) in seal_statuses(&cluster) {
        assert_eq!(seal["why"], "an operator has sealed the node", "node {id}");
    }
    conclave(&cluster, &["operator", "unseal"]);
    for id in &ids {
        assert_readable(&cluster, *id).await;
    }
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn core_dumps_and_huge_pages_are_disabled() {
    let cluster = Cluster::start(1).unwrap();
    let leaves_none = |pid: u32| {
        let limits = fs::read_to_string(format!("/proc/{pid}/limits"))?;
        let core = limits.lines().find(|line| line.starts_with("Max core file size")).unwrap_or_default();
        anyhow::Ok(core.split_ascii_whitespace().skip(4).take(2).eq(["0", "0"]))
    };
    assert!(leaves_none(cluster.node(1).unwrap().pid).unwrap());
    let status = fs::read_to_string(format!("/proc/{}/status", cluster.node(1).unwrap().pid)).unwrap();
    assert!(!status.contains("THP_enabled:\t1"), "{status}");
    // The command blocks while it waits for a policy on stdin.
    let mut command = cluster.conclave(["policy", "lint"]).command().stdin(Stdio::piped()).spawn().unwrap();
    let hardened =
        until("the command to disable core dumps", WAIT_TIMEOUT, || Ok(leaves_none(command.id())?.then_some(())));
    command.kill().unwrap();
    command.wait().unwrap();
    hardened.unwrap();
}

/// Reads in a tight loop until stopped. Every response must contain the correct value.
pub(crate) struct Reader {
    stop: Arc<AtomicBool>,
    reads: Arc<AtomicU64>,
    task: tokio::task::JoinHandle<()>,
}

impl Reader {
    pub(crate) fn start(cluster: &Cluster) -> Self {
        let client = cluster.client().unwrap();
        let stop = Arc::new(AtomicBool::new(false));
        let reads = Arc::new(AtomicU64::new(0));
        let task = tokio::spawn({
            let stop = stop.clone();
            let reads = reads.clone();
            async move {
                while !stop.load(Ordering::Relaxed) {
                    let got = client.get_secret_value(client::GetSecretValue::new(NAME)).await.unwrap();
                    assert_eq!(got.value.expose_str(), Some(VALUE));
                    reads.fetch_add(1, Ordering::Relaxed);
                }
            }
        });
        Self { stop, reads, task }
    }

    pub(crate) async fn finish(self) -> u64 {
        self.stop.store(true, Ordering::Relaxed);
        self.task.await.unwrap();
        self.reads.load(Ordering::Relaxed)
    }
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn key_rotation_survives_leader_crashes() {
    let cluster = Cluster::start_with(3, &bulk::SHORT_LOG).unwrap();
    let ids = cluster.ids().unwrap();
    cluster.conclave(["secret", "create", NAME]).stdin(VALUE).run().unwrap().success().unwrap();
    let reader = Reader::start(&cluster);
    let mut revision = 0;
    let mut term = 1;
    for round in 0..4 {
        let command = if round % 2 == 0 { "rotate-barrier" } else { "rotate-root" };
        let leader = cluster.leader(None).await.unwrap();
        let changing = std::thread::spawn({
            let program = cluster.conclave(["operator", command, "--output", "json"]);
            move || program.run().unwrap()
        });
        // Kill the leader at an arbitrary step.
        cluster.kill_9(&[leader]).unwrap();
        let finished = changing.join().unwrap();
        cluster.restart(leader).unwrap();
        cluster.settled().await.unwrap();
        // Retry, as an operator would, if the node that handled the command was killed.
        let changed = match finished.code {
            Some(0 | 6) => serde_json::from_str(&finished.stdout).unwrap(),
            _ => conclave(&cluster, &["operator", command]),
        };
        let now = changed["revision"].as_u64().unwrap();
        assert!(now > revision && now <= revision + 2, "{changed}");
        assert!(changed["barrier_term"].as_u64().unwrap() >= term + u64::from(round % 2 == 0), "{changed}");
        revision = now;
        term = changed["barrier_term"].as_u64().unwrap();
    }
    cluster.settled().await.unwrap();
    assert!(reader.finish().await > 0);
    until("all nodes to have the same keyring", WAIT_TIMEOUT, || {
        let keyrings = cluster.nodes()?.into_iter().map(|node| Ok(fs::read(node.data_dir.join("keyring"))?));
        let keyrings = keyrings.collect::<anyhow::Result<Vec<_>>>()?;
        Ok(keyrings.windows(2).all(|pair| pair[0] == pair[1]).then_some(()))
    })
    .unwrap();
    // A node that needs a snapshot also receives the newest barrier key term, which is newer than the transferred
    // checkpoint.
    let leader = cluster.leader(None).await.unwrap();
    let away = *ids.iter().find(|id| **id != leader).unwrap();
    cluster.kill_9(&[away]).unwrap();
    let missed = bulk::last_segment(&cluster, leader).unwrap();
    bulk::purge(&cluster, leader, away, &missed).await.unwrap();
    assert_eq!(cluster.conclave(["operator", "rotate-barrier"]).run().unwrap().code, Some(6));
    let log = cluster.node(away).unwrap().log;
    cluster.restart(away).unwrap();
    cluster.settled().await.unwrap();
    until("a snapshot", WAIT_TIMEOUT, || Ok(fs::read_to_string(&log)?.contains("snapshot received").then_some(())))
        .unwrap();
    // Data encrypted under the new barrier key term is readable after a restart, and all nodes agree.
    cluster.conclave(["secret", "create", "seal/two"]).stdin("two").run().unwrap().success().unwrap();
    conclave(&cluster, &["cluster", "snapshot"]);
    restart(&cluster, &ids);
    for id in &ids {
        assert_readable(&cluster, *id).await;
    }
    cluster.common_digest().await.unwrap();
}
