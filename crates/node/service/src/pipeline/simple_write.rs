//! Writes that make one change and return an empty response. The `changes!` macro declares them.

use state::{Applied, Command, IdentityRefusal, KeyRefusal};
use types::{ApiError, ErrorCode};

use super::authorize::{Action, Authorized};
use super::encryption::encryption_refused;
use super::{Plan, RequestContext, UseCase, Write};

/// A write that is fully described by the change that it makes.
pub(crate) trait SimpleWrite: UseCase<Output: Default> {
    type Change: Change<Self::Request>;

    /// Computes the change from one state snapshot.
    const CHANGE: ChangeFn<Self::Request, Self::Change>;
}

type ChangeFn<R, C> = fn(&R, &RequestContext<'_>) -> Result<C, ApiError>;

/// A kind of change that requests of type `R` make.
pub(crate) trait Change<R>: Sized {
    /// Plans the command that makes the change.
    fn plan<T: Default>(self, request: &R, ctx: &RequestContext<'_>) -> Result<Plan<T>, ApiError>;

    /// Returns whether `applied` is the result of such a change.
    fn matches(applied: &Applied) -> bool;

    /// Called after the change has been applied. The `change` closure recomputes the change if it is needed.
    fn on_applied(_: Action, _change: impl FnOnce() -> Result<Self, ApiError>, _: &RequestContext<'_>) {}

    /// See [`Write::refused_by_key`].
    fn key_error(refusal: KeyRefusal, _: Action, _: &R, _: &RequestContext<'_>) -> ApiError {
        encryption_refused(refusal)
    }

    /// See [`Write::refused_by_identity`].
    fn identity_error(_: IdentityRefusal, _: &R) -> ApiError {
        ErrorCode::InternalService.into()
    }
}

impl<U: SimpleWrite> Write for U {
    fn plan(request: &Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Plan<Self::Output>, ApiError> {
        U::CHANGE(request, ctx)?.plan(request, ctx)
    }

    fn output(applied: Applied, request: &Self::Request, ctx: &RequestContext<'_>) -> Option<Self::Output> {
        U::Change::matches(&applied).then(|| {
            U::Change::on_applied(U::ACTION, || U::CHANGE(request, ctx), ctx);
            Default::default()
        })
    }

    fn refused_by_key(rejection: KeyRefusal, request: &Self::Request, ctx: &RequestContext<'_>) -> ApiError {
        U::Change::key_error(rejection, U::ACTION, request, ctx)
    }

    fn refused_by_identity(rejection: IdentityRefusal, request: &Self::Request, _: &RequestContext<'_>) -> ApiError {
        U::Change::identity_error(rejection, request)
    }
}

/// Any command whose result carries no data, or `None` if there is nothing to change.
impl<R> Change<R> for Option<Command> {
    fn plan<T: Default>(self, _: &R, _: &RequestContext<'_>) -> Result<Plan<T>, ApiError> {
        Ok(self.map_or_else(|| Plan::Respond(T::default()), Plan::Propose))
    }

    fn matches(applied: &Applied) -> bool {
        *applied == Applied::Noted
    }
}
