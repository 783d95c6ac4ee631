//! A join survives crashes of the command, of the new node and of the leader. Each test prints its seed.

use std::collections::BTreeSet;
use std::io::Write;
use std::process::{Child, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use testkit::{Program, WAIT_TIMEOUT, scaled, until};

use super::asides;
use crate::support::joined_cluster::{HOST, JoinedCluster, Machine};

pub(super) fn random() -> fastrand::Rng {
    let seed = testkit::settings::seed();
    let _written = writeln!(std::io::stderr(), "CONCLAVE_TEST_SEED={seed}");
    fastrand::Rng::with_seed(seed)
}

/// Waits for a random part of `span`, to choose the moment of a crash.
pub(super) fn pause_within(span: Duration, random: &mut fastrand::Rng) {
    thread::sleep(span.mul_f64(random.f64()));
}

fn spawn(join: &Program, token: &str) -> Child {
    let mut child = join.command().stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
    child.stdin.take().unwrap().write_all(token.as_bytes()).unwrap();
    child
}

/// Removes a node, and returns its machine with the former node's files.
fn retire(cluster: &mut JoinedCluster, id: u64) -> Machine {
    cluster.json(&["cluster", "remove-node", "--yes", &id.to_string()]);
    cluster.kill(id);
    cluster.take_machine(id)
}

#[ignore = "cluster"]
#[test]
fn killed_init_can_be_repeated() {
    let (mut cluster, _) = JoinedCluster::init(&[], "");
    let mut random = random();
    let mut machine = cluster.take_machine(1);
    let mut span = Duration::from_millis(100);
    let init = cluster.program(["init", "--if-needed", "--no-start", "--host", HOST, "--out"]);
    let init = init.args([cluster.safe()]).args(machine.options());
    for _ in 0..scaled(12_usize) {
        machine.destroy();
        std::fs::remove_dir_all(cluster.safe()).unwrap();
        let mut killed = spawn(&init, "");
        pause_within(span, &mut random);
        let _ended = (killed.kill(), killed.wait());
        let began = Instant::now();
        init.run().unwrap().success().unwrap();
        span = (span + began.elapsed()) / 2;
        cluster.program(["server", "--check", "--config"]).args([machine.config()]).run().unwrap().success().unwrap();
    }

    // Once the operator directory is complete, it is kept.
    let keyfile = std::fs::read(cluster.keyfile()).unwrap();
    for marker in [machine.dir().join("init.unfinished"), machine.data_dir().join("half-made")] {
        std::fs::write(marker, "").unwrap();
    }
    init.run().unwrap().success().unwrap();
    assert!(std::fs::read(cluster.keyfile()).unwrap() == keyfile);
    cluster.put_machine(1, machine);
    cluster.start_node(1);
    cluster.wait_for_voters(&[1]);
}

#[ignore = "cluster"]
#[test]
fn killed_join_can_be_repeated() {
    let mut cluster = JoinedCluster::start(3);
    let mut random = random();
    let mut ids = BTreeSet::from([1, 2, 3]);
    let mut machine = cluster.new_machine();
    let mut span = Duration::from_millis(300);
    for round in 0..scaled(2_usize) {
        let (id, token) = cluster.create_token();
        assert!(ids.insert(id), "ID {id} was assigned twice");
        for _ in 0..3 {
            let mut join = spawn(&cluster.join(&machine, &token), &token);
            pause_within(span, &mut random);
            let _ended = (join.kill(), join.wait());
        }
        let began = Instant::now();
        cluster.join(&machine, &token).run().unwrap().success().unwrap();
        // Follow the command's duration on this machine, so that the kills keep hitting it.
        span = (span + began.elapsed() * 2) / 2;
        let trails = asides(&machine.data_dir()).into_iter().filter(|aside| aside.join("audit").is_dir());
        assert_eq!(trails.count(), round, "each former node's audit trail is kept");

        cluster.put_machine(id, machine);
        cluster.start_node(id);
        pause_within(Duration::from_millis(800), &mut random);
        cluster.start_node(id);
        cluster.wait_for_join(id, "joined");
        cluster.wait_for_voters(&[1, 2, 3, id]);
        machine = retire(&mut cluster, id);
    }
}

#[ignore = "cluster"]
#[test]
fn join_survives_leader_crashes() {
    let mut cluster = JoinedCluster::start(3);
    let mut random = random();
    let mut ids = BTreeSet::from([1, 2, 3]);
    for _ in 0..scaled(1_usize) {
        let machine = cluster.new_machine();
        let (id, token) = cluster.create_token();
        assert!(ids.insert(id), "ID {id} was assigned twice");
        let leader = cluster.leader();
        let mut join = spawn(&cluster.join(&machine, &token), &token);
        pause_within(Duration::from_millis(200), &mut random);
        cluster.start_node(leader);
        join.wait().unwrap();
        until("the repeated join to succeed", WAIT_TIMEOUT, || {
            Ok(cluster.join(&machine, &token).run()?.success().ok())
        })
        .unwrap();

        let leader = cluster.leader();
        cluster.put_machine(id, machine);
        cluster.start_node(id);
        pause_within(Duration::from_millis(800), &mut random);
        cluster.start_node(leader);
        cluster.wait_for_join(id, "joined");
        cluster.wait_for_voters(&[1, 2, 3, id]);
        retire(&mut cluster, id);
    }
}
