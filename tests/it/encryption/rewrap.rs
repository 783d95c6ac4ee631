//! The rewrap that follows a key rotation survives leader crashes and is invisible to clients.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Instant;

use anyhow::{Context, Result, bail, ensure};
use key_service::{Barrier, Keyfile, Keyring, RootKeyProvider};
use regex::Regex;
use serde_json::json;
use state::{SecretUid, State};
use storage::SledStateStore;
use testkit::{Cluster, Node, SignedClient, WAIT_TIMEOUT, scaled, until};
use tokio::task::JoinSet;
use uuid::Uuid;

/// The number of secrets encrypted under the key.
const SECRETS: usize = 1_000;
/// The number of concurrent requests used to create the secrets.
const WRITERS: usize = 16;
/// The number of leaders that are killed regardless of their progress. On a slow machine, the rewrap may finish before
/// any further kill.
const KILLS: u64 = 1;

fn name(number: usize) -> String {
    format!("rewrapped/{number}")
}

/// Calls an operation for each number below `count`, with bounded concurrency.
async fn for_each(
    clients: &[SignedClient],
    count: usize,
    operation: &'static str,
    body: fn(usize, &str) -> serde_json::Value,
    key: &str,
) -> Result<()> {
    let mut calls = JoinSet::new();
    for writer in 0..WRITERS {
        let client = clients[writer % clients.len()].clone();
        let key = key.to_owned();
        calls.spawn(async move {
            for number in (writer..count).step_by(WRITERS) {
                let response = client.call(operation, &body(number, &key)).await?;
                ensure!(response.status.is_success(), "{operation} {number}: {}", response.body);
            }
            anyhow::Ok(())
        });
    }
    while let Some(ended) = calls.join_next().await {
        ended??;
    }
    Ok(())
}

fn create(number: usize, key: &str) -> serde_json::Value {
    let name = name(number);
    let token = Uuid::new_v4().to_string();
    json!({"Name": name, "ClientRequestToken": token, "SecretString": name, "KmsKeyId": key})
}

fn get(number: usize, _: &str) -> serde_json::Value {
    json!({"SecretId": name(number)})
}

/// Reads secrets from one node until stopped. Each response must be the correct value or an unavailability error.
async fn read(client: SignedClient, count: usize, stop: Arc<AtomicBool>, reads: Arc<AtomicU64>) -> Result<()> {
    let mut number = fastrand::usize(..count);
    while !stop.load(Ordering::Relaxed) {
        // The prime stride is coprime to most counts, so the reader visits every secret.
        number = (number + 7_919) % count;
        let Ok(response) = client.call("GetSecretValue", &get(number, "")).await else {
            tokio::task::yield_now().await;
            continue;
        };
        if response.status.is_success() {
            ensure!(response.json()?["SecretString"] == name(number), "{}", response.body);
            reads.fetch_add(1, Ordering::Relaxed);
        } else if !response.status.is_server_error() {
            bail!("secret {number} cannot be read: {} {}", response.status, response.body);
        }
    }
    Ok(())
}

