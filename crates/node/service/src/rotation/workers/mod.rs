//! Rotators whose steps a program of the user's runs, on a machine of the user's.
//!
//! The node never connects to a worker, and never passes it a value. A step waits in the leader's [`queue`] until the
//! worker claims it through any node, and the worker then reads and writes the secret with its own permissions.

pub(crate) mod queue;

use std::sync::Arc;
use std::time::Duration;

use api::responses;
use proto::raft::v1::relay_worker_request::Request;
use proto::raft::v1::{ClaimStep, CompleteStep, RelayWorkerRequest, RelayWorkerResponse, TestWorker, WorkerStep};
use rotation::{Failure, Invocation, Purpose, Step};
use state::{RotatorKind, State};
use tasks::{FairPool, PoolLimits};
use tokio::time::{sleep, timeout};
use types::{AccountId, ApiError, ErrorCode, Principal, RoleName, SecretArn, UserName, VersionId, limits};

use super::messages::{ClaimRotationStepInput, CompleteRotationStepInput};
use super::rotators::{arn_of, no_such_rotator, parse_rotator_name};
use super::runtime::RotationState;
use crate::pipeline::audit::RecordableInput;
use crate::pipeline::authorize::{Action, Object, Target, authorize};
use crate::pipeline::caller::{Caller, ServiceResponse};
use crate::pipeline::replicated::Replicated;
use crate::pipeline::{Pipeline, RequestContext};
use queue::{Claim, REPORT_TIME};

/// The claims that wait on one node.
const POLLS: PoolLimits = PoolLimits { capacity: 1_024, share_percent: 50, waiters: 0 };
/// How often a waiting claim checks that its node still leads.
const LEADERSHIP_CHECK: Duration = Duration::from_millis(250);
/// The time for a relayed request and its response to travel.
const RELAY_TIME: Duration = Duration::from_secs(1);
/// The longest test. It has to find a worker and run within the time of one request.
const TEST_TIMEOUT: Duration = Duration::from_secs(3);
/// The size of a worker's message before the values are removed from it.
const MESSAGE_BYTES: usize = 2 * limits::SECRET_VALUE_BYTES;

/// The slots for waiting claims, shared fairly between accounts.
pub(crate) struct Polls(FairPool<Option<AccountId>>);

impl Default for Polls {
    fn default() -> Self {
        Self(FairPool::new(POLLS))
    }
}

pub(crate) struct ClaimOutput(pub(crate) Option<ClaimedStep>);

pub(crate) struct ClaimedStep(pub(crate) WorkerStep);

responses! {
    ClaimOutput: |output| {
        "Claimed": output.0,
    }
    ClaimedStep: |claimed| {
        "ClaimId": claimed.0.claim_id,
        "Step": claimed.0.step,
        "SecretId": claimed.0.secret,
        "VersionId": claimed.0.version_id,
        "RetiringVersionId": claimed.0.retiring_version_id,
        "TimeoutMs": claimed.0.timeout_ms,
    }
}

/// Handles `ClaimRotationStep`.
pub(crate) async fn claim<R: Replicated + 'static>(
    pipeline: &Pipeline<R>,
    caller: &Caller,
    mut input: ClaimRotationStepInput,
) -> Result<ServiceResponse<ClaimOutput>, ApiError> {
    let name = input.name.clone();
    let (rotator, account) = admit(pipeline, caller, name, &mut input).await?;
    let busy = |_| ApiError::new(ErrorCode::Throttling, "Too many workers are waiting on this node.");
    let _slot = pipeline.extension::<Polls>().0.try_acquire(account, 1).map_err(busy)?;
    let request = RelayWorkerRequest { rotator, request: Some(Request::Claim(ClaimStep {})) };
    let response = on_leader(pipeline, request, limits::WORKER_POLL).await?;
    Ok(ServiceResponse { output: ClaimOutput(response.step.map(ClaimedStep)), applied_index: 0, age: None })
}

