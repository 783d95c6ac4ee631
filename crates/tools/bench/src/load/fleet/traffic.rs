//! Sends reads over the clients' connections, and counts their outcomes for each second.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::{MappedMutexGuard, Mutex, MutexGuard};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

use super::phases::Fleet;
use super::pod::Pod;
use super::site::Site;

/// The latency up to which service counts as normal.
pub(super) const PROMPT: Duration = Duration::from_secs(1);
/// A read that the generator cannot send within this time is skipped, which lowers the offered rate.
const MAX_LAG: Duration = Duration::from_millis(250);

#[derive(Clone, Default)]
pub(super) struct Second {
    /// The reads that were started.
    pub(super) offered: usize,
    /// Those of `offered` that succeeded within [`PROMPT`].
    pub(super) prompt: usize,
    /// The latency of each read that succeeded in this second.
    pub(super) successes: Vec<Duration>,
}

pub(super) struct Traffic {
    site: Arc<Site>,
    pods: Vec<Arc<Pod>>,
    burst: usize,
    began: Instant,
    seconds: Mutex<Vec<Second>>,
}

impl Traffic {
    pub(super) fn new(fleet: &Fleet, burst: usize) -> Arc<Self> {
        let pods = fleet.pods.clone();
        Arc::new(Self { site: fleet.site.clone(), pods, burst, began: Instant::now(), seconds: Mutex::default() })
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
        let pod = &self.pods[fastrand::usize(..self.pods.len())];
        if self.site.uses_boto3 {
            return Box::pin(self.read_with_sdk(pod, due)).await;
        }
        let secrets = pod.secrets.clone().take(self.burst);
        let reads: JoinSet<_> = secrets.map(|secret| self.clone().call(pod.clone(), secret, due)).collect();
        reads.join_all().await;
    }

    /// Reads the secrets one after another on a free thread. The burst is lost if the client has none.
    async fn read_with_sdk(&self, pod: &Pod, due: Instant) {
        let Ok(_thread) = pod.sdk.threads.try_acquire() else { return };
        for secret in pod.secrets.clone().take(self.burst) {
            let began = Instant::now();
            if pod.sdk.read(&self.site, secret).await {
                self.record_success(due, began);
            }
        }
    }

    async fn call(self: Arc<Self>, pod: Arc<Pod>, secret: usize, due: Instant) {
        let began = Instant::now();
        match pod.read(secret).await {
            Ok(()) => self.record_success(due, began),
            Err(error) => {
                self.site.failures.record(&error);
            }
        }
    }

    fn record_success(&self, due: Instant, began: Instant) {
        let now = Instant::now();
        self.second_at(now).successes.push(now - began);
        self.second_at(due).prompt += usize::from(now - due <= PROMPT);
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
