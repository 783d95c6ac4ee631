//! Classifies gRPC errors by whether the request may have taken effect.

use std::fmt;

use tonic::{Code, Status};
use tonic_types::StatusExt;

/// A definite rejection: nothing was changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusal {
    /// The AWS error code, such as `ResourceNotFoundException`.
    pub code: String,
    pub status: Code,
    pub message: String,
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.code, self.message)
    }
}

/// The outcome of a write that was not acknowledged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fate {
    /// The write was not applied and never will be.
    Refused(Refusal),
    /// The write may take effect, now or later. The server either said so or did not respond.
    Unknown(String),
}

/// Classifies an error. Only a response that carries Conclave's error details is a rejection. After a broken connection
/// or an internal server error, the outcome is unknown.
pub fn judge(status: &Status) -> Fate {
    match refusal(status) {
        Some(refusal) if !matches!(refusal.status, Code::Unknown | Code::Internal) => Fate::Refused(refusal),
        _ => Fate::Unknown(format!("{:?}: {}", status.code(), status.message())),
    }
}

/// Returns whether the server itself reported an unknown outcome.
pub fn said_unknown(status: &Status) -> bool {
    refusal(status).is_some_and(|refusal| refusal.status == Code::Unknown)
}

/// Returns the error details if the error came from Conclave itself.
pub fn refusal(status: &Status) -> Option<Refusal> {
    let info = status.get_details_error_info().filter(|info| info.domain == proto::ERROR_DOMAIN)?;
    Some(Refusal { code: info.reason, status: status.code(), message: status.message().to_owned() })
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
        let refused = judge(&ours(Code::NotFound, "ResourceNotFoundException"));
        assert!(matches!(refused, Fate::Refused(r) if r.code == "ResourceNotFoundException" && r.message == "text"));
        assert!(matches!(judge(&ours(Code::Unavailable, "ServiceUnavailable")), Fate::Refused(_)));
        assert!(matches!(judge(&ours(Code::Unknown, "InternalServiceError")), Fate::Unknown(_)));
        assert!(matches!(judge(&ours(Code::Internal, "InternalServiceError")), Fate::Unknown(_)));
        assert!(matches!(judge(&Status::unavailable("connection reset")), Fate::Unknown(_)));
        assert!(matches!(judge(&Status::not_found("by some proxy")), Fate::Unknown(_)));
        assert!(said_unknown(&ours(Code::Unknown, "InternalServiceError")) && !said_unknown(&Status::unknown("h2")));
    }
}
