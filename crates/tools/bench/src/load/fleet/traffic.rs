//! Sends reads over the clients' connections, and counts their outcomes for each second.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, ensure};
use parking_lot::{MappedMutexGuard, Mutex, MutexGuard};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout_at};
use types::backoff::Backoff;

use super::failures::Failure;
use super::phases::Fleet;
use super::pod::{PodStatus, sleep_up_to};
use super::site::Site;

/// The latency up to which service counts as normal.
pub(super) const PROMPT: Duration = Duration::from_secs(1);
/// The attempts and backoff of the AWS SDKs' standard retry mode.
const ATTEMPTS: u32 = 3;
const BACKOFF: Backoff = Backoff { initial: Duration::from_secs(1), max: Duration::from_secs(20) };
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(5);
/// A read that the generator cannot send within this time is skipped, which lowers the offered rate.
const MAX_LAG: Duration = Duration::from_millis(250);

#[derive(Clone, Default)]
pub(super) struct Second {
    /// The reads that were sent for the first time.
    pub(super) offered: usize,
    /// Those of `offered` that succeeded at the first attempt, within [`PROMPT`].
    pub(super) prompt: usize,
    pub(super) attempts: usize,
    /// The latency of each attempt that succeeded in this second.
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

    /// Sends one burst from a random client. The reads that fail are retried together.
    async fn read(self: Arc<Self>, due: Instant) {
        if due.elapsed() > MAX_LAG {
            return;
        }
        self.second_at(due).offered += self.burst;
        let pod = &self.pods[fastrand::usize(..self.pods.len())];
        let mut missing: Vec<usize> = (0..self.burst).collect();
        for attempt in 0..ATTEMPTS {
            if attempt > 0 {
                sleep_up_to(BACKOFF.delay(attempt - 1)).await;
            }
            let Some(link) = pod.lock().link.clone() else { return };
            let sent = Instant::now();
            self.second_at(sent).attempts += missing.len();
            let send = |position: usize| (position, link.connection.send(link.reads[position].1.clone()));
            let calls: Vec<_> = missing.drain(..).map(send).collect();
            for (position, call) in calls {
                let verified = async {
                    let response = timeout_at(sent + ATTEMPT_TIMEOUT, call?.unary()).await??;
                    self.site.verify_read(&response, link.reads[position].0)
                };
                match verified.await.map_err(|error| self.site.failures.record(&error)) {
                    Ok(()) => {
                        let now = Instant::now();
                        self.second_at(now).successes.push(now - sent);
                        self.second_at(due).prompt += usize::from(attempt == 0 && now - due <= PROMPT);
                    }
                    Err(Failure::Fatal) => {}
                    Err(_) => missing.push(position),
                }
            }
            if missing.is_empty() {
                return;
            }
        }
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
