//! Endpoint selection, retries and failover for unary calls.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use jiff::Timestamp;
use proto::prost::Message;
use proto::prost::bytes::Bytes;
use proto::secrets::v1::GetSecretValueRequest;
use proto::{Method, REGION_METADATA, SESSION_TOKEN_METADATA};
use tokio::time::{Instant, sleep_until, timeout, timeout_at};
use tonic::metadata::{Ascii, MetadataValue};
use tonic::{Request, Response, Status};
use types::backoff::{Backoff, jitter, spread};
use types::consistency::CONSISTENCY_HEADER;
use types::{Consistency, Region};
use zeroize::Zeroizing;

use crate::caller::{CallCredential, Caller, Credential, unresolved_rejection};
use crate::credential_source::RenewalError;
use crate::error::{AttemptError, Error, Why};
use crate::link::{ResponseFuture, Transport, unary};
use crate::liveness::no_response;
use crate::retry::{AttemptOutcome, BestFailure, RetryPolicy, final_error};
use crate::retry_budget::{RetryBudget, Turn};

/// Default deadline for a call, including retries.
pub(crate) const DEFAULT_DEADLINE: Duration = Duration::from_secs(15);
/// Deadline for an administrative call.
const ADMIN_DEADLINE: Duration = Duration::from_secs(60);
/// Period during which an administrative call retries endpoints that have already responded. A call that takes longer
/// than this has already waited for a quorum on the server, so its response is final.
const ADMIN_RETRY_WINDOW: Duration = Duration::from_secs(5);
/// The time that a node may take to search a backup, plus a margin.
const BACKUP_SEARCH_DEADLINE: Duration = Duration::from_secs(11 * 60);
/// Maximum number of attempts per call, across all endpoints. Throttled attempts do not count, because the cluster is
/// making progress, and a burst of clients takes longer to serve than these attempts last.
const MAX_ATTEMPTS: usize = 10;
/// Throttled attempts do count this close to the deadline, which would leave a write in flight with an unknown outcome.
const DEADLINE_MARGIN: Duration = Duration::from_secs(1);
/// How long the first attempt to read a value waits for a busy node, if there are other nodes.
const FIRST_READ_TIMEOUT: Duration = Duration::from_secs(4);
/// The longest delay before each retry of an endpoint.
pub(crate) const BACKOFF: Backoff = Backoff { initial: Duration::from_millis(50), max: Duration::from_secs(1) };

#[derive(Clone, Copy, Debug)]
struct RetryLimits {
    /// Deadline for all attempts together.
    whole: Duration,
    /// Period during which endpoints are retried. Each endpoint is tried once regardless.
    again: Duration,
}

/// Sends one attempt to an endpoint.
type SendFn<'a> = dyn Fn(Transport, Request<Bytes>) -> ResponseFuture + Sync + 'a;
/// Resolves to the endpoint that responded and its response.
type RetryFuture<'a> = Pin<Box<dyn Future<Output = Result<(&'a Endpoint, Bytes), Error>> + Send + 'a>>;

pub(crate) struct Endpoint {
    pub(crate) address: Arc<str>,
    pub(crate) link: Transport,
}

/// The cluster's endpoints, shared by a client and all clients derived from it.
pub(crate) struct Endpoints {
    all: Vec<Endpoint>,
    /// The endpoint that calls try first: the last one that responded or, after a failure, the next one in the list.
    preferred: AtomicUsize,
    budget: RetryBudget,
}

impl Endpoints {
    pub(crate) fn count(&self) -> usize {
        self.all.len()
    }

    /// Returns the endpoint to try first. It leaves a node that has gone silent, even if a watch still waits for it.
    pub(crate) fn preferred(&self) -> usize {
        let position = self.preferred.load(Ordering::Relaxed);
        if matches!(&self.at(position).link, Transport::Channel(node) if node.is_silent()) {
            self.avoid(position);
        }
        self.preferred.load(Ordering::Relaxed)
    }

    /// Returns the endpoint at `position`, wrapping around.
    pub(crate) fn at(&self, position: usize) -> &Endpoint {
        &self.all[position % self.all.len()]
    }

    fn prefer(&self, position: usize) {
        self.preferred.store(position % self.all.len(), Ordering::Relaxed);
    }

