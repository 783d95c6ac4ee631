//! Classifies failed attempts to decide whether a call may be retried and which error it returns.

use std::error::Error as _;

use proto::from_wire_error;
use tonic::{Code, ConnectError, Status};
use types::ErrorCode;

use crate::connect::NoConnection;
use crate::error::{AttemptError, Error, Refusal, Why};

/// Whether a call may be retried when its outcome is unknown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Repeat {
    /// The call has no side effects.
    Read,
    /// A write that has a ClientRequestToken or is inherently idempotent.
    Harmless,
    /// A write that a retry would apply twice.
    Never,
}

/// The outcome of a failed attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fate {
    /// The request was not applied. Another endpoint or a later attempt may succeed.
    NotDone,
    /// The request was not applied, because this client exceeded its rate limit.
    Throttled,
    /// The request may have been applied. It is only retried if the failure is transient (`passing`) and the call is
    /// idempotent.
    Doubt { passing: bool },
    /// The request was rejected, and a retry would be too.
    Refused,
}

impl Fate {
    pub(crate) fn of(status: &Status) -> Self {
        let code = from_wire_error(status).and_then(|error| error.code);
        match code {
            Some(ErrorCode::ServiceUnavailable | ErrorCode::RequestTimeout | ErrorCode::KeyUnavailable) => {
                return Self::NotDone;
            }
            Some(ErrorCode::Throttling) => return Self::Throttled,
            Some(ErrorCode::OutcomeUnknown) => return Self::Doubt { passing: true },
            Some(_) => return Self::Refused,
            None if sources(status).any(|error| error.is::<ConnectError>()) => return Self::NotDone,
            None => {}
        }
        match status.code() {
            Code::Unavailable | Code::Unknown => Self::Doubt { passing: true },
            // A status with a source was created locally for a lost connection. One without a source is not transient:
            // for example, the response could not be decoded.
            Code::Cancelled | Code::Internal => Self::Doubt { passing: status.source().is_some() },
            Code::DeadlineExceeded | Code::OutOfRange | Code::Aborted | Code::DataLoss => {
                Self::Doubt { passing: false }
            }
            // The connection's client certificate has just expired. The next connection uses the renewed one.
            Code::Unauthenticated if from_wire_error(status).is_none() => Self::NotDone,
            _ => Self::Refused,
        }
    }

    pub(crate) const fn allows(self, repeat: Repeat) -> bool {
        match self {
            Self::NotDone | Self::Throttled => true,
            Self::Doubt { passing } => passing && matches!(repeat, Repeat::Read | Repeat::Harmless),
            Self::Refused => false,
        }
    }
}

/// Converts the failure of a call's last attempt into the error that the call returns.
pub(crate) fn ended(error: AttemptError, in_doubt: bool, fate: Fate) -> Error {
    if in_doubt {
        return Error::OutcomeUnknown(error);
    }
    match (fate, error) {
        (
            Fate::Refused | Fate::Throttled | Fate::Doubt { passing: false },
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
pub(crate) struct BestFailure(Option<(AttemptError, Fate)>);

impl BestFailure {
    /// Records a failure and returns the most informative one so far. Among equals, the latest wins.
    pub(crate) fn record(&mut self, error: AttemptError, fate: Fate) -> (AttemptError, Fate) {
        let earlier = self.0.take().filter(|(best, _)| best.why.rank() > error.why.rank());
        self.0.insert(earlier.unwrap_or((error, fate))).clone()
    }
}

impl Why {
    /// Orders reasons by how much they say about the cluster.
    const fn rank(&self) -> u8 {
        match self {
            Self::Answer(Refusal { code: Some(_), .. }) => 3,
            Self::Certificate(_) => 2,
            Self::Answer(_) => 1,
            Self::Connection(_) | Self::NoAnswer => 0,
        }
    }

    /// Extracts the cause from the status of a failed attempt.
    pub(crate) fn of(status: &Status) -> Self {
        if let Some(error) = from_wire_error(status) {
            return Self::Answer(Refusal::of_cluster(error));
        }
        let certificate = sources(status).find_map(|error| match error.downcast_ref() {
            Some(NoConnection::Certificate(fault)) => Some(fault.clone()),
            _ => None,
        });
        match (certificate, sources(status).last()) {
            (Some(fault), _) => Self::Certificate(fault),
            (None, Some(root)) => Self::Connection(root.to_string()),
            (None, None) => Self::Answer(Refusal::of_other(status)),
        }
    }
}

fn sources(status: &Status) -> impl Iterator<Item = &(dyn std::error::Error + 'static)> {
    std::iter::successors(status.source(), |&error| error.source())
}

#[cfg(test)]
mod tests {
    use proto::to_wire_error;
    use types::ApiError;

    use super::*;

    const NOT_DONE: Fate = Fate::NotDone;
    const PASSING_DOUBT: Fate = Fate::Doubt { passing: true };

    #[test]
    fn only_five_error_codes_are_retryable() {
        for &code in ErrorCode::ALL {
            let fate = Fate::of(&to_wire_error(&ApiError::from(code), "r-1"));
            let expected = match code {
                ErrorCode::ServiceUnavailable | ErrorCode::RequestTimeout | ErrorCode::KeyUnavailable => NOT_DONE,
                ErrorCode::Throttling => Fate::Throttled,
                ErrorCode::OutcomeUnknown => PASSING_DOUBT,
                _ => Fate::Refused,
            };
            assert_eq!(fate, expected, "{code:?}");
        }
    }

    #[test]
    fn non_idempotent_write_retries_only_if_unapplied() {
        assert!(NOT_DONE.allows(Repeat::Never));
        assert!(!PASSING_DOUBT.allows(Repeat::Never));
        assert!(PASSING_DOUBT.allows(Repeat::Harmless));
        assert!(!Fate::Refused.allows(Repeat::Read));
        // The service throttles a request before executing it.
        assert!(Fate::Throttled.allows(Repeat::Never));
    }

    #[test]
    fn throttled_call_reports_throttling() {
        let error =
            AttemptError { endpoint: "e".to_owned(), why: Why::of(&to_wire_error(&ErrorCode::Throttling.into(), "r")) };
        assert_eq!(ended(error, false, Fate::Throttled).code(), Some(ErrorCode::Throttling));
    }

    #[test]
    fn proxy_status_may_leave_outcome_unknown() {
        for (status, fate) in [
            (Status::unavailable("proxy"), PASSING_DOUBT),
            (Status::unknown("proxy"), PASSING_DOUBT),
            (Status::internal("the answer cannot be decoded"), Fate::Doubt { passing: false }),
            (Status::out_of_range("the answer is too large"), Fate::Doubt { passing: false }),
            (Status::unimplemented("proxy"), Fate::Refused),
            (Status::permission_denied("proxy"), Fate::Refused),
            (Status::unauthenticated("the certificate has expired"), NOT_DONE),
        ] {
            assert_eq!(Fate::of(&status), fate, "{status:?}");
        }
    }
}
