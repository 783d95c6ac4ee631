//! The attempts of one unary call: hedging, retries and failover.
//!
//! An attempt is never cancelled before its call ends, because its node may only be slow. Further attempts run beside it,
//! and the first response wins. This is gRPC's hedging policy (gRFC A6), which tonic does not implement.

#[cfg(test)]
mod tests;

use std::future::{pending, poll_fn};
use std::task::Poll;
use std::time::Duration;

use proto::prost::bytes::Bytes;
use proto::secrets::v1::GetSecretValueRequest;
use proto::{Method, to_wire_error};
use tokio::time::{Instant, sleep_until, timeout_at};
use tonic::{Request, Response, Status};
use types::ErrorCode;

use crate::call_limit::Slot;
use crate::caller::{CallCredential, unresolved_rejection};
use crate::endpoints::Endpoint;
use crate::error::{AttemptError, Error, Why};
use crate::failover::{BACKOFF, Cluster, jittered_backoff};
use crate::hedge_budget::HEDGE_DELAY;
use crate::link::{PendingResponse, Transport};
use crate::retry::{AttemptOutcome, BestFailure, RetryPolicy, final_error};

/// The number of failed attempts after which a call stops, if waiting is unlikely to help: the cluster has never served
/// this client, or it rejects the credential. Throttled attempts do not count, because the cluster is making progress.
pub(crate) const MAX_FAILURES: usize = 10;
/// All failures count this close to the deadline, which would leave a write in flight with an unknown outcome.
const DEADLINE_MARGIN: Duration = Duration::from_secs(1);

/// Sends one attempt to an endpoint.
pub(crate) type SendFn<'a> = dyn Fn(&Transport, &'static str, Request<Bytes>) -> PendingResponse + Sync + 'a;

#[derive(Clone, Copy, Debug)]
pub(crate) struct CallLimits {
    /// Deadline for all attempts together.
    pub(crate) deadline: Duration,
    /// Set for an administrative call: the period during which endpoints are retried. Each is tried once regardless. Such
    /// a call is expected to be slow, so it is not hedged.
    pub(crate) retry_window: Option<Duration>,
}

/// An encoded request, and the rules for sending it.
pub(crate) struct Call<'a> {
    pub(crate) cluster: &'a Cluster,
    pub(crate) repeat: RetryPolicy,
    pub(crate) limits: CallLimits,
    pub(crate) path: &'static str,
    pub(crate) message: Bytes,
    pub(crate) send: &'a SendFn<'a>,
}

impl<'a> Call<'a> {
    /// Sends the request until an attempt succeeds or none is left. Returns the endpoint and its response.
    pub(crate) async fn run(self) -> Result<(&'a Endpoint, Bytes), Error> {
        let started = Instant::now();
        let deadline = started + self.limits.deadline;
        let held = self.cluster.credential(None, deadline).await?;
        let attempts = Attempts {
            call: self,
            started,
            deadline,
            held,
            slot: None,
            open: Vec::new(),
            next_position: None,
            last_sent: started,
            plan: Plan::Wait,
            failures: 0,
            throttled: 0,
            is_rejected: false,
            in_doubt: None,
            best: BestFailure::default(),
        };
        attempts.run().await
    }
}

/// An attempt that awaits its response.
struct Attempt {
    position: usize,
    sent: Instant,
    /// The number of calls that the endpoint had served by then.
    served: u64,
    pending: PendingResponse,
}

/// What a call does next, unless a response arrives first.
enum Plan {
    /// Makes another attempt if the latest one is slow, or its connection goes silent.
    Wait,
    /// Replaces a failed attempt at this time.
    Retry(Instant),
    /// Makes no more attempts, and returns this error unless an open one succeeds.
    Stop(Error),
}

struct Attempts<'a> {
    call: Call<'a>,
    started: Instant,
    deadline: Instant,
    held: CallCredential,
    slot: Option<Slot<'a>>,
    /// Oldest first.
    open: Vec<Attempt>,
    /// The position after that of the latest attempt.
    next_position: Option<usize>,
    last_sent: Instant,
    plan: Plan,
    failures: usize,
    throttled: usize,
    /// Whether a node has rejected the credential.
    is_rejected: bool,
    /// The latest attempt that may have applied the write. Its error takes precedence over those of attempts that
    /// definitely changed nothing.
    in_doubt: Option<AttemptError>,
    best: BestFailure,
}

impl<'a> Attempts<'a> {
    async fn run(mut self) -> Result<(&'a Endpoint, Bytes), Error> {
        loop {
            if self.open.is_empty() {
                self.prepare_attempt().await?;
                self.send();
            }
            let next_attempt = self.next_attempt_due();
            tokio::select! {
                biased;
                (attempt, result) = first_response(&mut self.open) => match result {
                    Ok(response) => return Ok((self.record_success(&attempt), response.into_inner())),
                    Err(status) => self.handle_failure(attempt.position, &status).await?,
                },
                () = sleep_until(self.deadline) => return Err(self.timeout_error()),
                () = next_attempt => self.send(),
            }
        }
    }

