//! Loads the configured secrets into the cache, so that they are available if an outage precedes their first use.

use std::sync::Arc;
use std::time::Duration;

use client::ErrorCode;
use futures_util::{StreamExt, stream};
use inject::listing::{Filter, Listing};
use tokio::sync::Semaphore;
use tokio::time::sleep;

use crate::cache::{Cache, Failure, FailureKind, Key, with_jitter};
use crate::readiness::Step;

/// Interval between rounds. A round finds new secrets under a prefix, and keeps unused ones from expiring.
const INTERVAL: Duration = Duration::from_mins(5);
/// Interval after a round in which a secret was missing or denied.
const REFUSED_INTERVAL: Duration = Duration::from_mins(1);
const RETRY_DELAY: Duration = Duration::from_secs(2);
/// Maximum number of concurrent reads of all targets together, which leaves room for the programs' reads.
const MAX_IN_FLIGHT: usize = 16;

/// Each target is a secret ID, or a prefix that ends in a slash. `step` completes once the cluster has responded for
/// every secret, even with a refusal.
pub(crate) async fn run(cache: Arc<Cache>, targets: Vec<String>, step: Step) {
    let mut logged = Vec::new();
    loop {
        cache.accepted().await;
        let Some(problems) = load_all(&cache, &targets).await else {
            sleep(with_jitter(RETRY_DELAY)).await;
            continue;
        };
        for problem in problems.iter().filter(|problem| !logged.contains(*problem)) {
            tracing::warn!("{problem}");
        }
        logged.clone_from(&problems);
        step.complete(problems);
        sleep(with_jitter(if logged.is_empty() { INTERVAL } else { REFUSED_INTERVAL })).await;
    }
}

/// Describes the targets that the cluster refuses. Returns `None` if it is unavailable or rejects the agent.
async fn load_all(cache: &Arc<Cache>, targets: &[String]) -> Option<Vec<String>> {
    let permits = Semaphore::new(MAX_IN_FLIGHT);
    let loads: Vec<_> = targets.iter().map(|target| Box::pin(load(cache, target, &permits))).collect();
    let mut results = stream::iter(loads).buffered(MAX_IN_FLIGHT);
    let mut problems = Vec::new();
    for position in 1..=targets.len() {
        match results.next().await? {
            Ok(None) => {}
            Err(failure) if failure.kind != FailureKind::Refused => return None,
            Ok(Some(failure)) | Err(failure) => {
                let code = failure.error.code.aws_name();
                problems.push(format!("cannot load entry {position} of `prefetch`: {code}"));
            }
        }
    }
    Some(problems)
}

/// Returns one of the refusals, if some secrets cannot be read.
async fn load(cache: &Arc<Cache>, target: &str, permits: &Semaphore) -> Result<Option<Failure>, Failure> {
    let is_prefix = target.ends_with('/');
    let names = if is_prefix { list(cache, target).await? } else { vec![target.to_owned()] };
    let read = |name| {
        let cache = cache.clone();
        async move {
            let _permit = permits.acquire().await;
            cache.load(Key::current(name)).await
        }
    };
    let mut reads = stream::iter(names).map(read).buffer_unordered(MAX_IN_FLIGHT);
    let mut refusal = None;
    while let Some(result) = reads.next().await {
        match result {
            Ok(_) => {}
            // A limited listing includes secrets that have no value yet.
            Err(failure) if is_prefix && failure.error.code == ErrorCode::ResourceNotFound => {}
            Err(failure) if failure.kind != FailureKind::Refused => return Err(failure),
            Err(failure) => refusal = Some(failure),
        }
    }
    Ok(refusal)
}

async fn list(cache: &Cache, prefix: &str) -> Result<Vec<String>, Failure> {
    let max_entries = cache.limits().max_entries;
    let mut listing = Listing::open(cache.client(), Filter::prefix(prefix)).await?;
    let mut names = Vec::new();
    while names.len() < max_entries
        && let Some(page) = listing.next_page().await?
    {
        let secrets = page.iter().filter(|secret| secret.name().starts_with(prefix) && secret.may_have_value());
        names.extend(secrets.map(|secret| secret.name().to_owned()));
    }
    names.truncate(max_entries);
    Ok(names)
}

#[cfg(test)]
mod tests {
    use client::testing::TestCluster;
    use futures_util::FutureExt;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn targets_are_loaded_concurrently() {
        let cluster = TestCluster::default();
        let targets: Vec<String> = (0..2 * MAX_IN_FLIGHT).map(|number| number.to_string()).collect();
        for name in &targets[1..] {
            cluster.put(name, "value");
        }
        let limits = crate::Config::default().cache_limits();
        let cache = Cache::start(cluster.client(), limits, &tasks::Supervisor::default().critical());

        // No other task runs between these polls, so they start only the fetches that need not wait for a response.
        let mut loading = Box::pin(load_all(&cache, &targets));
        for _ in &targets {
            assert_eq!(loading.as_mut().now_or_never(), None);
        }
        drop(loading);
        sleep(RETRY_DELAY).await;
        assert_eq!(cache.request_count(), MAX_IN_FLIGHT as u64);

        let problems = load_all(&cache, &targets).await.unwrap();
        assert_eq!(problems, ["cannot load entry 1 of `prefetch`: ResourceNotFoundException"]);
    }
}
