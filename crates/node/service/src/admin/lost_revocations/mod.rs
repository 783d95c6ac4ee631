//! Repeats the revocations that a takeover, a recovery or a restore has discarded.
//!
//! Their audit records survive in a backup, or return with an old disk. The leader repeats each one once, and records that
//! in the trail. It never repeats anything that could widen access. Every node works out which revocations are still
//! outstanding, for its health report.

mod history;
mod plan;

use std::time::Duration;

use audit::AbandonedChanges;
use consensus::Replica;
use parking_lot::Mutex;
use state::Refusal;
use tasks::Ticker;
use types::{ApiError, ErrorCode, Namespace, Timestamp};

use self::history::{Change, History};
use self::plan::{Step, next_step};
use crate::pipeline::caller::Caller;
use crate::pipeline::replicated::Replicated;
use crate::pipeline::{Pipeline, deadline, no_quorum};
use crate::service::Service;

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The pause between checks while a revocation is outstanding.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);
/// Bounds the commands for one revocation. A grant needs two for each of an identity's policies.
const MAX_STEPS: usize = 64;

/// This node's knowledge of lost revocations.
#[derive(Default)]
pub(crate) struct LostRevocations {
    abandoned: Mutex<Option<AbandonedChanges>>,
    facts: Mutex<::health::LostRevocations>,
}

impl LostRevocations {
    pub(super) fn facts(&self) -> ::health::LostRevocations {
        self.facts.lock().clone()
    }
}

impl Service {
    /// Tells the service which abandoned changes this node has found in its audit trail.
    pub fn note_abandoned_changes(&self, found: Option<AbandonedChanges>) {
        *self.pipeline.extension::<LostRevocations>().abandoned.lock() = found;
    }
}

/// Runs until the service is dropped.
pub(crate) async fn run(ticker: Ticker<Pipeline<Replica>>) {
    let mut settled = None;
    let mut pause = POLL_INTERVAL;
    while let Some(pipeline) = ticker.after(pause).await {
        let lost = pipeline.extension::<LostRevocations>();
        let abandoned = *lost.abandoned.lock();
        let facts = match abandoned.filter(|_| abandoned != settled) {
            None => ::health::LostRevocations::default(),
            Some(found) => match Box::pin(repeat_since(&pipeline, found.first)).await {
                Ok(outstanding) => ::health::LostRevocations { outstanding, failure: None },
                Err(error) => ::health::LostRevocations { failure: Some(error.message.into_owned()), ..lost.facts() },
            },
        };
        let is_settled = facts.outstanding.is_empty() && facts.failure.is_none();
        settled = abandoned.filter(|_| is_settled);
        pause = if is_settled { POLL_INTERVAL } else { RETRY_INTERVAL };
        *lost.facts.lock() = facts;
    }
}

/// Repeats the lost revocations since `first` if this node is the leader. Describes those that are still not in effect.
pub(crate) async fn repeat_since<R: Replicated>(
    pipeline: &Pipeline<R>,
    first: Timestamp,
) -> Result<Vec<String>, ApiError> {
    let history = History::read(&*pipeline.recording.trail, first).await?;
    let mut pending: Vec<_> = history.unsettled().collect();
    // A later revocation can make an earlier one moot, as when it deletes the role whose policy was changed.
    loop {
        let mut outstanding = Vec::new();
        for &change in &pending {
            if !Box::pin(repeat(pipeline, &history, change)).await? {
                outstanding.push(change);
            }
            tokio::task::yield_now().await;
        }
        if outstanding.len() == pending.len() {
            return Ok(outstanding.iter().map(ToString::to_string).collect());
        }
        pending = outstanding;
    }
}

/// Returns whether the revocation is in effect afterward.
async fn repeat<R: Replicated>(pipeline: &Pipeline<R>, history: &History, change: &Change) -> Result<bool, ApiError> {
    let is_leader = pipeline.replicated.leading_term().is_some();
    let region = pipeline.regions().first().cloned().ok_or(ErrorCode::ServiceUnavailable)?;
    let mut has_changed = false;
    for _ in 0..MAX_STEPS {
        let caller = Caller::cluster(region.clone());
        let published = pipeline.replicated.read_barrier(deadline(&caller)).await.map_err(no_quorum)?;
        let namespace = Namespace { account: change.account, region: region.clone() };
        let ctx = pipeline.system_view(&caller, published, namespace);
        match next_step(change, history, &ctx) {
            Step::Irrelevant => return Ok(true),
            Step::InEffect => {
                if is_leader {
                    pipeline.recording.revocation_repeated(change.receipt(has_changed), change.account, ctx.index());
                }
                return Ok(true);
            }
            Step::Propose(command) if is_leader => match pipeline.propose(&ctx, *command).await?.0 {
                Ok(_) => has_changed = true,
                Err(Refusal::Conflict | Refusal::Forgotten) => {}
                Err(_) => break,
            },
            Step::Propose(_) | Step::Manual => break,
        }
    }
    Ok(false)
}
