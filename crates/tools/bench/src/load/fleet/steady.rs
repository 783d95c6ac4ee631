//! Measures what a node uses while its clients watch, and read too slowly for their reads to be batched.

use anyhow::{Context, Result};
use tokio::time::Instant;

use super::phases::Fleet;
use super::traffic::Traffic;
use super::{FleetArgs, row, target_row};
use crate::load::file_system;
use crate::load::resource_usage::mean_megabytes;
use crate::load::systems::NODES;

const SECONDS_PER_DAY: f64 = 86_400.0;

pub(super) async fn run(fleet: &Fleet, args: &FleetArgs) -> Result<()> {
    fleet.settle().await;
    // The disk's counter would otherwise include what earlier phases left in the page cache.
    rustix::fs::sync();
    let before = fleet.usage()?;
    let began = Instant::now();
    let traffic = Traffic::new(fleet, 1);
    traffic.open_loop(args.rate as f64, args.seconds).await.join_all().await;
    let used = fleet.usage()?.since(before);
    let node_seconds = began.elapsed().as_secs_f64() * NODES as f64;

    let seconds = traffic.seconds(args.seconds);
    let offered: usize = seconds.iter().map(|second| second.offered).sum();
    let prompt: usize = seconds.iter().map(|second| second.prompt).sum();
    row("reads per second", format!("{:.0}", offered as f64 / args.seconds as f64))?;
    target_row("failed or slow reads", offered - prompt, offered == prompt)?;
    let mut latencies: Vec<_> = seconds.into_iter().flat_map(|second| second.successes).collect();
    latencies.sort_unstable();
    let percentile = |percent: usize| latencies.get(latencies.len() * percent / 100).context("no read succeeded");
    row("latency", format!("p50 {:.1?}, p99 {:.1?}", percentile(50)?, percentile(99)?))?;

    row("CPU per node", format!("{:.1}% of a core", used.servers * 100.0 / node_seconds))?;
    let pids = fleet.system.pids()?;
    let resident = mean_megabytes(&pids, "VmRSS")?;
    row("memory per node", format!("{resident:.0} MB ({:.0} MB anonymous)", mean_megabytes(&pids, "RssAnon")?))?;
    let written = match used.written {
        Some(bytes) => format!("{:.1} GB per day", bytes as f64 / node_seconds * SECONDS_PER_DAY / 1e9),
        None => "unknown, because the files are not on a block device".to_owned(),
    };
    row("disk writes per node", format!("{written}, on {}", file_system::describe()))?;
    row("other processes", format!("{:.0}% of the machine", used.others() * 100.0))
}
