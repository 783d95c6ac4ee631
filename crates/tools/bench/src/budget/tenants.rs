//! Benchmarks tenant isolation: one account sends its most expensive requests while the benchmark measures another
//! account's alarm latency.
//!
//! Each workload runs on a new cluster. The leader must not change, its `/healthz` must respond within
//! [`HEALTH_TARGET`], and alarms must arrive within [`ALARM_TARGET`].

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Result;
use clap::ValueEnum;
use testkit::{SignedClient, Webhook};
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::workloads::{Tenant, Workload};
use super::{Args, HEALTH_TARGET, HealthPoller, NODES, leadership};
use crate::output::print_line;

/// Maximum acceptable delay from changing an alarm's rule to receiving its notification.
const ALARM_TARGET: Duration = Duration::from_secs(5);
/// The time after which an alarm counts as lost.
const ALARM_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a client waits after a rejected request.
const BACKOFF: Duration = Duration::from_millis(50);
const ALARM_PATH: &str = "/alarm";

pub(crate) async fn run(args: &Args) -> Result<()> {
    print_line(format_args!(
        "one tenant, {} requests in flight for {} s, {NODES} single-threaded nodes; targets: /healthz \
         {HEALTH_TARGET:?}, alarms {ALARM_TARGET:?}",
        args.costly, args.seconds
    ))?;
    let workloads = if args.only.is_empty() { Workload::value_variants() } else { &args.only };
    for workload in workloads {
        if let Err(error) = Box::pin(measure(*workload, args)).await {
            print_line(format_args!("{:<18} failed: {error:#}  MISSED TARGET", format!("{workload:?}")))?;
        }
    }
    Ok(())
}

async fn measure(workload: Workload, args: &Args) -> Result<()> {
    let webhook = Webhook::start().await?;
    let cluster = webhook.cluster(NODES)?;
    cluster.settled().await?;
    let leader = cluster.leader(None).await?;
    let first = cluster.signed(leader)?;
    let topic = first.subscribe("security", &webhook.url(ALARM_PATH), &[]).await?;
    let request = Arc::new(workload.prepare(&Tenant::create(&cluster, leader)?, &webhook, args.quick).await?);

    let before = leadership(&cluster, leader).await?;
    // Use a separate client, so that alarms do not wait for a connection that the tenant is using.
    let pulse = HealthPoller::start(first);
    let victim = cluster.signed(leader)?;
    let end = Instant::now() + Duration::from_secs(args.seconds.into());
    let mut clients = JoinSet::new();
    for _ in 0..args.costly {
        let request = request.clone();
        clients.spawn(async move {
            let mut accepted = 0;
            let mut rejected = 0;
            while Instant::now() < end {
                if request.send().await.is_ok() {
                    accepted += 1;
                } else {
                    rejected += 1;
                    sleep(BACKOFF).await;
                }
            }
            (accepted, rejected)
        });
    }
    let mut delays = Vec::new();
    while Instant::now() < end {
        delays.push(time_alarm(&victim, &topic, &webhook, delays.len()).await);
    }
    let (accepted, rejected) =
        clients.join_all().await.into_iter().fold((0, 0), |sum, one| (sum.0 + one.0, sum.1 + one.1));
    let health = pulse.stop().await?;
    let after = leadership(&cluster, leader).await?;

    let on_time = delays.iter().flatten().filter(|delay| **delay <= ALARM_TARGET).count();
    let slowest = delays.iter().map(|delay| delay.unwrap_or(ALARM_TIMEOUT)).max().unwrap_or_default();
    let meets_target = before == after && health.slowest <= HEALTH_TARGET && on_time == delays.len();
    print_line(format_args!(
        "{:<18} {accepted:>5} accepted, {rejected:>5} rejected; {} elections; /healthz median {:.1?}, slowest {:.1?}; \
         {on_time} of {} alarms on time, slowest {slowest:.1?}{}",
        format!("{workload:?}"),
        after.1 - before.1,
        health.median,
        health.slowest,
        delays.len(),
        if meets_target { "" } else { "  MISSED TARGET" },
    ))
}

/// Creates an alarm that fires on its first evaluation and returns the time until its notification arrives. This covers
/// both evaluation and delivery by the leader.
async fn time_alarm(client: &SignedClient, topic: &str, webhook: &Webhook, number: usize) -> Option<Duration> {
    let name = format!("probe-{number:05}");
    let start = Instant::now();
    let parameters = [("AlarmName", &*name), ("AlarmRule", "TRUE"), ("AlarmActions.member.1", topic)];
    let mut is_created = false;
    while start.elapsed() < ALARM_TIMEOUT {
        is_created = is_created
            || client
                .cloudwatch("PutCompositeAlarm", &parameters)
                .await
                .is_ok_and(|response| response.status.is_success());
        if let Some(message) = webhook.received(ALARM_PATH).iter().find(|message| message.body.contains(&name)) {
            return Some(message.at - start);
        }
        sleep(BACKOFF).await;
    }
    None
}
