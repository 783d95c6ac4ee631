//! Nodes can be upgraded and downgraded one at a time while clients read and write.

mod client_cas;
mod mixed_versions;

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use client::{CreateSecret, SecretValue};
use rustix::process::Signal;
use state::Level;
use testkit::process::{is_alive, signal};
use testkit::{Cluster, ProcessOutput, Provision, WAIT_TIMEOUT, scaled, until, until_async};
use tokio::task::JoinSet;

use self::client_cas::ClientCas;
use crate::clients::rollback::model::Model;
use crate::operations::startup_checks::files;
use crate::support::bulk::{self, SHORT_LOG};
use crate::support::health::Health;
use crate::support::load::{Load, read_all};

/// Points to the binary of the previous release, which `cargo xtask previous` builds.
const PREVIOUS: &str = "CONCLAVE_PREVIOUS";
const WRITERS: usize = 8;
const READERS: usize = 2;
/// The number of acknowledged writes required after each step.
const PROGRESS: u64 = 50;
/// The number of times that the leader is killed while the cluster version is being raised.
const FINALIZE_KILLS: u32 = 2;
/// How much later the leader is killed in each successive round.
const KILL_DELAY_STEP: Duration = Duration::from_millis(15);
const READ_PAUSE: Duration = Duration::from_millis(10);
const NAME: &str = "upgrade/read";
const VALUE: &str = "always the same";

/// A binary and settings that represent one release.
#[derive(Clone, Copy)]
struct Release<'a> {
    binary: &'a Path,
    settings: &'a [(&'a str, &'a str)],
}

impl Release<'_> {
    /// Restarts a node with this release.
    async fn replace(self, cluster: &Cluster, id: u64) {
        stop(cluster, id);
        self.start(cluster, id);
        cluster.settled().await.unwrap();
    }

    fn start(self, cluster: &Cluster, id: u64) {
        let dev = cluster.program(self.binary).envs(self.settings.iter().copied());
        let dev = dev.args(["dev", "--data-dir"]).args([cluster.dir()]).args(["restart-node", &id.to_string()]);
        dev.run().unwrap().success().unwrap();
    }

    fn upgrade(self, cluster: &Cluster, command: &str) -> ProcessOutput {
        cluster.program(self.binary).args(["cluster", "upgrade", command]).run().unwrap()
    }

    /// Asserts that this release rejects a node's data with an error containing `words`, and changes nothing.
    fn must_not_start(self, cluster: &Cluster, id: u64, words: &str) {
        stop(cluster, id);
        let data = cluster.node(id).unwrap().data_dir;
        let config = cluster.dir().join(format!("nodes/{id}/conclave.toml"));
        let before = files(&data);
        for more in [&["--check"][..], &[]] {
            let server = cluster.program(self.binary).envs(self.settings.iter().copied());
            let rejected = server.args(["server", "--config"]).args([&config]).args(more).run().unwrap();
            assert!(rejected.code == Some(1) && rejected.stderr.contains(words), "{rejected:?}");
            assert!(files(&data) == before, "{more:?} has changed the data directory");
        }
    }
}

fn stop(cluster: &Cluster, id: u64) {
    let pid = cluster.node(id).unwrap().pid;
    signal(pid, Signal::TERM);
    until(&format!("node {id} to exit"), WAIT_TIMEOUT, || Ok((!is_alive(pid)).then_some(()))).unwrap();
}

/// Clients that write and read until stopped.
struct Clients {
    load: Load,
    readers: JoinSet<u64>,
    stop: Arc<AtomicBool>,
}

impl Clients {
    async fn start(cluster: &Cluster) -> Self {
        let secret = CreateSecret::new(NAME).value(SecretValue::string(VALUE));
        cluster.client().unwrap().create_secret(secret).await.unwrap();
        let stop = Arc::new(AtomicBool::new(false));
        let mut readers = JoinSet::new();
        for _ in 0..READERS {
            let client = cluster.client().unwrap();
            let stop = stop.clone();
            readers.spawn(async move {
                let mut reads = 0;
                while !stop.load(Ordering::Relaxed) {
                    let secret = client.get_secret_value(NAME).await.unwrap();
                    assert_eq!(secret.value.expose_str(), Some(VALUE));
                    reads += 1;
                    tokio::time::sleep(READ_PAUSE).await;
                }
                reads
            });
        }
        Self { load: Load::start(cluster, WRITERS).await.unwrap(), readers, stop }
    }

