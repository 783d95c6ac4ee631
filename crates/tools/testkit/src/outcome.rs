//! Classifies gRPC errors by whether the request may have taken effect.

use std::fmt;

use tonic::{Code, Status};
use tonic_types::StatusExt;

/// A definite rejection: nothing was changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rejection {
    /// The AWS error code, such as `ResourceNotFoundException`.
    pub code: String,
    pub status: Code,
    pub message: String,
}

impl fmt::Display for Rejection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.code, self.message)
    }
}

/// The outcome of a write that was not acknowledged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WriteFailure {
    /// The write was not applied and never will be.
    Refused(Rejection),
    /// The write may take effect, now or later. The server either reported an unknown outcome or did not respond.
    Unknown(String),
}

/// Classifies an error. Only a response that carries Conclave's error details is a rejection. After a broken connection
/// or an internal server error, the outcome is unknown.
pub fn classify_failure(status: &Status) -> WriteFailure {
    match as_rejection(status) {
        Some(refusal) if !matches!(refusal.status, Code::Unknown | Code::Internal) => WriteFailure::Refused(refusal),
        _ => WriteFailure::Unknown(format!("{:?}: {}", status.code(), status.message())),
    }
}

/// Returns whether a node cannot serve. After such a refusal it closes the connection, which can fail the next call too.
pub fn is_unavailable(status: &Status) -> bool {
    status.code() == Code::Unavailable || std::error::Error::source(status).is_some()
}

/// Returns whether the server itself reported an unknown outcome.
pub fn is_reported_unknown(status: &Status) -> bool {
    as_rejection(status).is_some_and(|rejection| rejection.status == Code::Unknown)
}

/// Returns the error details if the error came from Conclave itself.
pub fn as_rejection(status: &Status) -> Option<Rejection> {
    let info = status.get_details_error_info().filter(|info| info.domain == proto::ERROR_DOMAIN)?;
    Some(Rejection { code: info.reason, status: status.code(), message: status.message().to_owned() })
}

#[cfg(test)]
mod tests {
    use std::collections::HashMap;

    use tonic_types::ErrorDetails;

    use super::*;

    fn ours(code: Code, reason: &str) -> Status {
        let details = ErrorDetails::with_error_info(reason, proto::ERROR_DOMAIN, HashMap::new());
        Status::with_error_details(code, "text", details)
    }

    #[test]
    fn only_server_errors_are_definite_rejections() {
        let rejected = classify_failure(&ours(Code::NotFound, "ResourceNotFoundException"));
        assert!(
            matches!(rejected, WriteFailure::Refused(r) if r.code == "ResourceNotFoundException" && r.message == "text")
        );
        assert!(matches!(classify_failure(&ours(Code::Unavailable, "ServiceUnavailable")), WriteFailure::Refused(_)));
        assert!(matches!(classify_failure(&ours(Code::Unknown, "InternalServiceError")), WriteFailure::Unknown(_)));
        assert!(matches!(classify_failure(&ours(Code::Internal, "InternalServiceError")), WriteFailure::Unknown(_)));
        assert!(matches!(classify_failure(&Status::unavailable("connection reset")), WriteFailure::Unknown(_)));
        assert!(matches!(classify_failure(&Status::not_found("by some proxy")), WriteFailure::Unknown(_)));
        assert!(
            is_reported_unknown(&ours(Code::Unknown, "InternalServiceError"))
                && !is_reported_unknown(&Status::unknown("h2"))
        );
    }
}
