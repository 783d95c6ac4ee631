//! Tests of hedging and retries, against scripted nodes and in virtual time.

use futures_util::future::join_all;
use parking_lot::Mutex;
use tokio::time::sleep;
use types::Consistency;

use super::*;
use crate::call_limit::{READ_WAIT, STARTUP_PERIOD};
use crate::failover::{ADMIN_LIMITS, DEFAULT_DEADLINE};
use crate::hedge_budget::MAX_HEDGES;
use crate::liveness::Liveness;
use crate::testing::TestCluster;

const SECOND: Duration = Duration::from_secs(1);
const NEVER: Duration = Duration::MAX;
const CALLS: usize = 50;
const LIMITS: CallLimits = CallLimits { deadline: DEFAULT_DEADLINE, retry_window: None };

/// How long a node takes to respond, and with which error.
type Reaction = (Duration, Option<ErrorCode>);

/// A client, and nodes that react to each attempt according to its number, counted from 0.
struct Scripted<F> {
    cluster: Cluster,
    script: F,
    attempts: Mutex<usize>,
}

impl<F: Fn(usize) -> Reaction + Sync> Scripted<F> {
    fn new(endpoints: usize, script: F) -> Self {
        let endpoint = |number| Endpoint::new(format!("node-{number}"), Transport::Test(TestCluster::default()));
        let endpoints = (0..endpoints).map(endpoint).collect();
        let cluster = Cluster::new(endpoints, true, None, Consistency::Linearizable, DEFAULT_DEADLINE);
        Self { cluster, script, attempts: Mutex::new(0) }
    }

    fn attempts(&self) -> usize {
        *self.attempts.lock()
    }

    /// Returns the address of the node that served the call.
    async fn call_with(&self, repeat: RetryPolicy, limits: CallLimits) -> Result<String, Error> {
        let send = |_: &Transport, _: &'static str, _: Request<Bytes>| {
            let mut attempts = self.attempts.lock();
            let (delay, failure) = (self.script)(*attempts);
            *attempts += 1;
            let response = async move {
                sleep(delay).await;
                failure.map_or(Ok(Response::new(Bytes::new())), |code| Err(to_wire_error(&code.into(), "r")))
            };
            PendingResponse { response: Box::pin(response), liveness: Liveness::default() }
        };
        let path = if repeat == RetryPolicy::Read { GetSecretValueRequest::PATH } else { "/write" };
        let call = Call { cluster: &self.cluster, repeat, limits, path, message: Bytes::new(), send: &send };
        Ok(call.run().await?.0.address.to_string())
    }

    async fn call(&self, repeat: RetryPolicy) -> Result<String, Error> {
        self.call_with(repeat, LIMITS).await
    }

    /// Makes concurrent calls, and returns how many succeed.
    async fn successes(&self, repeat: RetryPolicy) -> usize {
        join_all((0..CALLS).map(|_| self.call(repeat))).await.iter().flatten().count()
    }
}

#[tokio::test(start_paused = true)]
async fn slow_attempt_stays_open_beside_its_hedges() {
    let nodes = Scripted::new(3, |attempt| (if attempt == 0 { 14 * SECOND } else { NEVER }, None));
    assert_eq!(nodes.call(RetryPolicy::Read).await.unwrap(), "node-0");
    assert_eq!(nodes.attempts(), 3);
}