    /// Waits for the backoff and a slot, while no attempt is open.
    async fn prepare_attempt(&mut self) -> Result<(), Error> {
        match &self.plan {
            Plan::Wait => {}
            Plan::Retry(time) => sleep_until(*time).await,
            Plan::Stop(error) => return Err(error.clone()),
        }
        let limit = &self.call.cluster.endpoints.call_limit;
        self.slot = self.slot.take().or_else(|| limit.try_enter());
        if self.slot.is_none() {
            let reads_value = self.call.path == GetSecretValueRequest::PATH;
            let deadline = limit.wait_deadline(reads_value, self.deadline - DEADLINE_MARGIN);
            self.slot = Some(timeout_at(deadline, limit.enter()).await.map_err(|_| self.throttling_error())?);
        }
        Ok(())
    }

    fn send(&mut self) {
        let Call { cluster, repeat, path, send, .. } = self.call;
        let sent = Instant::now();
        let Some(position) = self.free_position() else {
            self.plan = Plan::Retry(sent + HEDGE_DELAY);
            return;
        };
        if let Some(slow) = self.open.last() {
            cluster.endpoints.avoid(slow.position);
        }
        let endpoint = cluster.endpoints.at(position);
        let mut request = cluster.request(endpoint, path, self.call.message.clone(), repeat, &self.held);
        if repeat == RetryPolicy::Read {
            // A node without a quorum reports that shortly before this time. The margin keeps tonic from enforcing it.
            request.set_timeout(self.deadline.saturating_duration_since(sent) + BACKOFF.initial);
        }
        let pending = send(&endpoint.link, path, request);
        self.open.push(Attempt { position, sent, served: endpoint.served(), pending });
        self.next_position = Some(position + 1);
        self.last_sent = sent;
        self.plan = Plan::Wait;
    }

    /// Returns the next endpoint that has no open attempt. One on a silent connection does not count, because a new
    /// connection through a load balancer may reach another node.
    fn free_position(&self) -> Option<usize> {
        let endpoints = &self.call.cluster.endpoints;
        let first = self.next_position.unwrap_or_else(|| endpoints.preferred());
        let is_busy = |position| {
            self.open.iter().any(|attempt| attempt.position == position && !attempt.pending.liveness.is_silent())
        };
        (first..first + endpoints.count()).map(|position| position % endpoints.count()).find(|it| !is_busy(*it))
    }

