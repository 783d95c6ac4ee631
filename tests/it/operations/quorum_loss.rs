//! `cluster recover` turns the best survivor into a working cluster, and old nodes that come back never acknowledge or
//! undo a write. `backup create --from-data-dir` rescues a disk.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::{Duration, Instant};

use rustix::process::Signal;
use serde_json::Value;
use sha2::{Digest, Sha256};
use tempfile::TempDir;
use testkit::process::{is_alive, signal};
use testkit::settings::seed;
use testkit::{Canary, Cluster, ProcessOutput, Program, WAIT_TIMEOUT, requests, scaled, until, until_async};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use uuid::Uuid;

use crate::operations::restore::backup;
use crate::support::load::{self, Load};
use crate::support::manual_cluster::ManualCluster;
use crate::support::restored_node::Restored;
use crate::support::server::{Running, server};

/// The number of times that an old majority comes back.
const RETURNS: usize = 2;
const MAX_RETURN_DELAY_MS: u64 = 1_000;
/// Nodes notice only pauses of five seconds or more, and a scripted recovery can be quicker.
const MIN_ABSENCE: Duration = Duration::from_secs(6);
/// The number of times that `--apply` is killed.
const KILLS: usize = 4;
/// The number of five-node clusters that lose three nodes.
const COMPARISONS: usize = 1;
const VALUE: &str = "a value that survives the quorum";
const FENCED: &str = "the cluster was restored or recovered without this node";

fn random() -> fastrand::Rng {
    let seed = seed();
    eprintln!("replay with CONCLAVE_TEST_SEED={seed}");
    fastrand::Rng::with_seed(seed)
}

fn node_dir(cluster: &Cluster, id: u64) -> PathBuf {
    cluster.dir().join(format!("nodes/{id}"))
}

fn recover(cluster: &Cluster, id: u64) -> Program {
    let config = node_dir(cluster, id).join("conclave.toml");
    cluster.conclave(["cluster", "recover", "--output", "json", "--config"]).args([config])
}

fn code_of(plan: &Value) -> &str {
    plan["code"].as_str().unwrap()
}

/// Plans and applies a recovery, and starts the node. Returns the plan.
async fn recover_and_start(cluster: &Cluster, id: u64, more: &[&str]) -> Value {
    let plan = recover(cluster, id).run().unwrap().json().unwrap();
    recover(cluster, id).args(["--apply", code_of(&plan)]).args(more).run().unwrap().success().unwrap();
    start(cluster, id).await;
    plan
}

async fn start(cluster: &Cluster, id: u64) {
    cluster.restart(id).unwrap();
    let is_ready =
        async || Ok(cluster.get(id, "/readyz").await.is_ok_and(|(status, _)| status.is_success()).then_some(()));
    until_async("the node to serve", WAIT_TIMEOUT, is_ready).await.unwrap();
}

/// Stops a node cleanly.
fn stop(cluster: &Cluster, id: u64) {
    let pid = cluster.node(id).unwrap().pid;
    signal(pid, Signal::TERM);
    until("the node to exit", WAIT_TIMEOUT, || Ok((!is_alive(pid)).then_some(()))).unwrap();
}

fn start_old(cluster: &Cluster, id: u64) -> Running {
    Running::start(&server(cluster, id, &[]), &node_dir(cluster, id))
}

fn others(cluster: &Cluster, id: u64) -> Vec<u64> {
    cluster.ids().unwrap().into_iter().filter(|other| *other != id).collect()
}

fn create(cluster: &Cluster, name: &str) {
    cluster.conclave(["secret", "create", name]).stdin(VALUE).run().unwrap().success().unwrap();
}

fn get(cluster: &Cluster, name: &str) -> String {
    cluster.conclave(["secret", "get", name]).run().unwrap().success().unwrap().trim_end().to_owned()
}

fn json(cluster: &Cluster, arguments: &[&str]) -> Value {
    cluster.conclave(arguments).args(["--output", "json"]).run().unwrap().ignoring_audit_gaps().json().unwrap()
}

