//! The two kinds of use cases, and the forms without type parameters in which the door handles them.

use std::future::Future;

use api::{Operation, Output};
use futures_util::future::BoxFuture;
use state::{Applied, Command, IdentityRefusal, KeyRefusal, Refusal};
use types::{ApiError, ErrorCode, Namespace};

use super::RequestContext;
use super::audit::{OpenRecord, Shown};
use super::authorize::{Action, Authorized, Decision, Target, authorize};
use super::caller::Answer;
use super::vault::cannot_encrypt;

/// Types and parsing of a use case.
pub(crate) trait UseCase: 'static {
    type Input: Shown;
    type Request: Target + Send + Sync;
    type Output: Output;
    const ACTION: Action;

    /// Parses the input by [`crate::secrets::validate`].
    fn parse(input: Self::Input, namespace: &Namespace) -> Result<Self::Request, ApiError>;
}

/// A use case that only reads.
pub(crate) trait Read: UseCase {
    /// True if its data may be older at the caller's request. Other use cases give fresher data than requested.
    const MAY_BE_RELAXED: bool = false;

    /// Answers from one state.
    fn act(
        request: Authorized<'_, Self::Request>,
        ctx: &RequestContext<'_>,
    ) -> impl Future<Output = Result<Self::Output, ApiError>> + Send;
}

/// Plan of a writing use case on one state.
pub(crate) enum Plan<T> {
    /// Nothing has to be written.
    Answer(T),
    /// This has to be proposed.
    Propose(Command),
    /// This has to be proposed before the request can be planned: it makes what the request needs.
    Prepare(Command),
    /// This has to be proposed, and then the request is refused.
    Refuse(Command, ApiError),
}

/// A use case that writes.
pub(crate) trait Write: UseCase {
    /// Plans on one state. It may be called again on a newer one, so it changes nothing.
    fn plan(request: &Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Plan<Self::Output>, ApiError>;

    /// True if the answer is read from the changed state. That costs a pass of the barrier.
    const ANSWERS_FROM_STATE: bool = false;

    /// The output for what was applied; `None` when it is not a result of this command. The view is the one that was
    /// planned on, or, where the answer comes from the state, a newer one that holds the change.
    fn output(applied: Applied, request: &Self::Request, ctx: &RequestContext<'_>) -> Option<Self::Output>;

    /// The refusal of a command by a rule of the state, with what the caller needs to know beside it. The code stays.
    fn refused(refusal: ApiError, _: &Self::Request, _: &RequestContext<'_>) -> ApiError {
        refusal
    }

    /// The refusal of a key in the words of the operation: those of secrets, unless it is one on keys.
    fn refused_by_key(_: KeyRefusal, _: &Self::Request, _: &RequestContext<'_>) -> ApiError {
        cannot_encrypt()
    }

    /// The refusal of a change of an identity in the words of the operation. Only operations on identities make one.
    fn refused_by_identity(_: IdentityRefusal, _: &Self::Request, _: &RequestContext<'_>) -> ApiError {
        ErrorCode::InternalService.into()
    }
}

/// A use case on its way through the door: what it was asked, then the request, and at last the output.
pub(crate) struct Call<U: UseCase> {
    pub(crate) input: Option<U::Input>,
    request: Option<U::Request>,
    pub(crate) output: Option<U::Output>,
}

impl<U: UseCase> Call<U> {
    pub(crate) const fn new(input: U::Input) -> Self {
        Self { input: Some(input), request: None, output: None }
    }

    fn request(&self) -> Result<&U::Request, ApiError> {
        // The door has it parsed first.
        self.request.as_ref().ok_or_else(|| ErrorCode::InternalService.into())
    }

    pub(super) fn answered(self, answer: Answer<()>) -> Result<Answer<U::Output>, ApiError> {
        let output = self.output.ok_or(ErrorCode::InternalService)?;
        Ok(Answer { output, applied_index: answer.applied_index, age: answer.age })
    }
}

/// The object-safe form of [`UseCase`], which the pipeline drives step by step.
pub(crate) trait DynUseCase: Send {
    fn action(&self) -> Action;

    /// The operation; `None` where it has the name of its action.
    fn operation(&self) -> Option<&'static Operation> {
        None
    }

    /// Gives the record what it may show of the input. A request that has begun has done so.
    fn show(&mut self, _record: &mut OpenRecord<'_>) {}

    /// Parses the input, after the record has what it may show of it.
    fn parse(&mut self, namespace: &Namespace, record: &mut OpenRecord<'_>) -> Result<(), ApiError>;

    /// The request, once it is parsed.
    fn target(&self) -> Result<&dyn Target, ApiError>;

    /// The answer, once there is one.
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

/// A reading use case of any type.
pub(crate) trait DynRead: DynUseCase {
    fn may_be_relaxed(&self) -> bool;

    /// Authorizes the request and answers it from one state.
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

    fn act<'a>(
        &'a mut self,
        ctx: &'a RequestContext<'_>,
        trace: &'a mut Option<Decision>,
    ) -> BoxFuture<'a, Result<(), ApiError>> {
        Box::pin(async move {
            let request = self.request.take().ok_or(ErrorCode::InternalService)?;
            let authorized = authorize(ctx, U::ACTION, &request, trace)?;
            self.output = Some(U::act(authorized, ctx).await?);
            Ok(())
        })
    }
}

/// A writing use case of any type.
pub(crate) trait DynWrite: DynUseCase {
    /// Authorizes the request and plans it on one state. An answer is kept.
    fn plan(&mut self, ctx: &RequestContext<'_>, trace: &mut Option<Decision>) -> Result<Plan<()>, ApiError>;

    fn answers_from_state(&self) -> bool;

    /// Keeps the answer to what was applied.
    fn applied(&mut self, applied: Applied, ctx: &RequestContext<'_>) -> Result<(), ApiError>;

    /// The error that a refusal stands for; `None` where the request has to be decided again.
    fn refused(&self, refusal: Refusal, ctx: &RequestContext<'_>) -> Option<ApiError>;
}

impl<U: Write> DynWrite for Call<U> {
    fn plan(&mut self, ctx: &RequestContext<'_>, trace: &mut Option<Decision>) -> Result<Plan<()>, ApiError> {
        let authorized = authorize(ctx, U::ACTION, self.request()?, trace)?;
        Ok(match U::plan(&authorized, ctx)? {
            Plan::Answer(output) => {
                self.output = Some(output);
                Plan::Answer(())
            }
            Plan::Propose(command) => Plan::Propose(command),
            Plan::Prepare(command) => Plan::Prepare(command),
            Plan::Refuse(command, error) => Plan::Refuse(command, error),
        })
    }

    fn answers_from_state(&self) -> bool {
        U::ANSWERS_FROM_STATE
    }

    fn applied(&mut self, applied: Applied, ctx: &RequestContext<'_>) -> Result<(), ApiError> {
        let output = U::output(applied, self.request()?, ctx);
        self.output = Some(output.ok_or(ErrorCode::InternalService)?);
        // It may hold a value.
        self.request = None;
        Ok(())
    }

    fn refused(&self, refusal: Refusal, ctx: &RequestContext<'_>) -> Option<ApiError> {
        let request = match self.request() {
            Ok(request) => request,
            Err(error) => return Some(error),
        };
        match refusal {
            Refusal::Api(error) => Some(U::refused(error, request, ctx)),
            Refusal::Key(refusal) => Some(U::refused_by_key(refusal, request, ctx)),
            Refusal::Identity(refusal) => Some(U::refused_by_identity(refusal, request, ctx)),
            Refusal::Conflict | Refusal::Forgotten => None,
        }
    }
}
