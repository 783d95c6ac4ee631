//! Damages every kind of file in a data directory. The node repairs itself, and never serves wrong data.
//!
//! Each file gets one seeded kind of damage. With a `CONCLAVE_TEST_SCALE` above 1, it gets all four.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Result, ensure};
use fastrand::Rng;
use tempfile::TempDir;
use testkit::settings::{scale, seed};
use testkit::{Cluster, Node, WAIT_TIMEOUT, until};

use crate::support::bulk::{self, SHORT_LOG};
use crate::support::server::{Running, server};

const BLOCK_BYTES: usize = 4_096;
const SECRET: &str = "canary";

#[derive(Clone, Copy, Debug)]
enum Damage {
    FlippedBit,
    ZeroedBlock,
    Truncation,
    Deletion,
}

impl Damage {
    const ALL: [Self; 4] = [Self::FlippedBit, Self::ZeroedBlock, Self::Truncation, Self::Deletion];

    fn apply(self, path: &Path, rng: &mut Rng) -> Result<()> {
        let mut bytes = fs::read(path)?;
        // Most of a preallocated file is unused.
        let at = rng.usize(..=bytes.iter().rposition(|byte| *byte != 0).unwrap_or(0));
        match self {
            Self::FlippedBit => bytes[at] ^= 1 << rng.u8(..8),
            // The block is in the first half, because a node cannot detect the loss of only its last half second.
            Self::ZeroedBlock => {
                bytes.iter_mut().skip(at / 2 / BLOCK_BYTES * BLOCK_BYTES).take(BLOCK_BYTES).for_each(|byte| *byte = 0)
            }
            Self::Truncation => bytes.truncate(at),
            Self::Deletion => return Ok(fs::remove_file(path)?),
        }
        Ok(fs::write(path, bytes)?)
    }
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_survives_damage_to_any_file() {
    let seed = seed();
    println!("replay with CONCLAVE_TEST_SEED={seed}");
    let mut rng = Rng::with_seed(seed);
    let logs = TempDir::new().unwrap();
    let cluster = Cluster::start_with(3, &SHORT_LOG).unwrap();
    cluster.conclave(["secret", "create", SECRET]).stdin("first").run().unwrap().success().unwrap();
    bulk::reuse_segments(&cluster).await.unwrap();
    cluster.settled().await.unwrap();
    cluster.conclave(["cluster", "snapshot"]).run().unwrap().success().unwrap();
    let node = cluster.node(3).unwrap();
    let peer = cluster.node(1).unwrap();
    cluster.kill_9(&[node.id]).unwrap();
    let start = || Running::start(&server(&cluster, node.id, &[]).envs(SHORT_LOG), logs.path());

    let mut done = BTreeSet::new();
    while let Some(kind) = files(&node.data_dir).into_keys().find(|kind| !done.contains(kind)) {
        let mut damages = Damage::ALL;
        rng.shuffle(&mut damages);
        for damage in damages.into_iter().take(if scale() > 1 { damages.len() } else { 1 }) {
            let Some(path) = files(&node.data_dir).remove(&kind) else { continue };
            let case = format!("{damage:?}/{kind}");
            println!("{case}");
            damage.apply(&path, &mut rng).unwrap();
            create_secret(&cluster, &peer, &case);
            wait_for_repair(&cluster, &node, start(), &case);
        }
        done.insert(kind);
    }
    assert!(["node", "log/.log", "state/marker"].iter().all(|kind| done.contains(*kind)), "{done:?}");
    let _running = start();
    cluster.settled().await.unwrap();
    cluster.common_digest().await.unwrap();
}

#[ignore = "cluster"]
#[test]
fn running_node_rewrites_small_files() {
    let cluster = Cluster::start_with(1, &[("CONCLAVE_TLS_CERTIFICATE_LIFETIME_S", "30")]).unwrap();
    let node = cluster.node(1).unwrap();
    let repairs = [
        ("keyring", "rewrote the keyring"),
        ("peers.json", "rewrote the damaged peers.json"),
        ("tls-server.pem", "replaced the damaged server certificate"),
    ];
    // The damage is repeated, because an ordinary update may replace a file before the node checks it.
    until("all files to be repaired", 2 * WAIT_TIMEOUT, || {
        let log = fs::read_to_string(&node.log)?;
        let mut is_repaired = true;
        for (name, message) in repairs {
            let path = node.data_dir.join(name);
            if path.exists() && !log.contains(message) {
                fs::write(&path, "damaged")?;
            }
            is_repaired &= log.contains(message) && fs::read(&path)? != b"damaged";
        }
        Ok(is_repaired.then_some(()))
    })
    .unwrap();

    let health = cluster.conclave(["cluster", "health"]).run().unwrap();
    assert!(health.stdout.contains("damaged server certificate"), "{health:?}");
    cluster.kill_9(&[node.id]).unwrap();
    cluster.restart(node.id).unwrap();
    cluster.conclave(["secret", "create", SECRET]).stdin("first").run().unwrap().success().unwrap();
}

/// Creates a secret whose value equals its name. An attempt that fails may still have been applied.
fn create_secret(cluster: &Cluster, node: &Node, name: &str) {
    let command = |verb| cluster.conclave(["secret", verb, name]).envs([("CONCLAVE_ENDPOINTS", &node.client_addr)]);
    until("a write", WAIT_TIMEOUT, || {
        let exists = command("create").stdin(name).run()?.code == Some(0) || command("get").run()?.code == Some(0);
        Ok(exists.then_some(()))
    })
    .unwrap();
}

/// Waits until the node is repaired and returns that secret, and then kills it.
fn wait_for_repair(cluster: &Cluster, node: &Node, mut running: Running, value: &str) {
    let get = cluster.conclave(["secret", "get", value]).envs([("CONCLAVE_ENDPOINTS", &node.client_addr)]);
    let outcome = until("the node to serve", WAIT_TIMEOUT, || {
        let log = running.log();
        ensure!(running.exit_status().is_none(), "the node exited");
        if !log.contains("the node listens") {
            return Ok(None);
        }
        let read = get.run()?;
        ensure!(read.code != Some(4) && (read.code != Some(0) || read.stdout.trim_end() == value), "{read:?}");
        let is_repaired = log.contains("the node has caught up") && !node.data_dir.join("log/damaged").exists();
        Ok((read.code == Some(0) && is_repaired).then_some(()))
    });
    outcome.unwrap_or_else(|error| panic!("{value}: {error:#}\n{}", running.log()));
}

/// Returns one nonempty file of each kind. A kind is a relative path without its numbers, which change with each start.
fn files(data_dir: &Path) -> BTreeMap<String, PathBuf> {
    let mut found = BTreeMap::new();
    let mut waiting = BTreeSet::from([data_dir.to_owned()]);
    while let Some(path) = waiting.pop_first() {
        if path.is_dir() {
            waiting.extend(fs::read_dir(&path).unwrap().map(|entry| entry.unwrap().path()));
        } else if path.metadata().unwrap().len() > 0 {
            let words = path.strip_prefix(data_dir).unwrap().to_str().unwrap().split_inclusive(['/', '.', '-']);
            let kind: String = words.map(without_number).collect();
            found.insert(kind.replace("-/", "/"), path);
        }
    }
    found
}

fn without_number(word: &str) -> &str {
    let is_number = word.bytes().any(|byte| byte.is_ascii_digit());
    if is_number { word.trim_start_matches(char::is_alphanumeric) } else { word }
}