fn assert_refused(finished: &ProcessOutput, reason: &str) {
    assert!(finished.code == Some(1) && finished.stderr.contains(reason), "{reason}: {finished:?}");
}

/// Returns the digest of every file under `dir`, and an empty one for every directory.
fn contents(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut found = BTreeMap::from([(dir.to_owned(), Vec::new())]);
    for path in fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()) {
        if path.is_dir() {
            found.extend(contents(&path));
        } else {
            found.insert(path.clone(), Sha256::digest(fs::read(path).unwrap()).to_vec());
        }
    }
    found
}

fn recovery_records(cluster: &Cluster) -> usize {
    let found = json(cluster, &["audit", "lookup", "--event", "RecoverCluster"]);
    found["events"].as_array().unwrap().len()
}

/// Creates secrets through one node until `stop` is set, and returns the names of the acknowledged ones.
fn write_through(cluster: &Cluster, id: u64, stop: &watch::Sender<bool>) -> JoinHandle<Vec<String>> {
    let mut node = cluster.secrets(id).unwrap();
    let stop = stop.subscribe();
    tokio::spawn(async move {
        let mut acknowledged = Vec::new();
        while !*stop.borrow() {
            let token = Uuid::new_v4().to_string();
            let name = format!("through-{id}/{token}");
            if node.create_secret(requests::create_secret(&name, &token, VALUE)).await.is_ok() {
                acknowledged.push(name);
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        acknowledged
    })
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_plan_and_one_apply_recover_a_survivor() {
    let cluster = Cluster::start(3).unwrap();
    create(&cluster, "before");
    cluster.conclave(["operator", "rotate-barrier"]).run().unwrap().success().unwrap();
    let session = cluster.signed(3).unwrap().sts("GetSessionToken", &[]).await.unwrap();
    cluster.settled().await.unwrap();
    cluster.kill_9(&[1, 2]).unwrap();
    assert_refused(&recover(&cluster, 3).run().unwrap(), "Stop the node first");
    stop(&cluster, 3);
    let data_dir = cluster.node(3).unwrap().data_dir;
    let before = contents(&data_dir);

    // A member that comes back between the plan and `--apply` restores the quorum.
    let plan = recover(&cluster, 3).run().unwrap().json().unwrap();
    assert!(plan["best_survivor"] == true && plan["may_lose_writes"] == true, "{plan}");
    cluster.restart(2).unwrap();
    assert_refused(&recover(&cluster, 3).args(["--apply", code_of(&plan)]).run().unwrap(), "can form a quorum");
    cluster.kill_9(&[2]).unwrap();
    assert_refused(&recover(&cluster, 3).args(["--apply", "0000-0000"]).run().unwrap(), "does not match");
    assert!(contents(&data_dir) == before, "the data directory has changed");

    (1..=2).for_each(|id| fs::remove_dir_all(cluster.node(id).unwrap().data_dir).unwrap());
    assert_eq!(code_of(&recover_and_start(&cluster, 3, &[]).await), code_of(&plan));
    create(&cluster, "after");
    assert_eq!(get(&cluster, "before"), VALUE);
    assert_eq!(json(&cluster, &["cluster", "status"])["held"], true);
    let [id, secret, token] =
        ["AccessKeyId", "SecretAccessKey", "SessionToken"].map(|name| session.element(name).unwrap());
    let root = cluster.signed(3).unwrap();
    assert!(!root.with_session(id, secret, token).sts("GetCallerIdentity", &[]).await.unwrap().status.is_success());
    assert!(root.sts("GetCallerIdentity", &[]).await.unwrap().status.is_success());

    assert_eq!(recovery_records(&cluster), 1);
    assert!(!json(&cluster, &["audit", "lookup", "--event", "CreateSecret"])["events"].as_array().unwrap().is_empty());
    let verified = cluster.conclave(["audit", "verify"]).run().unwrap();
    assert_eq!(verified.code, Some(3), "the lost nodes leave known gaps: {verified:?}");
    assert!(Canary::new([("value", VALUE)]).unwrap().scan([&data_dir]).unwrap().findings.is_empty());
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn returning_majority_loses_no_acknowledged_write() {
    let mut random = random();
    for run in 0..scaled(RETURNS) {
        let cluster = Cluster::start(3).unwrap();
        let survivor = random.u64(1..=3);
        let old = others(&cluster, survivor);
        cluster.settled().await.unwrap();
        cluster.kill_9(&[survivor]).unwrap();
        // In every other run, the old nodes are only suspended, and resume with their leader and connections.
        let is_suspended = run % 2 == 1;
        match is_suspended {
            true => old.iter().for_each(|id| cluster.pause(*id).unwrap()),
            false => cluster.kill_9(&old).unwrap(),
        }
        let earliest_return = tokio::time::Instant::now() + MIN_ABSENCE;
        recover_and_start(&cluster, survivor, &[]).await;
        if random.bool() {
            cluster.kill_9(&[survivor]).unwrap();
            start(&cluster, survivor).await;
        }

        let stop = watch::Sender::new(false);
        let writers: Vec<_> = (1..=3).map(|id| (id, write_through(&cluster, id, &stop))).collect();
        tokio::time::sleep(Duration::from_millis(random.u64(0..MAX_RETURN_DELAY_MS))).await;
        if is_suspended {
            tokio::time::sleep_until(earliest_return).await;
            for id in old.iter() {
                cluster.resume(*id).unwrap();
            }
            let is_fenced = |id: &u64| {
                let log = fs::read_to_string(cluster.node(*id).unwrap().log).unwrap();
                log.contains("no longer belongs to the cluster")
            };
            until("the old nodes to be fenced", WAIT_TIMEOUT, || Ok(old.iter().all(is_fenced).then_some(()))).unwrap();
        } else {
            for mut node in old.iter().map(|id| start_old(&cluster, *id)).collect::<Vec<_>>() {
                until("the old node to exit", WAIT_TIMEOUT, || Ok(node.exit_status())).unwrap();
                assert!(node.log().contains(FENCED), "{}", node.log());
            }
        }
        stop.send_replace(true);
        let mut node = cluster.secrets(survivor).unwrap();
        for (id, writer) in writers {
            let acknowledged = writer.await.unwrap();
            assert!(
                id == survivor || acknowledged.is_empty(),
                "run {run}: old node {id} acknowledged {acknowledged:?}"
            );
            for name in acknowledged {
                assert!(load::read(&mut node, &name, None).await.unwrap().is_some(), "run {run}: {name} is lost");
            }
        }
    }
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn killed_apply_is_completed_by_the_same_command() {
    let cluster = Cluster::start(3).unwrap();
    let mut random = random();
    create(&cluster, "before");
    cluster.settled().await.unwrap();
    cluster.kill_9(&[1, 2, 3]).unwrap();
    let data_dir = cluster.node(3).unwrap().data_dir;
    let original = cluster.dir().join("original");
    let copy = |from: &Path, to: &Path| {
        cluster.program("/bin/cp").args(["-a"]).args([from, to]).run().unwrap().success().unwrap()
    };
    copy(&data_dir, &original);
    let plan = recover(&cluster, 3).run().unwrap().json().unwrap();
    let apply = recover(&cluster, 3).args(["--apply", code_of(&plan)]).envs([("TMPDIR", cluster.dir())]);

    // Spread the kills over the part of the command that writes, as measured by a first run.
    let mut writing = Duration::ZERO;
    for run in 0..=scaled(KILLS) {
        fs::remove_dir_all(&data_dir).unwrap();
        copy(&original, &data_dir);
        let mut child = apply.command().stdin(Stdio::null()).stdout(Stdio::null()).spawn().unwrap();
        let has_begun = || ["recovery.new", "recovery"].iter().any(|name| data_dir.join(name).exists());
        until("the command to write", WAIT_TIMEOUT, || Ok((has_begun() || child.try_wait()?.is_some()).then_some(())))
            .unwrap();
        let began = Instant::now();
        if run > 0 {
            std::thread::sleep(writing.mul_f64(random.f64()));
            child.kill().unwrap();
        }
        child.wait().unwrap();
        writing = if run == 0 { began.elapsed() } else { writing };

        let check = server(&cluster, 3, &["--check"]).run().unwrap();
        assert!(check.code == Some(0) || check.stderr.contains("run the command again"), "run {run}: {check:?}");
        assert_eq!(apply.run().unwrap().json().unwrap()["recovered"]["epoch"], 2, "run {run}");
        start(&cluster, 3).await;
        assert_eq!((get(&cluster, "before").as_str(), recovery_records(&cluster)), (VALUE, 1), "run {run}");
        cluster.kill_9(&[3]).unwrap();
    }
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn survivor_with_the_longer_log_is_taken() {
    let mut random = random();
    for run in 0..scaled(COMPARISONS) {
        let cluster = Cluster::start(5).unwrap();
        cluster.settled().await.unwrap();
        let mut ids = cluster.ids().unwrap();
        random.shuffle(&mut ids);
        let behind = ids[0];
        let ahead = ids[1];
        cluster.kill_9(&[behind]).unwrap();
        create(&cluster, "newer");
        load::read(&mut cluster.secrets(ahead).unwrap(), "newer", None).await.unwrap().unwrap();
        cluster.kill_9(&ids[2..]).unwrap();

        let refused = recover(&cluster, behind).run().unwrap();
        assert_refused(&refused, &format!("node {ahead} has a newer log"));
        stop(&cluster, ahead);
        let blind = recover(&cluster, behind).run().unwrap().json().unwrap();
        cluster.restart(ahead).unwrap();
        assert_refused(&recover(&cluster, behind).args(["--apply", code_of(&blind)]).run().unwrap(), "has a newer log");
        stop(&cluster, ahead);

        let mut other = start_old(&cluster, behind);
        let is_listening = async || Ok(cluster.get(behind, "/readyz").await.ok());
        until_async("the other survivor", WAIT_TIMEOUT, is_listening).await.unwrap();
        recover_and_start(&cluster, ahead, &[]).await;
        until("the other survivor to exit", WAIT_TIMEOUT, || Ok(other.exit_status())).unwrap();
        assert_eq!(get(&cluster, "newer"), VALUE, "run {run}");
    }
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn surviving_leader_keeps_every_acknowledged_write() {
    let cluster = Cluster::start(3).unwrap();
    let load = Load::start(&cluster, 4).await.unwrap();
    load.progress(100).await.unwrap();
    let leader = cluster.leader(None).await.unwrap();
    let lost = others(&cluster, leader);
    cluster.kill_9(&lost).unwrap();
    for id in lost.iter() {
        fs::remove_dir_all(cluster.node(*id).unwrap().data_dir).unwrap();
    }
    stop(&cluster, leader);
    let plan = recover_and_start(&cluster, leader, &[]).await;
    assert!(plan["was_leader"] == true && plan["may_lose_writes"] == true, "{plan}");

    let joined: Vec<_> = lost.iter().map(|id| join_at(&cluster, leader, *id)).collect();
    until("three voters", WAIT_TIMEOUT, || {
        let status = json(&cluster, &["cluster", "status"]);
        let is_voter = |node: &&Value| node["role"] == "leader" || node["role"] == "follower";
        Ok((status["nodes"].as_array().unwrap().iter().filter(is_voter).count() == 3).then_some(()))
    })
    .unwrap();
    load.progress(20).await.unwrap();
    let oracle = load.stop().await.unwrap();
    let counts = oracle.check(&load::read_all(&cluster, &oracle).await.unwrap()).unwrap();
    eprintln!("{counts:?}");
    drop(joined);
}

/// Joins a new node on the ports of the lost node `old`.
fn join_at(cluster: &Cluster, survivor: u64, old: u64) -> Running {
    let created = json(cluster, &["cluster", "join-token", "create", "--host", "127.0.0.1"]);
    let node = cluster.node(old).unwrap();
    let dir = cluster.dir().join(format!("joined-{old}"));
    let port = |address: &str| address.rsplit_once(':').unwrap().1.to_owned();
    let join = cluster.conclave(["join", "-", "--no-start", "--bind", "127.0.0.1"]);
    let join = join.args(["--client-port", &port(&node.client_addr), "--peer-port", &port(&node.peer_addr)]);
    let join = join.args(["--keyfile"]).args([node_dir(cluster, survivor).join("root.keyfile")]);
    let join = join.args(["--dir"]).args([&dir]).args(["--data-dir"]).args([&node.data_dir]);
    join.stdin(created["token"].as_str().unwrap()).run().unwrap().success().unwrap();
    let server = Program::new(cluster.provision().binary(), cluster.dir()).args(["server", "--config"]);
    Running::start(&server.args([dir.join("conclave.toml")]), &dir)
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn fenced_disk_is_rescued_into_a_backup() {
    let cluster = Cluster::start(3).unwrap();
    let directory = TempDir::with_prefix("conclave-backups-").unwrap();
    let older = backup(&cluster, directory.path());
    cluster.settled().await.unwrap();
    cluster.kill_9(&[3]).unwrap();
    create(&cluster, "lost");
    cluster.kill_9(&[1]).unwrap();

    // A restore refuses to discard the survivor's newer log.
    let mut restored = Restored::new(&cluster);
    until("the restore to be refused", WAIT_TIMEOUT, || {
        let check = restored.restore(&older, &restored.keyfile()).args(["--check"]).run()?;
        Ok(check.stderr.contains("has a newer log than the backup").then_some(()))
    })
    .unwrap();
    assert_refused(&restored.restore(&older, &restored.keyfile()).run().unwrap(), "conclave cluster recover");
    cluster.kill_9(&[2]).unwrap();

    recover_and_start(&cluster, 3, &["--revoke-credentials"]).await;
    assert!(!cluster.signed(3).unwrap().sts("GetCallerIdentity", &[]).await.unwrap().status.is_success());
    assert_ne!(cluster.conclave(["secret", "get", "lost"]).run().unwrap().code, Some(0));
    let mut old = start_old(&cluster, 2);
    until("the old node to exit", WAIT_TIMEOUT, || Ok(old.exit_status())).unwrap();
    assert_refused(&recover(&cluster, 2).run().unwrap(), FENCED);
    assert_refused(&recover(&cluster, 1).run().unwrap(), "already been restored or recovered");

    let data_dir = cluster.node(2).unwrap().data_dir;
    let keyfile = restored.keyfile();
    let before = contents(&data_dir);
    let rescue = cluster.conclave(["backup", "create", "--output", "json", "--from-data-dir"]).args([&data_dir]);
    let rescue = rescue.args(["--to"]).args([directory.path()]);
    assert_refused(&rescue.run().unwrap(), "Pass --keyfile");
    let rescued = rescue.args(["--keyfile"]).args([&keyfile]).run().unwrap().json().unwrap();
    assert!(contents(&data_dir) == before, "the data directory has changed");
    let file = directory.path().join(rescued["name"].as_str().unwrap());
    assert!(Canary::new([("value", VALUE)]).unwrap().scan([directory.path()]).unwrap().findings.is_empty());
    cluster
        .conclave(["backup", "check"])
        .args([&file])
        .args(["--keyfile"])
        .args([&keyfile])
        .run()
        .unwrap()
        .success()
        .unwrap();

    // The backup is dated by its last write, not by the rescue.
    let schedule = cluster.conclave(["backup", "schedule", "set", "--every", "1h", "--to"]).args([directory.path()]);
    schedule.run().unwrap().success().unwrap();
    let at = rescued["at"].as_str().unwrap().parse::<jiff::Timestamp>().unwrap() + Duration::from_secs(1);
    cluster.conclave(["secret", "recover", "lost", "--at", &at.to_string()]).run().unwrap().success().unwrap();
    assert_eq!(get(&cluster, "lost"), VALUE);

    cluster.kill_9(&[3]).unwrap();
    restored.restore(&file, &keyfile).run().unwrap().success().unwrap();
    restored.start();
    assert_eq!(restored.conclave(["secret", "get", "lost"]).run().unwrap().success().unwrap().trim_end(), VALUE);
}

#[ignore = "cluster"]
#[test]
fn sealed_nodes_block_the_plan_and_hold_back_old_nodes() {
    const PASSPHRASE: &str = "correct horse battery staple";
    let (mut cluster, _) =
        ManualCluster::init(&["--provider", "passphrase", "--passphrase-memory-mib", "64"], PASSPHRASE);
    cluster.issue(&[]);
    cluster.start(&[1, 2, 3]);
    cluster.until_sealed(&[1, 2, 3]);
    cluster.unseal("--with-passphrase", PASSPHRASE).success().unwrap();
    cluster.join();
    cluster.create("before", VALUE);
    cluster.assert_readable(3, "before", VALUE);
    (1..=3).for_each(|id| cluster.kill(id));
    let config = cluster.node_dir(3).join("conclave.toml");
    let recover = cluster.conclave(["cluster", "recover", "--with-passphrase", "--output", "json", "--config"]);
    let recover = recover.args([config]).stdin(PASSPHRASE);
    for (id, reason) in [(3, "Stop the node first"), (2, "node 2 is sealed")] {
        cluster.start(&[id]);
        cluster.until_sealed(&[id]);
        assert_refused(&recover.run().unwrap(), reason);
        cluster.kill(id);
    }

    // Root must leave the files to the user that owns the data directory.
    let data_dir = cluster.node_dir(3).join("data");
    let is_root = rustix::process::geteuid().is_root();
    let chown = |owner: &str| {
        Program::new("/bin/chown", cluster.path())
            .args(["-R", owner])
            .args([&data_dir])
            .run()
            .unwrap()
            .success()
            .unwrap()
    };
    if is_root {
        chown("740:740");
    }
    let plan = recover.run().unwrap().json().unwrap();
    recover.args(["--apply", code_of(&plan)]).run().unwrap().success().unwrap();
    if is_root {
        assert!(contents(&data_dir).keys().all(|path| fs::metadata(path).unwrap().uid() == 740));
        chown("0:0");
    }

    // `operator unseal` discovers the other members, so node 3 stays sealed only on another client port.
    let elsewhere = format!("127.0.0.1:{}", testkit::free_port().unwrap());
    let hidden = cluster.server(3, &[]).envs([("CONCLAVE_CLIENT_LISTEN", elsewhere)]);
    let hidden = Running::start(&hidden, &cluster.node_dir(3));
    until("node 3 to start", WAIT_TIMEOUT, || Ok(hidden.log().contains("the node is sealed").then_some(()))).unwrap();
    cluster.start(&[1, 2]);
    cluster.until_sealed(&[1, 2]);
    cluster.unseal("--with-passphrase", PASSPHRASE);
    let is_waiting = |id| cluster.logged(id).contains("history conflict");
    until("the old nodes to wait", WAIT_TIMEOUT, || Ok((is_waiting(1) && is_waiting(2)).then_some(()))).unwrap();
    let is_explained =
        || Ok(cluster.at(&[1], ["cluster", "status"]).run()?.stderr.contains("another copy").then_some(()));
    until("the status to explain the conflict", WAIT_TIMEOUT, is_explained).unwrap();
    drop(hidden);
    cluster.start(&[3]);
    cluster.until_sealed(&[3]);
    cluster.at(&[3], ["operator", "unseal", "--with-passphrase"]).stdin(PASSPHRASE).run().unwrap();
    cluster.assert_readable(3, "before", VALUE);
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread")]
async fn new_epoch_is_backed_up_at_once() {
    let cluster = Cluster::start(2).unwrap();
    let destination = TempDir::new().unwrap();
    let schedule = ["backup", "schedule", "set", "--full", "cron(0 2 1 1 ? *)", "--to"];
    cluster.conclave(schedule).args([destination.path()]).run().unwrap().success().unwrap();
    let wait_for_epoch = |epoch: u64| {
        let part = format!("-e{epoch}-");
        let is_recorded =
            || Ok(json(&cluster, &["backup", "schedule", "show"]).to_string().contains(&part).then_some(()));
        until("a backup of the epoch", WAIT_TIMEOUT, is_recorded).unwrap();
    };
    wait_for_epoch(1);
    cluster.kill_9(&[1, 2]).unwrap();
    recover_and_start(&cluster, 1, &[]).await;
    wait_for_epoch(2);
}

#[ignore = "cluster"]
#[test]
fn requested_revocation_is_never_skipped() {
    let cluster = Cluster::start(3).unwrap();
    (1..=3).for_each(|id| stop(&cluster, id));
    let [plain, revoking] = [recover(&cluster, 1), recover(&cluster, 1).args(["--revoke-credentials"])];
    let plan = |command: &Program| command.run().unwrap().json().unwrap();
    let apply = |command: &Program, plan: &Value| command.clone().args(["--apply", code_of(plan)]).run().unwrap();
    let plans = [plan(&plain), plan(&revoking)];
    assert_refused(&apply(&plain, &plans[1]), "--revoke-credentials");
    apply(&plain, &plans[0]).success().unwrap();
    for plan in &plans {
        assert_refused(&apply(&revoking, plan), "nothing was revoked");
    }

    let revoking = recover(&cluster, 2).args(["--revoke-credentials"]);
    let plan = plan(&revoking);
    apply(&revoking, &plan).success().unwrap();
    let repeated = apply(&revoking, &plan);
    assert!(repeated.code == Some(0) && repeated.stderr.contains("already been applied"), "{repeated:?}");
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn mistaken_recovery_can_be_undone() {
    let cluster = Cluster::start(3).unwrap();
    create(&cluster, "before");
    cluster.settled().await.unwrap();
    cluster.kill_9(&[1, 2, 3]).unwrap();
    recover_and_start(&cluster, 3, &[]).await;
    let mut old = start_old(&cluster, 1);
    until("the old node to exit", WAIT_TIMEOUT, || Ok(old.exit_status())).unwrap();
    assert!(old.log().contains("conclave cluster unfence"), "{}", old.log());
    cluster.conclave(["cluster", "resume", "--yes"]).run().unwrap().success().unwrap();
    cluster.kill_9(&[3]).unwrap();

    let config = node_dir(&cluster, 1).join("conclave.toml");
    let unfence = cluster.conclave(["cluster", "unfence", "--output", "json", "--config"]).args([config]);
    for changed in [true, false] {
        assert_eq!(unfence.run().unwrap().json().unwrap()["changed"], changed);
    }
    cluster.restart(1).unwrap();
    start(&cluster, 2).await;
    assert_refused(&unfence.run().unwrap(), "in use");
    create(&cluster, "only-in-the-original");

    start(&cluster, 3).await;
    // The recovery has been resumed, so newer writes do not protect the original nodes.
    for id in 1..=2 {
        let config = node_dir(&cluster, id).join("conclave.toml");
        let check = cluster.conclave(["server", "--check", "--config"]).args([&config]);
        let is_fenced = || Ok(check.run()?.stderr.contains("conclave cluster unfence").then_some(()));
        until("the original node to be fenced", WAIT_TIMEOUT, is_fenced).unwrap();
    }
    cluster.kill_9(&[3]).unwrap();
    for id in 1..=2 {
        let config = node_dir(&cluster, id).join("conclave.toml");
        let unfence = cluster.conclave(["cluster", "unfence", "--config"]).args([config]);
        until("the fenced node to exit", WAIT_TIMEOUT, || Ok((unfence.run()?.code == Some(0)).then_some(()))).unwrap();
        cluster.restart(id).unwrap();
    }
    let at = |id, arguments: &[&str]| {
        let endpoint = cluster.node(id).unwrap().client_addr.to_string();
        cluster.conclave(arguments).args(["--endpoints", &endpoint]).run().unwrap()
    };
    let serves = || Ok((at(1, &["secret", "get", "only-in-the-original"]).code == Some(0)).then_some(()));
    until("the original cluster to serve", WAIT_TIMEOUT * 2, serves).unwrap();
}