    async fn wait_for_progress(&self) {
        self.load.progress(PROGRESS).await.unwrap();
    }

    /// Stops the clients, and asserts that no read failed, no acknowledged write was lost, and the nodes agree.
    async fn finish(mut self, cluster: &Cluster) {
        self.stop.store(true, Ordering::Relaxed);
        while let Some(reads) = self.readers.join_next().await {
            assert!(reads.unwrap() > 0);
        }
        let oracle = self.load.stop().await.unwrap();
        cluster.settled().await.unwrap();
        let counts = oracle.check(&read_all(cluster, &oracle).await.unwrap()).unwrap();
        println!("{counts:?}");
        cluster.common_digest().await.unwrap();
    }
}

/// Asserts that every node is at cluster version `level`, both in its state and in its files.
async fn assert_level(cluster: &Cluster, level: u32) {
    for id in cluster.ids().unwrap() {
        let status = cluster.client_at(id).unwrap().upgrade_status().await.unwrap();
        assert_eq!(status.level, level, "{status:?}");
        assert!(status.nodes.iter().all(|node| node.result.as_ref().unwrap().in_files == level), "{status:?}");
    }
}

/// Kills the leader while the cluster version is being raised. Whatever the outcome, a second attempt must then succeed
/// on all nodes.
async fn kill_leader_during_finalize(cluster: &Cluster, new: Release<'_>, round: u32) {
    let leader = cluster.leader(None).await.unwrap();
    let client = cluster.client().unwrap();
    let asking = client.clone();
    let call = tokio::spawn(async move { asking.finalize_upgrade().await });
    tokio::time::sleep(KILL_DELAY_STEP * round).await;
    cluster.kill_9(&[leader]).unwrap();
    println!("the leader died while raising the cluster version: {:?}", call.await.unwrap().map(|status| status.level));
    new.start(cluster, leader);
    cluster.settled().await.unwrap();
    until_async("the cluster version to be raised", WAIT_TIMEOUT, async || Ok(client.finalize_upgrade().await.ok()))
        .await
        .unwrap();
    assert_level(cluster, Level::NEWEST.0).await;
}

async fn revert(cluster: &Cluster, new: Release<'_>) {
    new.upgrade(cluster, "revert").success().unwrap();
    assert_level(cluster, Level::NEWEST.0 - 1).await;
    for node in cluster.nodes().unwrap() {
        let logs = ["log", "audit/log"].into_iter().flat_map(|log| fs::read_dir(node.data_dir.join(log)).unwrap());
        for path in logs.map(|file| file.unwrap().path()).filter(|path| path.extension().is_some_and(|it| it == "log"))
        {
            // The segment may have been purged meanwhile.
            assert!(fs::read(&path).iter().all(|segment| segment.starts_with(b"conclog\n\x01")), "{path:?}");
        }
    }
}

#[ignore = "cluster, heavy"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn upgrade_and_rollback_from_previous_level() {
    // This build, capped at the previous cluster version, acts as the old release.
    let level = Level::NEWEST.0 - 1;
    let rises = scaled(FINALIZE_KILLS);
    let max_level = level.to_string();
    let limited = [("CONCLAVE_MAX_LEVEL", max_level.as_str()), SHORT_LOG[0], SHORT_LOG[1]];
    let cluster = Cluster::start_with(3, &limited).unwrap();
    let binary = cluster.provision().binary().to_owned();
    let old = Release { binary: &binary, settings: &limited };
    let new = Release { binary: &binary, settings: &SHORT_LOG };
    let ids = cluster.ids().unwrap();
    let last = ids[2];
    new.replace(&cluster, ids[0]).await;
    mixed_versions::check_state_converges(&cluster, "mixed").await.unwrap();

    // Upgrade, downgrade and upgrade again.
    let clients = Clients::start(&cluster).await;
    for (release, id) in [(new, ids[1]), (old, ids[0]), (new, ids[0])] {
        release.replace(&cluster, id).await;
        clients.wait_for_progress().await;
    }
    let status = new.upgrade(&cluster, "status").success().unwrap();
    assert!(
        status.starts_with(&format!("cluster version: {level}. "))
            && status.ends_with(&format!(". Next: node {last}\n")),
        "{status}"
    );
    let refused = |reason: &str| {
        let finished = new.upgrade(&cluster, "finalize");
        assert!(finished.code == Some(1) && finished.stderr.contains(reason), "{finished:?}");
    };
    refused(&format!("node {last} runs conclave "));
    stop(&cluster, last);
    refused(&format!("node {last} is not responding"));
    new.start(&cluster, last);
    cluster.settled().await.unwrap();

    for round in 0..rises {
        kill_leader_during_finalize(&cluster, new, round).await;
        clients.wait_for_progress().await;
        if round + 1 < rises {
            revert(&cluster, new).await;
        }
    }

    old.must_not_start(&cluster, last, &format!(" {}: conclave ", Level::NEWEST));
    new.start(&cluster, last);
    cluster.settled().await.unwrap();
    bulk::reuse_segments(&cluster).await.unwrap();
    revert(&cluster, new).await;
    for id in ids {
        old.replace(&cluster, id).await;
    }
    clients.wait_for_progress().await;
    clients.finish(&cluster).await;
}

