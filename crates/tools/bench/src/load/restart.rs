//! Measures how long killed nodes and their clusters take to serve again, and how much memory they use afterwards.

use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::clients::{Operation, Target};
use super::dataset::Dataset;
use super::resource_usage;
use super::systems::{Api, NODES, System};

const START_TIMEOUT: Duration = Duration::from_secs(300);
/// Timeout for one request. It is short, because a node may hold a request that arrived before there was a leader for
/// seconds, although it would serve a new one.
const ATTEMPT_TIMEOUT: Duration = Duration::from_millis(100);
const ATTEMPT_DELAY: Duration = Duration::from_millis(10);
/// Reconnecting for every attempt would keep a starting node busy with TLS handshakes.
const ATTEMPTS_PER_CONNECTION: usize = 50;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Restart {
    /// The time from starting the nodes until any of them serves a linearizable get.
    pub(crate) first_get: Duration,
    /// The mean resident bytes of the restarted nodes, once all of them serve gets and are idle.
    pub(crate) resident: f64,
}

/// Kills and restarts the first `count` nodes.
pub(crate) async fn restart(system: &mut System, count: usize, dataset: &Dataset) -> Result<Restart> {
    let target = system.target(Api::Grpc).await?;
    system.kill(0..count)?;
    let began = Instant::now();
    let launchers = system.respawn(0..count)?;
    let probes: JoinSet<_> =
        (0..count).map(|number| first_success(target.node(number), Operation::Get, dataset.clone())).collect();
    launchers.join_all().await.into_iter().collect::<Result<()>>()?;
    let served = timeout(START_TIMEOUT, probes.join_all()).await.context("a node served no get after its restart")?;
    let first_get = served.into_iter().min().context("no node was restarted")? - began;

    let pids = system.pids()?;
    resource_usage::wait_until_idle(&pids).await?;
    Ok(Restart { first_get, resident: resource_usage::resident(&pids[..count])? as f64 / count as f64 })
}

/// Kills the leader, and returns the time until another node has accepted a put. Restarts the killed node afterwards.
pub(crate) async fn fail_over(system: &mut System, dataset: &Dataset) -> Result<Duration> {
    let target = system.target(Api::Grpc).await?;
    let leader = system.leader().await?;
    let probe =
        |number, operation| timeout(START_TIMEOUT, first_success(target.node(number), operation, dataset.clone()));
    let began = Instant::now();
    system.kill(leader..leader + 1)?;
    let written = Box::pin(probe((leader + 1) % NODES, Operation::Put)).await.context("no put succeeded")?;
    system.respawn(leader..leader + 1)?.join_all().await.into_iter().collect::<Result<()>>()?;
    Box::pin(probe(leader, Operation::Get)).await.context("the former leader served no get after its restart")?;
    resource_usage::wait_until_idle(&system.pids()?).await?;
    Ok(written - began)
}

/// Retries a request until it succeeds, and returns the time at which it did.
async fn first_success(target: Target, operation: Operation, dataset: Dataset) -> Instant {
    loop {
        if let Some(mut client) = Box::pin(target.connect(1, 1)).await.ok().and_then(|mut clients| clients.pop()) {
            for _ in 0..ATTEMPTS_PER_CONNECTION {
                if let Ok(Ok(())) = timeout(ATTEMPT_TIMEOUT, client.send(operation, 0, &dataset)).await {
                    return Instant::now();
                }
                sleep(ATTEMPT_DELAY).await;
            }
        }
        sleep(ATTEMPT_DELAY).await;
    }
}
