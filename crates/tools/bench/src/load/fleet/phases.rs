//! The phases in which clients connect, idle, reconnect and leave.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use parking_lot::MutexGuard;
use testkit::load_balancer::LoadBalancer;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};

use super::affinity::Cpus;
use super::pod::{DEADLINE, Pod, PodStatus, within};
use super::site::Site;
use super::{FleetArgs, row, target_row};
use crate::load::resource_usage::{self, Usage};
use crate::load::systems::System;
use crate::statistics::upper_median;

/// How long to wait for all clients to watch.
const WATCHING_TIMEOUT: Duration = Duration::from_secs(45);
/// How long the nodes get to copy, meter and archive the audit records of a burst of requests.
const SETTLE_TIME: Duration = Duration::from_secs(10);
/// One period of the nodes' pings, and three of a watch's progress messages.
const IDLE_TIME: Duration = Duration::from_secs(30);
const BASELINE_TIME: Duration = Duration::from_secs(2);
const RELEASE_TIMEOUT: Duration = Duration::from_secs(15);
/// Usage up to this multiple of the baseline counts as the baseline, because the nodes' logs and caches have grown.
const BASELINE_TOLERANCE: f64 = 1.25;
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// A cluster and its clients.
pub(super) struct Fleet {
    pub(super) site: Arc<Site>,
    pub(super) pods: Vec<Arc<Pod>>,
    running: JoinSet<()>,
    pub(super) system: System,
    cpus: Cpus,
    /// When the clients were created.
    pub(super) created: Instant,
    baseline: Footprint,
    baseline_cpu: f64,
}

/// The resources of all nodes together.
#[derive(Clone, Copy)]
pub(super) struct Footprint {
    pub(super) megabytes: f64,
    descriptors: f64,
}

impl Footprint {
    pub(super) fn of(system: &System) -> Result<Self> {
        let pids = system.pids()?;
        let megabytes = resource_usage::mean_megabytes(&pids, "RssAnon")? * pids.len() as f64;
        Ok(Self { megabytes, descriptors: resource_usage::descriptors(&pids)? as f64 })
    }
}

impl Fleet {
    pub(super) async fn prepare(
        system: System,
        args: &FleetArgs,
        clients: usize,
        cpus: Cpus,
        proxy: Option<&LoadBalancer>,
    ) -> Result<Self> {
        let mut site = Box::pin(Site::create(&system, args, clients)).await?;
        if let Some(proxy) = proxy {
            site.clients.addresses.fill(proxy.address.clone());
        }
        let site = Arc::new(site);
        let pods = (0..clients).map(|number| Pod::new(&site, number).map(Arc::new)).collect::<Result<_>>()?;
        let created = Instant::now();
        sleep(SETTLE_TIME).await;
        let baseline_cpu = cpu_share(&system, BASELINE_TIME).await?;
        let baseline = Footprint::of(&system)?;
        Ok(Self { site, pods, running: JoinSet::new(), system, cpus, created, baseline, baseline_cpu })
    }

    pub(super) async fn start(&mut self) -> Result<()> {
        let term = self.term().await?;
        let before = self.usage()?;
        let began = Instant::now();
        for pod in &self.pods {
            self.running.spawn(pod.clone().run());
        }
        self.report_watching(began).await?;
        let slowest = self.statuses().map(|status| status.slowest_call).max().unwrap_or_default();
        row("slowest call", format!("{slowest:.1?}"))?;
        let used = self.usage()?.since(before);
        let [nodes, generator] = [used.servers, used.generator].map(|seconds| seconds * 1e3 / self.pods.len() as f64);
        row("CPU per client", format!("{nodes:.2} ms (generator: {generator:.2} ms)"))?;
        self.report_elections(term).await
    }

    pub(super) async fn idle(&self) -> Result<()> {
        self.settle().await;
        let cpu = cpu_share(&self.system, IDLE_TIME).await?;
        let now = Footprint::of(&self.system)?;
        let clients = self.pods.len() as f64;
        let kilobytes = (now.megabytes - self.baseline.megabytes) * 1e3 / clients;
        row("memory per client", format!("{kilobytes:.0} kB ({:.0} MB in total)", now.megabytes))?;
        row("descriptors", format!("{:.2} per client", (now.descriptors - self.baseline.descriptors) / clients))?;
        let micros = (cpu - self.baseline_cpu) * 1e6 / clients;
        row("CPU per client", format!("{micros:.1} us/s ({:.1}% of a CPU in total)", cpu * 100.0))
    }

