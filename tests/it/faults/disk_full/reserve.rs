//! A node's own audit trail, sink and backups never take the space that it needs to serve, and another program's files
//! cost it little history.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;

use anyhow::{Context, Result};
use fastrand::Rng;
use jiff::Timestamp;
use proto::secrets::v1::BatchGetSecretValueRequest;
use serde_json::Value;
use testkit::process::is_alive;
use testkit::settings::seed;
use testkit::{Cluster, Node, SmallDisk, WAIT_TIMEOUT, requests, scaled, until, until_async};
use uuid::Uuid;

use crate::support::bulk::SHORT_LOG;
use crate::support::health::Health;
use crate::support::joined_cluster::JoinedCluster;

const MIB: u64 = 1 << 20;
/// Small files let a disk of a few dozen MiB stand in for a real one.
const SMALL_FILES: [(&str, &str); 3] =
    [SHORT_LOG[0], SHORT_LOG[1], ("CONCLAVE_STORAGE_CHECKPOINT_LOG_BYTES", "2097152")];
const SECRET: &str = "db";
const NAMES_PER_BATCH: usize = 20;
const MAX_BATCHES: usize = 5_000;
const NAME_BYTES: usize = 2_000;
/// Each name is recorded twice: for the batch, and for its secret.
const BATCH_BYTES: u64 = (2 * NAMES_PER_BATCH * NAME_BYTES) as u64;

#[ignore = "cluster, mount, heavy"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn more_records_than_fit_fail_no_request() {
    const DISK_BYTES: u64 = 28 * MIB;
    let seed = seed();
    println!("replay with CONCLAVE_TEST_SEED={seed}");
    let mut rng = Rng::with_seed(seed);
    let cluster = Cluster::start_with(3, &SMALL_FILES).unwrap();
    let _disks = [1, 2, 3].map(|id| move_with_sink(&cluster, id, DISK_BYTES).unwrap());
    cluster.settled().await.unwrap();
    let backups = |id| node_dir(&cluster.node(id).unwrap()).join("backups");
    let schedule = cluster.conclave(["backup", "schedule", "set", "--every", "1m", "--to"]).args([backups(1)]);
    schedule.run().unwrap().success().unwrap();
    create(&cluster, 1, SECRET).await.unwrap();

    let mut written = Vec::new();
    let mut reads = Vec::new();
    for batch in 0..scaled(2) * DISK_BYTES / BATCH_BYTES {
        let id = rng.u64(1..=3);
        record_noise(&cluster, id, &mut rng).await.unwrap();
        if batch % 10 == 0 {
            reads.push(read(&cluster, rng.u64(1..=3)).await.unwrap());
        }
        if batch % 50 == 0 {
            written.push(format!("written/{batch}"));
            create(&cluster, id, &written[written.len() - 1]).await.unwrap();
        }
        if batch % 200 == 0 {
            let backup = cluster.conclave(["backup", "create", "--to"]).args([backups(id)]).run().unwrap();
            assert!(backup.code == Some(0) || backup.stderr.contains("reserve"), "{backup:?}");
        }
    }

    for id in 1..=3 {
        assert!(is_alive(cluster.node(id).unwrap().pid));
        for name in &written {
            let value = cluster.secrets(id).unwrap().get_secret_value(requests::secret_value(name, None)).await;
            assert_eq!(value.unwrap().into_inner().secret_string.as_deref(), Some(name.as_str()));
        }
        // An eviction during a search can remove records whose gap only the next search reports.
        let evicted = until("each read to be recorded or declared lost", WAIT_TIMEOUT, || {
            count_declared_evictions(
                &lookup(&cluster, id, &["--event", "GetSecretValue", "--resource", SECRET])?,
                &reads,
            )
        });
        let evicted = evicted.unwrap();
        assert!(evicted > 0, "node {id} cannot have kept all records");
    }
    verify(&cluster);
    for text in ["is evicting records", "has room for"] {
        let is_reported = || Health::of(&cluster).findings().iter().any(|finding| finding.to_string().contains(text));
        until(&format!("health to say {text:?}"), WAIT_TIMEOUT, || Ok(is_reported().then_some(()))).unwrap();
    }
}