/// Parses a node's log for the number of rewrapped versions at each progress report, and whether the rewrap completed.
fn logged_progress(log: &Path) -> Result<(Vec<usize>, bool)> {
    let log = fs::read_to_string(log)?;
    let line = Regex::new(r"rewrapping data keys")?;
    let rewrapped = Regex::new(r#"rewrapped[^0-9a-z]+(\d+)"#)?;
    let mut counts = Vec::new();
    let mut is_over = false;
    for line in log.lines().filter(|text| line.is_match(text)) {
        let count = rewrapped.captures(line).with_context(|| format!("no count in:  {line}"))?;
        counts.push(count[1].parse()?);
        is_over |= line.contains("finished rewrapping");
    }
    Ok((counts, is_over))
}

/// Returns whether any node has logged that the rewrap completed.
fn is_complete(cluster: &Cluster) -> Result<bool> {
    let output =
        cluster.nodes()?.into_iter().map(|node| Ok(logged_progress(&node.log)?.1)).collect::<Result<Vec<_>>>()?;
    Ok(output.contains(&true))
}

/// Decrypts the state in a node's last checkpoint, as the node itself would. Also returns the barrier.
pub(super) fn state_on_disk(cluster: &Cluster, node: &Node) -> Result<(State, Arc<Barrier>)> {
    let keyfile = Keyfile::open(cluster.dir().join(format!("nodes/{}/root.keyfile", node.id)))?;
    let keyring = Keyring::decode(&fs::read(node.data_dir.join("keyring"))?)?;
    let barrier = Arc::new(keyring.unseal(&[&keyfile as &dyn RootKeyProvider])?.barrier);
    let (_, loaded) = SledStateStore::open(&node.data_dir.join("state"), barrier.clone())?;
    Ok((loaded.context("there is no checkpoint")?.state, barrier))
}

#[ignore = "cluster, heavy"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rewrap_survives_leader_crashes_transparently() {
    let count = scaled(SECRETS);
    let mut cluster = Cluster::start(3).unwrap();
    let ids = cluster.ids().unwrap();
    let clients: Vec<_> = ids.iter().map(|id| cluster.signed(*id).unwrap()).collect();
    let kms = clients[0].kms();
    let created = kms.call("CreateKey", &json!({})).await.unwrap().json().unwrap();
    let key = created["KeyMetadata"]["KeyId"].as_str().unwrap().to_owned();
    for_each(&clients, count, "CreateSecret", create, &key).await.unwrap();

    let stop = Arc::new(AtomicBool::new(false));
    let reads = Arc::new(AtomicU64::new(0));
    let mut readers = JoinSet::new();
    for client in &clients {
        readers.spawn(read(client.clone(), count, stop.clone(), reads.clone()));
    }
    let rotated = kms.call("RotateKeyOnDemand", &json!({ "KeyId": key })).await.unwrap();
    assert!(rotated.status.is_success(), "{}", rotated.body);

    let mut kills = 0;
    let mut seen = BTreeMap::<u64, usize>::new();
    loop {
        let leader = cluster.leader(None).await.unwrap();
        let node = cluster.node(leader).unwrap();
        let known = seen.get(&leader).copied().unwrap_or_default();
        // Wait for the leader to log its first step, so that it is killed mid-rewrap and its successor has to resume.
        let began = Instant::now();
        let reached = loop {
            let (counts, _) = logged_progress(&node.log).unwrap();
            if counts.len() > known {
                seen.insert(leader, counts.len());
                break counts.last().copied();
            }
            if is_complete(&cluster).unwrap() {
                break Some(count);
            }
            if cluster.leader(None).await.unwrap() != leader {
                break None;
            }
            assert!(began.elapsed() < WAIT_TIMEOUT, "node {leader} is the leader but makes no progress");
        };
        match reached {
            None => continue,
            Some(reached) if kills >= KILLS && reached * 10 >= count * 6 => break,
            Some(_) => {}
        }
        let reads_before = reads.load(Ordering::Relaxed);
        cluster.kill_9(&[leader]).unwrap();
        cluster.restart(leader).unwrap();
        kills += 1;
        cluster.settled().await.unwrap();
        until("reads to resume", WAIT_TIMEOUT, || Ok((reads.load(Ordering::Relaxed) > reads_before).then_some(())))
            .unwrap();
    }
    until("the rewrap to finish", WAIT_TIMEOUT, || Ok(is_complete(&cluster)?.then_some(()))).unwrap();
    stop.store(true, Ordering::Relaxed);
    while let Some(ended) = readers.join_next().await {
        ended.unwrap().unwrap();
    }
    assert!(kills >= KILLS, "only {kills} leaders were killed");
    for_each(&clients, count, "GetSecretValue", get, &key).await.unwrap();
    println!("{count} secrets, {kills} leaders killed, {} reads meanwhile", reads.load(Ordering::Relaxed));

    cluster.settled().await.unwrap();
    let snapshot = cluster.conclave(["cluster", "snapshot"]).run().unwrap();
    assert_eq!(snapshot.code, Some(0), "{}", snapshot.stderr);
    let nodes = cluster.nodes().unwrap();
    cluster.terminate().unwrap();
    for node in nodes {
        let (state, _) = state_on_disk(&cluster, &node).unwrap();
        let key = state.encryption_key(&key.parse().unwrap()).unwrap();
        let job = state.rewrap_job(key).unwrap();
        assert_eq!((job.rewrapped, job.failed, job.finished.is_some()), (count as u64, 0, true), "node {}", node.id);
        let values = state.secrets_from(SecretUid(0)).flat_map(|secret| secret.versions.iter());
        let wraps: Vec<_> = values.filter_map(|entry| Some(entry.version.value.as_ref()?.wrapped_by())).collect();
        assert_eq!(wraps.len(), count);
        assert!(wraps.iter().all(|by| by.key == key.id && by.material == 2), "node {}", node.id);
    }
}
