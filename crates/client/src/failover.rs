//! What a client's calls share: endpoints, credentials, deadlines and backoff.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use proto::prost::Message;
use proto::prost::bytes::Bytes;
use proto::{Method, REGION_METADATA, SESSION_TOKEN_METADATA};
use tokio::time::{Instant, timeout_at};
use tonic::metadata::{Ascii, MetadataValue};
use tonic::{Request, Status};
use types::backoff::{Backoff, jitter, spread};
use types::consistency::CONSISTENCY_HEADER;
use types::user_agent::{ROTATING, WATCHING};
use types::{Consistency, Region};
use zeroize::Zeroizing;

use crate::attempts::{Call, CallLimits};
use crate::caller::{CallCredential, Caller, Credential};
use crate::credential_source::RenewalError;
use crate::endpoints::{Endpoint, Endpoints};
use crate::error::{Error, Why};
use crate::instance::Instance;
use crate::link::unary;
use crate::retry::{AttemptOutcome, RetryPolicy, final_error};

/// Default deadline for a call, including retries.
pub(crate) const DEFAULT_DEADLINE: Duration = Duration::from_secs(15);
/// An administrative call that takes longer than its retry window has already waited for a quorum on the server, so its
/// response is final.
pub(crate) const ADMIN_LIMITS: CallLimits =
    CallLimits { deadline: Duration::from_secs(60), retry_window: Some(Duration::from_secs(5)) };
/// The time that a node may take to search a backup, plus a margin.
const BACKUP_SEARCH_DEADLINE: Duration = Duration::from_secs(11 * 60);
/// The longest delay before each retry of an endpoint.
pub(crate) const BACKOFF: Backoff = Backoff { initial: Duration::from_millis(50), max: Duration::from_secs(1) };
/// A call that needs no credential, and that is not audited.
const HEALTH_CHECK: &str = "/grpc.health.v1.Health/Check";

/// Resolves to the endpoint that responded and its response.
type CallFuture<'a> = Pin<Box<dyn Future<Output = Result<(&'a Endpoint, Bytes), Error>> + Send + 'a>>;

/// The endpoints, credentials and settings that a client's calls share.
#[derive(Clone)]
pub(crate) struct Cluster {
    pub(crate) endpoints: Arc<Endpoints>,
    region: Option<MetadataValue<Ascii>>,
    /// The consistency header for reads. `None` for the default, linearizable.
    consistency: Option<MetadataValue<Ascii>>,
    caller: Caller,
    deadline: Duration,
    pub(crate) instance: Arc<Instance>,
    /// True if reads are marked as covered by a watch, and watches report the versions that the instance holds.
    pub(crate) is_watching: bool,
    is_rotating: bool,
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
        let endpoints = Arc::new(Endpoints::new(endpoints, first));
        let caller = Caller::Fixed(Credential::Certificate);
        let cluster = Self {
            endpoints,
            region: None,
            consistency: None,
            caller,
            deadline,
            instance: Arc::default(),
            is_watching: false,
            is_rotating: false,
        };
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

    pub(crate) fn with_new_instance(&self) -> Self {
        Self { instance: Arc::default(), ..self.clone() }
    }

    pub(crate) fn with_watching(&self, is_watching: bool) -> Self {
        Self { is_watching, ..self.clone() }
    }

    pub(crate) fn for_rotation(&self) -> Self {
        Self { is_rotating: true, ..self.clone() }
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
        self.endpoints.addresses()
    }

    /// Makes a call with retries, limited by the client's deadline.
    ///
    /// # Errors
    /// Once an attempt may have applied a write, any failure of the call is [`Error::OutcomeUnknown`], regardless of
    /// how later attempts failed.
    pub(crate) async fn call<M: Method>(&self, repeat: RetryPolicy, message: M) -> Result<M::Response, Error> {
        self.call_with_limits(repeat, CallLimits { deadline: self.deadline, retry_window: None }, message).await
    }

    /// Makes an administrative call, which stops retrying once every endpoint has reported an outcome.
    pub(crate) async fn call_admin<M: Method>(&self, repeat: RetryPolicy, message: M) -> Result<M::Response, Error> {
        self.call_with_limits(repeat, ADMIN_LIMITS, message).await
    }

    /// Makes a call that requires the node to read a backup, with a correspondingly long deadline.
    pub(crate) async fn call_backup_search<M: Method>(
        &self,
        repeat: RetryPolicy,
        message: M,
    ) -> Result<M::Response, Error> {
        self.call_with_limits(repeat, CallLimits { deadline: BACKUP_SEARCH_DEADLINE, ..ADMIN_LIMITS }, message).await
    }

    /// Waits until any node responds, for at most `deadline`.
    pub(crate) async fn probe(&self, deadline: Duration) {
        let anonymous = self.with_caller(Caller::Fixed(Credential::Certificate));
        let limits = CallLimits { deadline, retry_window: None };
        let _any_outcome = anonymous.call_encoded(RetryPolicy::Read, limits, HEALTH_CHECK, Bytes::new()).await;
    }

    async fn call_with_limits<M: Method>(
        &self,
        repeat: RetryPolicy,
        limits: CallLimits,
        message: M,
    ) -> Result<M::Response, Error> {
        let encoded = Bytes::from_owner(Zeroizing::new(message.encode_to_vec()));
        drop(message);
        let (endpoint, response) = self.call_encoded(repeat, limits, M::PATH, encoded).await?;
        M::Response::decode(response).map_err(|error| {
            let status = Status::internal(format!("Cannot decode the response: {error}"));
            final_error(
                endpoint.status_error(&status),
                repeat != RetryPolicy::Read,
                AttemptOutcome::from_status(&status),
            )
        })
    }

    /// Boxes the call, so that it is compiled once instead of for each method.
    fn call_encoded(
        &self,
        repeat: RetryPolicy,
        limits: CallLimits,
        path: &'static str,
        message: Bytes,
    ) -> CallFuture<'_> {
        Box::pin(Call { cluster: self, repeat, limits, path, message, send: &unary }.run())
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
        held.map_err(|_| Error::DeadlineExceeded(endpoint.error(Why::NoAnswer)))?.map_err(|error| match error {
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
        // This follows the signature, because tonic appends its own name.
        if let Ok(user_agent) = self.user_agent().parse() {
            request.metadata_mut().insert("user-agent", user_agent);
        }
        request
    }

    fn user_agent(&self) -> String {
        let mut user_agent = self.instance.user_agent();
        for (word, applies) in [(WATCHING, self.is_watching), (ROTATING, self.is_rotating)] {
            if applies {
                user_agent.push(' ');
                user_agent.push_str(word);
            }
        }
        user_agent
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
    use super::*;
    use crate::attempts::MAX_FAILURES;

    #[test]
    fn backoff_starts_in_second_round_and_is_capped() {
        let pauses: Vec<u128> =
            (1..=MAX_FAILURES).map(|attempt| backoff_ceiling(attempt, 3, BACKOFF).as_millis()).collect();
        assert_eq!(pauses, [0, 0, 50, 100, 200, 400, 800, 1_000, 1_000, 1_000]);
        assert_eq!(backoff_ceiling(usize::MAX, 1, BACKOFF), BACKOFF.max);
        // A throttled client always backs off.
        assert_eq!(backoff_ceiling(1, 1, BACKOFF), BACKOFF.initial);
    }

    #[test]
    fn random_below_respects_bound() {
        assert_eq!((random_below(0), random_below(1)), (0, 0));
        assert!((0..100).all(|_| random_below(3) < 3));
    }
}
