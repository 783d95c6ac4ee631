//! The task that watches the secrets of one shard.

use std::sync::Arc;
use std::time::Duration;

use client::{Watch, WatchEvent, WatchSecrets};
use tokio::time::{Instant, sleep_until};

use super::{Cache, Failure, with_jitter};

/// Delay before a watch is replaced to include new secrets, so that a burst of misses replaces it only once.
const DEBOUNCE: Duration = Duration::from_millis(100);
/// Delay before a rejected watch is opened again.
const REOPEN_DELAY: Duration = Duration::from_secs(10);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    /// The watch is not replaced in this phase, or a steady stream of misses could keep it from ever completing.
    Syncing,
    Following,
    Rejected,
}

pub(super) async fn run(cache: Arc<Cache>, shard: usize) {
    loop {
        let arns = cache.update(|store, _| store.begin_sync(shard));
        if arns.is_empty() {
            cache.queued[shard].notified().await;
            continue;
        }
        let request = arns.iter().fold(WatchSecrets::default(), |request, arn| request.secret(&**arn));
        follow(&cache, shard, cache.client.watching().watch(request.with_metadata_changes())).await;
    }
}

/// Applies a watch's events until the watch must be replaced.
async fn follow(cache: &Cache, shard: usize, mut watch: Watch) {
    let mut phase = Phase::Syncing;
    let mut replace_at = None::<Instant>;
    loop {
        let delay = tokio::select! {
            Some(event) = watch.next(), if phase != Phase::Rejected => {
                phase = apply(cache, shard, event).unwrap_or(phase);
                cache.due.notify_one();
                if phase != Phase::Rejected {
                    continue;
                }
                with_jitter(REOPEN_DELAY)
            }
            () = cache.queued[shard].notified(), if phase != Phase::Syncing => DEBOUNCE,
            () = sleep_until(replace_at.unwrap_or_else(Instant::now)), if replace_at.is_some() => return,
            else => return,
        };
        let at = Instant::now() + delay;
        replace_at = Some(replace_at.map_or(at, |earlier| earlier.min(at)));
    }
}

/// Returns the new phase, if the event changes it.
fn apply(cache: &Cache, shard: usize, event: Result<WatchEvent, client::Error>) -> Option<Phase> {
    match event {
        Ok(WatchEvent::Changed(secret)) => cache.update(|store, now| store.changed(shard, &secret, now)),
        Ok(WatchEvent::Gone { arn, .. }) => cache.update(|store, now| store.gone(shard, &arn, now)),
        Ok(WatchEvent::Progress) => cache.update(|store, now| store.confirm(shard, now)),
        Ok(WatchEvent::Reset) => {
            cache.update(|store, _| store.reset(shard));
            return Some(Phase::Syncing);
        }
        Ok(WatchEvent::Synced) => {
            cache.update(|store, now| store.synced(shard, now));
            cache.log_health(None);
            return Some(Phase::Following);
        }
        Ok(WatchEvent::Interrupted(error)) => {
            let failure = Failure::from(error);
            cache.update(|store, now| store.interrupted(shard, &failure, now));
            cache.doubt_access(&failure);
            cache.log_health(Some(&failure));
        }
        Ok(_) => {}
        Err(error) => {
            let failure = Failure::from(error);
            cache.update(|store, now| store.rejected(shard, &failure, now));
            cache.doubt_access(&failure);
            tracing::warn!(code = failure.error.code.aws_name(), "the cluster rejected the watch; retrying");
            return Some(Phase::Rejected);
        }
    }
    None
}