    /// Makes the next endpoint the preferred one, unless a concurrent call has already changed the preference.
    pub(crate) fn avoid(&self, position: usize) {
        let (position, next) = (position % self.all.len(), (position + 1) % self.all.len());
        // A failure means that another call won the race.
        let _ = self.preferred.compare_exchange(position, next, Ordering::Relaxed, Ordering::Relaxed);
    }
}

/// The endpoints, credentials and settings that a client's calls share.
#[derive(Clone)]
pub(crate) struct Cluster {
    pub(crate) endpoints: Arc<Endpoints>,
    region: Option<MetadataValue<Ascii>>,
    /// The consistency header for reads. `None` for the default, linearizable.
    consistency: Option<MetadataValue<Ascii>>,
    caller: Caller,
    deadline: Duration,
}

impl Cluster {
    pub(crate) fn new(
        endpoints: Vec<Endpoint>,
        in_order: bool,
        region: Option<&Region>,
        consistency: Consistency,
        deadline: Duration,
    ) -> Self {
        let first = if in_order { 0 } else { random_below(endpoints.len()) };
        let endpoints =
            Arc::new(Endpoints { all: endpoints, preferred: AtomicUsize::new(first), budget: RetryBudget::default() });
        let caller = Caller::Fixed(Credential::Certificate);
        let cluster = Self { endpoints, region: None, consistency: None, caller, deadline };
        let cluster = cluster.with_consistency(consistency);
        match region {
            Some(region) => cluster.in_region(region),
            None => cluster,
        }
    }

    pub(crate) fn with_caller(&self, caller: Caller) -> Self {
        Self { caller, ..self.clone() }
    }

    pub(crate) fn in_region(&self, region: &Region) -> Self {
        Self { region: region.as_str().parse().ok(), ..self.clone() }
    }

    pub(crate) fn with_deadline(&self, deadline: Duration) -> Self {
        Self { deadline, ..self.clone() }
    }

    pub(crate) fn with_consistency(&self, consistency: Consistency) -> Self {
        let relaxed = Some(consistency).filter(|consistency| *consistency != Consistency::Linearizable);
        Self { consistency: relaxed.and_then(|consistency| consistency.to_string().parse().ok()), ..self.clone() }
    }

    pub(crate) fn linearizable(&self) -> Self {
        self.with_consistency(Consistency::Linearizable)
    }

    pub(crate) fn signs(&self) -> bool {
        self.caller.signs()
    }

    pub(crate) fn has_replaced(&self, held: &CallCredential) -> bool {
        self.caller.has_replaced(held)
    }

    pub(crate) fn addresses(&self) -> impl Iterator<Item = &str> {
        self.endpoints.all.iter().map(|endpoint| &*endpoint.address)
    }

    /// Makes a call with retries, limited by [`MAX_ATTEMPTS`] and the client's deadline.
    ///
    /// # Errors
    /// Once an attempt may have applied a write, any failure of the call is [`Error::OutcomeUnknown`], regardless of
    /// how later attempts failed.
    pub(crate) async fn call<M: Method>(&self, repeat: RetryPolicy, message: M) -> Result<M::Response, Error> {
        let limits = RetryLimits { whole: self.deadline, again: self.deadline };
        self.call_with_limits(repeat, limits, message).await
    }

    /// Makes an administrative call, which stops retrying once every endpoint has reported an outcome.
    pub(crate) async fn call_admin<M: Method>(&self, repeat: RetryPolicy, message: M) -> Result<M::Response, Error> {
        let limits = RetryLimits { whole: ADMIN_DEADLINE, again: ADMIN_RETRY_WINDOW };
        self.call_with_limits(repeat, limits, message).await
    }

    /// Makes a call that requires the node to read a backup, with a correspondingly long deadline.
    pub(crate) async fn call_backup_search<M: Method>(
        &self,
        repeat: RetryPolicy,
        message: M,
    ) -> Result<M::Response, Error> {
        self.call_with_limits(repeat, RetryLimits { whole: BACKUP_SEARCH_DEADLINE, again: ADMIN_RETRY_WINDOW }, message)
            .await
    }

