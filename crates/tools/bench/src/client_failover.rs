//! Benchmarks how the Rust library's calls leave a faulty node: `cargo xtask bench failover --connected`.
//!
//! Each call has its own client, which watches a secret on a follower. That follower then fails.

use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use client::{Client, CreateSecret, PutSecretValue, SecretValue, UpdateSecret};
use testkit::{Cluster, Links};
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::output::print_line;

const SECRET: &str = "failover";
/// Time for a client to notice the fault without a call.
const LATER: Duration = Duration::from_secs(6);

#[derive(Clone, Copy, Debug)]
enum Fault {
    Kill,
    Pause,
    /// The node is cut off from its peers, but not from the client.
    Partition,
}

#[derive(Clone, Copy, Debug)]
enum Call {
    Get,
    Put,
    /// A write without a token, which is not retried if it may have been applied.
    Update,
}

pub(crate) async fn run() -> Result<()> {
    let (cluster, links) = Cluster::with_links(3).await?;
    let create = CreateSecret::new(SECRET).value(SecretValue::string("0"));
    client(&cluster, cluster.ids()?[0])?.create_secret(create).await?;
    for fault in [Fault::Kill, Fault::Pause, Fault::Partition] {
        measure(&cluster, &links, fault).await?;
    }
    Ok(())
}

async fn measure(cluster: &Cluster, links: &Links, fault: Fault) -> Result<()> {
    cluster.settled().await?;
    let leader = cluster.leader(None).await?;
    let node = cluster.ids()?.into_iter().find(|id| *id != leader).context("the cluster has no follower")?;
    let mut clients = Vec::new();
    let mut watches = JoinSet::new();
    for delay in [Duration::ZERO, LATER] {
        for call in [Call::Get, Call::Put, Call::Update] {
            let client = client(cluster, node)?;
            let mut watch = client.watch(SECRET);
            watch.next().await.context("the watch ended")??;
            watches.spawn(async move { while watch.next().await.is_some() {} });
            clients.push((client, call, delay));
        }
    }

    match fault {
        Fault::Kill => cluster.kill_9(&[node])?,
        Fault::Pause => cluster.pause(node)?,
        Fault::Partition => links.isolate(node),
    }
    let calls: Vec<_> =
        clients.into_iter().map(|(client, call, delay)| tokio::spawn(time_call(client, call, delay))).collect();
    for call in calls {
        print_line(format_args!("{fault:?}: {}", call.await?))?;
    }
    match fault {
        Fault::Kill => cluster.restart(node)?,
        Fault::Pause => cluster.resume(node)?,
        Fault::Partition => links.heal_all(),
    }
    Ok(())
}

async fn time_call(client: Client, call: Call, delay: Duration) -> String {
    sleep(delay).await;
    let began = Instant::now();
    let result = match call {
        Call::Get => client.get_secret_value(SECRET).await.map(drop),
        Call::Put => client.put_secret_value(PutSecretValue::new(SECRET, SecretValue::string("1"))).await.map(drop),
        Call::Update => client.update_secret(UpdateSecret::new(SECRET).description("new")).await.map(drop),
    };
    let outcome = match result {
        Ok(()) => "succeeded",
        Err(error) if error.is_outcome_unknown() => "had an unknown outcome",
        Err(_) => "failed",
    };
    format!("{call:?} after {delay:?} {outcome} in {:.2} s", began.elapsed().as_secs_f64())
}

/// Returns a client for all nodes, which starts with node `first`.
fn client(cluster: &Cluster, first: u64) -> Result<Client> {
    let mut nodes = cluster.nodes()?;
    nodes.sort_by_key(|node| node.id != first);
    let builder = Client::builder().endpoints(nodes.into_iter().map(|node| node.client_addr)).in_order();
    let builder = builder.ca_file(cluster.variable("CONCLAVE_CA")?)?;
    Ok(builder.identity_files(cluster.variable("CONCLAVE_CERT")?, cluster.variable("CONCLAVE_KEY")?)?.connect()?)
}
