//! Sends reads over the clients' connections, and counts their outcomes for each second.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, ensure};
use client::retry_budget::Turn;
use parking_lot::{MappedMutexGuard, Mutex, MutexGuard};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout_at};

use super::failures::Failure;
use super::phases::Fleet;
use super::pod::{BACKOFF, DEADLINE, Link, PodStatus, sleep_up_to};
use super::rules::Rules;
use super::site::Site;

/// The latency up to which service counts as normal.
pub(super) const PROMPT: Duration = Duration::from_secs(1);
/// The Rust library's limit on attempts that fail for other reasons than throttling.
const MAX_ATTEMPTS: u32 = 10;
/// The first attempt timeout of the Go and Python libraries.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(2);
/// A read that the generator cannot send within this time is skipped, which lowers the offered rate.
const MAX_LAG: Duration = Duration::from_millis(250);

#[derive(Clone, Default)]
pub(super) struct Second {
    /// The reads that were sent for the first time.
    pub(super) offered: usize,
    /// Those of `offered` that succeeded at the first attempt, within [`PROMPT`].
    pub(super) prompt: usize,
    pub(super) attempts: usize,
    /// The latency of each read that succeeded in this second.
    pub(super) successes: Vec<Duration>,
}

pub(super) struct Traffic {
    site: Arc<Site>,
    pods: Vec<Arc<Mutex<PodStatus>>>,
    burst: usize,
    began: Instant,
    seconds: Mutex<Vec<Second>>,
}

impl Traffic {
    pub(super) fn new(fleet: &Fleet, burst: usize) -> Result<Arc<Self>> {
        let pods: Vec<_> = fleet.pods.iter().filter(|pod| pod.lock().link.is_some()).cloned().collect();
        ensure!(!pods.is_empty(), "no client has started");
        Ok(Arc::new(Self { site: fleet.site.clone(), pods, burst, began: Instant::now(), seconds: Mutex::default() }))
    }

    /// Keeps about `reads` reads in flight until second `end`, and waits for the last ones.
    pub(super) async fn closed_loop(self: &Arc<Self>, reads: usize, end: usize) {
        let mut workers = JoinSet::new();
        for _ in 0..reads / self.burst {
            let traffic = self.clone();
            workers.spawn(async move {
                while Instant::now() < traffic.time_of(end) {
                    traffic.clone().read(Instant::now()).await;
                    tokio::task::coop::consume_budget().await;
                }
            });
        }
        workers.join_all().await;
    }

    /// Starts `rate` reads per second until second `end`, regardless of responses. Returns the reads in flight.
    pub(super) async fn open_loop(self: &Arc<Self>, rate: f64, end: usize) -> JoinSet<()> {
        let interval = Duration::from_secs_f64(self.burst as f64 / rate);
        let mut reads = JoinSet::new();
        let mut due = Instant::now();
        while due < self.time_of(end) {
            if due > Instant::now() {
                while reads.try_join_next().is_some() {}
                sleep_until(due).await;
            }
            reads.spawn(self.clone().read(due));
            due += interval;
        }
        reads
    }

    /// Returns the counts up to second `end`.
    pub(super) fn seconds(&self, end: usize) -> Vec<Second> {
        let mut seconds = self.seconds.lock().clone();
        seconds.resize_with(end, Second::default);
        seconds
    }

    /// Sends one burst from a random client.
    async fn read(self: Arc<Self>, due: Instant) {
        if due.elapsed() > MAX_LAG {
            return;
        }
        self.second_at(due).offered += self.burst;
        let pod = fastrand::usize(..self.pods.len());
        if self.site.rules == Rules::Boto3 {
            return Box::pin(self.read_with_sdk(pod, due)).await;
        }
        let reads: JoinSet<_> = (0..self.burst).map(|position| self.clone().call(pod, position, due)).collect();
        reads.join_all().await;
    }

    /// Reads the secrets one after another on a free thread. The burst is lost if the client has none.
    async fn read_with_sdk(&self, pod: usize, due: Instant) {
        let sdk = self.pods[pod].lock().sdk.clone();
        let (Ok(_thread), Some(link)) = (sdk.threads.try_acquire(), self.link(pod)) else { return };
        for (secret, _) in &link.reads[..self.burst] {
            let began = Instant::now();
            let (attempts, is_success) = sdk.read(&self.site, &link, *secret).await;
            self.second_at(began).attempts += attempts as usize;
            if is_success {
                self.record_success(due, began, attempts);
            }
        }
    }

    /// Makes one read over gRPC, as a library with a single endpoint does.
    async fn call(self: Arc<Self>, pod: usize, position: usize, due: Instant) {
        let budget = self.pods[pod].lock().budget.clone();
        let began = Instant::now();
        let deadline = began + DEADLINE;
        let mut turn = Turn::default();
        let mut other_failures = 0;
        for attempt in 1.. {
            let now = Instant::now();
            let Some(link) = self.link(pod).filter(|_| now < deadline && other_failures < MAX_ATTEMPTS) else { return };
            self.second_at(now).attempts += 1;
            let limit = if self.site.has_attempt_timeouts { ATTEMPT_TIMEOUT * attempt } else { DEADLINE };
            let Err(error) = self.attempt(&link, position, deadline.min(now + limit)).await else {
                budget.record_success();
                return self.record_success(due, began, attempt);
            };
            match self.site.failures.record(&error) {
                Failure::Fatal => return,
                Failure::Unavailable | Failure::Connection => other_failures += 1,
                Failure::Throttled | Failure::Timeout if self.site.rules == Rules::Released => {}
                failure @ (Failure::Throttled | Failure::Timeout) => {
                    budget.record_overload();
                    let is_failover = failure == Failure::Timeout && attempt == 1;
                    if !is_failover && timeout_at(deadline, budget.allows_retry(&mut turn, true)).await != Ok(true) {
                        return;
                    }
                }
            }
            sleep_up_to(BACKOFF.delay(attempt - 1)).await;
        }
    }

    async fn attempt(&self, link: &Link, position: usize, deadline: Instant) -> Result<()> {
        let (secret, call) = &link.reads[position];
        let response = timeout_at(deadline, link.connection.send(call.clone())?.unary()).await?;
        *link.last_response.lock() = Instant::now();
        self.site.verify_read(&response?, *secret)
    }

    fn link(&self, pod: usize) -> Option<Arc<Link>> {
        self.pods[pod].lock().link.clone()
    }

    fn record_success(&self, due: Instant, began: Instant, attempts: u32) {
        let now = Instant::now();
        self.second_at(now).successes.push(now - began);
        self.second_at(due).prompt += usize::from(attempts == 1 && now - due <= PROMPT);
    }

    fn time_of(&self, second: usize) -> Instant {
        self.began + Duration::from_secs(second as u64)
    }

    fn second_at(&self, time: Instant) -> MappedMutexGuard<'_, Second> {
        let index = usize::try_from((time - self.began).as_secs()).expect("a run lasts minutes");
        MutexGuard::map(self.seconds.lock(), |seconds| {
            seconds.resize_with(seconds.len().max(index + 1), Second::default);
            &mut seconds[index]
        })
    }
}
