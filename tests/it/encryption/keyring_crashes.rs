//! Kills the leader at each step of a keyring change, by injecting SIGKILL at the step's system call.

use std::fs;
use std::path::Path;

use key_service::{Keyfile, Keyring};
use serde_json::Value;
use testkit::process::is_alive;
use testkit::{Cluster, Strace, WAIT_TIMEOUT, until};

use crate::encryption::seal::{NAME, Reader, VALUE, assert_readable, conclave, restart};

/// One step of installing a keyring: a system call and the file that it acts on.
#[derive(Clone, Copy, Debug)]
struct Step {
    what: &'static str,
    call: &'static str,
    /// The path relative to the node's data directory, or empty for the directory itself. `PID` stands for the node's
    /// process ID.
    file: &'static str,
    /// Which occurrence of the call to intercept, counting from 1.
    when: u32,
}

/// The steps in order: append the command, record the keyring revision, then replace the file. The response is sent
/// after the last step.
const STEPS: [Step; 7] = [
    Step { what: "before the command is durable", call: "fdatasync", file: "log", when: 1 },
    Step { what: "before the revision is recorded", call: "rename", file: "keyring.revision.PID.tmp", when: 1 },
    Step { what: "before the revision is durable", call: "fsync", file: "", when: 1 },
    Step { what: "after the revision is recorded", call: "openat", file: "keyring.tmp", when: 1 },
    Step { what: "before the new file is durable", call: "fsync", file: "keyring.tmp", when: 1 },
    Step { what: "before the file is replaced", call: "rename", file: "keyring.tmp", when: 1 },
    Step { what: "after the file is replaced", call: "fsync", file: "", when: 2 },
];

/// Arranges for the leader to be killed when it reaches `step`. Returns `None` if the leader reached the step before
/// strace had attached to all its threads. This can happen because the leader also appends its own commands, such as
/// updates to last-accessed dates.
fn kill_at(cluster: &Cluster, leader: u64, step: Step) -> Option<Strace> {
    let node = cluster.node(leader).unwrap();
    let path = match step.file {
        "log" => last_segment(&node.data_dir.join("log")),
        file => node.data_dir.join(file.replace("PID", &node.pid.to_string())),
    };
    // The signal is pending before the kernel executes the call.
    let inject = format!("inject={}:signal=SIGKILL:when={}", step.call, step.when);
    let path = path.to_str().unwrap().trim_end_matches('/').to_owned();
    let strace = cluster.provision().strace().unwrap();
    match Strace::attach(strace, node.pid, &[step.call], &["-P", &path, "-e", &inject]) {
        Ok(strace) => Some(strace),
        Err(_) if !is_alive(node.pid) => None,
        Err(error) => panic!("{error:#}"),
    }
}

fn last_segment(log: &Path) -> std::path::PathBuf {
    let names = fs::read_dir(log).unwrap().map(|entry| entry.unwrap().path());
    names.filter(|path| path.extension().is_some_and(|it| it == "log")).max().unwrap()
}

/// Returns each node's keyring file and the barrier key terms in it, decrypted with the node's own provider.
fn unsealed_terms(cluster: &Cluster) -> Vec<(Vec<u8>, Vec<u32>)> {
    let nodes = cluster.nodes().unwrap().into_iter();
    let opened = nodes.map(|node| {
        let keyfile = Keyfile::open(cluster.dir().join(format!("nodes/{}/root.keyfile", node.id))).unwrap();
        let path = node.data_dir.join("keyring");
        let keyring = Keyring::load(&path).unwrap();
        (fs::read(&path).unwrap(), keyring.unseal(&[&keyfile]).unwrap().barrier.terms())
    });
    opened.collect()
}

async fn crash_leader_at_each_step(command: &'static str) {
    let cluster = Cluster::start(3).unwrap();
    let ids = cluster.ids().unwrap();
    cluster.conclave(["secret", "create", NAME]).stdin(VALUE).run().unwrap().success().unwrap();
    // From the second change on, a revision file exists next to the keyring.
    conclave(&cluster, &["operator", command]);
    let reader = Reader::start(&cluster);
    let mut revision = 1;
    for step in STEPS {
        let (leader, pid, strace) = loop {
            let leader = cluster.leader(None).await.unwrap();
            let pid = cluster.node(leader).unwrap().pid;
            if let Some(strace) = kill_at(&cluster, leader, step) {
                break (leader, pid, strace);
            }
            cluster.restart(leader).unwrap();
            cluster.settled().await.unwrap();
        };
        let changing = std::thread::spawn({
            let program = cluster.conclave(["operator", command, "--output", "json"]);
            move || program.run().unwrap()
        });
        until(&format!("the leader to reach step {step:?}"), WAIT_TIMEOUT, || Ok((!is_alive(pid)).then_some(())))
            .unwrap();
        drop(strace);
        let finished = changing.join().unwrap();
        cluster.restart(leader).unwrap();
        cluster.settled().await.unwrap();
        // Retry, as an operator would, if the node that handled the command was killed.
        let changed: Value = match finished.code {
            Some(0 | 6) => serde_json::from_str(&finished.stdout).unwrap(),
            _ => conclave(&cluster, &["operator", command]),
        };
        let now = changed["revision"].as_u64().unwrap();
        // The leader also retires barrier key terms automatically, which increments the revision too.
        assert!(now > revision && now <= revision + 3, "{}: {revision}, then {changed}", step.what);
        revision = now;
        for id in &ids {
            assert_readable(&cluster, *id).await;
        }
    }
    assert!(reader.finish().await > 0);
    // Every node must be able to start using only the barrier key terms in its own file.
    restart(&cluster, &ids);
    for id in &ids {
        assert_readable(&cluster, *id).await;
    }
    cluster.common_digest().await.unwrap();
    until("the same keyring on all nodes", WAIT_TIMEOUT, || {
        let opened = unsealed_terms(&cluster);
        Ok(opened.windows(2).all(|pair| pair[0] == pair[1]).then_some(()))
    })
    .unwrap();
}

#[ignore = "cluster, strace"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn barrier_rotation_survives_crash_at_each_step() {
    crash_leader_at_each_step("rotate-barrier").await;
}

#[ignore = "cluster, strace"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn root_rotation_survives_crash_at_each_step() {
    crash_leader_at_each_step("rotate-root").await;
}
