//! Data removed from the state is also erased from disk: old barrier key terms automatically, and everything else on
//! request.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use key_service::Keyring;
use serde_json::Value;
use testkit::{Canary, Cluster, WAIT_TIMEOUT, until};

use crate::encryption::seal::{NAME, VALUE, assert_readable, conclave, restart};
use crate::support::bulk::{self, SHORT_LOG};
use crate::support::kms::{create_key, sign};

/// The length of a ciphertext sample, long enough to be unique.
const PROBE_BYTES: usize = 64;

/// Samples ciphertext from near the end of a file, away from its header.
fn probe(path: &Path) -> Option<Vec<u8>> {
    let bytes = fs::read(path).ok()?;
    // Most of a log segment is empty.
    let is_dense =
        |part: &&[u8]| **part != [0; PROBE_BYTES] && part.iter().collect::<BTreeSet<_>>().len() > PROBE_BYTES / 2;
    bytes.as_chunks::<PROBE_BYTES>().0.iter().map(|probe| probe.as_slice()).rfind(is_dense).map(<[u8]>::to_vec)
}

fn files(path: &Path) -> Vec<std::path::PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(path).unwrap() {
        let entry = entry.unwrap().path();
        if entry.is_dir() { found.extend(files(&entry)) } else { found.push(entry) }
    }
    // These hold no ciphertext, and outlive a compaction.
    found.retain(|path| !path.ends_with("log/end") && !path.ends_with("log/node"));
    found
}

fn shred_status(cluster: &Cluster, key: &str, more: &[&str]) -> Value {
    conclave(cluster, &[&["key", "shred-status", key], more].concat())
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn compaction_erases_old_ciphertext() {
    let cluster = Cluster::start_with(3, &SHORT_LOG).unwrap();
    let ids = cluster.ids().unwrap();
    cluster.conclave(["secret", "create", NAME]).stdin(VALUE).run().unwrap().success().unwrap();
    let key = conclave(&cluster, &["key", "create"])["KeyMetadata"]["KeyId"].as_str().unwrap().to_owned();
    // The end of a reused segment still holds purged entries.
    bulk::reuse_segments(&cluster).await.unwrap();
    conclave(&cluster, &["cluster", "snapshot"]);
    cluster.settled().await.unwrap();

    let status = shred_status(&cluster, &key, &[]);
    assert_eq!((&status["gone"], &status["destroyed"]), (&Value::Bool(false), &Value::Null), "{status}");
    assert_eq!(status["backups"], "not configured");
    assert_eq!(status["nodes"].as_array().unwrap().len(), 3);
    let unknown = cluster.conclave(["key", "shred-status", "0a1b2c3d-4e5f-4a6b-8c7d-9e0f1a2b3c4d"]).run().unwrap();
    assert!(unknown.code == Some(4) && unknown.stderr.contains("does not exist"), "{unknown:?}");

    let probes: Vec<(u64, Vec<Vec<u8>>)> = cluster
        .nodes()
        .unwrap()
        .iter()
        .map(|node| {
            let of =
                |part: &str| files(&node.data_dir.join(part)).iter().filter_map(|path| probe(path)).collect::<Vec<_>>();
            let log = of("log");
            let state = of("state");
            assert!(!log.is_empty() && !state.is_empty(), "node {} has nothing to search for", node.id);
            (node.id, [log, state].concat())
        })
        .collect();
    let status = shred_status(&cluster, &key, &["--compact"]);
    assert_eq!(status["gone"], false, "the key still exists: {status}");
    for (id, probes) in &probes {
        let scanner = Canary::new(probes.iter().map(|probe| ("a sealed part", probe))).unwrap();
        let found = scanner.scan([cluster.node(*id).unwrap().data_dir]).unwrap().findings;
        assert!(found.is_empty(), "node {id} still has the key's data: {found:?}");
    }
    for id in &ids {
        assert_readable(&cluster, *id).await;
    }
    // An unreachable node must not be reported as clean.
    let leader = cluster.leader(None).await.unwrap();
    let silent = *ids.iter().find(|id| **id != leader).unwrap();
    cluster.kill_9(&[silent]).unwrap();
    let status = shred_status(&cluster, &key, &["--compact"]);
    let output = status["nodes"].as_array().unwrap().iter().find(|node| node["id"] == silent).unwrap();
    assert!(output["gone"].is_null() && output["unknown"].as_str().unwrap().contains("is not responding"), "{output}");
    cluster.restart(silent).unwrap();
    cluster.settled().await.unwrap();
    restart(&cluster, &ids);
    for id in &ids {
        assert_readable(&cluster, *id).await;
    }
    cluster.common_digest().await.unwrap();
}

fn terms(cluster: &Cluster) -> Vec<Vec<u32>> {
    let nodes = cluster.nodes().unwrap().into_iter();
    nodes.map(|node| Keyring::load(&node.data_dir.join("keyring")).unwrap().terms().collect()).collect()
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn barrier_term_retires_only_when_unused() {
    let at_once = [("CONCLAVE_KEYS_RETIRE_BARRIER_TERMS", "true"), ("CONCLAVE_KEYS_BARRIER_TERM_GRACE_HOURS", "0")];
    let cluster = Cluster::start_with(3, &at_once).unwrap();
    let ids = cluster.ids().unwrap();
    cluster.conclave(["secret", "create", NAME]).stdin(VALUE).run().unwrap().success().unwrap();
    let key = conclave(&cluster, &["key", "create"])["KeyMetadata"]["KeyId"].as_str().unwrap().to_owned();
    // These signatures are deterministic.
    let signing_key = create_key(&cluster.signed(ids[0]).unwrap(), "RSA_2048").await;
    let sign_at = async |id| sign(&cluster.signed(id).unwrap(), &signing_key, "RSASSA_PKCS1_V1_5_SHA_256", b"m").await;
    let signature = sign_at(ids[0]).await;
    conclave(&cluster, &["cluster", "snapshot"]);
    let leader = cluster.leader(None).await.unwrap();
    let away = *ids.iter().find(|id| **id != leader).unwrap();
    cluster.kill_9(&[away]).unwrap();
    assert_eq!(cluster.conclave(["operator", "rotate-barrier"]).run().unwrap().code, Some(6));
    // A barrier key term that a stopped node may need at startup is not retired.
    cluster.conclave(["secret", "create", "shred/after"]).stdin("after").run().unwrap().success().unwrap();
    assert!(terms(&cluster).iter().all(|terms| terms[0] == 1));
    cluster.restart(away).unwrap();
    until("the first term to be retired", 4 * WAIT_TIMEOUT, || {
        Ok(terms(&cluster).iter().all(|terms| *terms == [2]).then_some(()))
    })
    .unwrap();

    // Every node can decrypt its log, checkpoint and keys with only the second barrier key term.
    restart(&cluster, &ids);
    for id in &ids {
        assert_readable(&cluster, *id).await;
        assert_eq!(sign_at(*id).await, signature);
    }
    let described = conclave(&cluster, &["key", "describe", &key]);
    assert_eq!(described["KeyMetadata"]["KeyState"], "Enabled");
    conclave(&cluster, &["operator", "rotate-root"]);
    conclave(&cluster, &["operator", "rotate-barrier"]);
    until("the third term on all nodes", WAIT_TIMEOUT, || {
        Ok(terms(&cluster).iter().all(|terms| terms.last() == Some(&3)).then_some(()))
    })
    .unwrap();
    for id in &ids {
        assert_readable(&cluster, *id).await;
    }
    cluster.common_digest().await.unwrap();
}