    async fn call_with_limits<M: Method>(
        &self,
        repeat: RetryPolicy,
        limits: RetryLimits,
        message: M,
    ) -> Result<M::Response, Error> {
        let encoded = Bytes::from_owner(Zeroizing::new(message.encode_to_vec()));
        drop(message);
        let send = |link, request| unary(link, M::PATH, request);
        let (endpoint, response) = self.boxed_retry_loop(repeat, limits, M::PATH, encoded, &send).await?;
        M::Response::decode(response).map_err(|error| {
            let status = Status::internal(format!("Cannot decode the response: {error}"));
            final_error(
                endpoint.status_error(&status),
                repeat != RetryPolicy::Read,
                AttemptOutcome::from_status(&status),
            )
        })
    }

    /// Boxes the retry loop, so that it is compiled once instead of for each method.
    fn boxed_retry_loop<'a>(
        &'a self,
        repeat: RetryPolicy,
        limits: RetryLimits,
        path: &'static str,
        message: Bytes,
        send: &'a SendFn<'a>,
    ) -> RetryFuture<'a> {
        Box::pin(self.retry_loop(repeat, limits, path, message, send))
    }

    /// Sends the message until an attempt succeeds or retrying stops. Returns the endpoint and its response.
    async fn retry_loop(
        &self,
        repeat: RetryPolicy,
        limits: RetryLimits,
        path: &'static str,
        message: Bytes,
        send: &SendFn<'_>,
    ) -> Result<(&Endpoint, Bytes), Error> {
        let started = Instant::now();
        let deadline = started + limits.whole;
        let first = self.endpoints.preferred();
        let mut held = self.credential(None, deadline).await?;
        // The latest attempt that may have applied the write. Its error takes precedence over those of attempts that
        // definitely changed nothing.
        let mut in_doubt = None;
        let mut best = BestFailure::default();
        let mut attempt = 0;
        let mut throttled = 0;
        let budget = &self.endpoints.budget;
        let mut turn = Turn::default();
        let reads_value = path == GetSecretValueRequest::PATH;
        loop {
            let position = first + attempt;
            let endpoint = self.endpoints.at(position);
            let request = self.request(endpoint, path, message.clone(), repeat, &held);
            let sent = match reads_value && attempt == 0 && self.endpoints.count() > 1 {
                true => timeout_at(deadline, self.first_read(endpoint, request, send)).await,
                false => timeout_at(deadline, send(endpoint.link.clone(), request)).await,
            };
            if sent.is_err() {
                budget.record_overload();
                self.endpoints.avoid(position);
            }
            let status = match sent {
                Ok(Ok(response)) => {
                    budget.record_success();
                    self.endpoints.prefer(position);
                    return Ok((endpoint, response.into_inner()));
                }
                Ok(Err(status)) => status,
                Err(_) if repeat == RetryPolicy::Read => {
                    return Err(Error::DeadlineExceeded(
                        best.record(endpoint.error(Why::NoAnswer), AttemptOutcome::NotApplied).0,
                    ));
                }
                Err(_) => return Err(endpoint.timeout_error(repeat)),
            };

            let outcome = AttemptOutcome::from_status(&status);
            let error = endpoint.status_error(&status);
            if repeat != RetryPolicy::Read && matches!(outcome, AttemptOutcome::Indeterminate { .. }) {
                in_doubt = Some(error.clone());
            }
            if held.needs_renewal(&error) && in_doubt.is_none() {
                // The renewal is a call that may need the turn.
                turn = Turn::default();
                held = self.credential(Some(&held), deadline).await.map_err(|renewal| {
                    unresolved_rejection(error, &renewal).map_or(renewal, |error| final_error(error, false, outcome))
                })?;
                continue;
            }
            if !outcome.allows_retry(repeat) {
                return Err(final_error(error, in_doubt.is_some(), outcome));
            }
            self.endpoints.avoid(position);
            tracing::debug!(endpoint = &*endpoint.address, attempt, status = ?status.code(), "attempt failed");

            attempt += 1;
            let pause = self.backoff_before(attempt, outcome);
            let resume = Instant::now() + pause;
            let mut is_over_budget = false;
            if outcome == AttemptOutcome::Throttled {
                throttled += 1;
                budget.record_overload();
                let allowed = timeout_at(deadline - DEADLINE_MARGIN, budget.allows_retry(&mut turn, reads_value));
                is_over_budget = allowed.await != Ok(true);
            }
            let has_time = resume + DEADLINE_MARGIN < deadline;
            let counted = if has_time { attempt - throttled } else { attempt };
            let all_have_responded = attempt >= self.endpoints.count() && started.elapsed() >= limits.again;
            let (error, outcome) = best.record(error, outcome);
            if counted >= MAX_ATTEMPTS || all_have_responded || is_over_budget || resume >= deadline {
                return Err(in_doubt.map_or_else(|| final_error(error, false, outcome), Error::OutcomeUnknown));
            }
            sleep_until(resume).await;
        }
    }

    /// Makes an attempt that ends after [`FIRST_READ_TIMEOUT`].
    async fn first_read(
        &self,
        endpoint: &Endpoint,
        mut request: Request<Bytes>,
        send: &SendFn<'_>,
    ) -> Result<Response<Bytes>, Status> {
        // A node without a quorum reports that shortly before this time. The margin keeps tonic from enforcing it.
        request.set_timeout(FIRST_READ_TIMEOUT + BACKOFF.initial);
        timeout(FIRST_READ_TIMEOUT, send(endpoint.link.clone(), request)).await.unwrap_or_else(|_| {
            self.endpoints.budget.record_overload();
            Err(no_response())
        })
    }

    /// Returns the caller's credential, or a replacement for a rejected one.
    ///
    /// # Errors
    /// Fails if a credential cannot be obtained before `deadline`. In that case, the call itself is not sent.
    pub(crate) async fn credential(
        &self,
        rejected: Option<&CallCredential>,
        deadline: Instant,
    ) -> Result<CallCredential, Error> {
        let endpoint = self.endpoints.at(self.endpoints.preferred());
        let held = timeout_at(deadline, self.caller.credential(rejected)).await;
        held.map_err(|_| endpoint.timeout_error(RetryPolicy::Read))?.map_err(|error| match error {
            RenewalError::Cluster(error) => error,
            local => Error::Unavailable(endpoint.error(Why::Credentials(local.to_string()))),
        })
    }

    /// Builds the request for an endpoint, including its metadata and credential.
    pub(crate) fn request(
        &self,
        endpoint: &Endpoint,
        path: &str,
        message: Bytes,
        repeat: RetryPolicy,
        held: &CallCredential,
    ) -> Request<Bytes> {
        let mut request = Request::new(message);
        if let Some(region) = &self.region {
            request.metadata_mut().insert(REGION_METADATA, region.clone());
        }
        if let Some(consistency) = self.consistency.as_ref().filter(|_| repeat == RetryPolicy::Read) {
            request.metadata_mut().insert(CONSISTENCY_HEADER, consistency.clone());
        }
        match &held.proof {
            Credential::Certificate => {}
            Credential::Token(token) => {
                request.metadata_mut().insert(SESSION_TOKEN_METADATA, token.clone());
            }
            Credential::Signature(signer) => signer.sign(&mut request, &endpoint.address, path, Timestamp::now()),
        }
        request
    }

    /// Returns the backoff before an attempt: zero for an endpoint that has not been tried yet, otherwise random. A
    /// throttled call always backs off.
    fn backoff_before(&self, attempt: usize, outcome: AttemptOutcome) -> Duration {
        let immediate_attempts = if outcome == AttemptOutcome::Throttled { 1 } else { self.endpoints.count() };
        jittered_backoff(attempt, immediate_attempts, BACKOFF)
    }
}