#[ignore = "cluster, mount, heavy"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn another_programs_files_cost_little_history() {
    let mut rng = Rng::with_seed(seed());
    let cluster = Cluster::start_with(3, &SMALL_FILES).unwrap();
    let victim = cluster.node(3).unwrap();
    cluster.kill_9(&[3]).unwrap();
    let disk = SmallDisk::mount_over(&victim.data_dir, 60 * MIB).unwrap();
    cluster.restart(3).unwrap();
    create(&cluster, 1, SECRET).await.unwrap();
    record_noise_until(&cluster, &mut rng, || archive_bytes(&victim) >= 28 * MIB).await.unwrap();
    let history = archive_files(&victim);
    let kept = || history.intersection(&archive_files(&victim)).count();

    // The node runs out of log segments, and then has to start with nothing free.
    disk.fill(0).unwrap();
    let is_affected = || kept() < history.len() || !is_alive(cluster.node(3).unwrap().pid);
    record_noise_until(&cluster, &mut rng, is_affected).await.unwrap();
    until_serving(&cluster, 3).await.unwrap();
    until("the eviction to be recorded", WAIT_TIMEOUT, || {
        let found = lookup(&cluster, 3, &["--event", "AuditEviction"]).ok();
        Ok(found.filter(|found| found["events"].as_array().is_some_and(|events| !events.is_empty())))
    })
    .unwrap();
    cluster.kill_9(&[3]).unwrap();
    disk.fill(0).unwrap();
    until_serving(&cluster, 3).await.unwrap();
    disk.free().unwrap();
    until_serving(&cluster, 3).await.unwrap();

    println!("kept {} of {} archive files, and {} bytes in all", kept(), history.len(), archive_bytes(&victim));
    assert!(kept() > history.len() / 2, "kept {} of {} files", kept(), history.len());
    verify(&cluster);
}

#[ignore = "cluster, mount, heavy"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn paused_sink_neither_loses_nor_repeats_records() {
    let cluster = Cluster::start_with(1, &SMALL_FILES).unwrap();
    let disk = move_with_sink(&cluster, 1, 60 * MIB).unwrap();
    cluster.settled().await.unwrap();
    create(&cluster, 1, SECRET).await.unwrap();
    let sink = node_dir(&cluster.node(1).unwrap()).join("audit.json");
    let mut reads = vec![read(&cluster, 1).await.unwrap().request_id];

    disk.fill(8 * MIB).unwrap();
    for _ in 0..50 {
        reads.push(read(&cluster, 1).await.unwrap().request_id);
    }
    let paused = Health::of(&cluster).expect("audit-sink", "paused until space is freed");
    disk.free().unwrap();
    paused.clears();

    let delivered = until("all reads to be delivered", WAIT_TIMEOUT, || {
        let text = fs::read_to_string(&sink)?;
        let events = text.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
        let events = events.filter(|event| event["eventName"] == "GetSecretValue");
        let ids: Vec<String> = events.filter_map(|event| event["requestID"].as_str().map(str::to_owned)).collect();
        Ok((ids.last() == reads.last()).then_some(ids))
    });
    assert_eq!(delivered.unwrap(), reads);
}

#[ignore = "cluster, mount, faketime"]
#[test]
fn full_destination_loses_its_expired_backups() {
    let mut clock = testkit::Provision::from_environment().unwrap().clock_offset_env(0).unwrap();
    clock[1] = ("FAKETIME", "-3h".to_owned());
    let cluster = Cluster::start_with(1, &clock.each_ref().map(|(name, value)| (*name, value.as_str()))).unwrap();
    let destination = cluster.dir().join("backups");
    fs::create_dir(&destination).unwrap();
    let disk = SmallDisk::mount_over(&destination, 4 * MIB).unwrap();
    let run = |line: &str| cluster.conclave(line.split(' ')).stdin("value").run().unwrap().success().unwrap();
    for number in 0..5 {
        run(&format!("secret create {number}"));
        run(&format!("backup create --to {}", destination.display()));
    }
    disk.fill(0).unwrap();
    cluster.kill_9(&[1]).unwrap();
    cluster.restart_command(1).envs([("FAKETIME", "+0")]).run().unwrap().success().unwrap();

    run(&format!("backup schedule set --every 1m --keep 1h --to {}", destination.display()));

    until("only the last three backups to remain", WAIT_TIMEOUT, || {
        let files = fs::read_dir(&destination)?.flatten();
        let backups = files.filter(|file| file.path().extension().is_some_and(|it| it == "backup"));
        Ok((backups.count() == 3).then_some(()))
    })
    .unwrap();
}

#[ignore = "cluster, mount, heavy"]
#[test]
fn join_refuses_a_second_trail_that_does_not_fit() {
    let mut cluster = JoinedCluster::start(3);
    let token = cluster.create_replacement_token(3);
    cluster.kill(3);
    let machine = cluster.take_machine(3);
    let disk = SmallDisk::mount_over(&machine.data_dir(), 200 * MIB).unwrap();
    // The former node had two segments of 8 MiB in each of its logs.
    disk.fill(30 * MIB).unwrap();

    let refused = cluster.join(&machine, &token.1).run().unwrap();
    assert_eq!(refused.code, Some(1), "{refused:?}");
    assert!(refused.stderr.contains("MB of disk space is missing"), "{refused:?}");
    assert!(machine.data_dir().join("audit").exists());

    disk.free().unwrap();
    cluster.join_and_start(machine, &token);
    cluster.wait_for_join(token.0, "joined");
}

/// A read that the test has seen succeed.
struct Read {
    request_id: String,
    sent: Timestamp,
    received: Timestamp,
}

async fn read(cluster: &Cluster, id: u64) -> Result<Read> {
    let sent = Timestamp::now();
    let response = cluster.secrets(id)?.get_secret_value(requests::secret_value(SECRET, None)).await?;
    let request_id = response.metadata().get("conclave-request-id").context("no request ID")?.to_str()?.to_owned();
    Ok(Read { request_id, sent, received: Timestamp::now() })
}

