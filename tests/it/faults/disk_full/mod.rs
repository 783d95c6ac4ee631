//! A node whose log runs out of space exits with a clear error, and one whose checkpoint does so retries it. The others
//! keep serving, and the node recovers once space is freed.

mod reserve;

use std::fs;

use anyhow::{Context, Result, ensure};
use tempfile::TempDir;
use testkit::oracle::Counts;
use testkit::process::is_alive;
use testkit::{Cluster, Node, SmallDisk, WAIT_TIMEOUT, until, until_async};

use crate::support::bulk::{self, SHORT_LOG};
use crate::support::load::{Load, read_all};

const WRITERS: usize = 6;
/// The number of acknowledged writes required with the node down, and again after it recovers.
const PROGRESS: u64 = 50;
const DISK_BYTES: u64 = 320 << 20;
/// Enough large secrets to overflow the preallocated log segments.
const LARGE: usize = 60;
const NO_SPACE: &str = "No space left on device";
const NEEDS_SPACE: &str = "MiB must be free";

#[ignore = "cluster, mount, heavy"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn full_log_disk_stops_node_without_loss() {
    let cluster = Cluster::start_with(3, &SHORT_LOG).unwrap();
    let load = Load::start(&cluster, WRITERS).await.unwrap();
    let leader = cluster.leader(None).await.unwrap();
    let follower = cluster.ids().unwrap().into_iter().find(|id| *id != leader).unwrap();
    let mut disks = Vec::new();
    for leads in [false, true] {
        let victim = if leads { leader } else { follower };
        let disk = move_to_small_disk(&cluster, victim).await.unwrap();
        if leads {
            make_leader(&cluster, victim).await.unwrap();
        }
        disk.fill(0).unwrap();
        let node = cluster.node(victim).unwrap();
        fill_the_log(&cluster, &node).await.unwrap();
        assert!(fatal_log_line(&node).contains("log"), "{}", fatal_log_line(&node));

        // The remaining nodes have a leader and keep serving.
        cluster.leader(Some(victim)).await.unwrap();
        load.progress(PROGRESS).await.unwrap();
        start_on_full_disk(&cluster, &node).unwrap();
        load.progress(PROGRESS).await.unwrap();
        cluster.kill_9(&[victim]).unwrap();

        disk.free().unwrap();
        cluster.restart(victim).unwrap();
        cluster.settled().await.unwrap();
        load.progress(PROGRESS).await.unwrap();
        disks.push(disk);
    }
    println!("{:?}", assert_no_lost_writes(&cluster, load).await);
}

#[ignore = "cluster, mount, heavy"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn checkpoint_on_full_disk_purges_nothing() {
    // Use a log segment large enough for the whole test, so that it is the checkpoint that runs out of space.
    let settings = [SHORT_LOG[1], ("CONCLAVE_STORAGE_LOG_SEGMENT_BYTES", "33554432")];
    let cluster = Cluster::start_with(3, &settings).unwrap();
    let load = Load::start(&cluster, WRITERS).await.unwrap();
    let leader = cluster.leader(None).await.unwrap();
    let victim = cluster.ids().unwrap().into_iter().find(|id| *id != leader).unwrap();
    let disk = move_to_small_disk(&cluster, victim).await.unwrap();
    // Run out of space before one checkpoint has begun, and in the middle of another.
    for (spared, secrets) in [(100 << 10, 2 * LARGE), (3 << 20, 4 * LARGE)] {
        bulk::write(&cluster, secrets, None).await.unwrap();
        let node = cluster.node(victim).unwrap();
        cluster.settled().await.unwrap();
        disk.fill(spared).unwrap();
        let segments = node.log_segments().unwrap();
        let taken = bulk::checkpoint(&cluster, leader).await.unwrap();
        assert!(!taken.contains(&victim) && taken.len() == 2, "{taken:?}");
        let is_reported = || {
            let health = cluster.conclave(["cluster", "health", "--output", "json"]).run()?.stdout;
            anyhow::Ok(
                health.contains(&format!("node {victim} cannot write a checkpoint")) && health.contains(NO_SPACE),
            )
        };
        until("health to report the checkpoint", WAIT_TIMEOUT, || Ok(is_reported()?.then_some(()))).unwrap();
        let kept = node.log_segments().unwrap();
        assert!(segments.iter().all(|segment| kept.contains(segment)), "{segments:?}");
        load.progress(PROGRESS).await.unwrap();

        disk.free().unwrap();
        until("the checkpoint to be retried", WAIT_TIMEOUT, || Ok((!is_reported()?).then_some(()))).unwrap();
        assert!(is_alive(node.pid));
        cluster.settled().await.unwrap();
        assert_eq!(bulk::checkpoint(&cluster, leader).await.unwrap().len(), 3);
    }
    check_start_without_space(&cluster, victim, &disk).unwrap();
    println!("{:?}", assert_no_lost_writes(&cluster, load).await);
}