    /// Returns a future that completes when another attempt should be sent beside the open ones.
    fn next_attempt_due(&self) -> impl Future<Output = ()> + use<'a> {
        let Call { cluster, repeat, limits, .. } = self.call;
        let retry = if let Plan::Retry(time) = self.plan { Some(time) } else { None };
        let latest = self.open.last().filter(|_| matches!(self.plan, Plan::Wait) && repeat != RetryPolicy::Never);
        let latest = latest.map(|attempt| (self.last_sent, attempt.pending.liveness.clone()));
        let may_hedge = repeat.allows_hedging() && limits.retry_window.is_none() && self.free_position().is_some();
        async move {
            match (retry, latest) {
                (Some(time), _) => sleep_until(time).await,
                (None, None) => pending().await,
                (None, Some((sent, liveness))) => {
                    sleep_until(sent + HEDGE_DELAY).await;
                    tokio::select! {
                        biased;
                        // This counts as a lost connection, so it needs no budget.
                        () = liveness.silence() => {}
                        () = cluster.endpoints.hedge_budget.spend(), if may_hedge => {}
                    }
                }
            }
        }
    }

    fn record_success(&self, winner: &Attempt) -> &'a Endpoint {
        let endpoints = &self.call.cluster.endpoints;
        endpoints.record_success(winner.position, winner.sent.elapsed());
        for overtaken in self.open.iter().filter(|attempt| attempt.sent < winner.sent) {
            endpoints.at(overtaken.position).record_overtaken(overtaken.served);
        }
        endpoints.at(winner.position)
    }

    /// Plans the next attempt after a failed one. Returns the error of the call if the failure is final.
    async fn handle_failure(&mut self, position: usize, status: &Status) -> Result<(), Error> {
        let Call { cluster, repeat, .. } = self.call;
        let endpoint = cluster.endpoints.at(position);
        let outcome = AttemptOutcome::from_status(status);
        let error = endpoint.status_error(status);
        let is_write = repeat != RetryPolicy::Read;
        if is_write && matches!(outcome, AttemptOutcome::Indeterminate { .. }) {
            self.in_doubt = Some(error.clone());
        }
        // An open attempt may still apply a write, whatever another node says.
        let must_wait = is_write && !self.open.is_empty();
        if self.held.needs_renewal(&error) && self.in_doubt.is_none() && !must_wait {
            return self.renew_credential(position, error, outcome).await;
        }
        if !outcome.allows_retry(repeat) {
            let error = final_error(error, self.in_doubt.is_some(), outcome);
            if !must_wait {
                return Err(error);
            }
            self.plan = Plan::Stop(error);
            return Ok(());
        }
        tracing::debug!(endpoint = &*endpoint.address, status = ?status.code(), "attempt failed");
        cluster.endpoints.avoid(position);
        self.plan_retry(error, outcome);
        Ok(())
    }

    async fn renew_credential(
        &mut self,
        position: usize,
        rejection: AttemptError,
        outcome: AttemptOutcome,
    ) -> Result<(), Error> {
        // The other attempts carry the same credential, and the renewal is a call that may need the slot.
        self.open.clear();
        self.slot = None;
        self.held = self.call.cluster.credential(Some(&self.held), self.deadline).await.map_err(|renewal| {
            unresolved_rejection(rejection, &renewal).map_or(renewal, |error| final_error(error, false, outcome))
        })?;
        self.next_position = Some(position);
        self.plan = Plan::Wait;
        Ok(())
    }

    fn plan_retry(&mut self, error: AttemptError, outcome: AttemptOutcome) {
        let endpoints = &self.call.cluster.endpoints;
        let is_throttled = outcome == AttemptOutcome::Throttled;
        self.failures += 1;
        self.is_rejected |= error.rejects_credential();
        if is_throttled {
            self.throttled += 1;
            endpoints.call_limit.record_throttling();
            self.slot.take_if(|_| self.open.is_empty());
        }
        let (error, outcome) = self.best.record(error, outcome);
        // An endpoint that has not been tried yet needs no backoff, unless the call was throttled.
        let immediate_attempts = if is_throttled { 1 } else { endpoints.count() };
        let resume = Instant::now() + jittered_backoff(self.failures, immediate_attempts, BACKOFF);
        self.plan = match &self.plan {
            Plan::Stop(refusal) => Plan::Stop(self.unless_in_doubt(refusal.clone())),
            _ if !self.may_retry_at(resume) => Plan::Stop(self.unless_in_doubt(final_error(error, false, outcome))),
            _ if is_throttled && !self.open.is_empty() => Plan::Wait,
            _ => Plan::Retry(resume),
        };
    }

    fn may_retry_at(&self, resume: Instant) -> bool {
        let endpoints = &self.call.cluster.endpoints;
        let window = self.call.limits.retry_window;
        let is_outage = endpoints.has_served() && !self.is_rejected && window.is_none();
        let counted = if resume + DEADLINE_MARGIN >= self.deadline {
            self.failures
        } else if is_outage {
            0
        } else {
            self.failures - self.throttled
        };
        let all_have_responded =
            self.failures >= endpoints.count() && window.is_some_and(|window| self.started.elapsed() >= window);
        counted < MAX_FAILURES && !all_have_responded && resume < self.deadline
    }

    fn unless_in_doubt(&self, error: Error) -> Error {
        self.in_doubt.clone().map_or(error, Error::OutcomeUnknown)
    }

    /// Returns the error of a call that got no slot, because nodes have throttled this call or others.
    fn throttling_error(&self) -> Error {
        let endpoints = &self.call.cluster.endpoints;
        let throttling = to_wire_error(&ErrorCode::Throttling.into(), "");
        let unsent = (endpoints.at(endpoints.preferred()).status_error(&throttling), AttemptOutcome::Throttled);
        let (error, outcome) = self.best.current().unwrap_or(unsent);
        self.unless_in_doubt(final_error(error, false, outcome))
    }

    fn timeout_error(&mut self) -> Error {
        let endpoints = &self.call.cluster.endpoints;
        let position = self.open.first().map_or_else(|| endpoints.preferred(), |attempt| attempt.position);
        endpoints.avoid(position);
        let error = endpoints.at(position).error(Why::NoAnswer);
        match self.call.repeat {
            RetryPolicy::Read => Error::DeadlineExceeded(self.best.record(error, AttemptOutcome::NotApplied).0),
            _ => Error::OutcomeUnknown(error),
        }
    }
}

/// Waits for a response, and removes its attempt.
async fn first_response(open: &mut Vec<Attempt>) -> (Attempt, Result<Response<Bytes>, Status>) {
    poll_fn(|context| {
        for index in 0..open.len() {
            if let Poll::Ready(result) = open[index].pending.response.as_mut().poll(context) {
                return Poll::Ready((open.remove(index), result));
            }
        }
        Poll::Pending
    })
    .await
}
