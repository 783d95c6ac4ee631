//! Uses strace to check that nothing is acknowledged before it is synced to disk.
//!
//! Every log sync is delayed, so an acknowledgement that does not wait for it is sent measurably earlier.

use std::collections::BTreeMap;
use std::path::Path;

use testkit::strace::Call;
use testkit::{Cluster, Node, Strace, requests};
use uuid::Uuid;

use crate::support::bulk::{self, SHORT_LOG};

/// The number of sequential writes.
const PUTS: usize = 30;
/// The minimum size of a response to a client. Keep-alive messages are shorter.
const MIN_RESPONSE_BYTES: i64 = 100;
/// Delays each sync by 20 ms before the kernel executes it.
pub(crate) const SLOW_SYNC: &str = "inject=fdatasync:delay_enter=20000";
/// Enough large secrets to fill several log segments.
const LARGE: usize = 45;

#[ignore = "cluster, strace, heavy"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn write_is_synced_on_quorum_before_ack() {
    let cluster = Cluster::start(3).unwrap();
    let leader = cluster.leader(None).await.unwrap();
    // With one node down, the quorum is exactly the leader and the remaining follower.
    let followers: Vec<u64> = cluster.ids().unwrap().into_iter().filter(|id| *id != leader).collect();
    cluster.kill_9(&followers[1..]).unwrap();
    let mut client = cluster.secrets(leader).unwrap();
    client.create_secret(requests::create_secret("synced", &Uuid::new_v4().to_string(), "0")).await.unwrap();

    let quorum = [leader, followers[0]].map(|id| cluster.node(id).unwrap());
    let watch = |pid| {
        let strace = cluster.provision().strace().unwrap();
        let calls = ["pwrite64", "fdatasync", "write", "writev", "sendto", "sendmsg"];
        Strace::attach(strace, pid, &calls, &["-e", SLOW_SYNC]).unwrap()
    };
    let watched = [watch(quorum[0].pid), watch(quorum[1].pid)];
    for count in 0..=PUTS {
        let put = requests::put_secret_value("synced", &Uuid::new_v4().to_string(), &count.to_string());
        client.put_secret_value(put).await.unwrap();
    }
    let [of_leader, of_follower] = watched.map(|strace| strace.finish().unwrap());

    let responses = response_times(&of_leader, &quorum[0], PUTS);
    for (node, calls) in quorum.iter().zip([&of_leader, &of_follower]) {
        let synced = assert_synced_before(&responses, calls, &node.data_dir.join("log"));
        println!("node {}: {synced} writes of the log were synced before {PUTS} acknowledgements", node.id);
    }
    cluster.restart(followers[1]).unwrap();
    cluster.settled().await.unwrap();
}

/// Returns the times at which a node started writing its first `count` responses to clients.
///
/// The client must have made at least `count + 1` requests, because it can receive its last response before strace
/// records the end of the system call.
pub(crate) fn response_times(calls: &[Call], node: &Node, count: usize) -> Vec<u64> {
    let ours = format!("TCP:[{}->", node.client_addr);
    let to_clients = |call: &&Call| call.descriptor().is_some_and(|connection| connection.starts_with(&ours));
    let responses = calls.iter().filter(to_clients).filter(|call| call.result >= Some(MIN_RESPONSE_BYTES));
    let mut times: Vec<u64> = responses.map(|call| call.began).collect();
    assert!((count..=count + 1).contains(&times.len()), "{} responses to {} requests", times.len(), count + 1);
    times.truncate(count);
    times
}

/// Asserts that a log write and its sync occurred between each response and the previous one. Returns the number of
/// synced writes.
pub(crate) fn assert_synced_before(responses: &[u64], calls: &[Call], log: &Path) -> usize {
    let synced = synced_writes(calls, log);
    let mut from = 0;
    for (number, response) in responses.iter().enumerate() {
        let is_before = |(began, synced): &(u64, u64)| *began > from && *synced <= *response;
        assert!(synced.iter().any(is_before), "response {number} was written before {} was synced", log.display());
        from = *response;
    }
    synced.len()
}

/// Returns the start time of each segment write that was later synced, paired with the time at which the sync returned.
fn synced_writes(calls: &[Call], log: &Path) -> Vec<(u64, u64)> {
    let of_log = |call: &&Call| call.descriptor().is_some_and(|path| Path::new(path).starts_with(log));
    let syncs: Vec<&Call> =
        calls.iter().filter(of_log).filter(|call| is_sync(call) && call.result == Some(0)).collect();
    let writes = calls.iter().filter(of_log).filter(|call| call.name == "pwrite64" && call.result > Some(0));
    let synced = writes.filter_map(|write| {
        let of_it = |sync: &&&Call| sync.descriptor() == write.descriptor() && sync.began >= write.ended;
        syncs.iter().find(of_it).map(|sync| (write.began, sync.ended))
    });
    synced.collect()
}

