//! A closed-loop load driver: many concurrent clients, each with one request in flight.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, ensure};
use tokio::task::JoinSet;

use super::clients::{Client, Operation, Target};
use super::dataset::{Dataset, Sequence};
use super::resource_usage::{self, Usage};

/// The default number of gRPC connections.
pub(crate) const CONNECTIONS: usize = 16;
/// Timeout for one request, and for opening a run's connections.
const TIMEOUT: Duration = Duration::from_secs(15);
/// Number of clients that prepare a cluster.
const PREPARING_CLIENTS: usize = 256;
/// Number of attempts per secret while preparing a cluster, and the delay between attempts.
const ATTEMPTS: usize = 8;
const RETRY_DELAY: Duration = Duration::from_millis(500);
/// The limit for a run that ends with an event.
const MAX_RUN: Duration = Duration::from_mins(20);

/// Where a run sends its requests.
#[derive(Clone, Debug)]
pub(crate) struct Driver {
    pub(crate) target: Target,
    /// The server processes.
    pub(crate) pids: Vec<u32>,
    pub(crate) dataset: Dataset,
    /// The number of gRPC connections.
    pub(crate) connections: usize,
}

/// When a run stops.
#[derive(Clone, Copy, Debug)]
pub(crate) enum StopCondition {
    /// After each secret has been visited once. The sequence must be unused.
    Once,
    /// Like `Once`, but failed requests are retried, because the leader may have changed.
    Complete,
    /// After a fixed time.
    After(Duration),
}

/// The results of a run. Failed requests count only as errors, never as throughput.
#[derive(Clone, Debug)]
pub(crate) struct Run {
    pub(crate) requests: usize,
    pub(crate) errors: usize,
    pub(crate) first_error: Option<String>,
    pub(crate) per_second: f64,
    pub(crate) p50_ms: f64,
    pub(crate) p99_ms: f64,
    /// User and system CPU time of the three servers, per request.
    pub(crate) server_cpu_us: f64,
    /// User and system CPU time of the load generator, per request.
    pub(crate) client_cpu_us: f64,
    /// The fraction of the machine's CPU capacity used by other processes.
    pub(crate) others: f64,
    /// Bytes written to disk per request, by all processes.
    pub(crate) written_bytes: Option<f64>,
}

impl Run {
    /// Fails if any request failed.
    pub(crate) fn without_errors(self) -> Result<Self> {
        ensure!(self.errors == 0, "{} requests failed, first: {}", self.errors, self.first_error.unwrap_or_default());
        Ok(self)
    }
}

impl Driver {
    pub(crate) fn new(target: Target, pids: Vec<u32>, dataset: &Dataset) -> Self {
        Self { target, pids, dataset: dataset.clone(), connections: CONNECTIONS }
    }

    /// Runs `operation` once on each secret of `order`, as fast as possible. Fails unless it succeeds for all of them.
    pub(crate) async fn prepare(&self, operation: Operation, order: &Arc<Sequence>) -> Result<Run> {
        self.run(operation, PREPARING_CLIENTS, order, StopCondition::Complete).await?.without_errors()
    }

    /// Connects `clients` clients and runs `operation` from all of them.
    ///
    /// Returns once the servers are idle again. Work that they defer thus counts towards their own CPU time, and does
    /// not slow down the next run.
    pub(crate) async fn run(
        &self,
        operation: Operation,
        clients: usize,
        order: &Arc<Sequence>,
        stop: StopCondition,
    ) -> Result<Run> {
        self.run_stoppable(operation, clients, order, stop, &Arc::default()).await
    }

    /// Like [`Self::run`], but lasts until `event` has completed.
    pub(crate) async fn run_during(
        &self,
        operation: Operation,
        clients: usize,
        order: &Arc<Sequence>,
        event: impl Future<Output = Result<()>>,
    ) -> Result<Run> {
        let is_stopped = Arc::<AtomicBool>::default();
        let run = self.run_stoppable(operation, clients, order, StopCondition::After(MAX_RUN), &is_stopped);
        let stop = async {
            tokio::time::timeout(MAX_RUN, event).await.context("the run did not end in time")??;
            is_stopped.store(true, Ordering::Relaxed);
            anyhow::Ok(())
        };
        Ok(tokio::try_join!(Box::pin(run), Box::pin(stop))?.0)
    }