/// Handles `CompleteRotationStep`.
pub(crate) async fn complete<R: Replicated + 'static>(
    pipeline: &Pipeline<R>,
    caller: &Caller,
    mut input: CompleteRotationStepInput,
) -> Result<ServiceResponse<()>, ApiError> {
    let name = input.name.clone();
    let (rotator, _) = admit(pipeline, caller, name, &mut input).await?;
    let claim_id = input.claim_id.filter(|id| id.parse::<types::KeyId>().is_ok());
    let claim_id = claim_id.ok_or_else(|| ApiError::validation("The claim ID must come from ClaimRotationStep."))?;
    let message = input.rotator_message.map(|text| text[..text.floor_char_boundary(MESSAGE_BYTES)].to_owned());
    let request = RelayWorkerRequest { rotator, request: Some(Request::Complete(CompleteStep { claim_id, message })) };
    on_leader(pipeline, request, Duration::ZERO).await?;
    Ok(ServiceResponse { output: (), applied_index: 0, age: None })
}

/// Has a worker test a version of a secret.
pub(super) async fn test<R: Replicated + 'static>(
    pipeline: &Pipeline<R>,
    rotator: &str,
    invocation: &Invocation,
) -> Result<(), Failure> {
    let limit = invocation.timeout.min(TEST_TIMEOUT);
    let test = TestWorker {
        secret: invocation.secret.to_string(),
        version_id: invocation.token.to_string(),
        timeout_ms: milliseconds(limit),
    };
    let request = RelayWorkerRequest { rotator: rotator.to_owned(), request: Some(Request::Test(test)) };
    let response = on_leader(pipeline, request, 2 * limit + REPORT_TIME).await;
    let RelayWorkerResponse { failure, message, .. } = response.map_err(|error| Failure::new(error.message))?;
    failure.map_or(Ok(()), |failure| Err(Failure::new(failure).with_rotator_message(&message.unwrap_or_default())))
}

/// Serves a request on the leader. Returns `None` if this node does not lead.
pub(crate) async fn serve<R: Replicated>(
    pipeline: &Pipeline<R>,
    RelayWorkerRequest { rotator, request }: RelayWorkerRequest,
) -> Option<RelayWorkerResponse> {
    let term = pipeline.replicated.leading_term()?;
    let queue = &pipeline.extension::<RotationState>().steps;
    let mut response = RelayWorkerResponse::default();
    match request? {
        Request::Claim(ClaimStep {}) => {
            let deposed = async {
                while pipeline.replicated.leading_term() == Some(term) && !(pipeline.is_sealed)() {
                    sleep(LEADERSHIP_CHECK).await;
                }
            };
            tokio::select! {
                claim = queue.claim(&rotator) => {
                    response.step = Some(describe(claim, &pipeline.replicated.local_state().state));
                }
                _ = timeout(limits::WORKER_POLL, deposed) => {}
            }
        }
        Request::Complete(CompleteStep { claim_id, message }) => queue.complete(&rotator, &claim_id, message),
        Request::Test(TestWorker { secret, version_id, timeout_ms }) => {
            let invocation = Invocation {
                step: Step::TestSecret,
                secret: SecretArn::from_stored(&secret),
                token: VersionId::parse(&version_id).ok()?,
                timeout: Duration::from_millis(timeout_ms),
                may_reset: false,
                purpose: Purpose::Test,
            };
            if let Err(failure) = queue.run(&rotator.into(), &invocation).await {
                response.failure = Some(failure.message);
                response.message = failure.rotator_message;
            }
        }
    }
    Some(response)
}

/// Resolves the identity that an administrator names as a rotator's worker to `user/NAME` or `role/NAME`.
pub(super) fn resolve_identity(given: &str, account: AccountId, state: &State) -> Result<String, ApiError> {
    let (kind, name) = given.split_once('/').map_or((None, given), |(kind, name)| (Some(kind), name));
    let user = UserName::parse(name).ok().filter(|_| matches!(kind, None | Some("user")));
    let user = user.and_then(|name| state.user_named(account, &name)).map(|user| format!("user/{}", user.name));
    let role = RoleName::parse(name).ok().filter(|_| matches!(kind, None | Some("role")));
    let role = role.and_then(|name| state.role_named(account, &name)).map(|role| format!("role/{}", role.name));
    match (user, role) {
        (Some(identity), None) | (None, Some(identity)) => Ok(identity),
        (Some(user), Some(role)) => Err(ApiError::new(
            ErrorCode::InvalidParameter,
            format!("The worker is ambiguous. Specify {user} or {role}."),
        )),
        (None, None) => Err(ApiError::new(
            ErrorCode::InvalidParameter,
            "The worker must be an existing user, service or role. Create one with `conclave access add-service`.",
        )),
    }
}

