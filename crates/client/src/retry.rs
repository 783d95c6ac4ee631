//! Classifies failed attempts to decide whether a call may be retried and which error it returns.

use std::error::Error as _;

use proto::{from_wire_error, status_reason};
use tonic::{Code, ConnectError, Status};
use types::{ErrorCode, Reason};

use crate::connect::DialError;
use crate::error::{AttemptError, Error, MFA_REQUIRED, Refusal, Why};

/// Whether a call may be retried when its outcome is unknown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RetryPolicy {
    /// The call has no side effects.
    Read,
    /// A write that has a ClientRequestToken, so that it is applied once however late an attempt arrives.
    WithToken,
    /// A write that is inherently idempotent.
    Idempotent,
    /// A write that a retry would apply twice.
    Never,
}

impl RetryPolicy {
    /// Returns whether a slow call may be sent to a second node.
    pub(crate) const fn allows_hedging(self) -> bool {
        matches!(self, Self::Read | Self::WithToken)
    }
}

/// The outcome of a failed attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AttemptOutcome {
    /// The request was not applied. Another endpoint or a later attempt may succeed.
    NotApplied,
    /// The request was not applied, because this client exceeded its rate limit.
    Throttled,
    /// The request may have been applied. It is only retried if the failure is transient (`passing`) and the call is
    /// idempotent.
    Indeterminate { passing: bool },
    /// The request was rejected, and a retry would also be rejected.
    Refused,
}

impl AttemptOutcome {
    pub(crate) fn from_status(status: &Status) -> Self {
        let code = from_wire_error(status).and_then(|error| error.code);
        match code {
            Some(ErrorCode::ServiceUnavailable | ErrorCode::RequestTimeout | ErrorCode::KeyUnavailable) => {
                return Self::NotApplied;
            }
            Some(ErrorCode::Throttling) => return Self::Throttled,
            Some(ErrorCode::OutcomeUnknown) => return Self::Indeterminate { passing: true },
            Some(_) => return Self::Refused,
            None if sources(status).any(is_unsent) => return Self::NotApplied,
            None => {}
        }
        match status.code() {
            Code::Unavailable | Code::Unknown => Self::Indeterminate { passing: true },
            // A proxy or the HTTP/2 layer is overloaded.
            Code::ResourceExhausted if from_wire_error(status).is_none() => Self::Indeterminate { passing: true },
            // A status that has a source error was created locally after a lost connection. A status without one is not
            // transient: for example, the response could not be decoded.
            Code::Cancelled | Code::Internal => Self::Indeterminate { passing: status.source().is_some() },
            Code::DeadlineExceeded | Code::OutOfRange | Code::Aborted | Code::DataLoss => {
                Self::Indeterminate { passing: false }
            }
            // The connection's client certificate has just expired. The next connection uses the renewed one.
            Code::Unauthenticated if from_wire_error(status).is_none() => Self::NotApplied,
            _ => Self::Refused,
        }
    }

    pub(crate) const fn allows_retry(self, repeat: RetryPolicy) -> bool {
        match self {
            Self::NotApplied | Self::Throttled => true,
            Self::Indeterminate { passing } => passing && !matches!(repeat, RetryPolicy::Never),
            Self::Refused => false,
        }
    }
}

/// Converts the failure of a call's last attempt into the error that the call returns.
pub(crate) fn final_error(error: AttemptError, in_doubt: bool, outcome: AttemptOutcome) -> Error {
    if in_doubt {
        return Error::OutcomeUnknown(error);
    }
    match (outcome, error) {
        (
            AttemptOutcome::Refused | AttemptOutcome::Throttled | AttemptOutcome::Indeterminate { passing: false },
            AttemptError { why: Why::Answer(refusal), .. },
        ) => Error::Refused(refusal),
        (_, error) => Error::Unavailable(error),
    }
}

/// The most informative failure among the attempts of one call.
///
/// The last attempt often reaches a node that is down, while an earlier response explains why the cluster is
/// unavailable.
#[derive(Default)]
pub(crate) struct BestFailure(Option<(AttemptError, AttemptOutcome)>);

impl BestFailure {
    /// Records a failure and returns the most informative one so far. In a tie, the latest failure wins.
    pub(crate) fn record(&mut self, error: AttemptError, outcome: AttemptOutcome) -> (AttemptError, AttemptOutcome) {
        let earlier = self.0.take().filter(|(best, _)| best.why.rank() > error.why.rank());
        self.0.insert(earlier.unwrap_or((error, outcome))).clone()
    }

    pub(crate) fn current(&self) -> Option<(AttemptError, AttemptOutcome)> {
        self.0.clone()
    }
}

impl Why {
    /// Ranks failure causes by how much they reveal about the state of the cluster.
    fn rank(&self) -> u8 {
        match self {
            Self::Answer(Refusal { code: Some(_), .. }) => 3,
            Self::Certificate(_) | Self::Credentials(_) => 2,
            // The public variant carries the rustls error only as text.
            Self::Connection(cause) if cause.starts_with("invalid peer certificate") => 2,
            Self::Answer(_) => 1,
            Self::Connection(_) | Self::NoAnswer => 0,
        }
    }