impl Endpoint {
    pub(crate) fn status_error(&self, status: &Status) -> AttemptError {
        self.error(Why::from_status(status))
    }

    pub(crate) fn error(&self, why: Why) -> AttemptError {
        AttemptError { endpoint: self.address.to_string(), why }
    }

    fn timeout_error(&self, repeat: RetryPolicy) -> Error {
        let error = self.error(Why::NoAnswer);
        if repeat == RetryPolicy::Read { Error::DeadlineExceeded(error) } else { Error::OutcomeUnknown(error) }
    }
}

/// Returns an exponential backoff with full jitter. The first `at_once` attempts have no backoff.
pub(crate) fn jittered_backoff(attempt: usize, at_once: usize, backoff: Backoff) -> Duration {
    let longest = backoff_ceiling(attempt, at_once, backoff);
    jitter(Duration::ZERO..=longest, random())
}

pub(crate) fn with_jitter(interval: Duration) -> Duration {
    spread(interval, random())
}

/// Returns 0 if no randomness is available.
pub(crate) fn random() -> u32 {
    getrandom::u32().unwrap_or(0)
}

fn backoff_ceiling(attempt: usize, at_once: usize, backoff: Backoff) -> Duration {
    let Some(retries) = attempt.checked_sub(at_once) else { return Duration::ZERO };
    backoff.delay(u32::try_from(retries).unwrap_or(u32::MAX))
}

