//! The traits for read and write use cases, and the type-erased forms that the request pipeline runs.

use std::future::Future;

use api::{Operation, Output};
use futures_util::future::BoxFuture;
use state::{Applied, Command, IdentityRefusal, KeyRefusal, Refusal};
use types::{ApiError, ErrorCode, Namespace};

use super::RequestContext;
use super::audit::{OpenRecord, RecordableInput};
use super::authorize::{Action, Authorized, Decision, Target, authorize_operation};
use super::caller::ServiceResponse;
use super::encryption::encryption_refused;
use super::precondition::Precondition;

/// The types, action and input parser of a use case.
pub(crate) trait UseCase: 'static {
    type Input: RecordableInput;
    type Request: Target + Send + Sync;
    type Output: Output;
    const ACTION: Action;

    /// Validates the input and converts it to a request.
    fn parse(input: Self::Input, namespace: &Namespace) -> Result<Self::Request, ApiError>;
}

/// A read-only use case.
pub(crate) trait Read: UseCase {
    /// True if the caller may opt in to relaxed consistency. Other use cases return fresh data even if relaxed
    /// consistency is requested.
    const MAY_BE_RELAXED: bool = false;

    /// True if the response depends on last-accessed dates. This node's queued dates are then committed first.
    const SHOWS_ACCESS_DATES: bool = false;

    /// Computes the response from one snapshot.
    fn act(
        request: Authorized<'_, Self::Request>,
        ctx: &RequestContext<'_>,
    ) -> impl Future<Output = Result<Self::Output, ApiError>> + Send;
}

/// The result of planning a write on one snapshot.
pub(crate) enum Plan<T> {
    /// Nothing needs to be written. Return this response.
    Respond(T),
    /// Propose this command.
    Propose(Command),
    /// Propose this command to create a prerequisite, then plan the request again.
    Prepare(Command),
    /// Propose this command, then fail the request with this error.
    Refuse(Command, ApiError),
    /// Await this slow work, which stores its result in the request, then plan the request again.
    Compute(BoxFuture<'static, Result<(), ApiError>>),
}

/// A use case that writes.
pub(crate) trait Write: UseCase {
    /// Plans the write on one snapshot. May be called again on a newer one, so it must have no side effects.
    fn plan(request: &Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Plan<Self::Output>, ApiError>;

    /// True if the response is read from the updated state, which costs an extra read barrier.
    const RESPONDS_FROM_STATE: bool = false;

    /// See [`Read::SHOWS_ACCESS_DATES`].
    const SHOWS_ACCESS_DATES: bool = false;

    /// Builds the response from the apply result. Returns `None` if that result does not belong to this command.
    ///
    /// `ctx` is the snapshot used for planning or, if the response is read from the state, a newer one that includes
    /// the write.
    fn output(applied: Applied, request: &Self::Request, ctx: &RequestContext<'_>) -> Option<Self::Output>;

    /// Adds context to an error that `apply` returned. Must keep the error code.
    fn refused(refusal: ApiError, _: &Self::Request, _: &RequestContext<'_>) -> ApiError {
        refusal
    }

    /// Maps a KMS key rejection to this operation's error. The default suits operations on secrets; KMS operations
    /// override it.
    fn refused_by_key(refusal: KeyRefusal, _: &Self::Request, _: &RequestContext<'_>) -> ApiError {
        encryption_refused(refusal)
    }

    /// Maps a rejected identity change to this operation's error. Only IAM operations produce one.
    fn refused_by_identity(_: IdentityRefusal, _: &Self::Request, _: &RequestContext<'_>) -> ApiError {
        ErrorCode::InternalService.into()
    }
}

/// One invocation of a use case in the request pipeline. Holds the input, then the parsed request, and finally the
/// output.
pub(crate) struct Call<U: UseCase> {
    pub(crate) input: Option<U::Input>,
    request: Option<U::Request>,
    pub(crate) output: Option<U::Output>,
    /// Makes a write conditional.
    pub(crate) precondition: Option<Precondition>,
}

impl<U: UseCase> Call<U> {
    pub(crate) const fn new(input: U::Input) -> Self {
        Self { input: Some(input), request: None, output: None, precondition: None }
    }

    /// Returns the output of a call that has succeeded.
    pub(crate) fn into_output(self) -> Result<Box<dyn Output>, ApiError> {
        Ok(Box::new(self.output.ok_or(ErrorCode::InternalService)?))
    }

    fn request(&self) -> Result<&U::Request, ApiError> {
        // The pipeline always parses the input first.
        self.request.as_ref().ok_or_else(|| ErrorCode::InternalService.into())
    }

    pub(super) fn into_response(self, response: ServiceResponse<()>) -> Result<ServiceResponse<U::Output>, ApiError> {
        let output = self.output.ok_or(ErrorCode::InternalService)?;
        Ok(ServiceResponse { output, applied_index: response.applied_index, age: response.age })
    }
}

/// The object-safe form of [`UseCase`], which the pipeline drives step by step.
pub(crate) trait DynUseCase: Send {
    fn action(&self) -> Action;

    /// Returns the operation, or `None` if it has the same name as its action.
    fn operation(&self) -> Option<&'static Operation> {
        None
    }

    /// Adds the input's auditable parameters to the audit record. If an intent record was written, the parameters have
    /// already been added.
    fn show(&mut self, _record: &mut OpenRecord<'_>) {}

    /// Adds the input's auditable parameters to the audit record, then parses the input.
    fn parse(&mut self, namespace: &Namespace, record: &mut OpenRecord<'_>) -> Result<(), ApiError>;

    /// Returns the parsed request.
    fn target(&self) -> Result<&dyn Target, ApiError>;

    /// Returns the response, once it is available.
    fn output(&self) -> Option<&dyn Output>;
}

impl<U: UseCase> DynUseCase for Call<U> {
    fn action(&self) -> Action {
        U::ACTION
    }

    fn operation(&self) -> Option<&'static Operation> {
        Some(U::Input::operation())
    }

    fn show(&mut self, record: &mut OpenRecord<'_>) {
        if let Some(input) = &mut self.input {
            input.show(record);
        }
    }

    fn parse(&mut self, namespace: &Namespace, record: &mut OpenRecord<'_>) -> Result<(), ApiError> {
        if !record.has_begun() {
            self.show(record);
        }
        let input = self.input.take().ok_or(ErrorCode::InternalService)?;
        self.request = Some(U::parse(input, namespace)?);
        Ok(())
    }

    fn target(&self) -> Result<&dyn Target, ApiError> {
        self.request().map(|request| request as &dyn Target)
    }

    fn output(&self) -> Option<&dyn Output> {
        self.output.as_ref().map(|output| output as &dyn Output)
    }
}

/// A type-erased read use case.
pub(crate) trait DynRead: DynUseCase {
    fn may_be_relaxed(&self) -> bool;

    fn shows_access_dates(&self) -> bool {
        false
    }

    /// Authorizes the request and computes the response from one snapshot.
    fn act<'a>(
        &'a mut self,
        ctx: &'a RequestContext<'_>,
        trace: &'a mut Option<Decision>,
    ) -> BoxFuture<'a, Result<(), ApiError>>;
}

impl<U: Read> DynRead for Call<U> {
    fn may_be_relaxed(&self) -> bool {
        U::MAY_BE_RELAXED
    }