    pub(super) async fn restart_leader(&mut self) -> Result<()> {
        let leader = within(DEADLINE, Box::pin(self.system.leader())).await?;
        self.restart(leader..leader + 1).await
    }

    pub(super) async fn restart(&mut self, nodes: Range<usize>) -> Result<()> {
        let began = Instant::now();
        self.system.kill(nodes.clone())?;
        // These clients may not have noticed yet.
        for pod in &self.pods {
            pod.notice_kill(&nodes);
        }
        self.system.respawn(nodes)?.join_all().await.into_iter().collect::<Result<()>>()?;
        self.cpus.pin_nodes(&self.system.pids()?)?;
        self.report_watching(began).await
    }

    pub(super) async fn disconnect(&mut self) -> Result<()> {
        self.running.shutdown().await;
        self.pods.clear();
        let began = Instant::now();
        loop {
            sleep(Duration::from_secs(1)).await;
            let now = Footprint::of(&self.system)?;
            let rows = [
                ("memory (MB)", now.megabytes, self.baseline.megabytes),
                ("descriptors", now.descriptors, self.baseline.descriptors),
            ];
            let rows = rows.map(|(name, now, baseline)| {
                let text = format!("{now:.0} after {:.0?} (baseline: {baseline:.0})", began.elapsed());
                (name, text, now <= baseline * BASELINE_TOLERANCE)
            });
            if rows.iter().all(|(_, _, is_met)| *is_met) || began.elapsed() >= RELEASE_TIMEOUT {
                return rows.into_iter().try_for_each(|(name, text, is_met)| target_row(name, text, is_met));
            }
        }
    }

    pub(super) fn statuses(&self) -> impl Iterator<Item = MutexGuard<'_, PodStatus>> {
        self.pods.iter().map(|pod| pod.status.lock())
    }

    pub(super) fn usage(&self) -> Result<Usage> {
        Usage::now(&self.system.pids()?)
    }

    pub(super) async fn term(&self) -> Result<u64> {
        within(DEADLINE, Box::pin(self.system.term())).await
    }

    pub(super) async fn report_elections(&self, earlier_term: u64) -> Result<()> {
        match self.term().await {
            Ok(term) => target_row("elections", term.saturating_sub(earlier_term), term == earlier_term),
            Err(error) => {
                target_row("elections", format!("unknown, because the status request failed: {error}"), false)
            }
        }
    }

    pub(super) async fn wait_for_watches(&self) {
        let began = Instant::now();
        while began.elapsed() < WATCHING_TIMEOUT && self.statuses().any(|status| !status.is_watching) {
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Waits until every client watches, and the nodes have finished the work that this caused.
    pub(super) async fn settle(&self) {
        self.wait_for_watches().await;
        let last = self.statuses().filter_map(|status| status.watch_opened).max();
        if let Some(last) = last {
            sleep_until(last + SETTLE_TIME).await;
        }
    }

    /// Waits until every client watches, and reports on the watches that were opened since `began`.
    async fn report_watching(&self, began: Instant) -> Result<()> {
        self.wait_for_watches().await;
        let mut seconds = Vec::new();
        let mut failed = 0;
        for mut status in self.statuses() {
            failed += usize::from(std::mem::take(&mut status.has_failed) || !status.is_watching);
            if let Some(opened) = status.watch_opened.filter(|opened| *opened >= began) {
                seconds.push((opened - began).as_secs_f64());
            }
        }
        let count = seconds.len();
        let last = seconds.iter().copied().fold(0.0, f64::max);
        row("watches opened", format!("{count} in {last:.1} s (median: {:.1} s)", upper_median(seconds)))?;
        target_row("failed clients", failed, failed == 0)
    }
}

/// Measures the fraction of one CPU that the nodes use.
async fn cpu_share(system: &System, time: Duration) -> Result<f64> {
    let pids = system.pids()?;
    let before = Usage::now(&pids)?;
    sleep(time).await;
    Ok(Usage::now(&pids)?.since(before).servers / time.as_secs_f64())
}
