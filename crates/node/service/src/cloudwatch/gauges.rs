//! Background task that samples gauges every minute and expires old data points.

use std::collections::BTreeMap;
use std::sync::OnceLock;
use std::time::Duration;

use ::cloudwatch::{Gauge, Gauges, GroupBy, Prices, report};
use consensus::Replica;
use futures_util::future::join_all;
use state::{Command, Datum, KeyState, PutPoints, SecretUid, State, TidyMonitoring};
use tasks::Ticker;
use types::{Decimal, Month, Namespace, Region, Timestamp};

use super::{Monitor, propose};
use crate::pipeline::Pipeline;
use crate::pipeline::replicated::Replicated;
use crate::rotation::rotate_secret::is_overdue;
use crate::secrets::expiring::is_expiring;

const SAMPLE_INTERVAL: Duration = Duration::from_secs(60);
/// Interval between estimates of the month's cost, as on AWS. Each estimate scans every secret.
const ESTIMATE_INTERVAL: Duration = Duration::from_hours(6);
/// Maximum number of data points per command.
const POINTS_PER_COMMAND: usize = 1_000;

/// Runs until the service is dropped.
pub(super) async fn run(ticker: Ticker<Pipeline<Replica>>, sink_lag: impl Fn() -> u64) {
    let mut estimated = Timestamp::ZERO;
    while let Some(pipeline) = ticker.after(SAMPLE_INTERVAL).await {
        let published = pipeline.replicated.local_state();
        let now = pipeline.clock.settled();
        let cluster = published.state.cluster();
        // Cluster-wide metrics belong to the first account, in the default region.
        let Some((cluster, region)) = cluster.zip(pipeline.regions().first().cloned()) else { continue };
        let home = Namespace { account: cluster.account, region };
        if let lag @ 1.. = sink_lag() {
            put(&pipeline, &[Gauge::AuditSinkLag.reading(home.clone(), lag, now)]).await;
        }
        if pipeline.replicated.leading_term().is_none() {
            continue;
        }
        let sealed = sealed_nodes(&pipeline.replicated).await;
        let prices = pipeline
            .extension::<OnceLock<Monitor>>()
            .get()
            .filter(|_| now.abs_diff(estimated) >= ESTIMATE_INTERVAL)
            .map(|monitor| monitor.prices.load());
        if prices.is_some() {
            estimated = now;
        }
        let changes = tasks::blocking(move || {
            let mut gauges = state_gauges(&published.state, now);
            if let Some(prices) = prices {
                gauges.measure("EstimatedCharges", charges(&published.state, &prices, &home.region, now));
            }
            gauges.measure("SealedNodes", [(home, Gauge::SealedNodes, sealed.into())]);
            gauges.changes(&published.state, now)
        });
        put(&pipeline, &changes.await.unwrap_or_default()).await;
        expire_old_data(&pipeline).await;
    }
}

async fn sealed_nodes(replica: &Replica) -> u64 {
    let others = replica.members().into_keys().filter(|id| *id != replica.id());
    let statuses = join_all(others.map(|id| replica.peer_status(id))).await;
    statuses.into_iter().flatten().map(|status| u64::from(status.sealed)).sum()
}

pub(crate) fn state_gauges(state: &State, now: Timestamp) -> Gauges {
    let mut gauges = Gauges::default();
    let counts = state
        .namespaces()
        .map(|(home, index)| (home.clone(), Gauge::SecretCount, (index.by_creation.len() as u64).into()));
    gauges.measure("ResourceCount", counts);

    let mut overdue: BTreeMap<&Namespace, u64> = BTreeMap::new();
    for secret in state.auto_rotating_from(SecretUid(0)).filter(|secret| !secret.is_scheduled_for_deletion()) {
        let is_overdue = is_overdue(secret, now);
        for copy in state.regional_copies(secret) {
            *overdue.entry(&copy.namespace).or_default() += u64::from(is_overdue);
        }
    }
    gauges.measure(
        "RotationOverdue",
        overdue.into_iter().map(|(home, count)| (home.clone(), Gauge::RotationOverdue, count.into())),
    );

    // A region without expiry dates gets no series.
    let expiring = state.namespaces().filter_map(|(home, index)| {
        let dated = index.by_creation.iter().filter_map(|uid| is_expiring(state.secret(*uid)?, now));
        let count = dated.map(u64::from).reduce(u64::saturating_add)?;
        Some((home.clone(), Gauge::SecretsExpiring, count.into()))
    });
    gauges.measure("SecretsExpiring", expiring);

    let going = state.keys_due(Timestamp::from_millis(u64::MAX)).filter_map(|id| {
        let key = state.encryption_key(&id)?;
        let KeyState::PendingDeletion { ends, .. } = key.state else { return None };
        // Round to whole hours, so that a key produces one data point per hour instead of sixty.
        let seconds = ends.since(now).as_secs() / 3_600 * 3_600;
        Some((
            Namespace { account: key.account, region: key.region.clone()? },
            Gauge::SecondsUntilKeyDeletion(id),
            seconds.into(),
        ))
    });
    gauges.measure("SecondsUntilKeyDeletion", going);
    gauges
}

/// Returns each account's month-to-date cost.
fn charges(state: &State, prices: &Prices, region: &Region, now: Timestamp) -> Vec<(Namespace, Gauge, Decimal)> {
    let mut sums: BTreeMap<_, Decimal> = BTreeMap::new();
    for line in report(state, None, Month::of(now), &GroupBy::Account, prices, now).lines {
        let Ok(account) = line.group.parse() else { continue };
        let sum = sums.entry(Namespace { account, region: region.clone() }).or_default();
        *sum = sum.plus(line.secrets_cost).plus(line.calls_cost);
    }
    sums.into_iter().map(|(home, sum)| (home, Gauge::EstimatedCharges(prices.currency.clone()), sum)).collect()
}

async fn put(pipeline: &Pipeline<Replica>, data: &[Datum]) {
    let of_accounts = data.chunk_by(|one, next| one.home.account == next.home.account);
    for data in of_accounts.flat_map(|data| data.chunks(POINTS_PER_COMMAND)) {
        if !propose(pipeline, Command::PutPoints(PutPoints { account: data[0].home.account, data: data.to_vec() }))
            .await
        {
            return;
        }
    }
}

async fn expire_old_data(pipeline: &Pipeline<Replica>) {
    let published = pipeline.replicated.local_state();
    let now = pipeline.clock.settled();
    // Expiry is irreversible and a single clock may be wrong, so use the time that the nodes agree on.
    if tasks::blocking(move || published.state.monitoring().needs_tidying(now)).await == Ok(true)
        && let Some(cutoff) = pipeline.agreed_cutoff()
    {
        propose(pipeline, Command::TidyMonitoring(TidyMonitoring { not_after: cutoff.for_deletion() })).await;
    }
}