#[tokio::test(start_paused = true)]
async fn only_reads_and_writes_with_a_token_are_hedged() {
    for (repeat, limits, winner) in [
        (RetryPolicy::Read, LIMITS, "node-1"),
        (RetryPolicy::WithToken, LIMITS, "node-1"),
        (RetryPolicy::Idempotent, LIMITS, "node-0"),
        (RetryPolicy::Never, LIMITS, "node-0"),
        (RetryPolicy::Read, ADMIN_LIMITS, "node-0"),
    ] {
        let nodes = Scripted::new(3, |attempt| (if attempt == 0 { 9 * SECOND } else { Duration::ZERO }, None));
        assert_eq!(nodes.call_with(repeat, limits).await.unwrap(), winner, "{repeat:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn stall_fails_no_call_and_costs_one_budget() {
    let nodes = Scripted::new(3, |_| (9 * SECOND, None));
    assert_eq!(nodes.successes(RetryPolicy::Read).await, CALLS);
    assert_eq!(nodes.attempts(), CALLS + MAX_HEDGES);

    assert_eq!(nodes.successes(RetryPolicy::Read).await, CALLS);
    assert_eq!(nodes.attempts(), 2 * CALLS + MAX_HEDGES);
}

#[tokio::test(start_paused = true)]
async fn all_calls_and_the_watch_leave_a_paused_node() {
    let nodes = Scripted::new(3, |attempt| (if attempt < CALLS { NEVER } else { SECOND / 100 }, None));
    let abandonment = nodes.cluster.endpoints.at(0).abandonment();
    assert_eq!(nodes.successes(RetryPolicy::Read).await, CALLS);
    assert_eq!(nodes.attempts(), 2 * CALLS);
    assert!(abandonment.has_changed().unwrap());
}

#[tokio::test(start_paused = true)]
async fn watch_stays_on_a_node_that_serves_other_calls() {
    let nodes = Scripted::new(3, |attempt| (if attempt == 0 { NEVER } else { SECOND }, None));
    let abandonment = nodes.cluster.endpoints.at(0).abandonment();
    assert_eq!(nodes.successes(RetryPolicy::Read).await, CALLS);
    assert!(!abandonment.has_changed().unwrap());
}

#[tokio::test(start_paused = true)]
async fn refused_hedge_does_not_decide_an_open_write() {
    let denial = Some(ErrorCode::AccessDenied);
    for (first, expected) in [
        ((9 * SECOND, None), None),
        ((9 * SECOND, Some(ErrorCode::ServiceUnavailable)), denial),
        ((9 * SECOND, Some(ErrorCode::OutcomeUnknown)), Some(ErrorCode::OutcomeUnknown)),
        ((NEVER, None), Some(ErrorCode::OutcomeUnknown)),
    ] {
        let nodes = Scripted::new(3, |attempt| if attempt == 0 { first } else { (Duration::ZERO, denial) });
        let result = nodes.call(RetryPolicy::WithToken).await;
        assert_eq!(result.err().and_then(|error| error.code()), expected, "{first:?}");
        assert_eq!(nodes.attempts(), 2);
    }
}

#[tokio::test(start_paused = true)]
async fn failover_needs_no_budget() {
    let failure = |attempt| (attempt < 2 * CALLS).then_some(ErrorCode::ServiceUnavailable);
    let nodes = Scripted::new(3, |attempt| (SECOND / 100, failure(attempt)));
    assert_eq!(nodes.successes(RetryPolicy::Read).await, CALLS);
}

#[tokio::test(start_paused = true)]
async fn only_a_client_that_has_been_served_waits_out_an_outage() {
    let end = Instant::now() + 10 * SECOND;
    let outage = move || (Instant::now() < end).then_some(ErrorCode::ServiceUnavailable);
    let new = Scripted::new(3, |_| (Duration::ZERO, outage()));
    let served = Scripted::new(3, |attempt| (Duration::ZERO, outage().filter(|_| attempt > 0)));
    served.call(RetryPolicy::Read).await.unwrap();

    let (first_call, later_call) = tokio::join!(new.call(RetryPolicy::Read), served.call(RetryPolicy::Read));
    assert!(matches!(first_call, Err(Error::Unavailable(_))), "{first_call:?}");
    assert_eq!(new.attempts(), MAX_FAILURES);
    later_call.unwrap();
}

/// Returns a node that throttles the first attempt of each call, and then takes a second for each.
fn overloaded() -> Scripted<impl Fn(usize) -> Reaction + Sync> {
    Scripted::new(1, |attempt| if attempt < CALLS { (SECOND, Some(ErrorCode::Throttling)) } else { (SECOND, None) })
}

#[tokio::test(start_paused = true)]
async fn throttled_reads_wait_briefly_and_are_not_sent_again_without_a_slot() {
    let nodes = overloaded();
    sleep(STARTUP_PERIOD).await;
    let results = join_all((0..CALLS).map(|_| nodes.call(RetryPolicy::Read))).await;
    let successes = results.iter().flatten().count();
    assert!((1..=READ_WAIT.as_secs() + 1).contains(&(successes as u64)), "{successes}");
    assert_eq!(nodes.attempts(), CALLS + successes);
    for error in results.into_iter().filter_map(Result::err) {
        assert_eq!(error.code(), Some(ErrorCode::Throttling));
    }
}

#[tokio::test(start_paused = true)]
async fn writes_and_a_new_client_wait_for_a_slot() {
    for (age, repeat) in [(Duration::ZERO, RetryPolicy::Read), (STARTUP_PERIOD, RetryPolicy::WithToken)] {
        let nodes = overloaded();
        sleep(age).await;
        let limits = CallLimits { deadline: 60 * SECOND, ..LIMITS };
        for result in join_all((0..CALLS).map(|_| nodes.call_with(repeat, limits))).await {
            result.unwrap();
        }
    }
}

#[tokio::test(start_paused = true)]
async fn admin_call_stops_after_all_endpoints_respond() {
    for endpoints in [1, 3] {
        let nodes = Scripted::new(endpoints, |_| (10 * SECOND, Some(ErrorCode::ServiceUnavailable)));
        let error = nodes.call_with(RetryPolicy::Idempotent, ADMIN_LIMITS).await.unwrap_err();
        assert_eq!(nodes.attempts(), endpoints);
        assert!(matches!(error, Error::Unavailable(_)), "{error:?}");
    }
}
