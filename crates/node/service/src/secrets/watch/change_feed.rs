//! The background task that follows a node's state while it has watchers.

use std::sync::Arc;
use std::time::Duration;

use consensus::Published;
use state::Secret;
use tokio::time::{Instant, sleep, timeout};
use types::limits;

use super::Watchers;
use crate::pipeline::Pipeline;
use crate::pipeline::replicated::Replicated;

/// Minimum interval between two looks at the state. Changes within an interval are marked together.
const MIN_INTERVAL: Duration = Duration::from_millis(10);
/// While nothing changes, how often the task checks whether any watchers remain.
const IDLE_INTERVAL: Duration = Duration::from_secs(1);
/// Minimum interval between reauthorizations of all watched secrets after permissions change.
const REAUTHORIZE_INTERVAL: Duration = Duration::from_secs(2);
/// If the log advanced by more entries than this between looks, everything is marked without computing a diff. After
/// such a jump, the state came from another node and shares no structure with the previous state.
const MAX_DIFF_ENTRIES: u64 = 1_000;

/// Marks changes and runs read barriers until no watchers remain.
pub(super) async fn follow<R: Replicated>(pipeline: Arc<Pipeline<R>>) {
    tokio::select! {
        () = mark_changes(&pipeline) => {}
        () = confirm_progress(&pipeline) => {}
    }
}

async fn mark_changes<R: Replicated>(pipeline: &Pipeline<R>) {
    let watchers = pipeline.extension::<Arc<Watchers>>();
    let mut seen = watchers.followed();
    let mut has_other_access = false;
    let mut decided = None::<Instant>;
    while watchers.keep_following() {
        let state = pipeline.replicated.local_state();
        if state.applied_index > seen.applied_index {
            has_other_access |= state.access_index > seen.applied_index;
            watchers.mark(state.clone(), changed(&state, &seen).as_deref());
            seen = state;
        }
        if has_other_access && decided.is_none_or(|decided| decided.elapsed() >= REAUTHORIZE_INTERVAL) {
            watchers.mark_all();
            has_other_access = false;
            decided = Some(Instant::now());
        }
        sleep(MIN_INTERVAL).await;
        if !has_other_access {
            let _idle = timeout(IDLE_INTERVAL, pipeline.replicated.wait_for_entry(seen.applied_index + 1)).await;
        }
    }
}

/// Returns the secrets that changed between two states, or `None` if there are too many.
fn changed(state: &Published, seen: &Published) -> Option<Vec<Arc<Secret>>> {
    if state.applied_index - seen.applied_index > MAX_DIFF_ENTRIES {
        return None;
    }
    let changed = state.state.secrets_changed_since(&seen.state).take(limits::WATCH_PENDING_CHANGES + 1);
    Some(changed.cloned().collect::<Vec<_>>()).filter(|changed| changed.len() <= limits::WATCH_PENDING_CHANGES)
}

/// Runs a periodic read barrier on behalf of all watchers. A watcher that receives no message for a while can then tell
/// that it may be missing changes.
async fn confirm_progress<R: Replicated>(pipeline: &Pipeline<R>) {
    loop {
        sleep(limits::WATCH_PROGRESS).await;
        let deadline = std::time::Instant::now() + limits::REQUEST_DEADLINE;
        if let Ok(state) = pipeline.replicated.read_barrier(deadline).await {
            pipeline.extension::<Arc<Watchers>>().confirm(state.applied_index);
        }
    }
}
