//! Measures the read capacity, exceeds it, and times revocations and the recovery.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, ensure};
use tokio::runtime::Builder;
use tokio::task::{JoinHandle, spawn_blocking};
use tokio::time::{Instant, sleep};

use super::failures::Failure;
use super::phases::{Fleet, Footprint};
use super::pod::{BACKOFF, DEADLINE, sleep_up_to, within};
use super::site::Site;
use super::traffic::{PROMPT, Second, Traffic};
use super::{FleetArgs, row, target_row};
use crate::load::clients::grpc::GrpcConnection;
use crate::load::systems::NODES;

/// The capacity is the best rate with these numbers of reads in flight.
const CONCURRENCIES: [usize; 2] = [200, 1_000];
/// Includes one second of warm-up.
const CAPACITY_SECONDS: usize = 4;
const RECOVERY_SECONDS: usize = 15;
/// The generator counts as saturated if it offers less than this fraction of the intended rate.
const MIN_OFFERED: f64 = 0.95;
const TARGET_GOODPUT: f64 = 0.8;
const TARGET_REVOCATION: Duration = Duration::from_secs(2);
const TARGET_RECOVERY_SECONDS: usize = 10;

pub(super) async fn run(fleet: &Fleet, args: &FleetArgs) -> Result<()> {
    fleet.wait_for_watches().await;
    let term = fleet.term().await?;
    let capacity = measure_capacity(fleet, args.burst).await?;
    let intended = capacity * args.factor as f64;

    let began = Instant::now();
    let before = fleet.usage()?;
    let spacing = args.seconds as f64 / (NODES + 1) as f64;
    let revocations: [_; NODES] = std::array::from_fn(|node| {
        time_revocation(fleet.site.clone(), node, Duration::from_secs_f64(spacing * (node + 1) as f64))
    });
    let traffic = Traffic::new(fleet, args.burst)?;
    let _backlog = traffic.open_loop(intended, args.seconds).await;
    let used = fleet.usage()?.since(before);
    report_goodput(&traffic.seconds(args.seconds)[args.seconds / 4..], intended, capacity)?;
    let [nodes, generator] = [used.servers, used.generator].map(|cpu| cpu * 100.0 / args.seconds as f64);
    let others = used.others() * 100.0;
    row("CPU", format!("nodes {nodes:.0}%, generator {generator:.0}%; other processes: {others:.0}% of the machine"))?;
    row("memory (MB)", format!("{:.0}", Footprint::of(&fleet.system)?.megabytes))?;

    let end = args.seconds + RECOVERY_SECONDS;
    let _in_flight = traffic.open_loop(capacity / 2.0, end).await;
    sleep(PROMPT).await;
    let seconds = traffic.seconds(end);
    let successes: Vec<_> = seconds.iter().map(|second| second.successes.len()).collect();
    row("goodput by second", format!("{:?}, then {:?}", &successes[..args.seconds], &successes[args.seconds..]))?;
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
    let interrupted = fleet.pods.iter().filter(|pod| pod.lock().watching_since.is_none_or(|since| since > began));
    row("interrupted watches", interrupted.count())?;
    fleet.report_elections(term).await
}

async fn measure_capacity(fleet: &Fleet, burst: usize) -> Result<f64> {
    let mut capacity = 0.0_f64;
    for reads in CONCURRENCIES {
        let traffic = Traffic::new(fleet, burst)?;
        traffic.closed_loop(reads, CAPACITY_SECONDS).await;
        let seconds = &traffic.seconds(CAPACITY_SECONDS)[1..];
        let rate = mean(seconds, |second| second.successes.len());
        row("capacity", format!("{rate:.0} reads/s with {reads} in flight ({})", latency(seconds)))?;
        capacity = capacity.max(rate);
    }
    ensure!(capacity > 0.0, "no read succeeded");
    Ok(capacity)
}

fn report_goodput(seconds: &[Second], intended: f64, capacity: f64) -> Result<()> {
    let offered = mean(seconds, |second| second.offered);
    let attempts = mean(seconds, |second| second.attempts);
    let factor = offered / capacity;
    let warning = if offered < intended * MIN_OFFERED { "  GENERATOR SATURATED" } else { "" };
    row("offered", format!("{offered:.0} reads/s, {factor:.1} times capacity; {attempts:.0}/s with retries{warning}"))?;
    let goodput = mean(seconds, |second| second.successes.len());
    let text = format!("{goodput:.0} reads/s, {:.0}% of capacity ({})", goodput / capacity * 100.0, latency(seconds));
    target_row("goodput", text, goodput >= capacity * TARGET_GOODPUT)
}

/// Times a revocation on its own thread, so that the generator's queues do not count.
fn time_revocation(site: Arc<Site>, node: usize, delay: Duration) -> JoinHandle<Result<Duration>> {
    spawn_blocking(move || {
        std::thread::sleep(delay);
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let began = Instant::now();
        runtime.block_on(within(DEADLINE, Box::pin(revoke(&site, node))))?;
        Ok(began.elapsed())
    })
}

async fn revoke(site: &Site, node: usize) -> Result<()> {
    let mut retries = 0;
    loop {
        let attempt = async {
            let connection = GrpcConnection::open(&site.operator.addresses[node], site.operator.tls.clone()).await?;
            connection.send(site.revocation()?)?.unary().await
        };
        match attempt.await {
            Err(error) if Failure::of(&error) != Failure::Fatal => sleep_up_to(BACKOFF.delay(retries)).await,
            result => return result.map(drop),
        }
        retries += 1;
    }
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
