//! Loads the configured secrets into the cache, so that they are available if an outage precedes their first use.

use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use client::ListSecrets;
use futures_util::{StreamExt, TryStreamExt, stream};
use tokio::time::sleep;

use crate::cache::{Cache, Failure, Key};
use crate::probe::Pending;

/// Interval between rounds. A round finds new secrets under a prefix, and keeps unused ones from expiring.
const INTERVAL: Duration = Duration::from_mins(5);
const RETRY_DELAY: Duration = Duration::from_secs(2);
const MAX_IN_FLIGHT: usize = 16;

/// Each target is a secret ID, or a prefix that ends in a slash. `startup` completes once the cluster has responded for
/// every secret, even with a refusal.
pub(crate) async fn run(cache: Arc<Cache>, targets: Vec<String>, mut startup: Pending) {
    loop {
        let is_complete = load_all(&cache, &targets).await;
        if is_complete {
            startup.complete();
        }
        sleep(if is_complete { INTERVAL } else { RETRY_DELAY }).await;
    }
}

/// Returns false if the cluster is unavailable.
async fn load_all(cache: &Arc<Cache>, targets: &[String]) -> bool {
    for (position, target) in targets.iter().enumerate() {
        match load(cache, target).await {
            Ok(None) => {}
            Err(failure) if failure.is_transient() => return false,
            Ok(Some(failure)) | Err(failure) => {
                tracing::warn!(
                    code = failure.error.code.aws_name(),
                    "cannot load entry {} of `prefetch`",
                    position + 1
                );
            }
        }
    }
    true
}

/// Returns one of the refusals, if some secrets cannot be read.
async fn load(cache: &Arc<Cache>, target: &str) -> Result<Option<Failure>, Failure> {
    let names = if target.ends_with('/') { list(cache, target).await? } else { vec![target.to_owned()] };
    let read = |name| {
        let cache = cache.clone();
        async move { cache.read(Key::current(name)).await }
    };
    let mut reads = stream::iter(names).map(read).buffer_unordered(MAX_IN_FLIGHT);
    let mut refusal = None;
    while let Some(result) = reads.next().await {
        match result {
            Ok(_) => {}
            Err(failure) if failure.is_transient() => return Err(failure),
            Err(failure) => refusal = Some(failure),
        }
    }
    Ok(refusal)
}

async fn list(cache: &Cache, prefix: &str) -> Result<Vec<String>, Failure> {
    let secrets = cache.client().list(ListSecrets::default().filter("name", [prefix]));
    let names = secrets.map_ok(|secret| secret.name).try_filter(|name| ready(name.starts_with(prefix)));
    Ok(names.take(cache.limits().max_entries).try_collect().await?)
}