#[ignore = "cluster, previous-release, heavy"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn previous_release_upgrades_and_rolls_back() {
    let previous = PathBuf::from(std::env::var_os(PREVIOUS).unwrap());
    let provision = Provision::from_environment().unwrap();
    let old = Release { binary: &previous, settings: &SHORT_LOG };
    let new = Release { binary: provision.binary(), settings: &SHORT_LOG };
    let cluster = Cluster::start_build(&previous, 3, &SHORT_LOG).unwrap();
    let cas = ClientCas::install(&cluster);
    let ids = cluster.ids().unwrap();
    new.replace(&cluster, ids[0]).await;
    mixed_versions::check_state_converges(&cluster, "mixed").await.unwrap();
    let mixed = Health(cluster.program(provision.binary())).expect("version", "an upgrade is in progress");
    mixed.printed("replication", "conclave cluster upgrade status").run();
    let old_node = cluster.node(ids[1]).unwrap().client_addr;
    let too_low = cluster.program(provision.binary()).args(["cluster", "upgrade", "revert", "--endpoints", &old_node]);
    let refusal = too_low.run().unwrap();
    assert_eq!(refusal.code, Some(1), "{refusal:?}");
    assert!(refusal.stderr.contains("cannot be lowered below 7"), "{refusal:?}");
    let clients = Clients::start(&cluster).await;
    for release in [new, old, new] {
        for id in &ids {
            release.replace(&cluster, *id).await;
            clients.wait_for_progress().await;
        }
    }

    mixed.clears();
    cas.assert_unchanged(&cluster);
    new.upgrade(&cluster, "finalize").success().unwrap();
    clients.wait_for_progress().await;
    mixed_versions::check_state_converges(&cluster, "finalized").await.unwrap();
    cas.assert_unchanged(&cluster);
    old.must_not_start(&cluster, ids[0], &format!(" {}: conclave ", Level::NEWEST));
    new.start(&cluster, ids[0]);
    cluster.settled().await.unwrap();
    bulk::reuse_segments(&cluster).await.unwrap();
    revert(&cluster, new).await;
    for id in &ids {
        old.replace(&cluster, *id).await;
    }
    clients.wait_for_progress().await;
    clients.finish(&cluster).await;
    cas.assert_unchanged(&cluster);
    // The old release can read and verify the audit records that the new one wrote.
    cluster.program(&previous).args(["audit", "verify"]).run().unwrap().success().unwrap();
}

#[ignore = "cluster, previous-release, heavy"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn previous_release_data_is_returned_to_past_moments() {
    let previous = PathBuf::from(std::env::var_os(PREVIOUS).unwrap());
    let provision = Provision::from_environment().unwrap();
    let new = Release { binary: provision.binary(), settings: &[] };
    let cluster = Cluster::start_build(&previous, 1, &[]).unwrap();
    let mut model = Model::new(&cluster);
    model.change(40).await;

    new.replace(&cluster, 1).await;
    new.upgrade(&cluster, "finalize").success().unwrap();
    model.change(10).await;
    model.check_every_moment(&cluster).await;
}