    async fn run_stoppable(
        &self,
        operation: Operation,
        clients: usize,
        order: &Arc<Sequence>,
        stop: StopCondition,
        is_stopped: &Arc<AtomicBool>,
    ) -> Result<Run> {
        let connecting = tokio::time::timeout(TIMEOUT, self.target.connect(clients, self.connections));
        let clients = Box::pin(connecting).await.context("timed out while connecting")??;
        let before = Usage::now(&self.pids)?;
        let began = Instant::now();
        let work = Work {
            operation,
            order: order.clone(),
            dataset: self.dataset.clone(),
            stop,
            is_stopped: is_stopped.clone(),
            began,
        };
        let tasks: JoinSet<_> = clients.into_iter().map(|client| work.clone().perform(client)).collect();
        let stats = tasks.join_all().await;
        let elapsed = began.elapsed();
        resource_usage::wait_until_idle(&self.pids).await?;
        summarize(stats, elapsed, Usage::now(&self.pids)?.since(before))
    }
}

/// What the clients of a run have in common.
#[derive(Clone, Debug)]
struct Work {
    operation: Operation,
    order: Arc<Sequence>,
    dataset: Dataset,
    stop: StopCondition,
    is_stopped: Arc<AtomicBool>,
    began: Instant,
}

impl Work {
    async fn perform(self, mut client: Client) -> ClientStats {
        let attempts = if matches!(self.stop, StopCondition::Complete) { ATTEMPTS } else { 1 };
        let mut stats = ClientStats::default();
        while let Some(secret) = self.next_secret() {
            for attempt in 1..=attempts {
                let sent = Instant::now();
                let response = tokio::time::timeout(TIMEOUT, client.send(self.operation, secret, &self.dataset)).await;
                match response.unwrap_or_else(|_| Err(anyhow!("the request timed out"))) {
                    Ok(()) => {
                        stats.latencies.push(sent.elapsed());
                        break;
                    }
                    Err(_) if attempt < attempts => tokio::time::sleep(RETRY_DELAY).await,
                    Err(error) => stats.fail(&error),
                }
            }
            // The preparation has failed, and retrying every remaining secret could take hours.
            if attempts > 1 && stats.errors > 0 {
                break;
            }
        }
        stats
    }

    fn next_secret(&self) -> Option<usize> {
        match self.stop {
            _ if self.is_stopped.load(Ordering::Relaxed) => None,
            StopCondition::Once | StopCondition::Complete => self.order.next_unvisited(),
            StopCondition::After(time) if self.began.elapsed() < time => self.order.next_cyclic(),
            StopCondition::After(_) => None,
        }
    }
}

#[derive(Debug, Default)]
struct ClientStats {
    latencies: Vec<Duration>,
    errors: usize,
    first_error: Option<String>,
}

impl ClientStats {
    fn fail(&mut self, error: &anyhow::Error) {
        self.errors += 1;
        self.first_error.get_or_insert_with(|| format!("{error:#}"));
    }
}

fn summarize(stats: Vec<ClientStats>, elapsed: Duration, used: Usage) -> Result<Run> {
    let errors = stats.iter().map(|client| client.errors).sum();
    let first_error = stats.iter().find_map(|client| client.first_error.clone());
    let mut latencies: Vec<Duration> = stats.into_iter().flat_map(|client| client.latencies).collect();
    latencies.sort_unstable();
    let requests = latencies.len();
    ensure!(requests > 0, "no request succeeded: {}", first_error.as_deref().unwrap_or("none was sent"));
    let at = |percent: usize| latencies[requests * percent / 100].as_secs_f64() * 1e3;
    let count = requests as f64;
    Ok(Run {
        requests,
        errors,
        first_error,
        per_second: count / elapsed.as_secs_f64(),
        p50_ms: at(50),
        p99_ms: at(99),
        server_cpu_us: used.servers * 1e6 / count,
        client_cpu_us: used.generator * 1e6 / count,
        others: used.others(),
        written_bytes: used.written.map(|bytes| bytes as f64 / count),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_do_not_count_as_requests() {
        let mut stats =
            ClientStats { latencies: (1..=200).map(Duration::from_millis).collect(), ..ClientStats::default() };
        (0..300).for_each(|number| stats.fail(&anyhow!("error {number}")));
        let used = Usage { servers: 0.5, generator: 0.25, machine: 2.0, capacity: 5.0, written: Some(20_000) };
        let run = summarize(vec![stats], Duration::from_secs(2), used).unwrap();
        assert_eq!((run.requests, run.errors, run.first_error.as_deref()), (200, 300, Some("error 0")));
        assert_eq!((run.per_second, run.p50_ms, run.p99_ms), (100.0, 101.0, 199.0));
        assert_eq!((run.server_cpu_us, run.client_cpu_us, run.written_bytes), (2_500.0, 1_250.0, Some(100.0)));
        assert_eq!(run.others, 0.25);
        assert!(run.without_errors().is_err());
        assert!(summarize(vec![ClientStats::default()], Duration::from_secs(1), used).is_err());
    }
}
