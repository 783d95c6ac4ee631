//! Measures the read capacity, exceeds it, and times revocations and the recovery.

use std::time::Duration;

use anyhow::{Result, ensure};
use client::call_limit::STARTUP_PERIOD;
use tokio::runtime::Handle;
use tokio::time::{Instant, sleep, sleep_until};

use super::phases::{Fleet, Footprint};
use super::traffic::{PROMPT, Second, Traffic};
use super::{FleetArgs, revocation, row, target_row};
use crate::load::report::MAX_OTHERS_PERCENT;
use crate::load::systems::NODES;

/// The capacity is the best rate with these numbers of reads in flight.
const CONCURRENCIES: [usize; 2] = [200, 1_000];
/// Includes one second of warm-up.
const CAPACITY_SECONDS: usize = 4;
const RECOVERY_SECONDS: usize = 15;
/// The generator counts as saturated if it offers less than this fraction of the intended rate.
const MIN_OFFERED: f64 = 0.95;
/// It also counts as saturated if it is busy for more than this fraction of the time.
const MAX_BUSY: f64 = 0.9;
const TARGET_GOODPUT: f64 = 0.9;
const TARGET_REVOCATION: Duration = Duration::from_secs(2);
const TARGET_RECOVERY_SECONDS: usize = 10;

pub(super) async fn run(fleet: &Fleet, args: &FleetArgs) -> Result<()> {
    fleet.wait_for_watches().await;
    let term = fleet.term().await?;
    let capacity = measure_capacity(fleet, args.burst).await?;
    let intended = capacity * args.factor as f64;
    sleep_until(fleet.created + STARTUP_PERIOD).await;

    let busy_before = generator_busy_time();
    let began = Instant::now();
    let before = fleet.usage()?;
    let spacing = args.seconds as f64 / (NODES + 1) as f64;
    let revocations: [_; NODES] = std::array::from_fn(|node| {
        revocation::start(fleet.site.clone(), node, Duration::from_secs_f64(spacing * (node + 1) as f64))
    });
    let traffic = Traffic::new(fleet, args.burst);
    let _backlog = traffic.open_loop(intended, args.seconds).await;
    let used = fleet.usage()?.since(before);
    let busy = (generator_busy_time() - busy_before).div_duration_f64(began.elapsed());
    let seconds = &traffic.seconds(args.seconds)[args.seconds / 4..];
    report_goodput(seconds, capacity)?;
    let nodes = used.servers * 100.0 / args.seconds as f64;
    let [generator, others] = [busy, used.others()].map(|fraction| fraction * 100.0);
    row("CPU", format!("nodes {nodes:.0}%, generator {generator:.0}%; other processes: {others:.0}% of the machine"))?;
    let is_saturated = busy > MAX_BUSY || mean(seconds, |second| second.offered) < intended * MIN_OFFERED;
    row("memory (MB)", format!("{:.0}", Footprint::of(&fleet.system)?.megabytes))?;

    let end = args.seconds + RECOVERY_SECONDS;
    let _in_flight = traffic.open_loop(capacity / 2.0, end).await;
    sleep(PROMPT).await;
    let seconds = traffic.seconds(end);
    let successes: Vec<_> = seconds.iter().map(|second| second.successes.len()).collect();
    row("goodput by second", format!("{:?}, then {:?}", &successes[..args.seconds], &successes[args.seconds..]))?;
    let prompt = seconds[args.seconds..].iter().map(|second| second.prompt * 100 / second.offered.max(1));
    row("prompt reads (%)", format!("{:?}", prompt.collect::<Vec<_>>()))?;
    match seconds_until_normal(&seconds[args.seconds..]) {
        RECOVERY_SECONDS => target_row("normal service", format!("not within {RECOVERY_SECONDS} s"), false)?,
        time => target_row("normal service", format!("after {time} s"), time <= TARGET_RECOVERY_SECONDS)?,
    }
    for revocation in revocations {
        match revocation.await? {
            Ok(time) => target_row("revocation", format!("{time:.2?}"), time <= TARGET_REVOCATION)?,
            Err(error) => target_row("revocation", format!("failed: {error:#}"), false)?,
        }
    }
    let lost = fleet.statuses().filter(|it| !it.is_watching || it.watch_opened > Some(began)).count();
    target_row("watches lost", lost, lost == 0)?;
    fleet.report_elections(term).await?;
    if is_saturated {
        row("UNFIT FOR PUBLICATION", " the generator was saturated; raise --busy-threads")?;
    }
    if others > MAX_OTHERS_PERCENT {
        row("UNFIT FOR PUBLICATION", format!(" other processes used more than {MAX_OTHERS_PERCENT}% of the CPUs"))?;
    }
    Ok(())
}

/// Returns the mean time for which the generator's threads have had work. Its CPU time includes `--busy-threads`.
fn generator_busy_time() -> Duration {
    let metrics = Handle::current().metrics();
    let total: Duration = (0..metrics.num_workers()).map(|worker| metrics.worker_total_busy_duration(worker)).sum();
    total.div_f64(metrics.num_workers() as f64)
}

async fn measure_capacity(fleet: &Fleet, burst: usize) -> Result<f64> {
    let mut capacity = 0.0_f64;
    for reads in CONCURRENCIES {
        let traffic = Traffic::new(fleet, burst);
        traffic.closed_loop(reads, CAPACITY_SECONDS).await;
        let seconds = &traffic.seconds(CAPACITY_SECONDS)[1..];
        let rate = mean(seconds, |second| second.successes.len());
        row("capacity", format!("{rate:.0} reads/s with {reads} in flight ({})", latency(seconds)))?;
        capacity = capacity.max(rate);
    }
    ensure!(capacity > 0.0, "no read succeeded");
    Ok(capacity)
}

fn report_goodput(seconds: &[Second], capacity: f64) -> Result<()> {
    let offered = mean(seconds, |second| second.offered);
    let factor = offered / capacity;
    row("offered", format!("{offered:.0} reads/s, {factor:.1} times capacity"))?;
    let goodput = mean(seconds, |second| second.successes.len());
    let text = format!("{goodput:.0} reads/s, {:.0}% of capacity ({})", goodput / capacity * 100.0, latency(seconds));
    target_row("goodput", text, goodput >= capacity * TARGET_GOODPUT)
}

/// Returns the number of seconds after which 99% of each second's reads were prompt.
fn seconds_until_normal(seconds: &[Second]) -> usize {
    let is_degraded = |second: &Second| second.offered == 0 || second.prompt * 100 < second.offered * 99;
    seconds.iter().rposition(is_degraded).map_or(0, |last| last + 1)
}

fn mean(seconds: &[Second], count: fn(&Second) -> usize) -> f64 {
    seconds.iter().map(count).sum::<usize>() as f64 / seconds.len() as f64
}

fn latency(seconds: &[Second]) -> String {
    let mut times: Vec<_> = seconds.iter().flat_map(|second| &second.successes).copied().collect();
    times.sort_unstable();
    let [p50, p99] = [50, 99].map(|percent| times.get(times.len() * percent / 100).map_or(0, Duration::as_millis));
    format!("p50 {p50} ms, p99 {p99} ms")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn service_is_normal_only_after_the_last_degraded_second() {
        let seconds = [0, 100, 98, 99, 100].map(|prompt| Second { offered: 100, prompt, ..Second::default() });
        assert_eq!(seconds_until_normal(&seconds), 3);
        assert_eq!(seconds_until_normal(&seconds[3..]), 0);
        assert_eq!(seconds_until_normal(&[Second::default()]), 1);
    }
}