#[ignore = "cluster, strace, heavy"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn checkpoint_is_synced_before_log_purge() {
    let cluster = Cluster::start_with(1, &SHORT_LOG).unwrap();
    let node = cluster.nodes().unwrap().remove(0);
    let strace = cluster.provision().strace().unwrap();
    let calls = ["openat", "write", "pwrite64", "ftruncate", "fsync", "fdatasync", "rename", "unlink"];
    let watched = Strace::attach(strace, node.pid, &calls, &[]).unwrap();
    for _ in 0..3 {
        bulk::write(&cluster, LARGE, None).await.unwrap();
        let mut client = cluster.secrets(node.id).unwrap();
        client.create_secret(requests::create_secret("brief", &Uuid::new_v4().to_string(), "v")).await.unwrap();
        bulk::checkpoint(&cluster, node.id).await.unwrap();
        // Segments are released in the background, but before later ones start. Without these writes, the previous
        // checkpoint's releases could overlap with the next checkpoint.
        bulk::write(&cluster, LARGE, None).await.unwrap();
        client.delete_secret(requests::force_delete("brief")).await.unwrap();
        bulk::checkpoint(&cluster, node.id).await.unwrap();
    }
    let calls = watched.finish().unwrap();

    let log = node.data_dir.join("log");
    let state = node.data_dir.join("state");
    let mut unsynced = Unsynced::default();
    let mut deleted = 0;
    let mut synced = 0;
    for call in &calls {
        let target = call.text(0).map(Path::new);
        // A segment that is kept for reuse is renamed.
        if ["unlink", "rename"].contains(&call.name.as_str())
            && call.result == Some(0)
            && target.is_some_and(|path| is_segment(path, &log))
        {
            assert!(unsynced.0.is_empty(), "{call:?} came before syncs of {:?}", unsynced.0);
            deleted += 1;
        }
        synced += unsynced.observe(call, &state);
    }
    println!("{deleted} segments were deleted, each after all of {synced} syncs of the state's files");
    assert!(deleted >= 3 && synced > 20, "{deleted} segments, {synced} syncs");
}

fn is_segment(path: &Path, log: &Path) -> bool {
    path.starts_with(log) && path.extension().is_some_and(|extension| extension == "log")
}

fn is_sync(call: &Call) -> bool {
    ["fsync", "fdatasync"].contains(&call.name.as_str())
}

/// Files and directories with unsynced changes, and the time of the last change.
#[derive(Default)]
struct Unsynced(BTreeMap<String, u64>);

impl Unsynced {
    /// Updates the set for a system call that affects `directory`. Returns 1 if the call synced a pending change, and 0
    /// otherwise.
    fn observe(&mut self, call: &Call, directory: &Path) -> usize {
        let under = |path: &str| Path::new(path).starts_with(directory);
        match (call.name.as_str(), call.descriptor().filter(|path| under(path))) {
            ("write" | "pwrite64" | "ftruncate", Some(path)) => {
                self.0.insert(path.to_owned(), call.ended);
                0
            }
            ("fsync" | "fdatasync", Some(path)) if call.result == Some(0) => {
                let begun_after = self.0.get(path).is_some_and(|changed| *changed <= call.began);
                usize::from(begun_after && self.0.remove(path).is_some())
            }
            // A new directory entry is durable only once the directory is synced.
            ("openat", _) if call.result >= Some(0) && call.arguments.contains("O_CREAT") => {
                self.name(call.text(0).filter(|path| under(path)), call.ended)
            }
            ("rename", _) if call.result == Some(0) => {
                let new = call.text(1).filter(|path| under(path));
                // A rename carries over the file's sync state.
                let changed = call.text(0).and_then(|old| self.0.remove(old));
                self.0.extend(new.zip(changed).map(|(new, changed)| (new.to_owned(), changed)));
                self.name(new, call.ended)
            }
            // A deleted file needs no sync.
            ("unlink", _) if call.result == Some(0) => {
                call.text(0).and_then(|path| self.0.remove(path));
                0
            }
            _ => 0,
        }
    }

    fn name(&mut self, path: Option<&str>, at: u64) -> usize {
        let directory = path.and_then(|path| Path::new(path).parent());
        self.0.extend(directory.map(|directory| (directory.display().to_string(), at)));
        0
    }
}