/// Creates a secret whose value is its name.
async fn create(cluster: &Cluster, id: u64, name: &str) -> Result<()> {
    cluster.secrets(id)?.create_secret(requests::create_secret(name, &Uuid::new_v4().to_string(), name)).await?;
    Ok(())
}

/// Stands in for hours of traffic, because long, random names make records that hardly compress. They have no
/// capitals, or they would be concealed as credentials.
async fn record_noise(cluster: &Cluster, id: u64, rng: &mut Rng) -> Result<()> {
    let name = |_| (0..NAME_BYTES).map(|_| rng.digit(36)).collect();
    let secret_id_list = (0..NAMES_PER_BATCH).map(name).collect();
    let request = BatchGetSecretValueRequest { secret_id_list, ..BatchGetSecretValueRequest::default() };
    cluster.secrets(id)?.batch_get_secret_value(request).await?;
    Ok(())
}

async fn record_noise_until(cluster: &Cluster, rng: &mut Rng, is_enough: impl Fn() -> bool) -> Result<()> {
    for _ in 0..MAX_BATCHES {
        if is_enough() {
            return Ok(());
        }
        record_noise(cluster, 1, rng).await?;
    }
    anyhow::bail!("{MAX_BATCHES} batches were not enough")
}

fn node_dir(node: &Node) -> PathBuf {
    node.data_dir.parent().unwrap().to_owned()
}

/// Moves a node to a small disk that also holds its file sink and a directory for backups.
fn move_with_sink(cluster: &Cluster, id: u64, bytes: u64) -> Result<SmallDisk> {
    let dir = node_dir(&cluster.node(id)?);
    cluster.kill_9(&[id])?;
    let config = fs::read_to_string(dir.join("conclave.toml"))?;
    let sink = dir.join("audit.json");
    fs::write(dir.join("conclave.toml"), format!("{config}\n[audit.file]\npath = '{}'\n", sink.display()))?;
    fs::create_dir(dir.join("backups"))?;
    let disk = SmallDisk::mount_over(&dir, bytes)?;
    cluster.restart(id)?;
    Ok(disk)
}

fn archive_files(node: &Node) -> BTreeSet<PathBuf> {
    let entries = fs::read_dir(node.data_dir.join("audit/archive")).into_iter().flatten().flatten();
    entries.map(|entry| entry.path()).filter(|path| path.extension().is_some_and(|it| it == "trail")).collect()
}

fn archive_bytes(node: &Node) -> u64 {
    archive_files(node).iter().filter_map(|path| path.metadata().ok()).map(|metadata| metadata.len()).sum()
}

/// Waits for a node to serve a read, and restarts it whenever it exits, as the systemd unit does.
async fn until_serving(cluster: &Cluster, id: u64) -> Result<()> {
    until_async(&format!("node {id} to serve"), WAIT_TIMEOUT, async || {
        if !is_alive(cluster.node(id)?.pid) {
            cluster.restart_command(id).run()?;
        }
        Ok(read(cluster, id).await.ok().map(drop))
    })
    .await
}

fn lookup(cluster: &Cluster, id: u64, filters: &[&str]) -> Result<Value> {
    let endpoint = [("CONCLAVE_ENDPOINTS", cluster.node(id)?.client_addr)];
    let arguments = ["audit", "lookup", "--max-items", "10000", "--output", "json"];
    cluster.conclave(arguments).args(filters).envs(endpoint).run()?.ignoring_audit_gaps().json()
}

/// Returns the number of reads that a search has not found, if all of them are in its gaps.
fn count_declared_evictions(found: &Value, reads: &[Read]) -> Result<Option<usize>> {
    let events = found["events"].as_array().context("no events")?;
    let recorded: BTreeSet<&str> = events.iter().filter_map(|event| event["requestID"].as_str()).collect();
    let mut evictions = Vec::new();
    for gap in found["gaps"].as_array().into_iter().flatten().filter(|gap| gap["cause"] == "eviction") {
        // The times of a gap are rounded to seconds.
        let second = |key: &str| anyhow::Ok(gap[key].as_str().context("no time")?.parse::<Timestamp>()?.as_second());
        evictions.push((second("from")?, second("until")?));
    }
    let is_declared = |read: &&Read| {
        evictions.iter().any(|(from, until)| *from <= read.received.as_second() && read.sent.as_second() <= *until)
    };
    let missing: Vec<&Read> = reads.iter().filter(|read| !recorded.contains(read.request_id.as_str())).collect();
    Ok(missing.iter().all(is_declared).then_some(missing.len()))
}

fn verify(cluster: &Cluster) {
    // The result is inconclusive until every node has the latest records.
    let verified = until("a conclusive verification", WAIT_TIMEOUT, || {
        let verified = cluster.conclave(["audit", "verify", "--allow-known-gaps"]).run()?;
        Ok((verified.code != Some(6)).then_some(verified))
    });
    verified.unwrap().success().unwrap();
}
