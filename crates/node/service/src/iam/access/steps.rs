//! Operations that consist of several IAM calls.
//!
//! The calls are planned and authorized on one snapshot, so that a missing permission changes nothing. Each then passes
//! through the pipeline like any other request, and gets its own audit record. If one loses a race, the rest of the
//! work is planned again.

use std::future::Future;
use std::time::Instant;

use api::{Output, RequestInput};
use types::{ApiError, ErrorCode, KeyId, limits};

use crate::pipeline::audit::{OpenRecord, RecordableInput};
use crate::pipeline::authorize::{Action, also_allowed};
use crate::pipeline::backoff::Backoff;
use crate::pipeline::caller::{Caller, ServiceResponse};
use crate::pipeline::policy_precondition::PolicyDigest;
use crate::pipeline::precondition::Precondition;
use crate::pipeline::replicated::Replicated;
use crate::pipeline::request_id::new_request_id;
use crate::pipeline::{CONCURRENT_CHANGES, Call, DynWrite, Pipeline, RequestContext, Write, deadline};

/// The errors of a call whose plan is out of date.
const LOST_RACE: [ErrorCode; 4] =
    [ErrorCode::PreconditionNotMet, ErrorCode::NoSuchEntity, ErrorCode::EntityAlreadyExists, ErrorCode::DeleteConflict];

/// An operation that is carried out as a series of IAM calls.
pub(super) trait Procedure: Sized + Send {
    type Input: RequestInput;
    type Output: Output;

    /// Validates the input and finds the identity.
    fn start(input: Self::Input, ctx: &RequestContext<'_>) -> Result<Self, ApiError>;

    /// Plans the calls that remain.
    fn plan(&mut self, ctx: &RequestContext<'_>) -> impl Future<Output = Result<Steps, ApiError>> + Send;

    /// Notes that the next of the planned calls has succeeded.
    fn advance(&mut self, action: Action);

    /// Returns whether a call has taken effect in a way that the caller must know about.
    fn has_progressed(&self) -> bool;

    /// Builds the response. `ctx` includes the changes, and is `None` if the state could not be read again.
    fn finish(self, ctx: Option<&RequestContext<'_>>) -> impl Future<Output = Self::Output> + Send;
}

/// IAM calls that the caller is authorized to make.
#[derive(Default)]
pub(super) struct Steps(Vec<Box<dyn DynWrite>>);

impl Steps {
    /// Validates, authorizes and appends a call. Parsing consumes an input, so `input` is called twice.
    pub(super) fn push<U: Write>(
        &mut self,
        ctx: &RequestContext<'_>,
        input: impl Fn() -> U::Input,
        expected_policy: Option<PolicyDigest>,
    ) -> Result<(), ApiError> {
        also_allowed(ctx, U::ACTION, &U::parse(input(), &ctx.namespace)?)?;
        let mut call = Call::<U>::new(input());
        call.precondition = expected_policy.map(Precondition::Policy);
        self.0.push(Box::new(call));
        Ok(())
    }
}

/// Appends a call to [`Steps`]: `step!(steps, ctx, DeleteUser { user_name: name })`. A trailing digest makes the call
/// conditional on the policy's text.
macro_rules! step {
    ($steps:expr, $ctx:expr, $use_case:ident $fields:tt) => {
        step!($steps, $ctx, $use_case $fields, None)
    };
    ($steps:expr, $ctx:expr, $use_case:ident { $($field:ident: $value:expr),+ }, $expected:expr) => {{
        type Input = <$use_case as $crate::pipeline::UseCase>::Input;
        #[allow(clippy::needless_update, reason = "some inputs have no other fields")]
        let input = || Input { $($field: Some($value.to_owned()),)+ ..Default::default() };
        $steps.push::<$use_case>($ctx, input, $expected)
    }};
}

pub(super) use step;

/// Runs a procedure under an audit record of its own. That record has no decision, because only the calls need
/// permissions.
pub(super) async fn run<P: Procedure, R: Replicated>(
    pipeline: &Pipeline<R>,
    action: Action,
    caller: &Caller,
    mut input: P::Input,
) -> Result<ServiceResponse<P::Output>, ApiError> {
    let mut record = pipeline.open_record(action, caller);
    input.show(&mut record);
    let result = Box::pin(run_recorded::<P, R>(pipeline, caller, input, &mut record)).await;
    if let Ok(response) = &result {
        record.capture_response(&response.output, response.applied_index);
    }
    record.end(result).await
}

async fn run_recorded<P: Procedure, R: Replicated>(
    pipeline: &Pipeline<R>,
    caller: &Caller,
    input: P::Input,
    record: &mut OpenRecord<'_>,
) -> Result<ServiceResponse<P::Output>, ApiError> {
    let _turn = pipeline.enter_with_reserve(caller, || true)?;
    record.check_recordable()?;
    let ctx = pipeline.linearizable_view(caller, record).await?;
    pipeline.throttle.charge(&ctx.principal, caller.arrived)?;
    let mut procedure = P::start(input, &ctx)?;
    let applied_index = match carry_out(pipeline, ctx, &mut procedure, record).await {
        Err(error) if procedure.has_progressed() => return Err(unfinished(&error)),
        result => result?,
    };
    let after = pipeline.linearizable_view(caller, record).await.ok();
    Ok(ServiceResponse { output: procedure.finish(after.as_ref()).await, applied_index, age: None })
}

/// Makes all calls, and returns the log index of the last one.
async fn carry_out<'a, R: Replicated>(
    pipeline: &'a Pipeline<R>,
    mut ctx: RequestContext<'a>,
    procedure: &mut impl Procedure,
    record: &mut OpenRecord<'_>,
) -> Result<u64, ApiError> {
    let caller = ctx.caller;
    let mut backoff = Backoff::default();
    for _ in 0..limits::DECISIONS_PER_REQUEST {
        let started = Instant::now();
        let steps = procedure.plan(&ctx).await?;
        match make_calls(pipeline, &ctx, steps, procedure).await {
            Err(error) if LOST_RACE.contains(&error.code) => {}
            result => return result,
        }
        if !backoff.pause(started.elapsed(), deadline(caller)).await {
            break;
        }
        ctx = pipeline.linearizable_view(caller, record).await?;
    }
    Err(ApiError::new(ErrorCode::ServiceUnavailable, CONCURRENT_CHANGES))
}

async fn make_calls<R: Replicated>(
    pipeline: &Pipeline<R>,
    ctx: &RequestContext<'_>,
    steps: Steps,
    procedure: &mut impl Procedure,
) -> Result<u64, ApiError> {
    let Caller { arrived, response_timeout, .. } = *ctx.caller;
    let mut applied_index = ctx.index();
    for mut call in steps.0 {
        // The trail matches a record to its intent record by the request ID.
        let request_id = KeyId(new_request_id()).to_string();
        let caller = Caller { request_id, arrived, response_timeout, ..ctx.caller.with_fresh_deadline() };
        applied_index = pipeline.run_write(&caller, call.as_mut()).await?.applied_index;
        procedure.advance(call.action());
    }
    Ok(applied_index)
}

/// Clients take the transient errors to mean that nothing was changed, so those must not be passed on.
fn unfinished(error: &ApiError) -> ApiError {
    const PARTIAL: &str = "The request was only partly carried out. Repeat it to finish.";
    match error.code {
        ErrorCode::ServiceUnavailable | ErrorCode::Throttling | ErrorCode::OutcomeUnknown => {
            ApiError::new(ErrorCode::OutcomeUnknown, PARTIAL)
        }
        code => ApiError::new(code, format!("{PARTIAL} {}", error.message)),
    }
}
