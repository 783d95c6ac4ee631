//! Errors returned by client calls.

use std::fmt;
use std::time::Duration;

use proto::WireError;
use tonic::Status;
use types::{ErrorCode, Reason};

/// Ends the message for [`Reason::MfaRequired`]. AWS's message omits it, and [`Refusal`] cannot gain a field.
pub(crate) const MFA_REQUIRED: &str = " (MFA is required)";

/// The error returned by a failed call.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The request was rejected. Retrying it unchanged will not help.
    #[error("{0}")]
    Refused(Refusal),
    /// No endpoint served the request within the deadline or the retry limit. Nothing was changed.
    #[error("no endpoint could serve the request, and nothing was changed: {0}")]
    Unavailable(AttemptError),
    /// A write may or may not have been applied. Check the resource, or retry with the same ClientRequestToken.
    #[error("the outcome of the write is unknown: it may have been applied: {0}")]
    OutcomeUnknown(AttemptError),
    /// A read timed out.
    #[error("no response within the deadline: {0}")]
    DeadlineExceeded(AttemptError),
    /// The response is missing a required field.
    #[error("the response is missing a required field: {0}")]
    Incomplete(&'static str),
    /// No node has confirmed a cached value for longer than [`Cache::max_stale`](crate::Cache::max_stale).
    #[error("the cached value is too old: no node has confirmed it for {} seconds", .0.as_secs())]
    Stale(Duration),
}

impl Error {
    /// Returns the error code, or `None` if there is none or this client version does not recognize it.
    pub fn code(&self) -> Option<ErrorCode> {
        match self {
            Self::Refused(refusal) => refusal.code,
            Self::Unavailable(_) | Self::Stale(_) => Some(ErrorCode::ServiceUnavailable),
            Self::OutcomeUnknown(_) => Some(ErrorCode::OutcomeUnknown),
            Self::DeadlineExceeded(_) | Self::Incomplete(_) => None,
        }
    }

    /// Returns why the cluster failed the request, for the failures that [`code`](Self::code) does not tell apart.
    pub fn reason(&self) -> Option<Reason> {
        match self {
            Self::Refused(Refusal { code: Some(ErrorCode::AccessDenied), message, .. })
                if message.ends_with(MFA_REQUIRED) =>
            {
                Some(Reason::MfaRequired)
            }
            Self::Refused(refusal)
            | Self::Unavailable(AttemptError { why: Why::Answer(refusal), .. })
            | Self::DeadlineExceeded(AttemptError { why: Why::Answer(refusal), .. }) => {
                Reason::from_released_message(&refusal.message)
            }
            _ => None,
        }
    }

    /// Returns the ID of the rejected request, or of the failed attempt that this error describes.
    pub fn request_id(&self) -> Option<&str> {
        match self {
            Self::Refused(refusal) => refusal.request_id.as_deref(),
            Self::Unavailable(last) | Self::OutcomeUnknown(last) | Self::DeadlineExceeded(last) => last.request_id(),
            Self::Incomplete(_) | Self::Stale(_) => None,
        }
    }

    /// Returns true if a write may have been applied despite the error.
    pub const fn is_outcome_unknown(&self) -> bool {
        matches!(self, Self::OutcomeUnknown(_))
    }
}

/// An error response from the cluster or a proxy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusal {
    /// The error code, or `None` if this client version does not recognize it or the error did not come from the
    /// cluster.
    pub code: Option<ErrorCode>,
    /// The AWS error code as received, or the name of the gRPC status if there is none.
    pub reason: String,
    /// The human-readable error message.
    pub message: String,
    /// The ID under which the cluster recorded the request.
    pub request_id: Option<String>,
}

impl Refusal {
    pub(crate) fn from_wire(error: WireError) -> Self {
        let WireError { code, reason, message, request_id } = error;
        // Validation errors quote the rejected value, as AWS's do.
        let message = types::redact::message(&message);
        Self { code, reason, message, request_id: Some(request_id).filter(|id| !id.is_empty()) }
    }

    /// Converts a status that did not come from the cluster, such as one from a proxy.
    pub(crate) fn from_status(status: &Status) -> Self {
        Self {
            code: None,
            reason: format!("{:?}", status.code()),
            message: status.message().to_owned(),
            request_id: None,
        }
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.reason)?;
        if !self.message.is_empty() {
            write!(f, ": {}", self.message)?;
        }
        match &self.request_id {
            Some(id) => write!(f, " (request {id})"),
            None => Ok(()),
        }
    }
}

/// The failure of one attempt at one endpoint.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{endpoint}: {why}")]
pub struct AttemptError {
    /// The `host:port` address of the endpoint.
    pub endpoint: String,
    /// The cause of the failure.
    pub why: Why,
}

impl AttemptError {
    /// Returns true if the node rejected the client's certificate, access key or session. That is not an outage, so
    /// cached values should no longer be used.
    pub const fn rejects_credential(&self) -> bool {
        use ErrorCode::{ExpiredToken, UnrecognizedClient};
        matches!(
            self.why,
            Why::Certificate(_) | Why::Answer(Refusal { code: Some(ExpiredToken | UnrecognizedClient), .. })
        )
    }

    /// Returns the ID under which the node recorded the attempt.
    pub fn request_id(&self) -> Option<&str> {
        match &self.why {
            Why::Answer(refusal) => refusal.request_id.as_deref(),
            Why::Connection(_) | Why::Certificate(_) | Why::Credentials(_) | Why::NoAnswer => None,
        }
    }
}

/// The cause of a failed attempt.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Why {
    /// The node returned an error response.
    Answer(Refusal),
    /// The connection could not be established or was lost.
    Connection(String),
    /// The node rejected the client certificate. The message names the problem.
    Certificate(String),
    /// Nothing was sent, because the token file or the credential provider failed.
    Credentials(String),
    /// The attempt timed out.
    NoAnswer,
}

impl fmt::Display for Why {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Answer(refusal) => write!(f, "{refusal}"),
            Self::Connection(what) | Self::Certificate(what) | Self::Credentials(what) => f.write_str(what),
            Self::NoAnswer => f.write_str("timed out waiting for a response"),
        }
    }
}
