//! The throwaway cluster and the nemesis that `conclave chaos run` is built on.

use std::sync::Mutex;
use std::time::{Duration, Instant};

use chaos::cluster::LocalCluster;
use chaos::nemesis::{self, Event, FaultKind, Plan};
use rustix::process::Signal;
use testkit::process::{is_alive, signal};
use testkit::{Provision, WAIT_TIMEOUT, until};
use tokio_util::sync::CancellationToken;

async fn start(faults: &[FaultKind]) -> LocalCluster {
    LocalCluster::start(Provision::from_environment().unwrap().binary(), 3, faults).await.unwrap()
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cancelled_replacement_is_completed() {
    let cluster = start(&[]).await;
    let before = cluster.nodes();
    let cancel = CancellationToken::new();
    let plan = Plan::new(1, 3, Duration::MAX, &[FaultKind::Replace]);
    let observe = |_: Event<'_>| {};
    let canceller = async {
        let handed_over = async || Ok((cluster.nodes() != before).then_some(()));
        testkit::until_async("a replacement to begin", WAIT_TIMEOUT, handed_over).await.unwrap();
        cancel.cancel();
    };
    let (outcome, ()) = tokio::join!(nemesis::run(&cluster, &plan, Instant::now(), &cancel, &observe), canceller);
    outcome.healed.unwrap();

    cluster.settle(WAIT_TIMEOUT).await.unwrap();
    let after = cluster.nodes();
    assert!(before.iter().zip(&after).all(|(old, new)| old.client_addr == new.client_addr));
    let digests = cluster.digests(WAIT_TIMEOUT).await.unwrap();
    assert!(digests.iter().all(|one| one.digest == digests[0].digest && after.iter().any(|node| node.id == one.node)));
    assert!(cluster.logs().len() > 3, "the log of the replaced node is kept");
    assert_eq!(cluster.crashes().unwrap(), []);
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn exits_from_power_cuts_and_disk_errors_are_not_crashes() {
    let faults = [FaultKind::PowerAll, FaultKind::DiskError];
    let cluster = start(&faults).await;
    let cancel = CancellationToken::new();
    let remaining = Mutex::new(faults.to_vec());
    let observe = |event: Event<'_>| {
        let Event::Ended(fault) = event else { return };
        let mut remaining = remaining.lock().unwrap();
        remaining.retain(|kind| *kind != fault.kind || fault.error.is_some());
        if remaining.is_empty() {
            cancel.cancel();
        }
    };
    let outcome =
        nemesis::run(&cluster, &Plan::new(1, 3, WAIT_TIMEOUT, &faults), Instant::now(), &cancel, &observe).await;
    assert!(cancel.is_cancelled() && outcome.healed.is_ok(), "{outcome:?}");
    cluster.settle(WAIT_TIMEOUT).await.unwrap();
    assert_eq!(cluster.crashes().unwrap(), []);
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unexpected_exit_is_reported_and_nothing_is_left_behind() {
    let cluster = start(&[]).await;
    let node = cluster.nodes()[1];
    signal(cluster.pid(node).unwrap(), Signal::KILL);
    until("the node to exit", WAIT_TIMEOUT, || Ok(cluster.pid(node).is_none().then_some(()))).unwrap();
    cluster.heal().await.unwrap();
    let crashes = cluster.crashes().unwrap();
    assert!(crashes.len() == 1 && crashes[0].to_string().starts_with("node 2 exited unexpectedly"), "{crashes:?}");

    let pids: Vec<u32> = cluster.nodes().into_iter().map(|node| cluster.pid(node).unwrap()).collect();
    signal(pids[0], Signal::STOP);
    let dir = cluster.dir().to_owned();
    drop(cluster);
    assert!(!pids.into_iter().any(is_alive) && !dir.exists());
}