#[ignore = "cluster, mount, heavy"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn snapshot_is_retried_until_space_is_freed() {
    let cluster = Cluster::start_with(3, &SHORT_LOG).unwrap();
    let load = Load::start(&cluster, WRITERS).await.unwrap();
    let leader = cluster.leader(None).await.unwrap();
    let victim = cluster.ids().unwrap().into_iter().find(|id| *id != leader).unwrap();
    let disk = move_to_small_disk(&cluster, victim).await.unwrap();
    cluster.kill_9(&[victim]).unwrap();
    let missed = bulk::last_segment(&cluster, leader).unwrap();
    bulk::write(&cluster, LARGE, Some(victim)).await.unwrap();
    bulk::purge(&cluster, leader, victim, &missed).await.unwrap();
    // Leave space for the segment preallocated at startup and for a few snapshot chunks.
    disk.fill(2 << 20).unwrap();
    cluster.restart(victim).unwrap();
    let node = cluster.node(victim).unwrap();
    let rejected = || {
        let text = fs::read_to_string(&node.log)?;
        Ok(text.lines().find(|line| line.contains("snapshot rejected")).map(str::to_owned))
    };
    let line = until("a snapshot to be rejected for lack of space", WAIT_TIMEOUT, rejected).unwrap();
    let names_it = line.contains(NO_SPACE) && line.contains(&node.data_dir.display().to_string());
    assert!(names_it, "{line}");
    // The node keeps running, and so do the others.
    load.progress(PROGRESS).await.unwrap();
    assert!(is_alive(node.pid));
    disk.free().unwrap();
    cluster.settled().await.unwrap();
    assert!(is_alive(node.pid));
    check_backup_on_full_disk(&cluster).unwrap();
    println!("{:?}", assert_no_lost_writes(&cluster, load).await);
}

/// Checks that a node with no space to load its checkpoint says how much it needs, and does not take that for damage.
fn check_start_without_space(cluster: &Cluster, id: u64, disk: &SmallDisk) -> Result<()> {
    cluster.kill_9(&[id])?;
    disk.fill(0)?;
    let _has_exited = cluster.restart_command(id).run()?;
    let node = cluster.node(id)?;
    until("the node to ask for space", WAIT_TIMEOUT, || {
        Ok((fs::read_to_string(&node.log)?.contains(NEEDS_SPACE) && !is_alive(node.pid)).then_some(()))
    })?;
    ensure!(!node.data_dir.join("state/damaged").exists(), "the checkpoint was set aside");
    disk.free()?;
    cluster.restart(id)
}