/// The target of a worker's requests. The rotator names who may make them, so they need no policy.
struct WorkerRequest;

impl Target for WorkerRequest {
    fn resource(&self) -> Option<&str> {
        None
    }

    fn object<'v>(&'v self, _: &'v RequestContext<'_>) -> Object<'v> {
        Object::Any
    }

    fn is_allowed_by_default(&self) -> bool {
        true
    }
}

/// Checks that the caller is the rotator's worker, and records the request. Returns the rotator's ARN and account.
async fn admit<R: Replicated, I: RecordableInput>(
    pipeline: &Pipeline<R>,
    caller: &Caller,
    name: Option<String>,
    input: &mut I,
) -> Result<(String, Option<AccountId>), ApiError> {
    let mut record = pipeline.open_record(Action::ServeRotator, caller);
    input.show(&mut record);
    let result = async {
        let _turn = pipeline.enter(caller)?;
        let ctx = pipeline.linearizable_view(caller, &mut record).await?;
        pipeline.throttle.charge(&ctx.principal, caller.arrived)?;
        let name = parse_rotator_name(name)?;
        authorize(&ctx, Action::ServeRotator, &WorkerRequest, &mut record.decision)?;
        let arn = arn_of(&ctx.namespace, &name);
        let rotator = ctx.state().rotator(&ctx.namespace, &arn).ok_or_else(|| no_such_rotator(&name))?;
        if !matches!(&rotator.settings.kind, RotatorKind::Worker { identity } if is_identity(&ctx.principal, identity))
        {
            let message = format!(
                "{} is not the worker of the rotator {name}. Only the identity that `conclave rotator create --worker` \
                 has named may serve it.",
                ctx.principal.arn()
            );
            return Err(ApiError::new(ErrorCode::AccessDenied, message));
        }
        Ok((arn, ctx.principal.account()))
    }
    .await;
    record.end(result).await
}

fn is_identity(principal: &Principal, identity: &str) -> bool {
    match (principal, identity.split_once('/')) {
        (Principal::User(user), Some(("user", name))) => user.name.as_str().eq_ignore_ascii_case(name),
        (Principal::Session(session), Some(("role", name))) => session.role_name.as_str().eq_ignore_ascii_case(name),
        _ => false,
    }
}

/// Runs a request on the leader, where it takes at most `duration`.
async fn on_leader<R: Replicated>(
    pipeline: &Pipeline<R>,
    request: RelayWorkerRequest,
    duration: Duration,
) -> Result<RelayWorkerResponse, ApiError> {
    let response = match pipeline.replicated.leading_term() {
        Some(_) => serve(pipeline, request).await,
        None => pipeline.replicated.relay_worker(request, duration + RELAY_TIME).await,
    };
    response.ok_or(ApiError::NO_QUORUM)
}

fn describe(Claim { id, invocation }: Claim, state: &State) -> WorkerStep {
    let secret = state.secret_by_arn(&invocation.secret).filter(|_| invocation.step == Step::RetireSecret);
    let retirement = secret.and_then(|secret| state.retirement(secret.uid));
    WorkerStep {
        claim_id: id,
        step: invocation.step.name().to_owned(),
        secret: invocation.secret.to_string(),
        version_id: invocation.token.to_string(),
        retiring_version_id: retirement.map(Arc::as_ref).map(|retirement| retirement.version.to_string()),
        timeout_ms: milliseconds(invocation.timeout),
    }
}

pub(super) fn milliseconds(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
