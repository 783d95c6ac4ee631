//! Classifies errors from the cluster by what they mean for cached values.

use client::{AttemptError, Error};
use types::{ApiError, ErrorCode, GrpcStatus};

/// A failed read.
#[derive(Clone, Debug)]
pub(crate) struct Failure {
    /// The error to return to the local caller.
    pub(crate) error: ApiError,
    pub(crate) kind: FailureKind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FailureKind {
    /// The cluster made no decision, so a cached value may still be served.
    Transient,
    /// The cluster rejected this request: access is denied, the key is disabled, or there is no such value.
    Refused,
    /// The cluster rejected the agent's credential, and with it every request.
    Unauthenticated,
}

impl Failure {
    pub(crate) fn is_transient(&self) -> bool {
        self.kind == FailureKind::Transient
    }

    pub(super) fn unavailable(cause: impl std::fmt::Display) -> Self {
        let message = format!("The agent cannot read from the cluster: {cause}");
        Self { error: ApiError::new(ErrorCode::ServiceUnavailable, message), kind: FailureKind::Transient }
    }

    /// Uses AccessDenied, because an SDK would blame an authentication error on its own credentials.
    fn unauthenticated(cause: impl std::fmt::Display) -> Self {
        let message = format!("The cluster rejected the agent's credentials: {cause}");
        Self { error: ApiError::new(ErrorCode::AccessDenied, message), kind: FailureKind::Unauthenticated }
    }
}

impl From<AttemptError> for Failure {
    fn from(error: AttemptError) -> Self {
        if error.rejects_credential() { Self::unauthenticated(error) } else { Self::unavailable(error) }
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        use ErrorCode::{IdentityProviderUnreachable, InternalService, InvalidSignature, Throttling};
        let refusal = match error {
            Error::Refused(refusal) => refusal,
            Error::Unavailable(attempt) | Error::DeadlineExceeded(attempt) => return attempt.into(),
            other => return Self::unavailable(other),
        };
        let (code, kind) = match refusal.code {
            Some(Throttling) => (Throttling, FailureKind::Transient),
            // A signature also fails if the clocks differ, which says nothing about access.
            Some(InternalService | InvalidSignature | IdentityProviderUnreachable) => {
                return Self::unavailable(refusal);
            }
            Some(code) if code.grpc_status() == GrpcStatus::Unauthenticated => return Self::unauthenticated(refusal),
            Some(code) => (code, FailureKind::Refused),
            // An unknown code comes from a newer cluster if it has a request ID, and from a proxy otherwise.
            None if refusal.request_id.is_some() => (ErrorCode::AccessDenied, FailureKind::Refused),
            None => return Self::unavailable(refusal),
        };
        Self { error: ApiError::new(code, refusal.message), kind }
    }
}