/// Checks that a backup with only half the space it needs leaves no partial file and keeps the older backup intact.
fn check_backup_on_full_disk(cluster: &Cluster) -> Result<()> {
    let directory = TempDir::new()?;
    let backup_dir = directory.path().join("place");
    fs::create_dir(&backup_dir)?;
    let disk = SmallDisk::mount_over(&backup_dir, DISK_BYTES)?;
    let create = || cluster.conclave(["backup", "create", "--output", "json", "--to"]).args([&backup_dir]).run();
    let created = create()?.json()?;
    let older = backup_dir.join(created["name"].as_str().context("no name")?);
    let content = fs::read(&older)?;
    disk.fill(created["bytes"].as_u64().context("no size")? / 2)?;
    let rejected = create()?;
    ensure!(rejected.code == Some(1) && rejected.stderr.contains(NO_SPACE), "{rejected:?}");
    disk.free()?;
    let left = fs::read_dir(&backup_dir)?.map(|entry| Ok(entry?.path())).collect::<Result<Vec<_>>>()?;
    ensure!(left == [older.clone()] && fs::read(older)? == content, "{left:?}");
    Ok(())
}

async fn move_to_small_disk(cluster: &Cluster, id: u64) -> Result<SmallDisk> {
    cluster.kill_9(&[id])?;
    let disk = SmallDisk::mount_over(&cluster.node(id)?.data_dir, DISK_BYTES)?;
    cluster.restart(id)?;
    cluster.settled().await?;
    Ok(disk)
}

/// Transfers leadership to a node.
pub(crate) async fn make_leader(cluster: &Cluster, id: u64) -> Result<()> {
    until_async(&format!("node {id} to lead"), WAIT_TIMEOUT, async || {
        cluster.conclave(["cluster", "transfer-leader", &id.to_string()]).run()?;
        Ok((cluster.leader(None).await? == id).then_some(()))
    })
    .await
}

/// Writes through the other nodes until `node` exits.
async fn fill_the_log(cluster: &Cluster, node: &Node) -> Result<()> {
    until_async(&format!("node {} to exit", node.id), WAIT_TIMEOUT, async || {
        // If the node was the leader, some of these writes fail when it exits.
        let _some = bulk::write(cluster, LARGE / 4, Some(node.id)).await;
        Ok((!is_alive(node.pid)).then_some(()))
    })
    .await
}

/// Starts a node and waits until it listens, although it may exit again at once. If it has taken a checkpoint, which
/// depends on timing, it may instead ask for the space to load it.
fn start_on_full_disk(cluster: &Cluster, node: &Node) -> Result<()> {
    let before = fs::read_to_string(&node.log)?.len();
    let _may_have_ended = cluster.restart_command(node.id).run()?;
    until(&format!("node {} to start on a full disk", node.id), WAIT_TIMEOUT, || {
        let log = fs::read_to_string(&node.log)?.split_off(before);
        Ok((log.contains("the node listens") || log.contains(NEEDS_SPACE)).then_some(()))
    })?;
    let names = fs::read_dir(&node.data_dir)?.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()));
    let names = names.collect::<Result<Vec<String>>>()?;
    anyhow::ensure!(!names.iter().any(|name| name.ends_with(".tmp")), "{names:?}");
    Ok(())
}

/// Returns the last line of a node's log, which must contain the cause and a path under the node's directory.
fn fatal_log_line(node: &Node) -> String {
    let text = fs::read_to_string(&node.log).unwrap();
    let last = text.lines().rfind(|line| line.starts_with("error: ")).unwrap_or_default();
    let directory = node.data_dir.display().to_string();
    assert!(last.contains(NO_SPACE) && last.contains(&directory), "{last:?} does not name {directory}");
    last.replace(&directory, "")
}

async fn assert_no_lost_writes(cluster: &Cluster, load: Load) -> Counts {
    load.progress(PROGRESS).await.unwrap();
    let oracle = load.stop().await.unwrap();
    cluster.settled().await.unwrap();
    let counts = oracle.check(&read_all(cluster, &oracle).await.unwrap()).unwrap();
    cluster.common_digest().await.unwrap();
    counts
}