/// Returns a random number below `end`, or 0 if `end` is 0 or no randomness is available.
fn random_below(end: usize) -> usize {
    usize::try_from(random()).unwrap_or(0).checked_rem(end).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use proto::to_wire_error;
    use tokio::time::sleep;
    use types::ErrorCode;

    use super::*;
    use crate::testing::TestCluster;

    #[test]
    fn backoff_starts_in_second_round_and_is_capped() {
        let pauses: Vec<u128> =
            (1..=MAX_ATTEMPTS).map(|attempt| backoff_ceiling(attempt, 3, BACKOFF).as_millis()).collect();
        assert_eq!(pauses, [0, 0, 50, 100, 200, 400, 800, 1_000, 1_000, 1_000]);
        assert_eq!(backoff_ceiling(usize::MAX, 1, BACKOFF), BACKOFF.max);
        // A throttled client always backs off.
        assert_eq!(backoff_ceiling(1, 1, BACKOFF), BACKOFF.initial);
    }

    fn cluster(endpoints: usize) -> Cluster {
        let endpoint = |number| Endpoint {
            address: format!("node-{number}:7400").into(),
            link: Transport::Test(TestCluster::default()),
        };
        Cluster::new((0..endpoints).map(endpoint).collect(), true, None, Consistency::Linearizable, DEFAULT_DEADLINE)
    }

    #[tokio::test(start_paused = true)]
    async fn read_leaves_a_busy_node() {
        let cluster = cluster(3);
        let attempts = AtomicUsize::new(0);
        let send = |_: Transport, _: Request<Bytes>| -> ResponseFuture {
            match attempts.fetch_add(1, Ordering::Relaxed) {
                0 => Box::pin(std::future::pending()),
                _ => Box::pin(async { Ok(Response::new(Bytes::new())) }),
            }
        };
        let limits = RetryLimits { whole: DEFAULT_DEADLINE, again: DEFAULT_DEADLINE };
        let read = cluster.retry_loop(RetryPolicy::Read, limits, GetSecretValueRequest::PATH, Bytes::new(), &send);
        assert_eq!(&*read.await.unwrap().0.address, "node-1:7400");
    }

    /// Makes a call against endpoints that each report no quorum after ten seconds. Returns the number of attempts, the
    /// elapsed time and the error.
    async fn call_without_quorum(endpoints: usize) -> (usize, Duration, Error) {
        let cluster = cluster(endpoints);
        let attempts = AtomicUsize::new(0);
        let started = Instant::now();
        let send = |_: Transport, _: Request<Bytes>| -> ResponseFuture {
            attempts.fetch_add(1, Ordering::Relaxed);
            Box::pin(async {
                sleep(Duration::from_secs(10)).await;
                Err(to_wire_error(&ErrorCode::ServiceUnavailable.into(), "r"))
            })
        };
        let limits = RetryLimits { whole: ADMIN_DEADLINE, again: ADMIN_RETRY_WINDOW };
        let error = cluster.retry_loop(RetryPolicy::Idempotent, limits, "/", Bytes::new(), &send).await.err().unwrap();
        (attempts.into_inner(), started.elapsed(), error)
    }

    #[tokio::test(start_paused = true)]
    async fn admin_call_stops_after_all_endpoints_respond() {
        for endpoints in [1, 3] {
            let (attempts, took, error) = call_without_quorum(endpoints).await;
            assert_eq!(attempts, endpoints);
            // Virtual time.
            assert_eq!(took.as_secs(), 10 * endpoints as u64);
            assert!(matches!(error, Error::Unavailable(_)), "{error:?}");
        }
    }

    #[test]
    fn random_below_respects_bound() {
        assert_eq!((random_below(0), random_below(1)), (0, 0));
        assert!((0..100).all(|_| random_below(3) < 3));
    }
}