    fn shows_access_dates(&self) -> bool {
        U::SHOWS_ACCESS_DATES
    }

    fn act<'a>(
        &'a mut self,
        ctx: &'a RequestContext<'_>,
        trace: &'a mut Option<Decision>,
    ) -> BoxFuture<'a, Result<(), ApiError>> {
        Box::pin(async move {
            let request = self.request.take().ok_or(ErrorCode::InternalService)?;
            let authorized = authorize_operation(ctx, U::ACTION, &request, trace)?;
            self.output = Some(U::act(authorized, ctx).await?);
            Ok(())
        })
    }
}

/// A type-erased write use case.
pub(crate) trait DynWrite: DynUseCase {
    /// Authorizes and plans the request on one snapshot. Stores the response if nothing needs to be written.
    fn plan(&mut self, ctx: &RequestContext<'_>, trace: &mut Option<Decision>) -> Result<Plan<()>, ApiError>;

    fn responds_from_state(&self) -> bool;

    fn shows_access_dates(&self) -> bool {
        false
    }

    /// Builds and stores the response for the apply result.
    fn applied(&mut self, applied: Applied, ctx: &RequestContext<'_>) -> Result<(), ApiError>;

    /// Maps a rejection by `apply` to an error, or returns `None` if the request must be planned again.
    fn refused(&self, refusal: Refusal, ctx: &RequestContext<'_>) -> Option<ApiError>;
}

impl<U: Write> DynWrite for Call<U> {
    fn plan(&mut self, ctx: &RequestContext<'_>, trace: &mut Option<Decision>) -> Result<Plan<()>, ApiError> {
        let authorized = authorize_operation(ctx, U::ACTION, self.request()?, trace)?;
        Ok(match U::plan(&authorized, ctx)? {
            Plan::Respond(output) => {
                self.output = Some(output);
                Plan::Respond(())
            }
            Plan::Propose(command) => {
                if let Some(precondition) = self.precondition {
                    precondition.check(&command, ctx.state())?;
                }
                Plan::Propose(command)
            }
            Plan::Prepare(command) => Plan::Prepare(command),
            Plan::Refuse(command, error) => Plan::Refuse(command, error),
            Plan::Compute(work) => Plan::Compute(work),
        })
    }

    fn responds_from_state(&self) -> bool {
        U::RESPONDS_FROM_STATE
    }

    fn shows_access_dates(&self) -> bool {
        U::SHOWS_ACCESS_DATES
    }

    fn applied(&mut self, applied: Applied, ctx: &RequestContext<'_>) -> Result<(), ApiError> {
        let output = U::output(applied, self.request()?, ctx);
        self.output = Some(output.ok_or(ErrorCode::InternalService)?);
        // The request may hold a secret value.
        self.request = None;
        Ok(())
    }

    fn refused(&self, rejection: Refusal, ctx: &RequestContext<'_>) -> Option<ApiError> {
        let request = match self.request() {
            Ok(request) => request,
            Err(error) => return Some(error),
        };
        match rejection {
            Refusal::Api(error) => Some(U::refused(error, request, ctx)),
            Refusal::Key(rejection) => Some(U::refused_by_key(rejection, request, ctx)),
            Refusal::Identity(rejection) => Some(U::refused_by_identity(rejection, request, ctx)),
            Refusal::Conflict | Refusal::Forgotten => None,
        }
    }
}
