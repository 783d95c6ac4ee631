//! Repairs a cluster whose log time is in the future. See [`state::RepairTime`].
//!
//! Log time also appears to be in the future if all clocks are in the past, and a repair would then destroy correct
//! dates. The leader therefore repairs only a jump that it has seen itself. Otherwise an operator decides.

use std::time::{Duration, Instant};

use api::cluster::RepairTimeInput;
use api::responses;
use consensus::{ClockGuard, Replica};
use state::{Command, Refusal};
use tasks::Ticker;
use types::{ApiError, ErrorCode, Namespace, Principal, Timestamp, limits};

use super::restore::propose;
use crate::pipeline::Pipeline;
use crate::pipeline::authorize::Authorized;
use crate::pipeline::macros::{no_resource, use_case};
use crate::pipeline::replicated::Replicated;
use crate::service::Service;
use crate::service::administration::Administration;

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Delay after a failed automatic repair.
const RETRY_DELAY: Duration = Duration::from_secs(10);
/// How far the caller's clock may be ahead of the nodes' clocks.
const CALLER_SKEW: Duration = Duration::from_mins(5);

const CLOCKS_DISAGREE: &str = "The nodes' clocks disagree, or were changed within the last minute. Nothing was changed. \
                               Synchronize the clocks, wait a minute, and retry.";
const CLOCKS_BEHIND: &str = "The nodes' clocks are behind this machine's, so a repair could shorten recovery windows. \
                             Nothing was changed. Synchronize the clocks, and retry.";

#[derive(Debug)]
pub(crate) struct RepairTimeRequest {
    caller_time: Timestamp,
}

no_resource!(RepairTimeRequest);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RepairTimeOutput {
    /// How far log time was moved back, or 0 if it needed no repair.
    pub moved_back_ms: u64,
}

responses! {
    RepairTimeOutput: |output| {
        "MovedBackMs": output.moved_back_ms,
    }
}

use_case! {
    /// Moves log time back to the present. Idempotent.
    RepairTime(RepairTimeInput => RepairTimeRequest) -> RepairTimeOutput = parse_repair_time;
}

fn parse_repair_time(input: RepairTimeInput, _: &Namespace) -> Result<RepairTimeRequest, ApiError> {
    Ok(RepairTimeRequest {
        caller_time: Timestamp::from_millis(input.caller_time_ms.unwrap_or_default().cast_unsigned()),
    })
}

impl Administration for RepairTime {
    fn subject(_: &RepairTimeRequest) -> Option<String> {
        Some("cluster time".to_owned())
    }

    async fn perform(
        request: Authorized<'_, RepairTimeRequest>,
        service: &Service,
        principal: &Principal,
    ) -> Result<RepairTimeOutput, ApiError> {
        if request.caller_time.since(service.pipeline.clock.now()) > CALLER_SKEW {
            return Err(ApiError::new(ErrorCode::InvalidRequest, CLOCKS_BEHIND));
        }
        Ok(RepairTimeOutput { moved_back_ms: repair(&service.pipeline, principal.clone()).await? })
    }
}

/// Repairs the jumps that this node has seen, whenever it is the leader. Returns when the service is dropped.
pub(crate) async fn run(ticker: Ticker<Pipeline<Replica>>) {
    let mut pause = POLL_INTERVAL;
    while let Some(pipeline) = ticker.after(pause).await {
        pause = POLL_INTERVAL;
        if is_repair_due(&pipeline) {
            match Box::pin(repair(&pipeline, Principal::System)).await {
                Ok(0) => {}
                Ok(moved_back_ms) => pipeline.recording.time_repaired(moved_back_ms),
                Err(error) => {
                    tracing::warn!(reason = %error.message, "the cluster's time is in the future and cannot be repaired yet");
                    pause = RETRY_DELAY;
                }
            }
        }
    }
}

fn is_repair_due(pipeline: &Pipeline<Replica>) -> bool {
    pipeline.replicated.local_state().state.time().since(pipeline.clock.settled().max(pipeline.clock.system()))
        > limits::LOG_TIME_LEAD
        && pipeline.clock.guard().is_some_and(ClockGuard::is_consistent_with_history)
        && pipeline.replicated.leading_term().is_some()
}

/// Returns how many milliseconds log time was moved back.
async fn repair(pipeline: &Pipeline<Replica>, principal: Principal) -> Result<u64, ApiError> {
    let replica = &pipeline.replicated;
    let disagreement = || ApiError::new(ErrorCode::InvalidRequest, CLOCKS_DISAGREE);
    let log_time = replica.local_state().state.time();
    let is_own = |agreed: &Timestamp| agreed.abs_diff(pipeline.clock.system()) <= limits::PURGE_CLOCK_SKEW;
    let agreed = replica.agreed_time().filter(is_own).ok_or_else(disagreement)?;
    if log_time.since(agreed) <= limits::PURGE_CLOCK_SKEW {
        return Ok(0);
    }
    let command = Command::RepairTime(state::RepairTime { agreed });
    match propose(replica, principal, command, Instant::now() + limits::REQUEST_DEADLINE).await? {
        Ok(_) => {}
        Err(Refusal::Api(error)) => return Err(error),
        Err(_) => return Err(disagreement()),
    }
    let moved_back_ms = log_time.as_millis() - agreed.as_millis();
    tracing::warn!(moved_back_ms, "moved the cluster's time back to the present");
    Ok(moved_back_ms)
}
