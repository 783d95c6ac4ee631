//! No read fails and no change is missed while a node is dead, paused or isolated.

use std::thread;
use std::time::{Duration, Instant};

use client::{PutSecretValue, SecretValue};
use testkit::{Cluster, Links, WAIT_TIMEOUT, until, until_async};
use tokio::runtime::Runtime;

use super::driver::{Driver, Environment, Libraries, each};

const SECRET: &str = "db";

#[derive(Clone, Copy, Debug)]
enum Fault {
    Kill,
    Pause,
    Isolate,
}

/// Clients move to the next node in their list, so after the first three faults all of them use node 1. Ascending order
/// then hits their node every time. Isolation goes in reverse, because a watch takes 30 seconds to notice it.
const FAULTS: [(Fault, [u64; 3]); 3] =
    [(Fault::Kill, [1, 2, 3]), (Fault::Pause, [1, 2, 3]), (Fault::Isolate, [3, 2, 1])];

#[ignore = "cluster, python, go, slow"]
#[test]
fn reads_and_changes_survive_each_faulty_node() {
    let runtime = Runtime::new().unwrap();
    let (cluster, links) = runtime.block_on(Cluster::with_links(3)).unwrap();
    cluster.conclave(["secret", "create", SECRET]).stdin("first").run().unwrap().success().unwrap();
    let names = ["CONCLAVE_ENDPOINTS", "CONCLAVE_CA", "CONCLAVE_CERT", "CONCLAVE_KEY", "AWS_REGION"];
    let environment: Environment = names.map(|name| (name, cluster.variable(name).unwrap().to_owned())).into();
    let libraries = Libraries::install(&cluster);
    let mut drivers = libraries.start("certificate", &environment);
    each(&mut drivers, |driver| assert_eq!(driver.value("cache", SECRET), "first"));

    for (fault, node) in FAULTS.into_iter().flat_map(|(fault, nodes)| nodes.map(|node| (fault, node))) {
        let value = format!("{fault:?} node {node}");
        inject(&cluster, &links, fault, node);
        thread::scope(|scope| {
            scope.spawn(|| each(&mut drivers, |driver| read_until_changed(driver, &value)));
            runtime.block_on(put(&cluster, node % 3 + 1, &value));
        });
        match fault {
            Fault::Kill => cluster.restart(node).unwrap(),
            Fault::Pause => cluster.resume(node).unwrap(),
            Fault::Isolate => links.heal_all(),
        }
        runtime.block_on(cluster.settled()).unwrap();
    }
}

fn inject(cluster: &Cluster, links: &Links, fault: Fault, node: u64) {
    match fault {
        Fault::Kill => cluster.kill_9(&[node]).unwrap(),
        Fault::Pause => cluster.pause(node).unwrap(),
        Fault::Isolate => links.isolate(node),
    }
}

async fn put(cluster: &Cluster, node: u64, value: &str) {
    let client = cluster.client_at(node).unwrap();
    let written = until_async("the write to succeed", WAIT_TIMEOUT, async || {
        Ok(client.put_secret_value(PutSecretValue::new(SECRET, SecretValue::string(value))).await.ok())
    });
    written.await.unwrap();
}

/// Reads until the new value appears, and then waits for the cache. Neither may fail in the meantime.
fn read_until_changed(driver: &mut Driver, value: &str) {
    let start = Instant::now();
    let mut slowest = Duration::ZERO;
    let read = until(&format!("{} to read {value:?}", driver.name), WAIT_TIMEOUT, || {
        let sent = Instant::now();
        let read = driver.value("get", SECRET);
        slowest = slowest.max(sent.elapsed());
        driver.value("current", SECRET);
        Ok((read == value).then_some(()))
    });
    read.unwrap();
    driver.wait_for_value(SECRET, value);
    println!("{value}: {}: slowest read {slowest:.1?}, change cached after {:.1?}", driver.name, start.elapsed());
}