    /// Extracts the cause from the status of a failed attempt.
    pub(crate) fn from_status(status: &Status) -> Self {
        if let Some(mut error) = from_wire_error(status) {
            if status_reason(status) == Some(Reason::MfaRequired) {
                error.message.push_str(MFA_REQUIRED);
            }
            return Self::Answer(Refusal::from_wire(error));
        }
        let certificate = sources(status).find_map(|error| match error.downcast_ref() {
            Some(DialError::Certificate(fault)) => Some(fault.clone()),
            _ => None,
        });
        match (certificate, sources(status).last()) {
            (Some(fault), _) => Self::Certificate(fault),
            (None, Some(root)) => Self::Connection(root.to_string()),
            (None, None) => Self::Answer(Refusal::from_status(status)),
        }
    }
}

/// Returns whether a transport error proves that the node did not process the request: there was no connection, or the
/// node had asked the client to leave it.
fn is_unsent(error: &(dyn std::error::Error + 'static)) -> bool {
    let follows_goaway =
        |error: &h2::Error| error.is_go_away() && error.is_remote() && error.reason() == Some(h2::Reason::NO_ERROR);
    error.is::<ConnectError>()
        || error.downcast_ref().is_some_and(hyper::Error::is_canceled)
        || error.downcast_ref().is_some_and(follows_goaway)
}

fn sources(status: &Status) -> impl Iterator<Item = &(dyn std::error::Error + 'static)> {
    std::iter::successors(status.source(), |&error| error.source())
}

#[cfg(test)]
mod tests {
    use proto::to_wire_error;
    use types::ApiError;

    use super::*;

    const NOT_APPLIED: AttemptOutcome = AttemptOutcome::NotApplied;
    const TRANSIENT_INDETERMINATE: AttemptOutcome = AttemptOutcome::Indeterminate { passing: true };

    #[test]
    fn only_five_error_codes_are_retryable() {
        for &code in ErrorCode::ALL {
            let outcome = AttemptOutcome::from_status(&to_wire_error(&ApiError::from(code), "r-1"));
            let expected = match code {
                ErrorCode::ServiceUnavailable | ErrorCode::RequestTimeout | ErrorCode::KeyUnavailable => NOT_APPLIED,
                ErrorCode::Throttling => AttemptOutcome::Throttled,
                ErrorCode::OutcomeUnknown => TRANSIENT_INDETERMINATE,
                _ => AttemptOutcome::Refused,
            };
            assert_eq!(outcome, expected, "{code:?}");
        }
    }

    #[test]
    fn non_idempotent_write_retries_only_if_unapplied() {
        assert!(NOT_APPLIED.allows_retry(RetryPolicy::Never));
        assert!(!TRANSIENT_INDETERMINATE.allows_retry(RetryPolicy::Never));
        assert!(TRANSIENT_INDETERMINATE.allows_retry(RetryPolicy::Idempotent));
        assert!(!AttemptOutcome::Refused.allows_retry(RetryPolicy::Read));
        // The service throttles a request before executing it.
        assert!(AttemptOutcome::Throttled.allows_retry(RetryPolicy::Never));
    }

    #[test]
    fn throttled_call_reports_throttling() {
        let error = AttemptError {
            endpoint: "e".to_owned(),
            why: Why::from_status(&to_wire_error(&ErrorCode::Throttling.into(), "r")),
        };
        assert_eq!(final_error(error, false, AttemptOutcome::Throttled).code(), Some(ErrorCode::Throttling));
    }

    #[test]
    fn proxy_status_may_leave_outcome_unknown() {
        for (status, expected_outcome) in [
            (Status::unavailable("proxy"), TRANSIENT_INDETERMINATE),
            (Status::resource_exhausted("proxy"), TRANSIENT_INDETERMINATE),
            (Status::unknown("proxy"), TRANSIENT_INDETERMINATE),
            (Status::internal("the response cannot be decoded"), AttemptOutcome::Indeterminate { passing: false }),
            (Status::out_of_range("the response is too large"), AttemptOutcome::Indeterminate { passing: false }),
            (Status::unimplemented("proxy"), AttemptOutcome::Refused),
            (Status::permission_denied("proxy"), AttemptOutcome::Refused),
            (Status::unauthenticated("the certificate has expired"), NOT_APPLIED),
        ] {
            assert_eq!(AttemptOutcome::from_status(&status), expected_outcome, "{status:?}");
        }
    }

    #[test]
    fn refusal_keeps_the_need_for_mfa() {
        let denial = ApiError::new(ErrorCode::AccessDenied, "No").with_reason(Reason::MfaRequired);
        let Why::Answer(refusal) = Why::from_status(&to_wire_error(&denial, "r-1")) else { panic!("no response") };
        assert_eq!(Error::Refused(refusal).reason(), Some(Reason::MfaRequired));
    }

    #[test]
    fn rejected_server_certificate_outranks_a_stopped_node() {
        let failure = |cause: String| AttemptError { endpoint: "node:7400".to_owned(), why: Why::Connection(cause) };
        let rejection = rustls::Error::InvalidCertificate(rustls::CertificateError::NotValidForName).to_string();
        let mut best = BestFailure::default();
        best.record(failure(rejection.clone()), AttemptOutcome::NotApplied);
        let (reported, _) = best.record(failure("Connection refused".to_owned()), AttemptOutcome::NotApplied);
        assert!(reported.to_string().contains(&rejection), "{reported}");
    }
}
